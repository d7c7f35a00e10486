//! The MoveItems command (MS-ASCMD §2.2.1.12).

use std::collections::HashMap;

use posthouse_store::{ObjectChange, Precondition, Request};

use crate::{
    collection::{Collection, ObjectFolder},
    error::{Error, Result},
    items,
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
    let (mut responses, mut moved) = (Vec::new(), HashMap::<&str, Vec<u64>>::new());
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
            let validity = from.folder.uid_validity.to_be_bytes();
            let operation =
                session.operation_id(&[b"move", &validity, item.as_bytes(), to.id.as_bytes()]);
            let mut pairs =
                items::mail::move_to(session, from, &[from.uid(item)?], to, operation).await?;
            pairs.pop().map(|(_, uid)| uid.into()).ok_or(Error::NoSuchItem)
        }
        (Collection::Objects(from), Collection::Objects(to)) if from.class() == to.class() => {
            move_object(session, from, item, to).await
        }
        _ => Err(Error::Status(INVALID_DESTINATION)),
    }
}

async fn move_object(
    session: &Session,
    from: &ObjectFolder,
    item: &str,
    to: &ObjectFolder,
) -> Result<u64> {
    from.check_writable().and(to.check_writable())?;
    // A booking must pass the resource's checks, and a meeting belongs to its calendar's owner.
    if from.view.owner != to.view.owner || session.server.calendar.is_resource_calendar(&to.view) {
        return Err(Error::Denied);
    }
    let id = from.object_id(item)?;
    let object = match from.object(session, id).await {
        // The object keeps its id, so a repeated request finds it in the destination.
        Err(Error::NoSuchItem) => return to.object(session, id).await.map(|_| id.0),
        found => found?,
    };
    from.view.check_modifiable(&object)?;
    let (folder, name, precondition) = (from.view.folder.id, object.row.name, Precondition::None);
    let change = ObjectChange::Move {
        folder,
        new_name: name.clone(),
        name,
        to: to.view.folder.id,
        replace: false,
        precondition,
    };
    session.request(Request::ChangeObjects { mailbox: from.view.mailbox(), change }).await?;
    Ok(id.0)
}

/// Outlook keeps a moved item under its new id, and would show it twice if Sync added it.
async fn note_own_items(session: &Session, moved: HashMap<&str, Vec<u64>>) -> Result<()> {
    for (collection, numbers) in moved {
        let stored = State::new(session, collection);
        if let Some(mut state) = stored.get::<CollectionState>() {
            numbers.into_iter().for_each(|number| state.add_own_item(number));
            stored.put(&state).await?;
        }
    }
    Ok(())
}
