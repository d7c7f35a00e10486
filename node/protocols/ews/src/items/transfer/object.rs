//! Deletes, moves and copies events, contacts, tasks and notes.

use posthouse_calendar::NotifyScope;
use posthouse_items::{MailFolder, ObjectFolder, folders, objects};
use posthouse_store::{FolderUse, ObjectMetadata};

use super::{Action, Outcome, WRONG_FOLDER};
use crate::{
    calendar,
    calendar::Sending,
    error::{Error, Result},
    items::{create_object, is_event},
    lookup::{Folder, Item, ObjectItem},
    messages::compose::blocking,
    session::Session,
    xml::{Element, ElementExt},
};

pub(super) async fn apply(
    session: &Session,
    request: &Element,
    action: &Action,
    item: &ObjectItem,
) -> Outcome {
    let new = match action {
        Action::Delete { .. } => return delete(session, request, item).await,
        Action::Move(Folder::Mail(to)) if is_trash(session, to).await? => {
            delete(session, request, item).await?;
            // The EWS Managed API returns null without an id, so the former one takes its place.
            item.clone()
        }
        Action::Junk { .. } => {
            return Err(Error::of(
                "ErrorInvalidOperation",
                "Only a message can be marked as junk.",
            ));
        }
        _ if item.occurrence.is_some() => {
            return Err(Error::of(
                "ErrorCalendarCannotMoveOrCopyOccurrence",
                "One occurrence of a series cannot be moved or copied.",
            ));
        }
        Action::Move(Folder::Objects(to)) if to.class() == item.folder.class() => {
            move_to(session, item, to).await?
        }
        Action::Copy(Folder::Objects(to)) if to.class() == item.folder.class() => {
            copy_to(session, item, to).await?
        }
        _ => return Err(WRONG_FOLDER),
    };
    Ok(Some(Item::Object(new)))
}

async fn is_trash(session: &Session, folder: &MailFolder) -> Result<bool> {
    Ok(folders::use_of(folder, &session.mail_folders(&folder.view).await?) == FolderUse::Trash)
}

/// Deleted Items holds only messages, so an object always goes to the recoverable items.
async fn delete(session: &Session, request: &Element, item: &ObjectItem) -> Outcome {
    let ObjectItem { folder, object, .. } = item;
    folder.check_writable()?;
    folder.view.check_modifiable(object)?;
    let scope = request.attribute_named("AffectedTaskOccurrences");
    if is_event(item) {
        calendar::delete(session, request, item).await?;
    } else if scope == Some("SpecifiedOccurrenceOnly") && has(item, ObjectMetadata::RECURRING) {
        let text = "A recurring task can only be deleted with all its occurrences.";
        return Err(Error::of("ErrorCannotDeleteTaskOccurrence", text));
    } else {
        let service = &session.service.calendar;
        service.remove_object(session.account(), &folder.view, object, NotifyScope::Nobody).await?;
    }
    Ok(None)
}

async fn move_to(session: &Session, item: &ObjectItem, to: &ObjectFolder) -> Result<ObjectItem> {
    let (from, id) = (&item.folder, item.object.row.id);
    from.check_writable()?;
    if from.view.owner != to.view.owner {
        let text = "Only messages can be moved to another mailbox. Copy this item instead.";
        return Err(Error::of("ErrorMoveCopyFailed", text));
    }
    if from.view.folder.id != to.view.folder.id {
        objects::move_to(session, from, id, to).await?;
    }
    let object = to.object_or_group(session, id).await?;
    Ok(ObjectItem { folder: to.clone(), object, occurrence: None })
}

async fn copy_to(session: &Session, item: &ObjectItem, to: &ObjectFolder) -> Result<ObjectItem> {
    let view = &item.folder.view;
    view.check_modifiable(&item.object)?;
    // With a new UID, the copy would be a meeting to which nobody has been invited.
    if has(item, ObjectMetadata::MEETING) {
        return Err(Error::of("ErrorMoveCopyFailed", "A meeting cannot be copied."));
    }
    let service = &session.service.calendar;
    let content = service.content_to_copy(view, &item.object).await?;
    let content = blocking(session, move || Ok(objects::with_new_uid(&content))).await?;
    let copy = create_object(session, to, content.clone(), &Sending::Nothing).await?;
    service.set_personal_alarms(&to.view, content.into()).await?;
    Ok(copy)
}

fn has(item: &ObjectItem, flag: u32) -> bool {
    item.object.row.facts.flags & flag != 0
}
