//! Holds: mail that must not be erased, in the archive and in the mailboxes of the people whom it concerns.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, Directory, Space};
use posthouse_store::Entry;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Mail of a person or an address in some time. With neither, that of everybody.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The person, under whatever address. It goes on after the account is removed.
    pub account: Option<Uuid>,
    /// The address, in lower case.
    pub address: Option<String>,
    /// Mail from this time on, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// Mail before this time.
    pub before: Option<u64>,
    /// Why.
    pub reason: String,
    /// Who has placed it.
    pub by: String,
    /// When.
    pub at: u64,
}

impl Hold {
    /// Whether mail of this time is meant.
    pub fn spans(&self, at: Timestamp) -> bool {
        self.since.is_none_or(|since| since <= at.0)
            && self.before.is_none_or(|before| at.0 < before)
    }

    /// Whether an archived message must stay.
    pub(crate) fn covers(&self, at: Timestamp, entry: &Entry) -> bool {
        let is_meant = |(address, account): (&str, Option<Uuid>)| {
            (account.is_some() && account == self.account)
                || self.address.as_ref().is_some_and(|own| *own == address.to_lowercase())
        };
        self.spans(at) && (self.is_for_everybody() || entry.people().any(is_meant))
    }

    fn is_for_everybody(&self) -> bool {
        self.account.is_none() && self.address.is_none()
    }

    /// Places a hold, or lifts it.
    pub fn set(id: Uuid, hold: Option<&Self>) -> Change {
        let value = hold.and_then(|hold| serde_json::to_string(hold).ok());
        Change::PutDocument { space: Space::Hold, key: id.as_bytes().to_vec(), value }
    }
}

/// All holds with their ids. One that cannot be read holds everything.
pub fn holds(directory: &Directory) -> Vec<(Uuid, Hold)> {
    let unread = || Hold { reason: "it cannot be read".into(), ..Hold::default() };
    let all = directory.documents(Space::Hold, &[]).into_iter();
    all.map(|(key, text)| {
        let id = Uuid::from_slice(&key).unwrap_or_default();
        (id, serde_json::from_str(&text).unwrap_or_else(|_| unread()))
    })
    .collect()
}

/// The holds on one mailbox.
#[derive(Clone, Debug, Default)]
pub struct Held(pub Vec<Hold>);

impl Held {
    /// Those on the mailbox of an account, also of one that was removed. From memory: ask anew before each portion that is erased.
    pub fn of(directory: &Directory, account: AccountId) -> Self {
        // a hold names one account, but several kept mailboxes may have had its address
        let kept = directory.kept_mailbox(account);
        let had = |address: &String| {
            kept.as_ref()
                .is_some_and(|kept| kept.addresses.contains(address) || kept.guess == *address)
        };
        let is_on_it = |hold: &Hold| {
            hold.is_for_everybody()
                || hold.account == Some(account.0)
                || hold.address.as_ref().is_some_and(had)
        };
        Self(holds(directory).into_iter().map(|(_, hold)| hold).filter(is_on_it).collect())
    }

    /// Whether there is any: then the mailbox must not be erased.
    pub fn any(&self) -> bool {
        !self.0.is_empty()
    }

    /// Whether an item that was received at this time must stay.
    pub fn covers(&self, received: Timestamp) -> bool {
        self.0.iter().any(|hold| hold.spans(received))
    }
}
