//! Retention policies: how long deleted items stay recoverable, and when messages expire by age.
//!
//! A user inherits unset values from the account rules and then from the domain, and a domain
//! inherits them from the global policy.

mod history;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub use history::{RetentionHistory, SupersededRules};

use crate::{AccountId, Change, Directory, Document, DocumentSpace, DomainId, UnreadableDocument};

/// The scope of a [`RetentionPolicy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetentionScope {
    /// All domains.
    All,
    /// The users of one domain.
    Domain(DomainId),
    /// One user.
    User(AccountId),
}

impl RetentionScope {
    fn key(self) -> Uuid {
        match self {
            Self::All => Uuid::nil(),
            Self::Domain(domain) => domain.0,
            Self::User(user) => user.0,
        }
    }
}

/// A retention policy, stored in [`DocumentSpace::Retention`]. All values are in days, and 0
/// disables an inherited value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RetentionPolicy {
    /// How long deleted items stay recoverable. It cannot be set for individual users.
    #[serde(rename = "bin")]
    pub recoverable_items: Option<u32>,
    /// The age at which messages expire from Junk and its subfolders.
    pub junk: Option<u32>,
    /// The age at which messages expire from Trash and its subfolders.
    pub trash: Option<u32>,
    /// The age at which messages expire from Sent and its subfolders.
    pub sent: Option<u32>,
    /// The age at which messages expire from mail folders that have no rule of their own.
    pub all: Option<u32>,
    /// The expiry ages of specific folders, keyed by full folder name.
    pub folders: BTreeMap<String, u32>,
}

impl Document for RetentionPolicy {
    const SPACE: DocumentSpace = DocumentSpace::Retention;
    type Key = Uuid;
}

impl RetentionPolicy {
    pub const DEFAULT_RECOVERY_DAYS: u32 = 30;
    pub const MAX_RECOVERY_DAYS: u32 = 365;

    /// Returns the change that stores this policy for `scope`.
    pub fn set(&self, scope: RetentionScope) -> Change {
        Change::put_unless_default(scope.key(), self)
    }

    /// Returns this policy with its unset values taken from `inherited`.
    pub fn with_defaults(self, mut inherited: Self) -> Self {
        inherited.folders.extend(self.folders);
        Self {
            recoverable_items: self.recoverable_items.or(inherited.recoverable_items),
            junk: self.junk.or(inherited.junk),
            trash: self.trash.or(inherited.trash),
            sent: self.sent.or(inherited.sent),
            all: self.all.or(inherited.all),
            folders: inherited.folders,
        }
    }

    /// Returns a policy under which nothing is deleted earlier than under either of the two. Where
    /// only one has a period, the longest of the other counts, because the folder tree decides which
    /// of its periods applies there.
    fn longest(self, other: Self) -> Self {
        let bounds = (self.longest_period(), other.longest_period());
        let merge = |one: Option<u32>, two: Option<u32>| {
            one.or(two).map(|_| longer(one.unwrap_or(bounds.0), two.unwrap_or(bounds.1)))
        };
        let folders = self.folders.keys().chain(other.folders.keys()).filter_map(|name| {
            let days = merge(self.folders.get(name).copied(), other.folders.get(name).copied())?;
            Some((name.clone(), days))
        });
        Self {
            recoverable_items: Some(self.recovery_days().max(other.recovery_days())),
            junk: merge(self.junk, other.junk),
            trash: merge(self.trash, other.trash),
            sent: merge(self.sent, other.sent),
            all: self.all.zip(other.all).map(|(one, two)| longer(one, two)),
            folders: folders.collect(),
        }
    }

    /// Returns the longest period of any folder, which is 0 if the mail of some never expires.
    fn longest_period(&self) -> u32 {
        let special = [self.junk, self.trash, self.sent].into_iter().flatten();
        special.chain(self.folders.values().copied()).fold(self.all.unwrap_or(0), longer)
    }

    /// Returns the number of days for which deleted items stay recoverable. 0 means that they are
    /// erased immediately.
    pub fn recovery_days(&self) -> u32 {
        self.recoverable_items.unwrap_or(Self::DEFAULT_RECOVERY_DAYS).min(Self::MAX_RECOVERY_DAYS)
    }
}

/// Returns the longer of two expiry periods, of which 0 is unlimited.
fn longer(one: u32, other: u32) -> u32 {
    if one == 0 || other == 0 { 0 } else { one.max(other) }
}

impl Directory {
    /// Returns the policy configured for exactly this scope, without inheritance.
    pub fn configured_retention(
        &self,
        scope: RetentionScope,
    ) -> Result<RetentionPolicy, UnreadableDocument> {
        Ok(self.get(scope.key())?.unwrap_or_default())
    }

    /// Returns the effective policy of a domain.
    pub fn domain_retention(
        &self,
        domain: DomainId,
    ) -> Result<RetentionPolicy, UnreadableDocument> {
        let own = self.configured_retention(RetentionScope::Domain(domain))?;
        Ok(own.with_defaults(self.configured_retention(RetentionScope::All)?))
    }

    /// Returns the effective policy for the mailbox of a user or room, or for a retained mailbox.
    pub fn retention(&self, owner: AccountId) -> Result<RetentionPolicy, UnreadableDocument> {
        let of_domain = |domain| self.domain_retention(domain);
        let inherited = match self.account(owner) {
            Some(account) => {
                self.inherited_retention(&account, self.environment().clock.now(), of_domain)?
            }
            None => match self.retained_mailbox(owner)?.and_then(|retained| retained.domain) {
                Some(domain) => of_domain(domain)?,
                None => self.configured_retention(RetentionScope::All)?,
            },
        };
        let own = self.configured_retention(RetentionScope::User(owner))?;
        Ok(RetentionPolicy { recoverable_items: None, ..own }.with_defaults(inherited))
    }

    /// Returns the number of days for which items deleted from this mailbox stay recoverable. 0
    /// disables recovery. If a policy is unreadable, the result is the longest possible period.
    pub fn recovery_days(&self, owner: AccountId) -> u32 {
        self.retention(owner)
            .map_or(RetentionPolicy::MAX_RECOVERY_DAYS, |policy| policy.recovery_days())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_policy_shortens_no_period_of_either() {
        let policy = |json: &str| serde_json::from_str::<RetentionPolicy>(json).unwrap();
        for (one, other, expected) in [
            (r#"{"all":90}"#, r#"{"all":30}"#, r#"{"bin":30,"all":90}"#),
            (r#"{"all":0,"bin":365}"#, r#"{"all":30}"#, r#"{"bin":365,"all":0}"#),
            (r#"{"junk":7}"#, r#"{"junk":7,"all":30}"#, r#"{"bin":30,"junk":7}"#),
            (r#"{"all":90}"#, r#"{"sent":7}"#, r#"{"bin":30,"sent":90}"#),
            (
                r#"{"all":30,"folders":{"Cases":900}}"#,
                r#"{"all":30,"folders":{"Cases/Old":7}}"#,
                r#"{"bin":30,"all":30,"folders":{"Cases":900,"Cases/Old":900}}"#,
            ),
        ] {
            assert_eq!(policy(one).longest(policy(other)), policy(expected), "{one} {other}");
            assert_eq!(policy(other).longest(policy(one)), policy(expected), "{other} {one}");
        }
    }
}
