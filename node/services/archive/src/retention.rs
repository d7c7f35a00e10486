//! Erases expired messages. This is the only way to delete from the archive.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_store::{ArchiveChange, ArchiveFilter, ChainGap, Month, RecordContent, Uid, Volume};
use uuid::Uuid;

use crate::{
    Archive, ArchivePolicy, Hold, Result, SealState, holds,
    rows::{RecordCursor, RecordRow, uid_range},
    seals::erasure_hash,
};

const DAY: u64 = 24 * 3600 * 1000;
/// The maximum number of messages that one command erases, which limits how long other commands
/// wait.
const BATCH_SIZE: u32 = 500;
/// The number of erasures after which a volume is sealed. The limit is needed because the directory
/// stores the hash of every erasure since the last seal.
const MAX_UNSEALED_ERASURES: usize = 20;
/// Counting stops after this time, because an administrator is waiting for the result.
const COUNT_TIMEOUT: Duration = Duration::from_secs(15);

/// The number of messages that have expired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExpiredCount {
    pub messages: u64,
    /// Part of the archive could not be read in time.
    pub is_incomplete: bool,
}

/// Returns a filter for the records of a volume that may have expired, or `None` if none can have.
fn expiry_filter(rules: &ArchivePolicy, volume: &Volume, now: Timestamp) -> Option<ArchiveFilter> {
    let days = rules.retention.iter().filter_map(|rule| rule.days).min()?;
    let before = Timestamp(now.0.saturating_sub(u64::from(days) * DAY));
    let is_old = volume.id.month().0.saturating_sub(1) <= Month::from_timestamp(before).0;
    (volume.messages > 0 && is_old)
        .then(|| ArchiveFilter { before: Some(before), ..ArchiveFilter::default() })
}

impl Archive {
    /// Calls [`Self::run_maintenance`] with the guarded time. While expiry is paused, volumes are
    /// only sealed.
    pub async fn run_periodic_maintenance(&self) -> Result<u64> {
        // At the epoch, nothing has expired.
        let now = self.directory.clock_status().expiry_time().unwrap_or_default();
        self.run_maintenance(now).await
    }

    /// Erases the messages that have expired by `now`, seals new records, and returns the number of
    /// erased messages. Only one node may run this at a time. A volume that fails is retried on the
    /// next run.
    pub async fn run_maintenance(&self, now: Timestamp) -> Result<u64> {
        let (mut erased, mut failed) = (0, None);
        let all = self.stores.volume_copies().await?;
        // A volume that is being moved to another store is left alone.
        for copies in all.chunk_by(|a, b| a.id == b.id) {
            let [volume] = copies else { continue };
            let done = async {
                let count = self.erase_expired(*volume, now).await?;
                erased += count;
                self.seal(if count > 0 { self.volume(volume.id).await? } else { *volume }).await
            };
            failed = done.await.err().or(failed);
        }
        failed.map_or(Ok(erased), Err)
    }

    /// Counts the messages that [`Self::run_maintenance`] would erase under these rules and holds.
    pub async fn count_expired(
        &self,
        rules: &ArchivePolicy,
        holds: &[(Uuid, Hold)],
        now: Timestamp,
    ) -> ExpiredCount {
        let deadline = self.env.clock.monotonic() + COUNT_TIMEOUT;
        let mut messages = 0;
        let count = async {
            for volume in self.stores.volumes().await? {
                let Some(filter) = expiry_filter(rules, &volume, now) else { continue };
                let all = self.rows(volume, uid_range(1, volume.last));
                let mut rows = RecordCursor { filter: Some(&filter), ..all };
                while let Some(batch) = rows.next(BATCH_SIZE).await? {
                    messages += self.expired_under(rules, holds, &batch, now).0.len() as u64;
                    if self.env.clock.monotonic() >= deadline {
                        return Ok(false);
                    }
                }
            }
            Result::<bool>::Ok(true)
        };
        let is_incomplete = !count.await.unwrap_or(false);
        ExpiredCount { messages, is_incomplete }
    }

    async fn erase_expired(&self, volume: Volume, now: Timestamp) -> Result<u64> {
        let rules = ArchivePolicy::load(&self.directory);
        let Some(filter) = expiry_filter(&rules, &volume, now) else { return Ok(0) };
        let mut rows =
            RecordCursor { filter: Some(&filter), ..self.rows(volume, uid_range(1, volume.last)) };
        let (clock, mut erased) = (&self.env.clock, 0);
        let mut started = clock.monotonic();
        while let Some(batch) = rows.next(BATCH_SIZE).await? {
            if erased == 0 && !self.expired_records(&batch, now).0.is_empty() {
                // The chain is verified first, so that an attacker cannot get a record erased by
                // backdating it.
                let seal = SealState::load(&self.directory, volume.id)?.seal;
                if let Some(problem) =
                    self.verify_chain(volume, 1, seal.as_slice()).await?.problems.first()
                {
                    return self.record_problem(volume.id, problem).await.map(|()| 0);
                }
            }
            let (numbers, gaps) = self.expired_records(&batch, now);
            if !numbers.is_empty() {
                let mut sealing = SealState::load(&self.directory, volume.id)?;
                // Each erasure is announced in the directory first, so that verification can tell
                // it from a forged one. An erasure that failed earlier is announced again, but not
                // counted twice.
                if sealing.announced.insert(erasure_hash(&gaps)) {
                    sealing.erased += numbers.len() as u64;
                }
                let what = format!("deleting {} expired messages", numbers.len());
                self.save_seal_state(volume.id, &sealing, &what).await?;
                // The batch is checked again, because a legal hold may have been placed while the
                // announcement was being written.
                if self.expired_records(&batch, now).0 != numbers {
                    break;
                }
                erased += numbers.len() as u64;
                self.change(&volume, ArchiveChange::Erase { volume: volume.id, numbers, gaps })
                    .await?;
                if sealing.announced.len() >= MAX_UNSEALED_ERASURES {
                    self.seal(self.volume(volume.id).await?).await?;
                    if !SealState::load(&self.directory, volume.id)?.problem.is_empty() {
                        break;
                    }
                }
            }
            // Sleeping for as long as the batch took leaves the store free for interactive users
            // half of the time.
            clock.sleep(clock.monotonic().saturating_sub(started)).await;
            started = clock.monotonic();
        }
        Ok(erased)
    }

    /// Returns the records that have expired under the current rules and holds, and the gaps that
    /// they leave in the chain.
    fn expired_records(&self, rows: &[RecordRow], now: Timestamp) -> (Vec<Uid>, Vec<ChainGap>) {
        let (rules, holds) = (ArchivePolicy::load(&self.directory), holds(&self.directory));
        self.expired_under(&rules, &holds, rows, now)
    }

    fn expired_under(
        &self,
        rules: &ArchivePolicy,
        holds: &[(Uuid, Hold)],
        rows: &[RecordRow],
        now: Timestamp,
    ) -> (Vec<Uid>, Vec<ChainGap>) {
        let (mut numbers, mut gaps) = (Vec::new(), Vec::<ChainGap>::new());
        let status = self.directory.clock_status();
        for RecordRow { stored, record, .. } in rows {
            let Some(record) = record else { continue };
            let RecordContent::Mail { envelope, .. } = &record.content else { continue };
            let is_expired = |days| {
                let retention = Duration::from_millis(u64::from(days) * DAY);
                record.at.after(retention) < status.adjust_for(now, retention)
            };
            if !rules.retention_days(&self.directory, envelope).is_some_and(is_expired)
                || holds.iter().any(|(_, hold)| hold.covers(&self.directory, record.at, envelope))
            {
                continue;
            }
            numbers.push(stored.number);
            match gaps.last_mut().filter(|gap| gap.link == record.previous) {
                Some(gap) => (gap.link, gap.count) = (stored.link, gap.count + 1),
                None => {
                    gaps.push(ChainGap { previous: record.previous, link: stored.link, count: 1 })
                }
            }
        }
        (numbers, gaps)
    }
}
