//! Legal holds, which prevent mail from being erased from the archive and from the affected
//! mailboxes.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, Directory, Document, DocumentSpace};
use posthouse_store::ArchiveEnvelope;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A hold on the mail of an account or address in a time range. With neither an account nor an
/// address, it covers all mail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The account, under any of its addresses. The hold persists after the account is removed.
    pub account: Option<Uuid>,
    /// The address, in lower case. It is never rewritten, because archived mail keeps its addresses,
    /// and instead matches under every name that its domain has or had.
    pub address: Option<String>,
    /// The inclusive start of the range, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// The exclusive end of the range.
    pub before: Option<u64>,
    /// The reason for the hold.
    pub reason: String,
    /// The administrator who placed the hold.
    pub by: String,
    /// The time at which the hold was placed.
    pub at: u64,
}

impl Document for Hold {
    const SPACE: DocumentSpace = DocumentSpace::Hold;
    type Key = Uuid;
}

impl Hold {
    /// Returns whether the time range includes `at`.
    pub fn covers_time(&self, at: Timestamp) -> bool {
        self.since.is_none_or(|since| since <= at.0)
            && self.before.is_none_or(|before| at.0 < before)
    }

    /// Returns whether the hold protects an archived message.
    pub(crate) fn covers(
        &self,
        directory: &Directory,
        at: Timestamp,
        entry: &ArchiveEnvelope,
    ) -> bool {
        let is_subject = |(address, account): (&str, Option<Uuid>)| {
            (account.is_some() && account == self.account)
                || self
                    .address
                    .as_ref()
                    .is_some_and(|own| directory.is_or_was_same_address(own, address))
        };
        self.covers_time(at) && (self.is_global() || entry.participants().any(is_subject))
    }

    fn is_global(&self) -> bool {
        self.account.is_none() && self.address.is_none()
    }

    /// Returns the change that places a hold, or releases it for `None`.
    pub fn set(id: Uuid, hold: Option<&Self>) -> Change {
        Change::put_or_remove(id, hold)
    }
}

/// Returns all holds with their ids. A hold that cannot be parsed covers all mail.
pub fn holds(directory: &Directory) -> Vec<(Uuid, Hold)> {
    let unreadable = |_| Hold { reason: "the legal hold cannot be read".into(), ..Hold::default() };
    let all = directory.scan::<Hold>(&[]).into_iter();
    all.map(|(id, hold)| (id, hold.unwrap_or_else(unreadable))).collect()
}

/// The holds on one mailbox.
#[derive(Clone, Debug, Default)]
pub struct MailboxHolds(pub Vec<Hold>);

impl MailboxHolds {
    /// Returns the holds on an account's mailbox, even if the account was removed. This reads from
    /// memory and should be called again before each batch that is erased.
    pub fn for_account(directory: &Directory, account: AccountId) -> Self {
        // Holds also apply by address, because a hold names only one account, but several retained
        // mailboxes (those of removed users) may have had the held address.
        let retained = directory.retained_mailbox(account);
        let had_address = |address: &String| match &retained {
            Ok(Some(retained)) => {
                let mut own = retained.addresses.iter().chain([&retained.guess]);
                own.any(|own| directory.is_or_was_same_address(own, address))
            }
            Ok(None) => false,
            // An unreadable record may list any address, so the hold is assumed to apply.
            Err(_) => true,
        };
        let applies = |hold: &Hold| {
            hold.is_global()
                || hold.account == Some(account.0)
                || hold.address.as_ref().is_some_and(had_address)
        };
        Self(holds(directory).into_iter().map(|(_, hold)| hold).filter(applies).collect())
    }

    /// Returns whether any hold applies, in which case the mailbox must not be erased.
    pub fn any(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns whether an item received at this time is on hold.
    pub fn covers(&self, received: Timestamp) -> bool {
        self.0.iter().any(|hold| hold.covers_time(received))
    }
}
