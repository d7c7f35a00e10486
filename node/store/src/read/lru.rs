//! A size-bounded LRU cache.

use std::{collections::HashMap, hash::Hash, sync::Arc};

use parking_lot::Mutex;

/// A cache that evicts the least recently used values when their total size exceeds a limit. Values
/// that are in use are never evicted. Cheap to clone.
pub(crate) struct LruCache<K, V> {
    max_bytes: usize,
    inner: Arc<Mutex<Inner<K, V>>>,
}

struct Inner<K, V> {
    entries: HashMap<K, CacheEntry<V>>,
    bytes: usize,
    /// A logical clock that counts lookups.
    now: u64,
}

struct CacheEntry<V> {
    value: Arc<Mutex<V>>,
    bytes: usize,
    last_used: u64,
}

impl<K, V> Clone for LruCache<K, V> {
    fn clone(&self) -> Self {
        Self { max_bytes: self.max_bytes, inner: self.inner.clone() }
    }
}

impl<K: Copy + Eq + Hash, V: Default> LruCache<K, V> {
    pub(crate) fn new(max_bytes: usize) -> Self {
        let inner = Inner { entries: HashMap::new(), bytes: 0, now: 0 };
        Self { max_bytes, inner: Arc::new(Mutex::new(inner)) }
    }

    /// Returns the cached value, or inserts an empty one. A caller that fills the value must report
    /// its size to [`LruCache::set_size`].
    pub(crate) fn get(&self, key: K) -> Arc<Mutex<V>> {
        let mut inner = self.inner.lock();
        inner.now += 1;
        let now = inner.now;
        let entry = inner.entries.entry(key).or_insert_with(|| CacheEntry {
            value: Arc::default(),
            bytes: 0,
            last_used: 0,
        });
        entry.last_used = now;
        entry.value.clone()
    }

    /// Returns whether the key has a value, which may still be being filled.
    pub(crate) fn contains(&self, key: &K) -> bool {
        self.inner.lock().entries.contains_key(key)
    }

    /// Records the size of a value and evicts entries if the limit is exceeded.
    pub(crate) fn set_size(&self, key: K, bytes: usize) {
        let mut inner = self.inner.lock();
        let Some(entry) = inner.entries.get_mut(&key) else { return };
        let before = std::mem::replace(&mut entry.bytes, bytes);
        inner.bytes = inner.bytes - before + bytes;
        if inner.bytes > self.max_bytes {
            // Evict below the limit, so that eviction does not run on every call.
            let target_bytes = self.max_bytes - self.max_bytes / 8;
            let mut oldest: Vec<_> =
                inner.entries.iter().map(|(key, entry)| (entry.last_used, *key)).collect();
            oldest.sort_unstable_by_key(|(last_used, _)| *last_used);
            for (_, key) in oldest {
                if inner.bytes <= target_bytes {
                    break;
                }
                let is_unused = |entry: &CacheEntry<V>| Arc::strong_count(&entry.value) == 1;
                if inner.entries.get(&key).is_some_and(is_unused) {
                    inner.bytes -= inner.entries.remove(&key).map_or(0, |evicted| evicted.bytes);
                }
            }
        }
    }
}

/// Reserves space for `more` elements. A long-lived vector grows by an eighth, because doubling
/// would waste much of it.
pub(super) fn reserve_sparingly<T>(list: &mut Vec<T>, more: usize) {
    if list.capacity() - list.len() < more {
        list.reserve_exact(more.max(list.len() / 8));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_used_entry_is_evicted_first() {
        let cache = LruCache::<u8, u8>::new(1000);
        for key in 0..3 {
            *cache.get(key).lock() = key + 10;
            cache.set_size(key, 400);
        }
        let kept: Vec<u8> = (0..3).map(|key| *cache.get(key).lock()).collect();
        assert_eq!(kept, [0, 11, 12]);
        cache.set_size(2, 800);
        assert_eq!(*cache.get(2).lock(), 12);
        assert_eq!(*cache.get(1).lock(), 0);
        // A value that exceeds the limit by itself is evicted.
        cache.set_size(2, 2000);
        assert_eq!(*cache.get(2).lock(), 0);
        assert!(cache.inner.lock().bytes <= 1000);
        // A value that is in use is kept even then.
        let reading = cache.get(3);
        *reading.lock() = 13;
        cache.set_size(3, 2000);
        drop(reading);
        assert_eq!(*cache.get(3).lock(), 13);
    }
}
