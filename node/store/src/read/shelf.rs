//! A size-bounded LRU cache.

use std::{collections::HashMap, hash::Hash, sync::Arc};

use parking_lot::Mutex;

/// A cache that evicts the least recently used values when their total size exceeds a limit. Values
/// that are in use are never evicted. Cheap to clone.
pub(crate) struct Shelf<K, V> {
    most: usize,
    inner: Arc<Mutex<Inner<K, V>>>,
}

struct Inner<K, V> {
    places: HashMap<K, Place<V>>,
    bytes: usize,
    /// A logical clock that counts lookups.
    now: u64,
}

struct Place<V> {
    value: Arc<Mutex<V>>,
    bytes: usize,
    asked: u64,
}

impl<K, V> Clone for Shelf<K, V> {
    fn clone(&self) -> Self {
        Self { most: self.most, inner: self.inner.clone() }
    }
}

impl<K: Copy + Eq + Hash, V: Default> Shelf<K, V> {
    pub(crate) fn new(most: usize) -> Self {
        let inner = Inner { places: HashMap::new(), bytes: 0, now: 0 };
        Self { most, inner: Arc::new(Mutex::new(inner)) }
    }

    /// Returns the cached value, or inserts an empty one. A caller that fills the value must report
    /// its size to [`LruCache::set_size`].
    pub(crate) fn get(&self, key: K) -> Arc<Mutex<V>> {
        let mut inner = self.inner.lock();
        inner.now += 1;
        let now = inner.now;
        let place = inner.places.entry(key).or_insert_with(|| Place {
            value: Arc::default(),
            bytes: 0,
            asked: 0,
        });
        place.asked = now;
        place.value.clone()
    }

    /// Returns whether the key has a value, which may still be being filled.
    pub(crate) fn has(&self, key: &K) -> bool {
        self.inner.lock().places.contains_key(key)
    }

    /// Records the size of a value and evicts entries if the limit is exceeded.
    pub(crate) fn weigh(&self, key: K, bytes: usize) {
        let mut inner = self.inner.lock();
        let Some(place) = inner.places.get_mut(&key) else { return };
        let before = std::mem::replace(&mut place.bytes, bytes);
        inner.bytes = inner.bytes - before + bytes;
        if inner.bytes > self.most {
            // Evict below the limit, so that eviction does not run on every call.
            let enough = self.most - self.most / 8;
            let mut oldest: Vec<_> =
                inner.places.iter().map(|(key, place)| (place.asked, *key)).collect();
            oldest.sort_unstable_by_key(|(asked, _)| *asked);
            for (_, key) in oldest {
                if inner.bytes <= enough {
                    break;
                }
                let is_free = |place: &Place<V>| Arc::strong_count(&place.value) == 1;
                if inner.places.get(&key).is_some_and(is_free) {
                    inner.bytes -= inner.places.remove(&key).map_or(0, |gone| gone.bytes);
                }
            }
        }
    }
}

/// Reserves space for `more` elements. A long-lived vector grows by an eighth, because doubling
/// would waste much of it.
pub(super) fn make_room<T>(list: &mut Vec<T>, more: usize) {
    if list.capacity() - list.len() < more {
        list.reserve_exact(more.max(list.len() / 8));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_asked_for_longest_goes_first() {
        let shelf = Shelf::<u8, u8>::new(1000);
        for key in 0..3 {
            *shelf.get(key).lock() = key + 10;
            shelf.weigh(key, 400);
        }
        let kept: Vec<u8> = (0..3).map(|key| *shelf.get(key).lock()).collect();
        assert_eq!(kept, [0, 11, 12]);
        shelf.weigh(2, 800);
        assert_eq!(*shelf.get(2).lock(), 12);
        assert_eq!(*shelf.get(1).lock(), 0);
        // A value that exceeds the limit by itself is evicted.
        shelf.weigh(2, 2000);
        assert_eq!(*shelf.get(2).lock(), 0);
        assert!(shelf.inner.lock().bytes <= 1000);
        // A value that is in use is kept even then.
        let reading = shelf.get(3);
        *reading.lock() = 13;
        shelf.weigh(3, 2000);
        drop(reading);
        assert_eq!(*shelf.get(3).lock(), 13);
    }
}
