//! How long what was deleted can be got back, and what is cleaned out by age.
//!
//! What is not set for a user is as in the domain, and what is not set there is as for all.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountId, Change, Directory, DomainId, Space};

/// Whom a [`Keeping`] is set for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeepingFor {
    /// All domains.
    All,
    /// The users of one.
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

/// A document of [`Space::Keeping`]. All numbers are days; 0 switches off what is set further up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Keeping {
    /// How long what was deleted stays in the bin. Not set for single users.
    pub bin: Option<u32>,
    /// After how long messages leave Junk and the folders below it.
    pub junk: Option<u32>,
    /// The same for Trash.
    pub trash: Option<u32>,
    /// The same for Sent.
    pub sent: Option<u32>,
    /// The same for all folders of mail that have no rule of their own.
    pub all: Option<u32>,
    /// The same for folders by their full names.
    pub folders: BTreeMap<String, u32>,
}

impl Keeping {
    /// Agreed level from which on there are any.
    pub const LEVEL: u32 = 12;
    /// Days in the bin where nothing is set.
    pub const BIN_DAYS: u32 = 30;
    /// Most days in the bin.
    pub const MAX_BIN_DAYS: u32 = 365;

    /// The change that sets it.
    pub fn set(&self, whom: KeepingFor) -> Change {
        let value = serde_json::to_string(self).ok().filter(|_| *self != Self::default());
        Change::PutDocument { space: Space::Keeping, key: whom.key().as_bytes().to_vec(), value }
    }

    /// This, and what it leaves open from `general`.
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

    /// Days in the bin; 0: what is deleted is gone at once.
    pub fn bin_days(&self) -> u32 {
        self.bin.unwrap_or(Self::BIN_DAYS).min(Self::MAX_BIN_DAYS)
    }
}

impl Directory {
    /// What is set at this very place.
    pub fn keeping_set(&self, whom: KeepingFor) -> Keeping {
        let text = self.document(Space::Keeping, whom.key().as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// What holds in a domain.
    pub fn keeping_in(&self, domain: DomainId) -> Keeping {
        self.keeping_set(KeepingFor::Domain(domain)).or(self.keeping_set(KeepingFor::All))
    }

    /// What holds for the mailbox of a user or a room, or for a kept one.
    pub fn keeping(&self, owner: AccountId) -> Keeping {
        let domain = self.read(|index| index.view(owner).map(|account| account.domain));
        let general = match domain.or_else(|| self.kept_mailbox(owner)?.domain) {
            Some(domain) => self.keeping_in(domain),
            None => self.keeping_set(KeepingFor::All),
        };
        Keeping { bin: None, ..self.keeping_set(KeepingFor::User(owner)) }.or(general)
    }

    /// Days for which what is deleted from a mailbox stays in its bin; 0: not at all.
    pub fn bin_days(&self, owner: AccountId) -> u32 {
        self.keeping(owner).bin_days()
    }
}
