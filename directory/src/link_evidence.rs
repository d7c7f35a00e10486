//! What suggests that two accounts stand for the same person or group, and what rules it out.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountId, Directory, Document, DocumentSpace, HostedAddress};

/// An administrator's decision that two accounts stand for different people or groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DismissedMatch {
    pub at: Timestamp,
}

impl Document for DismissedMatch {
    const SPACE: DocumentSpace = DocumentSpace::DismissedMatch;
    /// The id of the new account or the contact, then that of the existing account.
    type Key = (Uuid, Uuid);
}

impl Directory {
    /// Returns each account whose [`crate::SourceAttributes::sid_history`] lists the SID of another
    /// account, together with that account.
    pub fn sid_predecessors(&self) -> Vec<(AccountId, AccountId)> {
        self.read(|index| index.sid_predecessors())
    }

    /// Returns [`crate::Collision::name`] of an account that has a collision.
    pub fn wanted_name(&self, account: AccountId) -> Option<String> {
        self.read(|index| Some(index.collision(account)?.name.clone()))
    }

    /// Returns the hosted addresses that the entry of an account with a [`crate::Collision`] lists,
    /// including those that the account lacks. The primary one is first.
    pub fn wanted_addresses(&self, account: AccountId) -> Vec<HostedAddress> {
        self.read(|index| index.wanted_addresses(account))
    }
}
