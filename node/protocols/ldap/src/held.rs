//! Limits the memory that a node spends on result lists that are retained between requests.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_directory::AccountId;

/// The number of shares in the pool. One user may hold one share.
pub(crate) const SHARES: usize = 8;

/// Accounts for the entries in all retained lists. Each entry takes 16 bytes.
#[derive(Clone, Debug)]
pub(crate) struct Shelf {
    used: Arc<Mutex<Used>>,
    limit: usize,
}

#[derive(Debug, Default)]
struct Used {
    all: usize,
    /// The usage of each user who holds a reservation.
    of: HashMap<AccountId, usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Full {
    /// The reservation would exceed the user's share.
    Share,
    Shelf,
}

/// Capacity in a [`ResultPool`], which is released on drop.
#[derive(Debug)]
pub(crate) struct Place {
    size: usize,
    owner: Option<AccountId>,
    used: Arc<Mutex<Used>>,
}

/// A retained list with its reservation.
#[derive(Debug)]
pub(crate) struct Held<T> {
    items: Vec<T>,
    _place: Place,
}

impl Shelf {
    /// Creates a pool for `limit` entries.
    pub(crate) fn new(limit: usize) -> Self {
        Self { used: Arc::default(), limit }
    }

    /// Reserves capacity for `size` entries. They count towards the share of `owner`, if there is
    /// one.
    pub(crate) fn reserve(&self, size: usize, owner: Option<AccountId>) -> Result<Place, Full> {
        let mut used = self.used.lock();
        if let Some(owner) = owner {
            let has = used.of.get(&owner).copied().unwrap_or_default();
            if has.saturating_add(size) > self.limit / SHARES {
                return Err(Full::Share);
            }
        }
        if used.all.saturating_add(size) > self.limit {
            return Err(Full::Shelf);
        }
        used.all += size;
        if let Some(owner) = owner {
            *used.of.entry(owner).or_default() += size;
        }
        Ok(Place { size, owner, used: self.used.clone() })
    }

    #[cfg(test)]
    pub(crate) fn used(&self) -> usize {
        self.used.lock().all
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut used = self.used.lock();
        used.all -= self.size;
        let Some(owner) = self.owner else { return };
        if let Some(has) = used.of.get_mut(&owner) {
            *has -= self.size;
            if *has == 0 {
                used.of.remove(&owner);
            }
        }
    }
}

impl<T> Held<T> {
    /// Wraps a list. The reservation must have been made for the same number of entries.
    pub(crate) fn new(items: Vec<T>, place: Place) -> Arc<Self> {
        Arc::new(Self { items, _place: place })
    }
}

impl<T> std::ops::Deref for Held<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::fresh_id;

    use super::*;

    #[test]
    fn what_is_kept_is_bounded_and_room_comes_back() {
        let shelf = Shelf::new(10);
        let first = Held::new(vec![0; 6], shelf.reserve(6, None).unwrap());
        assert_eq!(shelf.reserve(5, None).unwrap_err(), Full::Shelf);
        drop(shelf.reserve(4, None).unwrap());
        assert_eq!(shelf.used(), 6);
        drop(first);
        assert_eq!(shelf.used(), 0);
    }

    #[test]
    fn one_user_has_a_share_and_leaves_the_rest_to_others() {
        let shelf = Shelf::new(80);
        let [anna, bob] = [AccountId(fresh_id()), AccountId(fresh_id())];
        let first = shelf.reserve(6, Some(anna)).unwrap();
        let second = shelf.reserve(4, Some(anna)).unwrap();
        assert_eq!(shelf.reserve(1, Some(anna)).unwrap_err(), Full::Share);
        let others = shelf.reserve(10, Some(bob)).unwrap();
        drop((first, second));
        drop(shelf.reserve(10, Some(anna)).unwrap());
        drop(others);
        assert!(shelf.used.lock().of.is_empty());
    }
}
