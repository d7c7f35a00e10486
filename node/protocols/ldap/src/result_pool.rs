//! Limits the memory that a node spends on result lists that are retained between requests.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_directory::AccountId;

/// The number of equal shares into which the pool is divided. One user may use at most one share.
pub(crate) const SHARES: usize = 8;

/// Counts the entries in all retained result lists against a limit. Each entry takes 16 bytes.
#[derive(Clone, Debug)]
pub(crate) struct ResultPool {
    used: Arc<Mutex<PoolUsage>>,
    limit: usize,
}

#[derive(Debug, Default)]
struct PoolUsage {
    total: usize,
    /// The usage of each user who holds a reservation.
    by_user: HashMap<AccountId, usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PoolError {
    /// The reservation would exceed the user's share.
    UserLimit,
    PoolExhausted,
}

/// Capacity in a [`ResultPool`], which is released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    size: usize,
    owner: Option<AccountId>,
    used: Arc<Mutex<PoolUsage>>,
}

/// A retained list with its reservation.
#[derive(Debug)]
pub(crate) struct PooledList<T> {
    items: Vec<T>,
    _reservation: Reservation,
}

impl ResultPool {
    /// Creates a pool for `limit` entries.
    pub(crate) fn new(limit: usize) -> Self {
        Self { used: Arc::default(), limit }
    }

    /// Reserves capacity for `size` entries. They count towards the share of `owner`, if there is
    /// one.
    pub(crate) fn reserve(
        &self,
        size: usize,
        owner: Option<AccountId>,
    ) -> Result<Reservation, PoolError> {
        let mut used = self.used.lock();
        if let Some(owner) = owner {
            let reserved = used.by_user.get(&owner).copied().unwrap_or_default();
            if reserved.saturating_add(size) > self.limit / SHARES {
                return Err(PoolError::UserLimit);
            }
        }
        if used.total.saturating_add(size) > self.limit {
            return Err(PoolError::PoolExhausted);
        }
        used.total += size;
        if let Some(owner) = owner {
            *used.by_user.entry(owner).or_default() += size;
        }
        Ok(Reservation { size, owner, used: self.used.clone() })
    }

    #[cfg(test)]
    pub(crate) fn used(&self) -> usize {
        self.used.lock().total
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut used = self.used.lock();
        used.total -= self.size;
        let Some(owner) = self.owner else { return };
        if let Some(reserved) = used.by_user.get_mut(&owner) {
            *reserved -= self.size;
            if *reserved == 0 {
                used.by_user.remove(&owner);
            }
        }
    }
}

impl<T> PooledList<T> {
    /// Wraps a list. The reservation must have been made for the same number of entries.
    pub(crate) fn new(items: Vec<T>, reservation: Reservation) -> Arc<Self> {
        Arc::new(Self { items, _reservation: reservation })
    }
}

impl<T> std::ops::Deref for PooledList<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::new_id;

    use super::*;

    #[test]
    fn pool_is_bounded_and_reservations_are_released() {
        let pool = ResultPool::new(10);
        let first = PooledList::new(vec![0; 6], pool.reserve(6, None).unwrap());
        assert_eq!(pool.reserve(5, None).unwrap_err(), PoolError::PoolExhausted);
        drop(pool.reserve(4, None).unwrap());
        assert_eq!(pool.used(), 6);
        drop(first);
        assert_eq!(pool.used(), 0);
    }

    #[test]
    fn one_user_is_limited_to_a_share() {
        let pool = ResultPool::new(80);
        let [anna, bob] = [AccountId(new_id()), AccountId(new_id())];
        let first = pool.reserve(6, Some(anna)).unwrap();
        let second = pool.reserve(4, Some(anna)).unwrap();
        assert_eq!(pool.reserve(1, Some(anna)).unwrap_err(), PoolError::UserLimit);
        let others = pool.reserve(10, Some(bob)).unwrap();
        drop((first, second));
        drop(pool.reserve(10, Some(anna)).unwrap());
        drop(others);
        assert!(pool.used.lock().by_user.is_empty());
    }
}
