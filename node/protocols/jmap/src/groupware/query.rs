//! `/query` for events, tasks and notes. The store filters by time range, so only objects in the
//! range are parsed.

use std::{cell::LazyCell, cmp::Ordering, sync::Arc};

use posthouse_calendar::{CalendarError, MAX_FREE_BUSY_RANGE};
use posthouse_groupware::{
    TimeZones,
    filter::TimeRange,
    free_busy,
    js::{CalendarEntry, EntryInstance, SearchTerms, parse_local_time},
};
use posthouse_store::{Object as StoredObject, ObjectSelector};
use serde_json::Value;

use super::{
    filter::{Filter, parse_folder_ids},
    kind::{RecordId, RecordKind, folder_id},
    records::RecordReader,
};
use crate::{
    codec::{Comparator, MethodError, Object, QueryRequest},
    server::{MethodCall, MethodResult},
};

/// The maximum number of records that one query may match.
const MAX_RESULTS: usize = 200_000;
/// A span that contains every date and is small enough not to overflow in arithmetic.
const UNBOUNDED_SPAN: TimeRange = TimeRange { from: -(1 << 40), to: 1 << 40 };
const TEXT_PROPERTIES: &[&str] = &["title", "description", "locations", "participants", "keywords"];

enum EntryCondition {
    InFolder(Vec<String>),
    After(i64),
    Before(i64),
    Equals(&'static str, String),
    Text(&'static [&'static str], SearchTerms),
    /// Matches text in a participant. The flag selects the organiser (`true`) or the other
    /// participants (`false`).
    Participant(bool, SearchTerms),
}

fn parse_condition(
    call: &MethodCall,
    zones: &TimeZones,
    name: &str,
    value: &Value,
) -> Option<EntryCondition> {
    let timestamp = || Some(zones.default_zone().to_utc(parse_local_time(value.as_str()?)?));
    let terms = || value.as_str().map(SearchTerms::new);
    Some(match name {
        "inCalendar" | "inCalendars" | "inTaskList" | "inNotebook" => {
            EntryCondition::InFolder(parse_folder_ids(call, value)?)
        }
        "after" => EntryCondition::After(timestamp()?),
        "before" => EntryCondition::Before(timestamp()?),
        "uid" => EntryCondition::Equals("uid", value.as_str()?.to_owned()),
        "progress" => EntryCondition::Equals("progress", value.as_str()?.to_owned()),
        "text" => EntryCondition::Text(TEXT_PROPERTIES, terms()?),
        "title" => EntryCondition::Text(&["title"], terms()?),
        "description" => EntryCondition::Text(&["description"], terms()?),
        "location" => EntryCondition::Text(&["locations"], terms()?),
        "owner" | "attendee" => EntryCondition::Participant(name == "owner", terms()?),
        _ => return None,
    })
}

/// Returns the user-entered texts of a property.
fn searchable_texts<'v>(name: &str, value: &'v Value) -> Vec<&'v str> {
    match value {
        Value::String(text) => vec![text],
        Value::Object(all) if name == "keywords" => all.keys().map(String::as_str).collect(),
        Value::Object(all) => all.values().flat_map(name_and_address).collect(),
        _ => Vec::new(),
    }
}

fn name_and_address(entry: &Value) -> impl Iterator<Item = &str> {
    ["name", "calendarAddress"].into_iter().filter_map(|name| entry[name].as_str())
}

fn record_matches(condition: &EntryCondition, record: &Value) -> bool {
    match condition {
        EntryCondition::Equals(name, value) => record[*name] == *value,
        EntryCondition::Text(names, terms) => {
            let own = names.iter().flat_map(|name| searchable_texts(name, &record[*name]));
            let overrides =
                record["recurrenceOverrides"].as_object().into_iter().flat_map(Object::values);
            let patched = overrides.filter_map(Value::as_object).flatten();
            let patched =
                patched.filter(|(path, _)| names.iter().any(|name| path.starts_with(name)));
            terms
                .matches(own.chain(patched.flat_map(|(path, value)| searchable_texts(path, value))))
        }
        EntryCondition::Participant(is_owner, terms) => {
            let mut all = record["participants"].as_object().into_iter().flat_map(Object::values);
            all.any(|one| {
                (one["roles"]["owner"] == true) == *is_owner && terms.matches(name_and_address(one))
            })
        }
        _ => false,
    }
}

/// The value by which a record is sorted.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SortKey {
    Time(i64),
    Text(String),
    /// The record has no value for the key. This variant sorts last.
    Missing,
}

struct EntrySearch {
    filter: Filter<EntryCondition>,
    sort: Vec<Comparator>,
    /// The time range in which every result must have an occurrence.
    span: Option<TimeRange>,
    expand_recurrences: bool,
}

type SearchResults = Vec<(Vec<SortKey>, RecordId)>;

impl EntrySearch {
    fn collect_matches(
        &self,
        reader: &RecordReader,
        object: &StoredObject,
        entry: &CalendarEntry<'_>,
        found: &mut SearchResults,
    ) {
        let is_visible = |one: &EntryInstance<'_>| {
            reader.view.masking_key.is_none() || free_busy::busy_type(&one.instance, &[]).is_some()
        };
        let occurrences = |span| entry.instances(span).filter(is_visible);
        let folder = folder_id(reader.view.folder.id);
        let mut check = |occurrence: Option<EntryInstance<'_>>| {
            let record = LazyCell::new(|| {
                occurrence.map_or_else(|| entry.to_json(), |one| entry.instance_to_json(one))
            });
            let is_within = |span: TimeRange| match occurrence {
                Some(EntryInstance { instance, .. }) => {
                    instance.start < span.to && instance.end.max(instance.start + 1) > span.from
                }
                None => occurrences(span).next().is_some(),
            };
            let is_match = self.filter.matches(&|condition| match condition {
                EntryCondition::InFolder(ids) => ids.contains(&folder),
                EntryCondition::After(from) => {
                    is_within(TimeRange { from: *from, ..self.span.unwrap_or(UNBOUNDED_SPAN) })
                }
                EntryCondition::Before(to) => {
                    is_within(TimeRange { to: *to, ..self.span.unwrap_or(UNBOUNDED_SPAN) })
                }
                other => record_matches(other, &record),
            });
            let key = |by: &Comparator| match by.property.as_str() {
                "start" => occurrence
                    .map(|one| one.instance.start)
                    .or_else(|| Some(entry.time_range()?.from))
                    .map(SortKey::Time),
                name => record[name].as_str().map(|text| {
                    SortKey::Text(text.chars().take(100).collect::<String>().to_lowercase())
                }),
            };
            if is_match {
                let keys = self.sort.iter().map(|by| key(by).unwrap_or(SortKey::Missing)).collect();
                found.push((
                    keys,
                    RecordId {
                        object: object.row.id,
                        recurrence_id: occurrence.and_then(|one| one.key),
                    },
                ));
            }
        };
        match self.span.filter(|_| self.expand_recurrences) {
            Some(span) => occurrences(span).for_each(|one| check(Some(one))),
            None => check(None),
        }
    }

    fn compare(
        &self,
        one: &(Vec<SortKey>, RecordId),
        other: &(Vec<SortKey>, RecordId),
    ) -> Ordering {
        let keys = self.sort.iter().zip(one.0.iter().zip(&other.0));
        let mut orders = keys.map(
            |(by, (one, other))| if by.is_ascending() { one.cmp(other) } else { other.cmp(one) },
        );
        orders.find(|order| order.is_ne()).unwrap_or_else(|| one.1.cmp(&other.1))
    }
}

fn check_sort(sort: &[Comparator]) -> Result<(), MethodError> {
    let known = ["start", "uid", "recurrenceId", "created", "updated", "due", "title"];
    if let Some(other) = sort.iter().find(|by| !known.contains(&by.property.as_str())) {
        return Err(MethodError::new("unsupportedSort", other.property.as_str()));
    }
    Ok(())
}

pub(super) async fn query(
    call: &mut MethodCall,
    arguments: Object,
    kind: RecordKind,
) -> MethodResult {
    let (QueryRequest { filter, sort, window }, service) =
        (QueryRequest::parse(&arguments)?, &call.context.calendar_service);
    let utc = || service.zones.with_default("Etc/UTC").unwrap_or_default();
    let zones = call.requested_time_zone(&arguments)?.unwrap_or_else(utc);
    let filter =
        Filter::parse(filter.as_ref(), &|name, value| parse_condition(call, &zones, name, value))?;
    check_sort(&sort)?;
    let (mut views, mut span, mut uid) = (call.folder_views(kind).await?, UNBOUNDED_SPAN, None);
    let state = call.record_state(&views, kind).await?;
    for required in filter.required_conditions() {
        match required {
            EntryCondition::InFolder(ids) => {
                views.retain(|view| ids.contains(&folder_id(view.folder.id)))
            }
            EntryCondition::After(from) => span.from = span.from.max(*from),
            EntryCondition::Before(to) => span.to = span.to.min(*to),
            EntryCondition::Equals("uid", wanted) => uid = Some(wanted.clone()),
            _ => {}
        }
    }
    let expand_recurrences =
        kind == RecordKind::Event && arguments.get("expandRecurrences") == Some(&Value::Bool(true));
    // The limit has an extra hour, because a daylight saving transition can make a year one hour
    // longer.
    if expand_recurrences && span.to - span.from > MAX_FREE_BUSY_RANGE + 3600 {
        return Err(MethodError::invalid_arguments(
            "expandRecurrences requires after and before, at most 366 days apart",
        ));
    }
    let span = Some(span).filter(|span| *span != UNBOUNDED_SPAN);
    let which = match (uid, span) {
        (Some(uid), _) => ObjectSelector::Uid(uid),
        (None, Some(TimeRange { from, to })) => ObjectSelector::TimeRange { from, to },
        (None, None) => ObjectSelector::All,
    };
    let (search, mut found) =
        (Arc::new(EntrySearch { filter, sort, span, expand_recurrences }), SearchResults::new());
    for view in views.iter().filter(|view| view.folder.exists > 0) {
        let (state, search) =
            ((RecordReader::new(service, kind, view, Some(&zones)), found), search.clone());
        let scan = service.fold_objects(
            view,
            (which.clone(), true),
            state,
            move |_, (reader, found), object| {
                if kind.matches(object.row.facts.kind) {
                    reader.with_entry(&object, |entry| {
                        search.collect_matches(reader, &object, entry, found)
                    });
                }
                if found.len() > MAX_RESULTS { Err(CalendarError::LimitExceeded) } else { Ok(()) }
            },
        );
        found = scan.await?.1;
    }
    let is_light = found.len() < 1_000;
    let ids = service.compute(is_light, move |_| {
        found.sort_by(|one, other| search.compare(one, other));
        Ok::<_, CalendarError>(found.iter().map(|(_, id)| id.to_string()).collect::<Vec<_>>())
    });
    window.paginate(&state.to_string(), &ids.await?)
}
