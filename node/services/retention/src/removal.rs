//! Removes delivered messages from all mailboxes, and puts them back.
//!
//! A copy is deleted as its owner would delete it, so it moves to recoverable items, where a legal
//! hold keeps it. All mailboxes are searched, because rules and users pass copies on. Every step
//! can be repeated, so a new leader simply starts again.

mod copies;
mod preview;
mod runner;

use std::collections::BTreeSet;

use posthouse_directory::{AccountId, Change, Directory, MessageRemoval, RemovalProgress};
use posthouse_store::MailboxId;
use uuid::Uuid;

pub use preview::{CopyPreview, RemovalPreview, preview};
pub use runner::RemovalRunner;

/// The number of finished removals that stay listed and can be undone.
const MAX_FINISHED: usize = 200;

/// Returns all removals, newest first.
pub fn list(directory: &Directory) -> Vec<(Uuid, MessageRemoval)> {
    let mut all = directory.get_all::<MessageRemoval>();
    all.sort_by_key(|(_, removal)| std::cmp::Reverse(removal.at));
    all
}

/// Returns the changes that request a removal and forget the oldest finished ones.
pub fn request(directory: &Directory, id: Uuid, removal: &MessageRemoval) -> Vec<Change> {
    let is_finished =
        |(id, old): &(Uuid, MessageRemoval)| directory.removal_progress(*id, old).is_finished;
    let oldest = list(directory).into_iter().filter(is_finished).skip(MAX_FINISHED - 1);
    let forget =
        |(id, _)| [Change::remove::<MessageRemoval>(id), Change::remove::<RemovalProgress>(id)];
    oldest.flat_map(forget).chain([Change::put(id, removal)]).collect()
}

/// Returns the mailboxes of all users, including shared, public and retained ones.
fn all_mailboxes(directory: &Directory) -> Vec<MailboxId> {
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
