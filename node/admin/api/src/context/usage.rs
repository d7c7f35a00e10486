//! Reads the usage of many mailboxes, for lists of users.

use std::{collections::HashMap, time::Duration};

use futures_util::{StreamExt, future::join_all, stream};
use parking_lot::Mutex;
use posthouse_cluster::GroupId;
use posthouse_directory::AccountId;
use posthouse_store::{CallError, MailboxId, StoreError, Usage};

use super::HttpContext;

/// Up to this many mailboxes are always read from their stores. It is the size of the largest page.
const MAX_UNCACHED_MAILBOXES: usize = 1000;
/// The time for which a larger query reuses earlier results.
const MAX_AGE: Duration = Duration::from_secs(60);
/// The time for which a list waits for a store.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_CONCURRENT_READS: usize = 16;

/// The usage of mailboxes. A mailbox whose usage is unknown has no entry.
pub(crate) type UsageByAccount = HashMap<AccountId, Usage>;

/// Recently read mailbox usage, so that paging through thousands of users who are sorted by size
/// reads each mailbox only once.
#[derive(Default)]
pub struct UsageCache {
    /// Each entry has the monotonic time at which it was read.
    entries: Mutex<HashMap<AccountId, (Usage, Duration)>>,
}

impl UsageCache {
    fn recent(&self, accounts: &[AccountId], now: Duration) -> UsageByAccount {
        let mut entries = self.entries.lock();
        entries.retain(|_, (_, read_at)| now.saturating_sub(*read_at) < MAX_AGE);
        accounts.iter().filter_map(|id| Some((*id, entries.get(id)?.0))).collect()
    }

    fn insert(&self, found: &[(AccountId, Usage)], now: Duration) {
        self.entries.lock().extend(found.iter().map(|(id, usage)| (*id, (*usage, now))));
    }
}

impl HttpContext {
    /// Returns the usage of these accounts' mailboxes. The stores are queried independently, so one
    /// that is unavailable leaves only its own mailboxes unknown.
    pub(crate) async fn mailbox_usage(&self, accounts: &[AccountId]) -> UsageByAccount {
        let now = self.env.clock.monotonic();
        let mut known = match accounts.len() > MAX_UNCACHED_MAILBOXES {
            true => self.usage_cache.recent(accounts, now),
            false => UsageByAccount::new(),
        };
        let mut missing: HashMap<GroupId, Vec<AccountId>> = HashMap::new();
        for id in accounts.iter().filter(|id| !known.contains_key(*id)) {
            missing.entry(self.stores.store_of(MailboxId(id.0))).or_default().push(*id);
        }
        let reads: Vec<_> = missing.into_values().map(|ids| self.usage_in_store(ids)).collect();
        for found in join_all(reads).await {
            self.usage_cache.insert(&found, now);
            known.extend(found);
        }
        known
    }

    /// Reads mailboxes of one store until the first error or the timeout.
    async fn usage_in_store(&self, accounts: Vec<AccountId>) -> Vec<(AccountId, Usage)> {
        let reads: Vec<_> = accounts.into_iter().map(|id| self.read_usage(id)).collect();
        // The stores' own timeout is not shortened, because they would then mark a store that is
        // only electing a leader as unreachable for all other callers.
        let mut results = stream::iter(reads)
            .buffer_unordered(MAX_CONCURRENT_READS)
            .take_until(self.env.clock.sleep(STORE_TIMEOUT));
        let mut found = Vec::new();
        while let Some(Ok(usage)) = results.next().await {
            found.extend(usage);
        }
        found
    }

    async fn read_usage(&self, id: AccountId) -> Result<Option<(AccountId, Usage)>, StoreError> {
        match self.stores.mailbox(MailboxId(id.0)).quota().await {
            Ok(found) => Ok(Some((id, found.usage))),
            // The usage of this mailbox stays unknown, but the store can report the others.
            Err(CallError::Refused(_)) => Ok(None),
            Err(CallError::Failed(error)) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_usage_expires() {
        let cache = UsageCache::default();
        let [anna, ben] = [1, 2].map(|number| AccountId(uuid::Uuid::from_u128(number)));
        let usage = Usage { bytes: 7, items: 1 };
        cache.insert(&[(anna, usage)], Duration::ZERO);
        assert_eq!(cache.recent(&[anna, ben], MAX_AGE / 2), HashMap::from([(anna, usage)]));
        assert!(cache.recent(&[anna, ben], MAX_AGE).is_empty());
    }
}
