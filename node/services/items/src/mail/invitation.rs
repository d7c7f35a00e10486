//! Moves an answered invitation from the user's Inbox to Trash, as Exchange does.
//!
//! A client goes on using the old id until it has synchronised the Inbox. The store remembers the
//! response to the move, so repeating the move finds the message.

use posthouse_store::{FolderUse, Uid};

use super::move_one;
use crate::{ItemError, ItemSession, MailFolder, Result};

/// Moves an invitation to Trash. One that is not in the user's own Inbox stays where it is.
pub async fn discard(session: &ItemSession, folder: &MailFolder, uid: Uid) -> Result<()> {
    match move_to_trash(session, folder, uid).await {
        Ok(_) | Err(ItemError::NoSuchItem | ItemError::NoSuchFolder) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Returns Trash and the UID there of an invitation that this client has answered. The message may
/// have left Trash since.
pub async fn find_discarded(
    session: &ItemSession,
    folder: &MailFolder,
    uid: Uid,
) -> Result<(MailFolder, Uid)> {
    // Only for a message that has left the folder is the move certain to have no effect.
    match folder.item(session, uid).await {
        Err(ItemError::NoSuchItem) if uid < folder.folder.uid_next => {
            move_to_trash(session, folder, uid).await
        }
        Ok(_) => Err(ItemError::NoSuchItem),
        Err(error) => Err(error),
    }
}

async fn move_to_trash(
    session: &ItemSession,
    folder: &MailFolder,
    uid: Uid,
) -> Result<(MailFolder, Uid)> {
    if !folder.view.is_own() || folder.folder.purpose != FolderUse::Inbox {
        return Err(ItemError::NoSuchItem);
    }
    let folders = session.mail_folders(&folder.view).await?;
    let trash = folders.into_iter().find(|one| one.folder.purpose == FolderUse::Trash);
    let trash = trash.ok_or(ItemError::NoSuchItem)?;
    let operation = session.operation_id(&[
        b"answered invitation",
        &folder.folder.uid_validity.to_be_bytes(),
        &uid.to_be_bytes(),
        &trash.folder.uid_validity.to_be_bytes(),
        &trash.folder.id.0.to_be_bytes(),
    ]);
    let uid = move_one(session, folder, uid, &trash, operation).await?;
    Ok((trash, uid))
}
