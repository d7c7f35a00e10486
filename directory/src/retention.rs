//! Retention policies: how long deleted items stay recoverable, and when messages expire by age.
//!
//! A user inherits unset values from the account rules and then from the domain, and a domain
//! inherits them from the global policy.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    Account, AccountId, AccountOrigin, AccountRule, Change, Directory, Document, DocumentSpace,
    DomainId, UnreadableDocument,
};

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

    /// Returns the number of days for which deleted items stay recoverable. 0 means that they are
    /// erased immediately.
    pub fn recovery_days(&self) -> u32 {
        self.recoverable_items.unwrap_or(Self::DEFAULT_RECOVERY_DAYS).min(Self::MAX_RECOVERY_DAYS)
    }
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
        let domain = match self.read(|index| index.view(owner).map(|account| account.domain)) {
            None => self.retained_mailbox(owner)?.and_then(|retained| retained.domain),
            domain => domain,
        };
        let inherited = match domain {
            Some(domain) => self.domain_retention(domain)?,
            None => self.configured_retention(RetentionScope::All)?,
        };
        let inherited = self.rule_outcome(owner)?.retention_over(inherited);
        let own = self.configured_retention(RetentionScope::User(owner))?;
        Ok(RetentionPolicy { recoverable_items: None, ..own }.with_defaults(inherited))
    }

    /// Returns whether no mail expires in a mailbox, because its owner has left and the account rules
    /// can decide its retention. Leaver scripts clear the groups and move the entry, so the rules no
    /// longer tell which periods applied.
    pub fn is_expiry_suspended(&self, owner: &Account) -> bool {
        let AccountOrigin::Mapped { source, .. } = owner.origin else { return false };
        let decides = |rule: &AccountRule| rule.retention.is_some() || rule.domain.is_some();
        let rules = self.account_rules(source).ok();
        owner.has_left(self.environment().clock.now())
            && rules.is_none_or(|rules| rules.stored().rules.iter().any(decides))
    }

    /// Returns the number of days for which items deleted from this mailbox stay recoverable. 0
    /// disables recovery. If a policy is unreadable, the result is the longest possible period.
    pub fn recovery_days(&self, owner: AccountId) -> u32 {
        self.retention(owner)
            .map_or(RetentionPolicy::MAX_RECOVERY_DAYS, |policy| policy.recovery_days())
    }
}
