//! The addresses from which each user has recently signed in, which have their own lockout. An IPv6
//! /64 counts as one address.

use std::{cmp::Reverse, net::IpAddr, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change};

use crate::directory_access::DirectoryAccess;

/// The ephemeral space that maps each account to its [`KnownAddresses`] in JSON.
const SPACE: &str = "known-addresses";
/// How long an address stays known after the last login from it.
pub(super) const RETENTION: Duration = Duration::from_hours(30 * 24);
/// The maximum number of addresses per account. Beyond it, the least recently used is dropped.
const MAX_ADDRESSES: usize = 32;

/// The addresses of one user, each with the time of a recent login.
pub(super) struct KnownAddresses(Vec<(IpAddr, Timestamp)>);

impl KnownAddresses {
    pub(super) fn read(directory: &dyn DirectoryAccess, account: AccountId) -> Self {
        let stored = directory.ephemeral(SPACE, account.0.as_bytes());
        Self(stored.and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default())
    }

    pub(super) fn last_login(&self, address: IpAddr) -> Option<Timestamp> {
        self.0.iter().find(|(known, _)| *known == address).map(|(_, at)| *at)
    }

    pub(super) fn recent(self, now: Timestamp) -> Vec<IpAddr> {
        let recent = self.0.into_iter().filter(|(_, last)| now < last.after(RETENTION));
        recent.map(|(address, _)| address).collect()
    }

    pub(super) fn add(&mut self, address: IpAddr, at: Timestamp) {
        self.0.retain(|(known, last)| *known != address && at < last.after(RETENTION));
        self.0.sort_by_key(|(_, last)| Reverse(*last));
        self.0.truncate(MAX_ADDRESSES - 1);
        self.0.push((address, at));
    }

    pub(super) fn to_change(&self, account: AccountId, now: Timestamp) -> Change {
        Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: account.0.as_bytes().to_vec(),
            value: serde_json::to_vec(&self.0).ok(),
            expires: now.after(RETENTION),
            only_new: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_in_daily_use_outlasts_the_changing_addresses_of_a_phone() {
        let (office, phone) = (IpAddr::from([10, 0, 0, 1]), |last| IpAddr::from([192, 0, 2, last]));
        let mut known = KnownAddresses(Vec::new());
        for number in 0..200 {
            let now = Timestamp(u64::from(number));
            if number % 20 == 0 {
                known.add(office, now);
            }
            known.add(phone(number), now);
            assert!(known.last_login(office).is_some() && known.0.len() <= MAX_ADDRESSES);
        }
        assert_eq!(known.last_login(phone(0)), None);
        known.add(phone(0), Timestamp(199).after(RETENTION));
        assert_eq!(known.0.len(), 1);
    }
}
