//! A bounded map for values that can be computed again.
//!
//! Any entry can be evicted, so it must not hold lockouts, revocations or used tokens. It has no
//! clock either: a value that expires carries its own deadline.
#![forbid(unsafe_code)]

use std::{
    hash::Hash,
    ops::{Deref, DerefMut},
};

use quick_cache::{OptionsBuilder, UnitWeighter, unsync};

/// The share of the capacity for entries that are used repeatedly. With the library's 97 %, expired
/// entries would leave little room for new ones.
const HOT_SHARE: f64 = 0.5;

/// A [`quick_cache`] of at most `CAPACITY` entries.
#[derive(Debug)]
pub struct Cache<K, V, const CAPACITY: usize>(unsync::Cache<K, V>);

impl<K: Eq + Hash, V, const CAPACITY: usize> Default for Cache<K, V, CAPACITY> {
    fn default() -> Self {
        let options = OptionsBuilder::new()
            .weight_capacity(CAPACITY as u64)
            .hot_allocation(HOT_SHARE)
            .build();
        let options = options.expect("the capacity is set");
        Self(unsync::Cache::with_options(
            options,
            UnitWeighter,
            Default::default(),
            Default::default(),
        ))
    }
}

impl<K: Eq + Hash, V: Default, const CAPACITY: usize> Cache<K, V, CAPACITY> {
    /// Changes the value of a key, which starts as the default.
    pub fn update<T>(&mut self, key: K, change: impl FnOnce(&mut V) -> T) -> T {
        if let Some(mut value) = self.0.get_mut(&key) {
            return change(&mut value);
        }
        let mut value = V::default();
        let result = change(&mut value);
        self.0.insert(key, value);
        result
    }
}

impl<K, V, const CAPACITY: usize> Deref for Cache<K, V, CAPACITY> {
    type Target = unsync::Cache<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<K, V, const CAPACITY: usize> DerefMut for Cache<K, V, CAPACITY> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_cache_keeps_used_and_recent_entries() {
        let mut cache = Cache::<u32, u32, 100>::default();
        for key in 1..=1000 {
            cache.update(0, |uses| *uses += 1);
            cache.insert(key, 0);
        }
        assert_eq!((cache.len(), cache.get(&0)), (100, Some(&1000)));
        assert!((980..=1000).all(|key| cache.contains_key(&key)));
    }
}
