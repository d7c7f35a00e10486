//! Removes the properties of items that no longer exist. Any protocol can delete an item, and a
//! message keeps its properties for as long as it can be recovered.

use std::{
    collections::{HashMap, HashSet, hash_map::Entry},
    time::Duration,
};

use posthouse_directory::{AccountId, Directory, DocumentSpace};
use posthouse_documents::{ConditionalWrite, MailboxDocuments};
use posthouse_items::client_data::{ItemName, Key, Pool};
use posthouse_jobs::{Job, NodeState, fail_run};
use posthouse_store::{
    BodyHash, CallError, CallResult, DocumentKeys, FolderId, MailboxClient, MailboxId,
    ObjectSelector, Refusal, Stores,
};

const INTERVAL: Duration = Duration::from_secs(6 * 3600);

/// Cleans up the mailboxes in the stores that this node leads, until the future is dropped.
pub async fn run_property_cleanup(parts: NodeState) {
    let NodeState { directory, stores, .. } = &parts;
    let mut job = Job::every(INTERVAL, &parts.env);
    while job.next_run().await {
        let led = stores.led_stores();
        let mut owners: Vec<_> = directory.users().map(|user| user.id).collect();
        owners.extend(directory.rooms());
        owners.retain(|owner| led.contains(&stores.store_of(MailboxId(owner.0))));
        for owner in owners {
            if let Err(error) = remove_orphaned_properties(directory, stores, owner).await {
                fail_run(error);
            }
        }
    }
}

/// Cleans up one mailbox.
pub async fn remove_orphaned_properties(
    directory: &Directory,
    stores: &Stores,
    owner: AccountId,
) -> CallResult<()> {
    let documents = MailboxDocuments::new(directory, stores, owner);
    let space = DocumentSpace::ClientData;
    let prefix = Key::new(owner, Pool::ItemProperties, &()).bytes;
    let stored = documents.select(space, DocumentKeys::Prefix(prefix.clone())).await?;
    let mut items = Items { client: stores.mailbox(MailboxId(owner.0)), uids: HashMap::new() };
    for (key, document) in stored.iter() {
        let name = key.get(prefix.len()..).and_then(|name| postcard::from_bytes(name).ok());
        if let Some(name) = name
            && !items.exists(name).await?
        {
            let key = key.clone();
            let version = document.version;
            documents
                .write_if(ConditionalWrite { space, key, version, value: None, expires: None })
                .await?;
        }
    }
    Ok(())
}

struct Items<'a> {
    client: MailboxClient<'a>,
    /// The hashes of the UIDs in each folder that has been listed.
    uids: HashMap<FolderId, HashSet<[u8; 32]>>,
}

impl Items<'_> {
    async fn exists(&mut self, name: ItemName) -> CallResult<bool> {
        match name {
            ItemName::Message(hash) => match self.client.header(BodyHash(hash)).await {
                Err(CallError::Refused(Refusal::NotFound)) => Ok(false),
                found => found.map(|_| true),
            },
            ItemName::Object(folder, uid, _) => Ok(self.uids_in(folder).await?.contains(&uid)),
        }
    }

    async fn uids_in(&mut self, folder: FolderId) -> CallResult<&HashSet<[u8; 32]>> {
        let entry = match self.uids.entry(folder) {
            Entry::Occupied(known) => return Ok(known.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let objects = match self.client.objects(folder, ObjectSelector::All, false).await {
            Err(CallError::Refused(Refusal::NoSuchFolder)) => Vec::new(),
            objects => objects?,
        };
        let hashes = objects.iter().map(|one| blake3::hash(one.row.facts.ident.as_bytes()).into());
        Ok(entry.insert(hashes.collect()))
    }
}
