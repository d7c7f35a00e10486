//! Extensions for series: the `scope` argument of `CalendarEvent/set`, `CalendarEvent/getFollowing`
//! and `CalendarEvent/expand`.

use axum::body::Bytes;
use posthouse_calendar::{CalendarService, MAX_FREE_BUSY_RANGE};
use posthouse_groupware::{
    Calendar,
    filter::TimeRange,
    js::{self, CalendarEntry, SeriesEdit},
};
use posthouse_store::{Object as StoredObject, ObjectKind};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    content::{ContentChange, derive_properties, patch_record},
    kind::{RecordId, RecordKind},
    lookup::find_object,
    records::RecordReader,
};
use crate::{
    codec::{MethodError, Object, SetError, format_utc_date, parse_arguments},
    server::{MethodCall, MethodResult},
};

/// The dates of a series that a `/set` call changes.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Scope {
    All,
    Following,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SeriesArguments {
    pub(super) scope: Option<Scope>,
    /// Identifies the request, so that repeating it divides no series twice.
    pub(super) split_token: Option<String>,
}

/// Applies a patch to all dates of `entry`.
fn edit(
    service: &CalendarService,
    reader: &RecordReader,
    entry: &CalendarEntry<'_>,
    id: RecordId,
    patch: &Object,
) -> Result<ContentChange, SetError> {
    let whole = reader.entry_record(service, entry, RecordId::from_object(id.object));
    let (old, _) = whole.ok_or_else(SetError::not_found)?;
    let submitted = patch_record(&old, patch)?;
    let mut record = submitted.clone();
    derive_properties(service, reader, &old, &mut record)?;
    let edit = SeriesEdit { record, patch, opened: id.recurrence_id };
    let only_moves = patch.keys().all(|name| name == reader.kind.folder_property());
    let text = (!only_moves).then(|| entry.edit_series(edit, service.now())).transpose()?;
    Ok(ContentChange { text: text.map(Bytes::from), record: Some(submitted) })
}

/// Returns the change to a series that stays one object. Without a patch, the dates are removed.
pub(super) fn change(
    service: &CalendarService,
    reader: &RecordReader,
    (object, id): (&StoredObject, RecordId),
    scope: Scope,
    patch: Option<&Object>,
) -> Result<ContentChange, SetError> {
    let change = |entry: &CalendarEntry<'_>| {
        if id.recurrence_id.is_some_and(|key| entry.instance(key).is_none()) {
            return Err(SetError::not_found());
        }
        if let Some(patch) = patch {
            return edit(service, reader, entry, id, patch);
        }
        let key = id.recurrence_id.filter(|_| scope == Scope::Following);
        let key = key.filter(|key| entry.begins_before(*key));
        let text = key.map(|key| entry.series_before(key, service.now())).transpose()?;
        Ok(ContentChange { text: text.map(Bytes::from), record: None })
    };
    reader.with_entry(object, change).unwrap_or_else(|| Err(SetError::not_found()))
}

/// The contents of a divided series. The earlier part is `None` if it is already stored.
pub(super) type Parts = (Option<Bytes>, Bytes);

/// Returns the parts of a series whose dates from the occurrence `id` on take a patch, or `None` if
/// those are all its dates. `stored` is the later part if an earlier attempt has stored it.
pub(super) fn divide(
    service: &CalendarService,
    reader: &RecordReader,
    (object, id): (&StoredObject, RecordId),
    (uid, stored): (&str, Option<&StoredObject>),
    patch: &Object,
) -> Result<Option<Parts>, SetError> {
    let edited = |entry: &CalendarEntry<'_>, id: RecordId| {
        let text = edit(service, reader, entry, id, patch)?.text;
        text.ok_or_else(|| SetError::new("invalidPatch", "The patch changes nothing."))
    };
    let divide = |entry: &CalendarEntry<'_>| {
        let key = id.recurrence_id.ok_or_else(SetError::not_found)?;
        let Some((occurrence, _)) = reader.entry_record(service, entry, id) else {
            let whole = RecordId::from_object(id.object);
            let later = stored.and_then(|one| reader.with_entry(one, |rest| edited(rest, whole)));
            return Ok(Some((None, later.ok_or_else(SetError::not_found)??)));
        };
        if !entry.begins_before(key) {
            return Ok(None);
        }
        if occurrence["isOrigin"] == false {
            return Err(SetError::forbidden("Only the organiser can divide a series."));
        }
        if patch.keys().any(|path| path.starts_with("calendarIds")) {
            let reason = "Only a whole series can be moved.";
            return Err(SetError::invalid_property("calendarIds", reason));
        }
        let later = entry.series_from(key, uid, service.now())?;
        let later = entry.reread(&later, |rest| edited(rest, id))?;
        Ok(Some((Some(Bytes::from(entry.series_before(key, service.now())?)), later)))
    };
    reader.with_entry(object, divide).unwrap_or_else(|| Err(SetError::not_found()))
}

#[derive(Deserialize)]
struct FollowingRequest {
    id: String,
}

/// Returns the start, the rule and the exceptions of a series from one occurrence on.
pub(super) async fn get_following(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let request = parse_arguments::<FollowingRequest>(&arguments)?;
    let missing = || MethodError::new("notFound", "the occurrence does not exist");
    let id = RecordId::parse(call.resolve_id(&request.id)).ok_or_else(missing)?;
    let key = id.recurrence_id.ok_or_else(missing)?;
    let views = call.folder_views(RecordKind::Event).await?;
    let service = &call.context.calendar_service;
    let found = find_object(service, &views, RecordKind::Event, id.object).await?;
    let (view, object) = found.ok_or_else(missing)?;
    let reader = RecordReader::new(service, RecordKind::Event, view, None);
    let read = move |service: &CalendarService| {
        let read = |entry: &CalendarEntry<'_>| {
            entry.instance(key)?;
            let rest = entry.series_from(key, "rest", service.now());
            Some(rest.and_then(|text| entry.reread(&text, |rest| Ok(rest.to_json()))))
        };
        let rest = reader.with_entry(&object, read).flatten().ok_or_else(missing)?;
        rest.map_err(invalid)
    };
    let rest = service.compute(false, read).await?;
    let names = ["start", "recurrenceRule", "recurrenceOverrides"];
    Ok(Object::from_iter(names.map(|name| (name.to_owned(), rest[name].clone()))).into())
}

fn invalid(error: js::PropertyError) -> MethodError {
    MethodError::invalid_arguments(error.to_string())
}

#[derive(Deserialize)]
struct ExpandRequest {
    event: Object,
}

/// Returns the times that an event would take for a year from its start or from now, whichever is
/// later. It stores nothing.
pub(super) async fn expand(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let mut record = Value::from(parse_arguments::<ExpandRequest>(&arguments)?.event);
    let zones = call.requested_time_zone(&arguments)?;
    let expand = move |service: &CalendarService| {
        let zones = zones.as_ref().unwrap_or(&service.zones);
        js::settle_rule(&mut record, zones).map_err(invalid)?;
        let text = js::new_entry(ObjectKind::Event, "1", &record, zones, 0).map_err(invalid)?;
        let calendar = Calendar::parse(&text).ok();
        let entry = calendar.as_ref().and_then(|calendar| CalendarEntry::new(calendar, zones));
        let entry = entry.ok_or_else(|| MethodError::invalid_arguments("the event is invalid"))?;
        let from = entry.time_range().map_or(0, |first| first.from).max(service.now());
        let all = entry.instances(TimeRange { from, to: from + MAX_FREE_BUSY_RANGE });
        let mut times: Vec<_> = all.map(|one| (one.instance.start, one.instance.end)).collect();
        times.sort_unstable();
        let period = |(from, to): (i64, i64)| json!({ "utcStart": format_utc_date(from), "utcEnd": format_utc_date(to) });
        Ok::<_, MethodError>(json!({ "list": times.into_iter().map(period).collect::<Vec<_>>() }))
    };
    call.context.calendar_service.compute(false, expand).await
}
