//! Who may search the archive. No other right includes this one.

use posthouse_directory::{AccountId, Actor, Change, Directory, Space};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Archive, Result};

/// The right of one user. It goes with the account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Right {
    /// Only for mail of these domains; `None`: for all.
    pub domains: Option<Vec<Uuid>>,
}

impl Right {
    /// That of an account.
    pub fn of(directory: &Directory, account: AccountId) -> Option<Self> {
        serde_json::from_str(&directory.document(Space::ArchiveRight, account.0.as_bytes())?).ok()
    }

    /// All who have one.
    pub fn all(directory: &Directory) -> Vec<(AccountId, Self)> {
        let all = directory.documents(Space::ArchiveRight, &[]).into_iter();
        all.filter_map(|(key, text)| {
            Some((AccountId(Uuid::from_slice(&key).ok()?), serde_json::from_str(&text).ok()?))
        })
        .collect()
    }

    /// Grants it, or takes it back.
    pub fn set(account: AccountId, right: Option<&Self>) -> Change {
        let value = right.and_then(|right| serde_json::to_string(right).ok());
        Change::PutDocument {
            space: Space::ArchiveRight,
            key: account.0.as_bytes().to_vec(),
            value,
        }
    }
}

/// The archive for somebody who has the right: the only way to its mail. Whatever it answers is in the audit log before.
#[derive(Clone)]
pub struct Searcher {
    pub(crate) archive: Archive,
    pub(crate) right: Right,
    pub(crate) account: AccountId,
    actor: Actor,
}

impl Archive {
    /// `None` if the account has not the right. `actor` is who asks: the account, or the command line in its name.
    pub fn searcher(&self, actor: Actor, account: AccountId) -> Option<Searcher> {
        let right = Right::of(&self.directory, account)?;
        Some(Searcher { archive: self.clone(), right, account, actor })
    }
}

impl Searcher {
    /// The address of whose right it is.
    pub(crate) fn name(&self) -> String {
        let directory = &self.archive.directory;
        let address = directory.account(self.account).and_then(|one| directory.address_of(&one));
        address.unwrap_or_else(|| self.account.0.to_string())
    }

    /// On return a majority has the line on disk.
    pub(crate) async fn log(&self, mut text: String) -> Result<()> {
        if self.actor != Actor::Account(self.account) {
            text += &format!(" (with the right of {})", self.name());
        }
        Ok(self.archive.directory.change(self.actor.clone(), Change::Audit(text)).await?)
    }
}
