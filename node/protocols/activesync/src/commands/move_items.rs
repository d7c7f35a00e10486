//! The MoveItems command (MS-ASCMD §2.2.1.12).

use std::collections::HashMap;

use posthouse_items::{
    ItemError,
    mail::{self, follow_up, invitation},
    objects,
};
use posthouse_store::Uid;

use crate::{
    collection::{Collection, MailFolder, MailIds, ObjectIds},
    error::{Error, Result},
    request_line::Command,
    session::Session,
    state::{CollectionState, State},
    wait,
    wbxml::{Element, tags::move_items},
};

const INVALID_SOURCE: u16 = 1;
const INVALID_DESTINATION: u16 = 2;
const MOVED: u16 = 3;
const SAME_FOLDER: u16 = 4;
const FAILED: u16 = 5;
const MAX_MOVES: usize = 1000;

pub(super) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    let moves: Vec<_> = request.all(move_items::Move).collect();
    if moves.is_empty() || moves.len() > MAX_MOVES {
        return Err(Error::Malformed);
    }
    let fields = moves
        .iter()
        .flat_map(|one| [move_items::SrcFldId, move_items::DstFldId].map(|tag| one.text_of(tag)));
    let ids: Vec<&str> = fields.map(Option::unwrap_or_default).collect();
    let collections = session.collections(&ids).await?;
    if session.is_outlook() {
        // A waiting Sync would add the moved items before they are noted below.
        wait::end_waiting(session, Command::Sync);
    }
    let (mut responses, mut moved) = (Vec::new(), HashMap::<String, Vec<u64>>::new());
    for (one, pair) in moves.iter().zip(collections.as_chunks().0) {
        let item = one.text_of(move_items::SrcMsgId).unwrap_or_default();
        let (status, new_id) = match pair {
            [Err(Error::NoSuchFolder), _] => (INVALID_SOURCE, None),
            [Err(error), _] | [_, Err(error)] => (status_of(error.clone())?, None),
            [Ok(from), Ok(to)] if from.id() == to.id() => (SAME_FOLDER, None),
            [Ok(from), Ok(to)] => match move_item(session, from, item, to).await {
                Ok(number) => {
                    moved.entry(to.id()).or_default().push(number);
                    (MOVED, Some(move_items::DstMsgId.text(format!("{}:{number}", to.id()))))
                }
                Err(error) => (status_of(error)?, None),
            },
        };
        let fields = [move_items::SrcMsgId.text(item), move_items::Status.text(status)];
        responses.push(move_items::Response.of(fields).with_all(new_id));
    }
    if session.is_outlook() {
        note_own_items(session, moved).await?;
    }
    Ok(move_items::MoveItems.of(responses))
}

fn status_of(error: Error) -> Result<u16> {
    match error {
        Error::Unavailable(_) | Error::Http(_) => Err(error),
        Error::Status(status) => Ok(status),
        Error::NoSuchItem => Ok(INVALID_SOURCE),
        Error::NoSuchFolder => Ok(INVALID_DESTINATION),
        _ => Ok(FAILED),
    }
}

/// Returns the UID or object id of the item in its new folder.
async fn move_item(
    session: &Session,
    from: &Collection,
    item: &str,
    to: &Collection,
) -> Result<u64> {
    match (from, to) {
        (Collection::Mail(from), Collection::Mail(to)) => {
            // A UID leaves a folder only once, so the ids identify the operation.
            let (validity, uid) = (from.folder.uid_validity.to_be_bytes(), from.uid(item)?);
            let operation =
                session.operation_id(&[b"move", &validity, item.as_bytes(), to.id().as_bytes()]);
            let id = session.step_id(operation, &format!("move {} {uid} {}", from.id(), to.id()));
            let uid = from.latest_uids(session, &[uid]).await?.pop().unwrap_or(uid);
            follow_up::prepare_move(session, from, uid, to).await?;
            match mail::move_one(session, from, uid, to, id).await {
                Err(ItemError::NoSuchItem) => move_invitation(session, from, uid, to, id).await,
                result => Ok(result?.into()),
            }
        }
        (Collection::Objects(from), Collection::Objects(to)) if from.class() == to.class() => {
            let id = from.object_id(item)?;
            objects::move_to(session, from, id, to).await?;
            Ok(id.0)
        }
        _ => Err(Error::Status(INVALID_DESTINATION)),
    }
}

/// Moves an invitation that the device still has in the Inbox, although its response has moved it
/// to Trash.
async fn move_invitation(
    session: &Session,
    inbox: &MailFolder,
    uid: Uid,
    to: &MailFolder,
    operation: u128,
) -> Result<u64> {
    let (trash, uid) = invitation::find_discarded(session, inbox, uid).await?;
    if trash.id() == to.id() {
        return Ok(uid.into());
    }
    follow_up::prepare_move(session, &trash, uid, to).await?;
    Ok(mail::move_one(session, &trash, uid, to, session.step_id(operation, "trash")).await?.into())
}

/// Outlook keeps a moved item under its new id, and would show it twice if Sync added it.
async fn note_own_items(session: &Session, moved: HashMap<String, Vec<u64>>) -> Result<()> {
    for (collection, numbers) in moved {
        let stored = State::new(session, &collection);
        if let Some(mut state) = stored.get::<CollectionState>().await? {
            numbers.into_iter().for_each(|number| state.add_own_item(number));
            stored.put(&state).await?;
        }
    }
    Ok(())
}
