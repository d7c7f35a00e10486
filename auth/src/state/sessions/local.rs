//! Node-local storage for sessions and revocations while the directory is not writable.

use std::collections::HashMap;

use posthouse_cluster::Timestamp;

/// The maximum number of entries in one map. Beyond it, the entry that expires first is evicted.
pub(super) const MAX_ENTRIES: usize = 10_000;

/// The hash of a session token.
pub(super) type TokenHash = [u8; 32];

/// A bounded in-memory map whose entries expire. It is lost on restart.
pub(super) struct ExpiringMap<T>(HashMap<TokenHash, (T, Timestamp)>);

impl<T> Default for ExpiringMap<T> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<T: Clone> ExpiringMap<T> {
    pub(super) fn put(&mut self, key: TokenHash, value: T, expires: Timestamp, now: Timestamp) {
        if self.0.len() >= MAX_ENTRIES && !self.0.contains_key(&key) {
            self.0.retain(|_, (_, expires)| *expires > now);
        }
        if self.0.len() >= MAX_ENTRIES && !self.0.contains_key(&key) {
            let first = self.0.iter().min_by_key(|(_, (_, expires))| *expires).map(|(key, _)| *key);
            first.map(|first| self.0.remove(&first));
        }
        self.0.insert(key, (value, expires));
    }

    pub(super) fn get(&self, key: &TokenHash, now: Timestamp) -> Option<T> {
        self.0.get(key).filter(|(_, expires)| *expires > now).map(|(value, _)| value.clone())
    }

    pub(super) fn remove(&mut self, key: &TokenHash) -> Option<T> {
        self.0.remove(key).map(|(value, _)| value)
    }

    /// Removes expired entries and returns up to `limit` of the remaining ones.
    pub(super) fn unexpired(&mut self, limit: usize, now: Timestamp) -> Vec<(TokenHash, T)> {
        self.0.retain(|_, (_, expires)| *expires > now);
        self.0.iter().take(limit).map(|(key, (value, _))| (*key, value.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u64) -> TokenHash {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&number.to_be_bytes());
        key
    }

    #[test]
    fn map_is_bounded_and_entries_expire() {
        let mut map = ExpiringMap::default();
        for number in 0..MAX_ENTRIES as u64 + 10 {
            map.put(key(number), (), Timestamp(1_000 + number), Timestamp(0));
        }
        assert_eq!(map.0.len(), MAX_ENTRIES);
        assert!(map.get(&key(9), Timestamp(0)).is_none(), "the one that ends first gave way");
        assert!(map.get(&key(10), Timestamp(0)).is_some());
        assert!(map.get(&key(10), Timestamp(1_010)).is_none());
        map.put(key(u64::MAX), (), Timestamp(u64::MAX), Timestamp(20_000));
        assert_eq!(map.0.len(), 1, "what has expired makes room first");
        assert_eq!(map.unexpired(5, Timestamp(0)), [(key(u64::MAX), ())]);
        assert!(map.remove(&key(u64::MAX)).is_some());
    }
}
