//! The `ConflictResolution` of UpdateItem, which applies if the `ChangeKey` is out of date.

use posthouse_calendar::{ClientCopy, NewContent, OnConflict};
use posthouse_store::{ModSeq, Object};

use super::is_event;
use crate::{
    calendar,
    edit::Edit,
    error::{Error, Result},
    ids::{ChangeKey, Opaque},
    lookup::{Item, ObjectItem},
    objects,
    session::Session,
    xml::{Element, ElementExt},
};

/// Returns the modseq of an id's change key unless it is `current`. An invalid key counts as 0.
fn outdated_key(id: &Element, current: ModSeq) -> Option<ModSeq> {
    let key = ChangeKey::decode(id.attribute_named("ChangeKey")?);
    Some(key.map_or(0, |key| key.0)).filter(|modseq| *modseq != current)
}

/// Enforces `NeverOverwrite` for a message. The other modes set the named properties.
pub(super) fn check_message(request: &Element, id: &Element, message: &Item) -> Result<()> {
    let is_strict = request.attribute_named("ConflictResolution") == Some("NeverOverwrite");
    let is_outdated = outdated_key(id, message.change_key().0).is_some();
    if is_strict && is_outdated { Err(Error::CONFLICT) } else { Ok(()) }
}

/// Returns the content of an object after an edit.
pub(super) async fn edited_object(
    session: &Session,
    request: &Element,
    id: &Element,
    current: ObjectItem,
    edit: &Edit<'_>,
) -> Result<NewContent> {
    let ObjectItem { folder, object, occurrence } = current;
    let apply = |object: Object| {
        let item = ObjectItem { folder: folder.clone(), object, occurrence };
        apply_edit(session, request, item, edit)
    };
    let Some(copy) = outdated_key(id, object.row.modseq).map(ClientCopy::at) else {
        return apply(object).await;
    };
    let on_conflict = match request.attribute_named("ConflictResolution") {
        Some("NeverOverwrite") if copy.lacks_only_replies(&object) => OnConflict::Refuse,
        Some("NeverOverwrite") => return Err(Error::CONFLICT),
        Some("AutoResolve") if may_repeat_values(edit) => OnConflict::Overwrite,
        _ => return apply(object).await,
    };
    let service = &session.service.calendar;
    let merged = service.merge_edit(&folder.view, &object, &copy, on_conflict, apply).await?;
    merged.ok_or(Error::CONFLICT)
}

/// Returns whether an edit may include properties that the user has not changed. A client that sets
/// a single value, or appends to a list, sends only its changes.
fn may_repeat_values(edit: &Edit<'_>) -> bool {
    let lists = ["RequiredAttendees", "OptionalAttendees", "Resources"];
    let sets_attendees = lists.iter().any(|name| edit.field(name).is_some());
    (edit.fields.len() > 1 || sets_attendees) && !edit.fields.iter().any(|field| field.appends)
}

async fn apply_edit(
    session: &Session,
    request: &Element,
    item: ObjectItem,
    edit: &Edit<'_>,
) -> Result<NewContent> {
    match is_event(&item) {
        true => calendar::update(session, request, &item, edit).await,
        false => objects::update(session, &item, edit).await,
    }
}
