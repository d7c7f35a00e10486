//! The rights to the [client data](posthouse_items::client_data) of a folder, and the ids of edited
//! drafts that are stored as such data.

use posthouse_directory::{AccountId, Change, Document, DocumentSpace, ShareAccess};
pub(crate) use posthouse_items::client_data::{Key, Pool, stored_size};
use posthouse_items::{MailFolder, client_data};
use posthouse_store::Uid;
use serde::{Deserialize, Serialize};

use crate::{
    error::{Error, Result},
    lookup::Folder,
    session::Session,
};

pub(crate) async fn write(session: &Session, owner: AccountId, changes: Vec<Change>) -> Result<()> {
    Ok(client_data::write(session, owner, changes).await?)
}

/// Checks the right to read or write what is stored on a folder. A virtual folder cannot be shared,
/// so it needs full access to its mailbox.
pub(crate) fn check_access(folder: &Folder, needed: ShareAccess) -> Result<()> {
    let is_allowed = match folder {
        Folder::Mail(one) => one.access >= needed,
        Folder::Objects(one) => one.view.allows(needed),
        Folder::Virtual(view, _) => view.has_full_access(),
    };
    is_allowed.then_some(()).ok_or(Error::DENIED)
}

/// The new id that an earlier release gave a draft when it was edited.
#[derive(Serialize, Deserialize)]
pub struct Replacement {
    /// The time in milliseconds since the Unix epoch.
    written: u64,
    uid: Uid,
}

impl Document for Replacement {
    const SPACE: DocumentSpace = DocumentSpace::ClientData;
    type Key = Vec<u8>;
}

fn replacement_key(folder: &MailFolder, uid: Uid) -> Key {
    let name = (folder.folder.id, folder.folder.uid_validity, uid);
    Key::new(folder.view.owner.id, Pool::Replacements, &name)
}

/// Returns the UID in the current id of a draft that has a [`Replacement`], or else `uid`.
pub(crate) async fn current_uid(
    session: &Session,
    folder: &MailFolder,
    mut uid: Uid,
) -> Result<Uid> {
    while let Some(next) = replacement_key(folder, uid).get::<Replacement>(session).await?
        && next.uid > uid
    {
        uid = next.uid;
    }
    Ok(uid)
}
