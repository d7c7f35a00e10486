//! The FolderSync command (MS-ASCMD §2.2.1.5). Its key names a snapshot of the folders that the
//! device has, and the response is the difference between that snapshot and the current hierarchy.

mod hierarchy;

use std::collections::BTreeMap;

pub(super) use hierarchy::{Entry, FolderType, ROOT, current};

use crate::{
    collection::owner_tag,
    error::{Error, Result, status::SUCCESS},
    session::Session,
    state::{Digest, HIERARCHY, State},
    wbxml::{Element, tags::folders},
};

const INVALID_KEY: Error = Error::Status(9);
pub(super) const MALFORMED_REQUEST: Error = Error::Status(10);

/// The folders that a device has: a hash of each folder's parent, name and type, by id.
type Snapshot = BTreeMap<String, [u8; 4]>;

/// The folders that a device has at one key.
pub(super) struct KnownFolders {
    base: Digest,
    pub(super) folders: Snapshot,
}

impl KnownFolders {
    pub(super) async fn load(session: &Session, request: &Element) -> Result<Self> {
        let key = request.text_of(folders::SyncKey).ok_or(MALFORMED_REQUEST)?;
        let base = Digest(u64::from_str_radix(key, 16).map_err(|_| INVALID_KEY)?.to_be_bytes());
        Ok(Self {
            base,
            folders: State::new(session, HIERARCHY).load(base).await?.ok_or(INVALID_KEY)?,
        })
    }

    /// Stores the folders, and returns the `SyncKey` element that names them.
    pub(super) async fn save(self, session: &Session) -> Result<Element> {
        let (state, digest) = (State::new(session, HIERARCHY), Digest::of(&self.folders));
        if digest != self.base || state.is_newest(digest).await? != Some(true) {
            state.save(&self.folders, self.base).await?;
        }
        Ok(folders::SyncKey.text(format!("{:016x}", u64::from_be_bytes(digest.0))))
    }
}

fn snapshot(entries: &[Entry]) -> Snapshot {
    entries.iter().map(|entry| (entry.id.clone(), entry.hash())).collect()
}

pub(super) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    let mut known = KnownFolders::load(session, request).await?;
    let hierarchy = hierarchy::with_default_folders(session).await?;
    let mut next = snapshot(&hierarchy.entries);
    // A shared mailbox that is unavailable must neither block the user's own folders nor disappear.
    for tag in hierarchy.unavailable.into_iter().map(owner_tag) {
        next.extend(
            known
                .folders
                .iter()
                .filter(|(id, _)| id.ends_with(&tag))
                .map(|(id, hash)| (id.clone(), *hash)),
        );
    }
    let mut changes = Vec::new();
    for entry in &hierarchy.entries {
        match known.folders.get(&entry.id) {
            None => changes.push(folders::Add.of(entry.fields())),
            Some(hash) if *hash != entry.hash() => changes.push(folders::Update.of(entry.fields())),
            Some(_) => {}
        }
    }
    // Deletions come last, because a folder may just have been moved out of a deleted one.
    for id in known.folders.keys().filter(|id| !next.contains_key(*id)) {
        State::new(session, id).remove().await?;
        changes.push(folders::Delete.of([folders::ServerId.text(id)]));
    }
    known.folders = next;
    let changes = folders::Changes.of([folders::Count.text(changes.len())]).with_all(changes);
    Ok(folders::FolderSync.of([folders::Status.text(SUCCESS), known.save(session).await?, changes]))
}

/// Returns whether FolderSync would certainly send a change.
pub(crate) async fn has_changed(session: &Session) -> bool {
    let Ok(hierarchy) = current(session).await else { return false };
    let (state, digest) =
        (State::new(session, HIERARCHY), Digest::of(&snapshot(&hierarchy.entries)));
    hierarchy.unavailable.is_empty() && state.is_newest(digest).await == Ok(Some(false))
}
