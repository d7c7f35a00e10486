//! What a source reports about a user's access, other than the state of the account.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{AccountId, Directory};

/// The facts on which the credentials and sessions of a mapped user depend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceAccess {
    /// The user's password, if the source tells when it was set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<SourcePassword>,
    /// Since when the entry cannot be found, while its removal is not confirmed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_since: Option<Timestamp>,
    /// Whether the bind account may not read whether the user is disabled.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_state_unreadable: bool,
}

/// When a password was set, by the source's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PasswordSet {
    At(Timestamp),
    /// The user must change the password, and the source gives no time.
    MustChange,
}

/// The changes of a password in the source that have been noticed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourcePassword {
    pub set: PasswordSet,
    /// The number of changes. The first read is none, so it ends no session.
    #[serde(default)]
    pub changes: u64,
    /// When the latest change was noticed, by this cluster's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub noticed: Option<Timestamp>,
    /// When the latest password that has been replaced was set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<Timestamp>,
}

impl SourcePassword {
    /// How long a domain controller accepts the previous password for binds and NTLM by default
    /// (`OldPasswordAllowedPeriod`).
    pub const GRACE_PERIOD: Duration = Duration::from_hours(1);

    /// Returns the record after a read of the entry. If the server `may_lag`, an earlier time is
    /// not a change.
    pub fn after_read(
        known: Option<Self>,
        set: PasswordSet,
        now: Timestamp,
        may_lag: bool,
    ) -> Self {
        let Some(known) = known else {
            return Self { set, changes: 0, noticed: None, replaced: None };
        };
        let latest = match known.set {
            PasswordSet::At(at) => Some(at),
            PasswordSet::MustChange => known.replaced,
        };
        let is_earlier = matches!(set, PasswordSet::At(at) if Some(at) <= latest);
        if set == known.set || (may_lag && is_earlier) {
            return known;
        }
        Self { set, changes: known.changes + 1, noticed: Some(now), replaced: latest }
    }

    /// Returns whether the password that was set at this time has been replaced.
    pub fn has_replaced(&self, set_at: Timestamp) -> bool {
        Some(set_at) <= self.replaced && self.set != PasswordSet::At(set_at)
    }

    /// Returns whether Active Directory may still accept the previous password.
    pub fn is_in_grace_period(&self, now: Timestamp) -> bool {
        self.noticed.is_some_and(|noticed| now < noticed.after(Self::GRACE_PERIOD))
    }
}

impl Directory {
    /// Returns [`crate::SourceAttributes::access`].
    pub fn source_access(&self, id: AccountId) -> SourceAccess {
        self.read(|index| index.source_attributes(id).map(|one| one.access)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::{PasswordSet::MustChange, *};

    #[test]
    fn only_a_different_time_after_the_first_read_is_a_change() {
        let at = |time| PasswordSet::At(Timestamp(time));
        // (reads, the server may lag) → (changes, the password of time 10 is replaced)
        for (reads, may_lag, changes, is_replaced) in [
            (&[at(10)][..], false, 0, false),
            (&[at(20), at(20)], false, 0, false),
            (&[at(10), at(20)], true, 1, true),
            (&[at(10), MustChange, MustChange], false, 1, true),
            (&[at(10), MustChange, at(30)], true, 2, true),
            (&[at(10), at(20), at(10)], true, 1, true),
            (&[at(10), MustChange, at(10)], true, 1, true),
            // The directory was restored from a backup.
            (&[at(10), at(20), at(10)], false, 2, false),
        ] {
            let read = |known, set: &_| {
                Some(SourcePassword::after_read(known, *set, Timestamp(0), may_lag))
            };
            let password = reads.iter().fold(None, read).unwrap();
            let outcome = (password.changes, password.has_replaced(Timestamp(10)));
            assert_eq!(outcome, (changes, is_replaced), "{reads:?} {may_lag}");
            assert_eq!(password.is_in_grace_period(Timestamp(3_599_999)), changes > 0);
            assert!(!password.is_in_grace_period(Timestamp(3_600_000)));
        }
    }
}
