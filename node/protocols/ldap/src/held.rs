//! Lists of entries that are kept between requests, and how much of that one node keeps.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_directory::AccountId;

/// How many parts of the shelf there are: one user may have one of them.
pub(crate) const SHARES: usize = 8;

/// How many entries all lists may hold that are kept between requests; 16 bytes each.
#[derive(Clone, Debug)]
pub(crate) struct Shelf {
    used: Arc<Mutex<Used>>,
    limit: usize,
}

#[derive(Debug, Default)]
struct Used {
    all: usize,
    /// Of users who have anything.
    of: HashMap<AccountId, usize>,
}

/// Why there is no room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Full {
    /// The user has a share of the shelf already.
    Share,
    /// The shelf is full.
    Shelf,
}

/// Room on a shelf; it is free again when this is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    size: usize,
    owner: Option<AccountId>,
    used: Arc<Mutex<Used>>,
}

/// A list that is kept.
#[derive(Debug)]
pub(crate) struct Held<T> {
    items: Vec<T>,
    _place: Place,
}

impl Shelf {
    /// A shelf for so many entries.
    pub(crate) fn new(limit: usize) -> Self {
        Self { used: Arc::default(), limit }
    }

    /// Reserves room for so many entries, which count towards the share of `owner`, if it is somebody's.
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
    /// A list in its place, which was reserved for as many entries.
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
