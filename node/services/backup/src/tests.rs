//! Tests backup plans from the first run to a restore, with a real store and a fault-injecting
//! target.

mod compression;
mod faults;
mod points;
mod pruning;
mod reports;
mod scheduling;
mod stores;

use std::collections::BTreeSet;

use posthouse_store::{BodyHash, Flags, Folder, MailboxId, Request, UidSet};

use crate::{NodeState, Repository, mailbox_reader::MailboxReader, testing::*};

/// The mailbox, folder, UID, hash and flags of every item.
type ItemSet = BTreeSet<(MailboxId, String, u32, BodyHash, u8, Vec<String>)>;

fn row(
    mailbox: MailboxId,
    folder: &Folder,
    item: &posthouse_store::MovedItem,
) -> (MailboxId, String, u32, BodyHash, u8, Vec<String>) {
    let Flags { system, keywords } = item.flags.clone();
    (mailbox, folder.name.clone(), item.uid, item.body, system, keywords)
}

/// Returns the items in the stores.
async fn live_items(parts: &NodeState) -> ItemSet {
    let mut all = ItemSet::new();
    for one in crate::mailboxes::list(parts).await.0 {
        let source = MailboxReader::new(&parts.stores, &parts.env, one.id, one.store);
        for (folder, changes) in
            source.snapshot(&Default::default()).await.unwrap().unwrap().folders
        {
            all.extend(
                changes.unwrap().items.values().map(|item| row(one.id, &folder.folder, item)),
            );
        }
    }
    all
}

/// Returns the items of a restore point whose bodies can be read, starting with empty caches.
async fn saved_items(repository: &Repository, id: u64) -> ItemSet {
    let (repository, mut all) = (repository.with_empty_cache(), ItemSet::new());
    for mailbox in &repository.point(id).await.unwrap().mailboxes {
        for folder in repository.folders(mailbox).await.unwrap_or_default() {
            for segment in &folder.segments {
                let items = repository.items(segment).await.unwrap_or_default();
                let addresses: Vec<_> = items.iter().map(|one| one.address()).collect();
                let bodies = repository.bodies(&addresses).await.unwrap();
                let intact = items.iter().filter(|one| bodies.contains_key(&one.address()));
                all.extend(intact.map(|one| row(mailbox.id, &folder.state.folder, &one.item)));
            }
        }
    }
    all
}

async fn folder(parts: &NodeState, mailbox: MailboxId, name: &str) -> Folder {
    folders(parts, mailbox).await.into_iter().find(|one| one.name == name).unwrap()
}

async fn remove(parts: &NodeState, mailbox: MailboxId, first: u32, last: u32) {
    let (folder, uids) = (folder(parts, mailbox, "INBOX").await.id, UidSet(vec![(first, last)]));
    store_request(parts, Request::Remove { mailbox, folder, uids }).await;
}

/// Appends `count` distinct messages to INBOX.
async fn fill(parts: &NodeState, mailbox: MailboxId, name: &str, count: usize, size: usize) {
    append_all(parts, mailbox, "INBOX", (0..count).map(|n| format!("{name} {n}")), size).await;
}

/// Returns the paths on the target that have the given prefix.
fn paths(fixture: &BackupFixture, prefix: &str) -> Vec<String> {
    let state = fixture.target.0.lock();
    state.files.keys().filter(|path| path.starts_with(prefix)).cloned().collect()
}

/// Returns the bytes written below a top-level folder since the last call.
fn take_bytes_written(fixture: &BackupFixture, top: &str) -> usize {
    fixture.target.0.lock().written.remove(top).unwrap_or(0)
}

fn flip_bit(fixture: &BackupFixture, path: &str, from_end: usize) {
    let mut state = fixture.target.0.lock();
    let mut bytes = state.files[path].to_vec();
    let at = bytes.len() - from_end;
    bytes[at] ^= 1;
    state.files.insert(path.to_owned(), bytes.into());
}
