//! Removes delivered messages from all mailboxes, and puts them back.
//!
//! A copy moves to recoverable items, where a legal hold keeps it, and is restricted there, so that
//! no user can see it. All mailboxes are searched, because rules and users pass copies on. Every
//! step can be repeated, so a new leader simply starts again. Removals are never forgotten, because
//! a backup of any age may contain their messages.

mod copies;
mod events;
mod preview;
mod recognition;
mod runner;
mod undo;

use std::collections::BTreeSet;

use posthouse_directory::{AccountId, Directory, MessageRemoval};
use posthouse_store::{Actor, MailboxId};
use uuid::Uuid;

pub use preview::{CopyPreview, RemovalPreview, preview};
pub use recognition::{RemovedMail, has_copy};
pub use runner::RemovalRunner;

const ACTOR_PREFIX: &str = "message removal ";

/// Returns all removals, newest first.
pub fn list(directory: &Directory) -> Vec<(Uuid, MessageRemoval)> {
    let mut all = directory.get_all::<MessageRemoval>();
    all.sort_by_key(|(_, removal)| std::cmp::Reverse(removal.at));
    all
}

/// Returns the actor that the mailbox audit log and the recoverable items record for a removal.
fn actor(id: Uuid) -> Actor {
    Actor::server(&format!("{ACTOR_PREFIX}{id}"))
}

/// Returns whether this [`Actor::name`] is that of a removal.
pub fn is_actor(name: &str) -> bool {
    name.strip_prefix(ACTOR_PREFIX).is_some_and(|id| id.parse::<Uuid>().is_ok())
}

/// Returns the mailboxes of all users, including shared, public and retained ones.
pub(crate) fn all_mailboxes(directory: &Directory) -> Vec<MailboxId> {
    let retained = directory.retained_mailboxes().into_iter().map(|(id, _)| id);
    let owners: BTreeSet<Uuid> =
        directory.users().map(|user| user.id).chain(retained).map(|id| id.0).collect();
    owners.into_iter().map(MailboxId).collect()
}

/// Returns the name under which administrators know a mailbox.
pub fn mailbox_name(directory: &Directory, mailbox: MailboxId) -> String {
    let owner = AccountId(mailbox.0);
    if let Some(account) = directory.account(owner) {
        return directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    }
    let retained = directory.retained_mailbox(owner).ok().flatten();
    let address = retained.and_then(|retained| retained.addresses.into_iter().next());
    address.unwrap_or_else(|| mailbox.0.to_string())
}
