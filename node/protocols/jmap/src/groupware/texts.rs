//! Generates the iCalendar or vCard content for a new or patched record.

use axum::body::Bytes;
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_calendar::Planner;
use posthouse_groupware::{
    Card,
    js::{self, Entry},
};
use posthouse_store::Object as Stored;
use serde_json::{Value, json};

use super::{
    kind::{Id, Kind},
    records::Sight,
};
use crate::codec::{self, Object, SetError};

const ORGANIZER: &str = "organizerCalendarAddress";
/// The maximum length of a UID in bytes.
const MAX_UID: usize = 1000;

/// The result of changing a record. If both fields are `None`, the object is deleted.
#[derive(Default)]
pub(super) struct Changed {
    /// The new content of the object, if it changes.
    pub(super) text: Option<Bytes>,
    /// The record as the client requested it, or `None` if the record is destroyed.
    pub(super) record: Option<Value>,
}

pub(super) fn made(
    planner: &Planner,
    sight: &Sight,
    mut wanted: Value,
) -> Result<Vec<u8>, SetError> {
    let uid = match &wanted["uid"] {
        Value::Null => posthouse_directory::fresh_id().to_string(),
        uid => {
            let is_right = |uid: &&str| {
                (1..=MAX_UID).contains(&uid.trim().len()) && !uid.contains(char::is_control)
            };
            let uid = uid.as_str().filter(is_right);
            uid.ok_or_else(|| SetError::invalid("uid", "uid needs a short text in one line"))?
                .to_owned()
        }
    };
    if let Some(name) =
        ["id", "baseEventId", "recurrenceId"].iter().find(|name| !wanted[**name].is_null())
    {
        return Err(SetError::invalid(name, format!("{name} is set by the server")));
    }
    if sight.kind == Kind::Card {
        return Ok(js::new_card(&uid, &wanted, planner.now())?);
    }
    complete(planner, sight, &Value::Null, &mut wanted)?;
    Ok(js::new_entry(sight.kind.stored(), &uid, &wanted, &sight.zones, planner.now())?)
}

/// Adds the properties that follow from those the client submitted, such as the organiser.
fn complete(
    planner: &Planner,
    sight: &Sight,
    old: &Value,
    wanted: &mut Value,
) -> Result<(), SetError> {
    if wanted["isDraft"] == true {
        return Err(SetError::invalid(
            "isDraft",
            "There are no drafts: leave out sendSchedulingMessages.",
        ));
    }
    let people = wanted["participants"].as_object().filter(|all| !all.is_empty());
    // An imported event may list participants who were never invited. Rescheduling it must not
    // invite them.
    let invites = |all: &&Object| {
        !old[ORGANIZER].is_null() || all.keys().any(|key| old["participants"].get(key).is_none())
    };
    let people = people.filter(invites);
    if let Some(people) = people.filter(|_| wanted[ORGANIZER].is_null()) {
        let named = people.values().find(|one| one["roles"]["owner"] == true);
        let named = named.and_then(|one| one["calendarAddress"].as_str().map(str::to_owned));
        let owner = || Some(format!("mailto:{}", planner.addresses(sight.place.owner).first()?));
        wanted[ORGANIZER] = json!(named.or_else(owner));
    }
    Ok(js::from_utc(wanted, &sight.zones)?)
}

fn patched(old: &Value, patch: &Object) -> Result<Value, SetError> {
    let mut new = old.as_object().cloned().unwrap_or_default();
    // A client cannot know that a map property is still absent, so the map is created before its
    // entry is patched.
    for (map, _) in
        patch.keys().filter_map(|path| path.split_once('/')).filter(|(_, key)| !key.contains('/'))
    {
        new.entry(map).or_insert_with(|| json!({}));
    }
    codec::patch(&mut new, patch)?;
    new.retain(|name, value| *value != json!({}) || old.get(name).is_some());
    let new = Value::from(new);
    match ["id", "uid", "@type", "baseEventId", "recurrenceId"]
        .iter()
        .find(|name| old[**name] != new[**name])
    {
        Some(name) => Err(SetError::invalid(name, format!("{name} cannot be changed"))),
        None => Ok(new),
    }
}

/// Returns whether the records differ in any property other than the folder.
fn differs(kind: Kind, old: &Value, new: &Value) -> bool {
    let mut names = [old, new].into_iter().filter_map(Value::as_object).flat_map(Object::keys);
    names.any(|name| name != kind.place() && old[name] != new[name])
}

/// Applies a patch to an object or an occurrence. Without a patch, it removes the occurrence.
pub(super) fn changed(
    planner: &Planner,
    sight: &Sight,
    (object, id): (&Stored, Id),
    patch: Option<&Object>,
) -> Result<Changed, SetError> {
    let now = planner.now();
    if sight.kind == Kind::Card {
        let card = Card::parse(object.content.as_deref().unwrap_or_default()).ok();
        let (card, patch) =
            card.zip(patch).filter(|_| id.date.is_none()).ok_or_else(SetError::not_found)?;
        let old = sight.of_card(&card, id);
        let new = patched(&old, patch)?;
        let text = differs(sight.kind, &old, &new).then(|| js::changed_card(&card, &new, now));
        return Ok(Changed { text: text.transpose()?.map(Bytes::from), record: Some(new) });
    }
    let change = |entry: &Entry<'_>| {
        let (old, _) = sight.of_entry(planner, entry, id).ok_or_else(SetError::not_found)?;
        if id.date.is_some_and(|key| entry.changes_later_dates(key)) {
            let why = "Another program has changed this date with all later ones: change it there.";
            return Err(SetError::forbidden(why));
        }
        let Some(patch) = patch else {
            let text = id.date.and_then(|key| entry.without_date(key));
            return Ok(Changed { text: text.map(Bytes::from), record: None });
        };
        let said = patched(&old, patch)?;
        if !differs(sight.kind, &old, &said) {
            return Ok(Changed { text: None, record: Some(said) });
        }
        let mut new = said.clone();
        complete(planner, sight, &old, &mut new)?;
        let of_series = ["recurrenceRule", "recurrenceOverrides"]
            .into_iter()
            .find(|name| !new[*name].is_null());
        let text = match (id.date.and_then(|key| entry.date(key)), of_series) {
            (Some(_), Some(name)) => {
                return Err(SetError::invalid(name, "A single date does not repeat."));
            }
            (Some(dated), None) => entry.changed_date(dated, &new, now)?,
            (None, _) => entry.changed(&new, now)?,
        };
        Ok(Changed { text: Some(text.into()), record: Some(said) })
    };
    sight.with_entry(object, change).unwrap_or_else(|| Err(SetError::not_found()))
}

/// Returns the `media` entries of a card or a patch that refer to an uploaded blob, each with its
/// blob id.
pub(super) fn photos(said: &mut Object) -> Vec<(&mut Value, String)> {
    let entries = said.iter_mut().flat_map(|(path, value)| match path.as_str() {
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

pub(super) fn put_photo(entry: &mut Value, bytes: &[u8]) -> Result<(), SetError> {
    let kinds: [(&[u8], &str); 4] =
        [(b"\xff\xd8\xff", "jpeg"), (b"\x89PNG", "png"), (b"GIF8", "gif"), (b"RIFF", "webp")];
    let kind = kinds.iter().find(|(start, _)| bytes.starts_with(start));
    let (_, kind) =
        kind.ok_or_else(|| SetError::invalid("media", "A photo is JPEG, PNG, GIF or WebP."))?;
    entry["uri"] = json!(format!("data:image/{kind};base64,{}", STANDARD.encode(bytes)));
    Ok(())
}
