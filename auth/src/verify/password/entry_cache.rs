//! Caches the results of lookups in external directories.

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;

use super::entry::UserEntry;

/// The maximum number of cached entries.
const MAX_CACHED_ENTRIES: usize = 65_536;

/// An entry that a lookup has confirmed to be the account's: its bind name, the keys visible to the
/// user, and the time at which the confirmation expires.
type ConfirmedEntry = (String, Vec<Vec<u8>>, Timestamp);

/// An in-memory cache of lookup results, which is rebuilt after a restart.
#[derive(Default)]
pub(crate) struct EntryCache {
    pub(super) confirmed: Mutex<Cache<AccountId, ConfirmedEntry, MAX_CACHED_ENTRIES>>,
    /// For each moved entry, its bind name at the last sync and its current name.
    pub(super) moved: Mutex<Cache<AccountId, (String, String), MAX_CACHED_ENTRIES>>,
}

impl EntryCache {
    pub(super) fn confirmed_until(
        &self,
        account: AccountId,
        entry: &UserEntry,
        visible: &[Vec<u8>],
    ) -> Option<Timestamp> {
        let confirmed = self.confirmed.lock();
        let (name, keys, until) = confirmed.get(&account)?;
        (*name == entry.name && keys == visible).then_some(*until)
    }
}
