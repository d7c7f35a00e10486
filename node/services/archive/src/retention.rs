//! Erasing what has had its time: the only way out of the archive.

use posthouse_cluster::Timestamp;
use posthouse_store::{ArchiveChange, Gap, Month, Recorded, Sought, Uid, Volume};

use crate::{
    Archive, Result, Rules, Sealing, holds,
    rows::{Row, Rows, between},
    seals::erasure,
};

const DAY: u64 = 24 * 3600 * 1000;
/// Messages that one command erases at most: others wait for no more than that.
const PORTION: u32 = 500;
/// Erasures after which a volume is sealed: until then the directory has each of them.
const UNSEALED: usize = 20;

impl Archive {
    /// Erases what has had its time by `now`, and seals what is new; how many messages went. For one node at a time. What fails in one
    /// volume is tried again the next time.
    pub async fn keep_up(&self, now: Timestamp) -> Result<u64> {
        let (mut erased, mut failed) = (0, None);
        let all = self.stores.copies_of_volumes().await?;
        // one that is on its way to another store stays as it is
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
                // who makes a record older must not have it erased for him
                let seal = Sealing::of(&self.directory, volume.id).seal;
                if let Some(problem) = self.walk(volume, 1, seal.as_slice()).await?.problems.first()
                {
                    return self.note_problem(volume.id, problem).await.map(|()| 0);
                }
            }
            let (numbers, gaps) = self.due(&some, now);
            if !numbers.is_empty() {
                let mut sealing = Sealing::of(&self.directory, volume.id);
                // one that has failed is announced once more
                if sealing.announced.insert(erasure(&gaps)) {
                    sealing.erased += numbers.len() as u64;
                }
                let what = format!("retention erases {} messages", numbers.len());
                self.note(volume.id, &sealing, &what).await?;
                // a hold may have come while that was written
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
            // people at work get as much time
            clock.sleep(clock.monotonic().saturating_sub(started)).await;
            started = clock.monotonic();
        }
        Ok(erased)
    }

    /// Which of these go, by the rules and holds of this moment, and what they are in the chain.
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
