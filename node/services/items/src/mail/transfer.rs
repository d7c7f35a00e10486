//! Moves, copies and deletes messages. UIDs that do not exist are ignored.

use posthouse_mailbox::Destination;
use posthouse_store::{FolderUse, NewItem, RequestId, Uid};

use crate::{ItemError, ItemSession, MailFolder, Result};

fn destination(folder: &MailFolder) -> Destination<'_> {
    Destination { view: &folder.view, name: &folder.folder.name }
}

/// Moves messages to another folder, in any mailbox, and returns pairs of old and new UID.
pub async fn move_to(
    session: &ItemSession,
    from: &MailFolder,
    uids: &[Uid],
    to: &MailFolder,
) -> Result<Vec<(Uid, Uid)>> {
    let writer = session.mail_writer(&from.view);
    Ok(writer.move_messages(&from.folder, uids, destination(to)).await?.uids)
}

/// Moves one message and returns its new UID. A repeated call with the same `id` returns the same
/// UID and has no effect.
pub async fn move_one(
    session: &ItemSession,
    from: &MailFolder,
    uid: Uid,
    to: &MailFolder,
    id: u128,
) -> Result<Uid> {
    let writer = session.mail_writer(&from.view);
    Ok(writer.move_message_once(&from.folder, uid, destination(to), RequestId(id)).await?)
}

/// Copies messages to a folder in any mailbox, and returns pairs of old and new UID.
pub async fn copy_to(
    session: &ItemSession,
    from: &MailFolder,
    uids: &[Uid],
    to: &MailFolder,
) -> Result<Vec<(Uid, Uid)>> {
    let writer = session.mail_writer(&from.view);
    Ok(writer.copy_messages(&from.folder, uids, destination(to)).await?.uids)
}

/// Appends messages once, and returns the UID of the first.
pub async fn append(
    session: &ItemSession,
    to: &MailFolder,
    messages: Vec<NewItem>,
    id: u128,
) -> Result<Uid> {
    let writer = session.mail_writer(&to.view);
    let appended = writer.add_messages(&to.folder.name, messages, Some(RequestId(id))).await?;
    appended.uids.first().copied().ok_or(ItemError::NoSuchItem)
}

/// Deletes messages, or moves them to Trash if `as_moves` is set and they are not there yet.
pub async fn delete(
    session: &ItemSession,
    folder: &MailFolder,
    uids: &[Uid],
    as_moves: bool,
) -> Result<()> {
    if as_moves && folder.folder.purpose != FolderUse::Trash {
        let folders = session.mail_folders(&folder.view).await?;
        // Without access to the owner's Trash, the messages go to the recoverable items.
        let is_trash = |one: &&MailFolder| {
            one.folder.purpose == FolderUse::Trash && one.check_writable().is_ok()
        };
        if let Some(trash) = folders.iter().find(is_trash) {
            return move_to(session, folder, uids, trash).await.map(drop);
        }
    }
    Ok(session.mail_writer(&folder.view).delete_messages(&folder.folder, uids).await?)
}
