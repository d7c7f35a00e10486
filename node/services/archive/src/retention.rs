//! Erases expired messages. This is the only way to delete from the archive.

use posthouse_cluster::Timestamp;
use posthouse_store::{ArchiveChange, Gap, Month, Recorded, Sought, Uid, Volume};

use crate::{
    Archive, Result, Rules, Sealing, holds,
    rows::{Row, Rows, between},
    seals::erasure,
};

const DAY: u64 = 24 * 3600 * 1000;
/// The maximum number of messages that one command erases, which limits how long other commands
/// wait.
const PORTION: u32 = 500;
/// The number of erasures after which a volume is sealed. Until then, the directory stores the hash
/// of each.
const UNSEALED: usize = 20;

impl Archive {
    /// Erases the messages that have expired by `now`, seals new records, and returns the number of
    /// erased messages. Only one node may run this at a time. A volume that fails is retried on the
    /// next run.
    pub async fn keep_up(&self, now: Timestamp) -> Result<u64> {
        let (mut erased, mut failed) = (0, None);
        let all = self.stores.copies_of_volumes().await?;
        // A volume that is being moved to another store is left alone.
        for copies in all.chunk_by(|a, b| a.id == b.id) {
            let [volume] = copies else { continue };
            let done = async {
                let gone = self.erase_due(*volume, now).await?;
                erased += gone;
                self.seal(if gone > 0 { self.volume(volume.id).await? } else { *volume }).await
            };
            failed = done.await.err().or(failed);
        }
        failed.map_or(Ok(erased), Err)
    }

    async fn erase_due(&self, volume: Volume, now: Timestamp) -> Result<u64> {
        let rules = Rules::of(&self.directory);
        let Some(days) = rules.retention.iter().filter_map(|rule| rule.days).min() else {
            return Ok(0);
        };
        let before = Timestamp(now.0.saturating_sub(u64::from(days) * DAY));
        if volume.messages == 0 || volume.id.month().0.saturating_sub(1) > Month::of(before).0 {
            return Ok(0);
        }
        let sought = Sought { before: Some(before), ..Sought::default() };
        let mut rows = Rows { sought: Some(&sought), ..self.rows(volume, between(1, volume.last)) };
        let (clock, mut erased) = (&self.env.clock, 0);
        let mut started = clock.monotonic();
        while let Some(some) = rows.next(PORTION).await? {
            if erased == 0 && !self.due(&some, now).0.is_empty() {
                // The chain is verified first, so that an attacker cannot get a record erased by
                // backdating it.
                let seal = Sealing::of(&self.directory, volume.id).seal;
                if let Some(problem) = self.walk(volume, 1, seal.as_slice()).await?.problems.first()
                {
                    return self.note_problem(volume.id, problem).await.map(|()| 0);
                }
            }
            let (numbers, gaps) = self.due(&some, now);
            if !numbers.is_empty() {
                let mut sealing = Sealing::of(&self.directory, volume.id);
                // An erasure that failed earlier is announced again, but not counted twice.
                if sealing.announced.insert(erasure(&gaps)) {
                    sealing.erased += numbers.len() as u64;
                }
                let what = format!("retention erases {} messages", numbers.len());
                self.note(volume.id, &sealing, &what).await?;
                // A hold may have been placed while the announcement was being written.
                if self.due(&some, now).0 != numbers {
                    break;
                }
                erased += numbers.len() as u64;
                self.change(&volume, ArchiveChange::Erase { volume: volume.id, numbers, gaps })
                    .await?;
                if sealing.announced.len() >= UNSEALED {
                    self.seal(self.volume(volume.id).await?).await?;
                    if !Sealing::of(&self.directory, volume.id).problem.is_empty() {
                        break;
                    }
                }
            }
            // Sleeping for as long as the batch took leaves half the time for interactive users.
            clock.sleep(clock.monotonic().saturating_sub(started)).await;
            started = clock.monotonic();
        }
        Ok(erased)
    }

    /// Returns the records that have expired under the current rules and holds, and the gaps that
    /// they leave in the chain.
    fn due(&self, rows: &[Row], now: Timestamp) -> (Vec<Uid>, Vec<Gap>) {
        let (rules, holds) = (Rules::of(&self.directory), holds(&self.directory));
        let (mut numbers, mut gaps) = (Vec::new(), Vec::<Gap>::new());
        for Row { stored, record, .. } in rows {
            let Some(record) = record else { continue };
            let Recorded::Mail { entry, .. } = &record.what else { continue };
            let is_over = |days| record.at.0.saturating_add(u64::from(days) * DAY) < now.0;
            if !rules.days(entry).is_some_and(is_over)
                || holds.iter().any(|(_, hold)| hold.covers(record.at, entry))
            {
                continue;
            }
            numbers.push(stored.number);
            match gaps.last_mut().filter(|gap| gap.link == record.previous) {
                Some(gap) => (gap.link, gap.count) = (stored.link, gap.count + 1),
                None => gaps.push(Gap { previous: record.previous, link: stored.link, count: 1 }),
            }
        }
        (numbers, gaps)
    }
}
