//! Retention policies: how long deleted items stay recoverable, and when messages expire by age.
//!
//! A user inherits unset values from the domain, and a domain inherits them from the global policy.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountId, Change, Directory, DomainId, Space};

/// The scope of a [`RetentionPolicy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeepingFor {
    /// All domains.
    All,
    /// The users of one domain.
    Domain(DomainId),
    /// One user.
    User(AccountId),
}

impl KeepingFor {
    fn key(self) -> Uuid {
        match self {
            Self::All => Uuid::nil(),
            Self::Domain(domain) => domain.0,
            Self::User(user) => user.0,
        }
    }
}

/// A document of [`DocumentSpace::Retention`]. All values are in days, and 0 disables an inherited
/// value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Keeping {
    /// How long deleted items stay recoverable. It cannot be set for individual users.
    pub bin: Option<u32>,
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

impl Keeping {
    /// The minimum cluster level for retention policies.
    pub const LEVEL: u32 = 12;
    pub const BIN_DAYS: u32 = 30;
    pub const MAX_BIN_DAYS: u32 = 365;

    /// Returns the change that stores this policy for `scope`.
    pub fn set(&self, whom: KeepingFor) -> Change {
        let value = serde_json::to_string(self).ok().filter(|_| *self != Self::default());
        Change::PutDocument { space: Space::Keeping, key: whom.key().as_bytes().to_vec(), value }
    }

    /// Returns this policy with its unset values taken from `inherited`.
    pub fn or(self, mut general: Self) -> Self {
        general.folders.extend(self.folders);
        Self {
            bin: self.bin.or(general.bin),
            junk: self.junk.or(general.junk),
            trash: self.trash.or(general.trash),
            sent: self.sent.or(general.sent),
            all: self.all.or(general.all),
            folders: general.folders,
        }
    }

    /// Returns the number of days for which deleted items stay recoverable. 0 means that they are
    /// erased immediately.
    pub fn bin_days(&self) -> u32 {
        self.bin.unwrap_or(Self::BIN_DAYS).min(Self::MAX_BIN_DAYS)
    }
}

impl Directory {
    /// Returns the policy configured for exactly this scope, without inheritance.
    pub fn keeping_set(&self, whom: KeepingFor) -> Keeping {
        let text = self.document(Space::Keeping, whom.key().as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Returns the effective policy of a domain.
    pub fn keeping_in(&self, domain: DomainId) -> Keeping {
        self.keeping_set(KeepingFor::Domain(domain)).or(self.keeping_set(KeepingFor::All))
    }

    /// Returns the effective policy for the mailbox of a user or room, or for a retained mailbox.
    pub fn keeping(&self, owner: AccountId) -> Keeping {
        let domain = self.read(|index| index.view(owner).map(|account| account.domain));
        let general = match domain.or_else(|| self.kept_mailbox(owner)?.domain) {
            Some(domain) => self.keeping_in(domain),
            None => self.keeping_set(KeepingFor::All),
        };
        Keeping { bin: None, ..self.keeping_set(KeepingFor::User(owner)) }.or(general)
    }

    /// Returns the number of days for which items deleted from this mailbox stay recoverable. 0
    /// disables recovery.
    pub fn bin_days(&self, owner: AccountId) -> u32 {
        self.keeping(owner).bin_days()
    }
}
