//! Generates the iCalendar or vCard content for a new or patched record.

use axum::body::Bytes;
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_calendar::CalendarService;
use posthouse_groupware::{
    Card,
    js::{self, CalendarEntry},
};
use posthouse_store::Object as StoredObject;
use serde_json::{Value, json};

use super::{
    kind::{RecordId, RecordKind},
    records::RecordReader,
};
use crate::codec::{self, Object, SetError};

const ORGANIZER: &str = "organizerCalendarAddress";
/// The maximum length of a UID in bytes.
const MAX_UID_LEN: usize = 1000;

/// The result of changing a record. If both fields are `None`, the object is deleted.
#[derive(Default)]
pub(super) struct ContentChange {
    /// The new content of the object, if it changes.
    pub(super) text: Option<Bytes>,
    /// The record as the client requested it, or `None` if the record is destroyed.
    pub(super) record: Option<Value>,
}

pub(super) fn build_content(
    service: &CalendarService,
    reader: &RecordReader,
    mut requested: Value,
) -> Result<Vec<u8>, SetError> {
    let uid = match &requested["uid"] {
        Value::Null => posthouse_directory::new_id().to_string(),
        uid => {
            let is_valid = |uid: &&str| {
                (1..=MAX_UID_LEN).contains(&uid.trim().len()) && !uid.contains(char::is_control)
            };
            let uid = uid.as_str().filter(is_valid);
            uid.ok_or_else(|| {
                SetError::invalid_property("uid", "uid must be a short string on a single line")
            })?
            .to_owned()
        }
    };
    if let Some(name) =
        ["id", "baseEventId", "recurrenceId"].iter().find(|name| !requested[**name].is_null())
    {
        return Err(SetError::invalid_property(name, format!("{name} is set by the server")));
    }
    if reader.kind == RecordKind::Card {
        return Ok(js::new_card(&uid, &requested, service.now())?);
    }
    derive_properties(service, reader, &Value::Null, &mut requested)?;
    Ok(js::new_entry(reader.kind.object_kind(), &uid, &requested, &reader.zones, service.now())?)
}

/// Adds the properties that follow from those the client submitted, such as the organiser.
pub(super) fn derive_properties(
    service: &CalendarService,
    reader: &RecordReader,
    old: &Value,
    requested: &mut Value,
) -> Result<(), SetError> {
    if requested["isDraft"] == true {
        return Err(SetError::invalid_property(
            "isDraft",
            "Draft events are not supported. Omit sendSchedulingMessages instead.",
        ));
    }
    let participants = requested["participants"].as_object().filter(|all| !all.is_empty());
    // An imported event may list participants who were never invited. Rescheduling it must not
    // invite them.
    let invites = |all: &&Object| {
        !old[ORGANIZER].is_null() || all.keys().any(|key| old["participants"].get(key).is_none())
    };
    let participants = participants.filter(invites);
    if let Some(participants) = participants.filter(|_| requested[ORGANIZER].is_null()) {
        let named = participants.values().find(|one| one["roles"]["owner"] == true);
        let named = named.and_then(|one| one["calendarAddress"].as_str().map(str::to_owned));
        let owner = || Some(format!("mailto:{}", service.addresses(reader.view.owner).first()?));
        requested[ORGANIZER] = json!(named.or_else(owner));
    }
    Ok(js::apply_utc_times(requested, &reader.zones)?)
}

pub(super) fn patch_record(old: &Value, patch: &Object) -> Result<Value, SetError> {
    let mut new = old.as_object().cloned().unwrap_or_default();
    // A client may patch an entry of a map property that the record does not have yet, so an empty
    // map is created first.
    for (map, _) in
        patch.keys().filter_map(|path| path.split_once('/')).filter(|(_, key)| !key.contains('/'))
    {
        new.entry(map).or_insert_with(|| json!({}));
    }
    codec::apply_patch(&mut new, patch)?;
    new.retain(|name, value| *value != json!({}) || old.get(name).is_some());
    let new = Value::from(new);
    match ["id", "uid", "@type", "baseEventId", "recurrenceId"]
        .iter()
        .find(|name| old[**name] != new[**name])
    {
        Some(name) => Err(SetError::invalid_property(name, format!("{name} cannot be changed"))),
        None => Ok(new),
    }
}

/// Returns whether the records differ in any property other than the folder.
fn content_differs(kind: RecordKind, old: &Value, new: &Value) -> bool {
    let mut names = [old, new].into_iter().filter_map(Value::as_object).flat_map(Object::keys);
    names.any(|name| name != kind.folder_property() && old[name] != new[name])
}

/// Applies a patch to an object or an occurrence. Without a patch, it removes the occurrence.
pub(super) fn change_content(
    service: &CalendarService,
    reader: &RecordReader,
    object: &StoredObject,
    id: RecordId,
    patch: Option<&Object>,
) -> Result<ContentChange, SetError> {
    let now = service.now();
    if reader.kind == RecordKind::Card {
        let card = Card::parse(object.content.as_deref().unwrap_or_default()).ok();
        let (card, patch) = card
            .zip(patch)
            .filter(|_| id.recurrence_id.is_none())
            .ok_or_else(SetError::not_found)?;
        let old = reader.card_record(&card, id);
        let new = patch_record(&old, patch)?;
        let text =
            content_differs(reader.kind, &old, &new).then(|| js::update_card(&card, &new, now));
        return Ok(ContentChange { text: text.transpose()?.map(Bytes::from), record: Some(new) });
    }
    let change = |entry: &CalendarEntry<'_>| {
        let (old, _) = reader.entry_record(service, entry, id).ok_or_else(SetError::not_found)?;
        if id.recurrence_id.is_some_and(|key| entry.is_this_and_future(key)) {
            let reason =
                "Another program has changed this date with all later ones: change it there.";
            return Err(SetError::forbidden(reason));
        }
        let Some(patch) = patch else {
            let text = id.recurrence_id.and_then(|key| entry.remove_instance(key));
            return Ok(ContentChange { text: text.map(Bytes::from), record: None });
        };
        let submitted = patch_record(&old, patch)?;
        if !content_differs(reader.kind, &old, &submitted) {
            return Ok(ContentChange { text: None, record: Some(submitted) });
        }
        let mut new = submitted.clone();
        derive_properties(service, reader, &old, &mut new)?;
        let recurrence_property = ["recurrenceRule", "recurrenceOverrides"]
            .into_iter()
            .find(|name| !new[*name].is_null());
        let text = match (id.recurrence_id.and_then(|key| entry.instance(key)), recurrence_property)
        {
            (Some(_), Some(name)) => {
                return Err(SetError::invalid_property(
                    name,
                    "A single occurrence cannot have its own recurrence.",
                ));
            }
            (Some(occurrence), None) => entry.update_instance(occurrence, &new, now)?,
            (None, _) => entry.update(&new, now)?,
        };
        Ok(ContentChange { text: Some(text.into()), record: Some(submitted) })
    };
    reader.with_entry(object, change).unwrap_or_else(|| Err(SetError::not_found()))
}

/// Returns the `media` entries of a card or a patch that refer to an uploaded blob, each with its
/// blob id.
pub(super) fn uploaded_photos(submitted: &mut Object) -> Vec<(&mut Value, String)> {
    let entries = submitted.iter_mut().flat_map(|(path, value)| match path.as_str() {
        "media" => value.as_object_mut().into_iter().flat_map(Object::values_mut).collect(),
        path if path.starts_with("media/") => vec![value],
        _ => Vec::new(),
    });
    let named = entries.filter_map(|entry| {
        let id = entry["blobId"].as_str()?.to_owned();
        Some((entry, id))
    });
    named.collect()
}

pub(super) fn embed_photo(entry: &mut Value, bytes: &[u8]) -> Result<(), SetError> {
    let kinds: [(&[u8], &str); 4] =
        [(b"\xff\xd8\xff", "jpeg"), (b"\x89PNG", "png"), (b"GIF8", "gif"), (b"RIFF", "webp")];
    let kind = kinds.iter().find(|(start, _)| bytes.starts_with(start));
    let (_, kind) = kind.ok_or_else(|| {
        SetError::invalid_property("media", "The photo must be a JPEG, PNG, GIF or WebP image.")
    })?;
    entry["uri"] = json!(format!("data:image/{kind};base64,{}", STANDARD.encode(bytes)));
    Ok(())
}
