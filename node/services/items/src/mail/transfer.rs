//! Moves, copies and deletes messages.

use posthouse_mailbox::activity_log::ActivityLogAction;
use posthouse_store::{Actor, FolderUse, Message, NewItem, Request, Response, Uid, UidSet};

use super::{activity_log, read};
use crate::{ItemError, ItemSession, MailFolder, Result};

/// Moves messages to another folder, in any mailbox, and returns pairs of old and new UID. It checks
/// the rights and writes the activity log. A repeated call with the same `operation` id returns the
/// same pairs and has no effect. UIDs that do not exist are omitted.
pub async fn move_to(
    session: &ItemSession,
    from: &MailFolder,
    uids: &[Uid],
    to: &MailFolder,
    operation: u128,
) -> Result<Vec<(Uid, Uid)>> {
    let [source, target] = [from, to].map(|one| format!("{} {}", one.mailbox().0, one.folder.id.0));
    let id_of = |first| session.step_id(operation, &format!("move {source} {first} {target}"));
    move_batches(session, from, uids, to, id_of).await
}

/// Like [`move_to`] for one message, whose new UID it returns. `id` is the request id of the write.
pub async fn move_one(
    session: &ItemSession,
    from: &MailFolder,
    uid: Uid,
    to: &MailFolder,
    id: u128,
) -> Result<Uid> {
    let mut pairs = move_batches(session, from, &[uid], to, |_| id).await?;
    pairs.pop().map(|(_, new)| new).ok_or(ItemError::NoSuchItem)
}

/// `id_of` returns the request id for the batch that begins with a UID.
async fn move_batches(
    session: &ItemSession,
    from: &MailFolder,
    uids: &[Uid],
    to: &MailFolder,
    id_of: impl Fn(Uid) -> u128,
) -> Result<Vec<(Uid, Uid)>> {
    from.check_writable()?;
    to.check_writable()?;
    let is_same_mailbox = from.mailbox() == to.mailbox();
    let action = match is_same_mailbox {
        true => ActivityLogAction::MovedTo(&to.folder.name),
        false => ActivityLogAction::MovedOut,
    };
    let entry = activity_log::prepare(session, from, uids, action).await?;
    let mut moved = Vec::new();
    for batch in uids.chunks(if is_same_mailbox { Request::MAX_ITEMS_PER_WRITE } else { 1 }) {
        let Some(&first) = batch.first() else { continue };
        let id = id_of(first);
        if is_same_mailbox {
            moved.extend(move_within_mailbox(session, from, batch, to, id).await?);
        } else {
            let new = move_across_mailboxes(session, from, first, to, id).await?;
            moved.extend(new.map(|new| (first, new)));
        }
    }
    activity_log::record(session, from, entry).await;
    Ok(moved)
}

async fn move_within_mailbox(
    session: &ItemSession,
    from: &MailFolder,
    uids: &[Uid],
    to: &MailFolder,
    id: u128,
) -> Result<Vec<(Uid, Uid)>> {
    let (mailbox, uids) = (from.mailbox(), UidSet::from_uids(uids.iter().copied()));
    let request =
        Request::Move { mailbox, folder: from.folder.id, uids, to: to.folder.name.clone() };
    match session.request_once(id, request).await? {
        Response::Copied { uids, .. } => Ok(uids),
        _ => Err(ItemError::unexpected_response()),
    }
}

/// Appends a message to the target and only then removes it from the source, so that a failure
/// never loses it.
async fn move_across_mailboxes(
    session: &ItemSession,
    from: &MailFolder,
    uid: Uid,
    to: &MailFolder,
    id: u128,
) -> Result<Option<Uid>> {
    let mut messages = Vec::new();
    for item in from.items(session, UidSet::from_uids([uid])).await? {
        check_quota(session, to, item.size).await?;
        let message = Message(read(session, from, &item).await?);
        messages.push(NewItem { message, flags: item.flags, received: item.received });
    }
    // If the source is gone, the append is empty. The store refuses it, unless it has the response
    // to an earlier attempt with this id.
    let is_gone = messages.is_empty();
    let new = match append(session, to, messages, id).await {
        Err(ItemError::Conversion(_)) if is_gone => return Ok(None),
        other => other?,
    };
    let owner = session.service.directory.address_of(&to.view.owner);
    let name = &to.folder.name;
    let target = owner.map_or_else(|| name.clone(), |owner| format!("{name} ({owner})"));
    let actor = Actor { copied_to: Some(target), ..Actor::current() };
    actor.scope(session.request(removal(from, &[uid]))).await?;
    Ok(Some(new))
}

/// The store would also remember a refusal under the id of the move, and repeat it after the user has
/// made room. The quota is therefore checked beforehand.
async fn check_quota(session: &ItemSession, folder: &MailFolder, size: u32) -> Result<()> {
    let request = Request::Quota { mailbox: folder.mailbox() };
    let Response::Quota { usage, quota } = session.request(request).await? else {
        return Err(ItemError::unexpected_response());
    };
    let fits = quota.bytes.is_none_or(|max| usage.bytes + u64::from(size) <= max)
        && quota.items.is_none_or(|max| usage.items < max);
    if fits { Ok(()) } else { Err(ItemError::OverQuota) }
}

/// Copies up to [`Request::MAX_ITEMS`] messages to a folder in any mailbox, and returns pairs of old
/// and new UID. UIDs that do not exist are omitted.
pub async fn copy_to(
    session: &ItemSession,
    from: &MailFolder,
    uids: &[Uid],
    to: &MailFolder,
) -> Result<Vec<(Uid, Uid)>> {
    to.check_writable()?;
    let (mailbox, uids) = (from.mailbox(), UidSet::from_uids(uids.iter().copied()));
    if mailbox == to.mailbox() {
        let request =
            Request::Copy { mailbox, folder: from.folder.id, uids, to: to.folder.name.clone() };
        return match session.request(request).await? {
            Response::Copied { uids, .. } => Ok(uids),
            _ => Err(ItemError::unexpected_response()),
        };
    }
    let mut pairs = Vec::new();
    for item in from.items(session, uids).await? {
        let message = Message(read(session, from, &item).await?);
        let messages = vec![NewItem { message, flags: item.flags, received: item.received }];
        let new = append(session, to, messages, session.service.env.random.u128()).await?;
        pairs.push((item.uid, new));
    }
    Ok(pairs)
}

/// Appends messages once, and returns the UID of the first.
pub async fn append(
    session: &ItemSession,
    to: &MailFolder,
    messages: Vec<NewItem>,
    id: u128,
) -> Result<Uid> {
    to.check_writable()?;
    let request =
        Request::Append { mailbox: to.mailbox(), folder: to.folder.name.clone(), messages };
    match session.request_once(id, request).await? {
        Response::Appended { uids, .. } => {
            uids.first().copied().ok_or_else(ItemError::unexpected_response)
        }
        _ => Err(ItemError::unexpected_response()),
    }
}

/// Deletes messages, or moves them to Trash if `as_moves` is set and they are not there yet. It
/// checks the rights and writes the activity log. UIDs that do not exist are ignored.
pub async fn delete(
    session: &ItemSession,
    folder: &MailFolder,
    uids: &[Uid],
    as_moves: bool,
) -> Result<()> {
    folder.check_writable()?;
    if as_moves && folder.folder.purpose != FolderUse::Trash {
        let folders = session.mail_folders(&folder.view).await?;
        // Without access to the owner's Trash, the messages go to the recoverable items.
        let is_trash = |one: &&MailFolder| {
            one.folder.purpose == FolderUse::Trash && one.check_writable().is_ok()
        };
        if let Some(trash) = folders.iter().find(is_trash) {
            let operation = session.service.env.random.u128();
            return move_to(session, folder, uids, trash, operation).await.map(drop);
        }
    }
    let entry = activity_log::prepare(session, folder, uids, ActivityLogAction::Deleted).await?;
    for batch in uids.chunks(Request::MAX_ITEMS_PER_WRITE) {
        session.request(removal(folder, batch)).await?;
    }
    activity_log::record(session, folder, entry).await;
    Ok(())
}

/// Returns the request that removes messages without an entry in the activity log. The caller must
/// check that the folder is writable.
pub fn removal(folder: &MailFolder, uids: &[Uid]) -> Request {
    let uids = UidSet::from_uids(uids.iter().copied());
    Request::Remove { mailbox: folder.mailbox(), folder: folder.folder.id, uids }
}
