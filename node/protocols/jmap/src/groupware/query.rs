//! `/query` for events, tasks and notes. The store filters by time range, so only objects in the
//! range are parsed.

use std::{cell::LazyCell, cmp::Ordering, sync::Arc};

use posthouse_calendar::{Fault, LONGEST};
use posthouse_groupware::{
    Zones, busy,
    filter::Span,
    js::{Dated, Entry, Sought, local_time},
};
use posthouse_store::{Object as Stored, Which};
use serde_json::Value;

use super::{
    filter::{Filter, folders},
    kind::{Id, Kind, folder_id},
    records::Sight,
};
use crate::{
    codec::{Comparator, MethodError, Object, Query},
    serve::{Answer, Call},
};

/// The maximum number of records that one query may match.
const MAX_FOUND: usize = 200_000;
/// A span that contains every date and is small enough not to overflow in arithmetic.
const EVER: Span = Span { from: -(1 << 40), to: 1 << 40 };
const TEXTS: &[&str] = &["title", "description", "locations", "participants", "keywords"];

enum Condition {
    In(Vec<String>),
    After(i64),
    Before(i64),
    Equals(&'static str, String),
    Words(&'static [&'static str], Sought),
    /// Matches text in a participant. The flag selects the organiser (`true`) or the other
    /// participants (`false`).
    Person(bool, Sought),
}

fn condition(call: &Call, zones: &Zones, name: &str, value: &Value) -> Option<Condition> {
    let moment = || Some(zones.home().moment(local_time(value.as_str()?)?));
    let sought = || value.as_str().map(Sought::new);
    Some(match name {
        "inCalendar" | "inCalendars" | "inTaskList" | "inNotebook" => {
            Condition::In(folders(call, value)?)
        }
        "after" => Condition::After(moment()?),
        "before" => Condition::Before(moment()?),
        "uid" => Condition::Equals("uid", value.as_str()?.to_owned()),
        "progress" => Condition::Equals("progress", value.as_str()?.to_owned()),
        "text" => Condition::Words(TEXTS, sought()?),
        "title" => Condition::Words(&["title"], sought()?),
        "description" => Condition::Words(&["description"], sought()?),
        "location" => Condition::Words(&["locations"], sought()?),
        "owner" | "attendee" => Condition::Person(name == "owner", sought()?),
        _ => return None,
    })
}

/// Returns the user-entered texts of a property.
fn texts<'v>(name: &str, value: &'v Value) -> Vec<&'v str> {
    match value {
        Value::String(text) => vec![text],
        Value::Object(all) if name == "keywords" => all.keys().map(String::as_str).collect(),
        Value::Object(all) => all.values().flat_map(named).collect(),
        _ => Vec::new(),
    }
}

fn named(entry: &Value) -> impl Iterator<Item = &str> {
    ["name", "calendarAddress"].into_iter().filter_map(|name| entry[name].as_str())
}

fn says(condition: &Condition, record: &Value) -> bool {
    match condition {
        Condition::Equals(name, value) => record[*name] == *value,
        Condition::Words(names, sought) => {
            let own = names.iter().flat_map(|name| texts(name, &record[*name]));
            let dates =
                record["recurrenceOverrides"].as_object().into_iter().flat_map(Object::values);
            let patched = dates.filter_map(Value::as_object).flatten();
            let patched =
                patched.filter(|(path, _)| names.iter().any(|name| path.starts_with(name)));
            sought.is_in(own.chain(patched.flat_map(|(path, value)| texts(path, value))))
        }
        Condition::Person(is_owner, sought) => {
            let mut all = record["participants"].as_object().into_iter().flat_map(Object::values);
            all.any(|one| (one["roles"]["owner"] == true) == *is_owner && sought.is_in(named(one)))
        }
        _ => false,
    }
}

/// The value by which a record is sorted.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Moment(i64),
    Text(String),
    /// The record has no value for the key. This variant sorts last.
    Missing,
}

struct Search {
    filter: Filter<Condition>,
    sort: Vec<Comparator>,
    /// The time range in which every result must have an occurrence.
    span: Option<Span>,
    expands: bool,
}

type Found = Vec<(Vec<Key>, Id)>;

impl Search {
    fn look(&self, sight: &Sight, object: &Stored, entry: &Entry<'_>, found: &mut Found) {
        let is_told =
            |one: &Dated<'_>| sight.place.veil.is_none() || busy::kind(&one.date, &[]).is_some();
        let dates = |span| entry.dates(span).filter(is_told);
        let folder = folder_id(sight.place.folder.id);
        let mut check = |dated: Option<Dated<'_>>| {
            let record =
                LazyCell::new(|| dated.map_or_else(|| entry.record(), |one| entry.record_of(one)));
            let is_within = |span: Span| match dated {
                Some(Dated { date, .. }) => {
                    date.start < span.to && date.end.max(date.start + 1) > span.from
                }
                None => dates(span).next().is_some(),
            };
            let holds = self.filter.holds(&|condition| match condition {
                Condition::In(ids) => ids.contains(&folder),
                Condition::After(from) => {
                    is_within(Span { from: *from, ..self.span.unwrap_or(EVER) })
                }
                Condition::Before(to) => is_within(Span { to: *to, ..self.span.unwrap_or(EVER) }),
                other => says(other, &record),
            });
            let key = |by: &Comparator| match by.property.as_str() {
                "start" => dated
                    .map(|one| one.date.start)
                    .or_else(|| Some(entry.span()?.from))
                    .map(Key::Moment),
                name => record[name].as_str().map(|text| {
                    Key::Text(text.chars().take(100).collect::<String>().to_lowercase())
                }),
            };
            if holds {
                let keys = self.sort.iter().map(|by| key(by).unwrap_or(Key::Missing)).collect();
                found.push((
                    keys,
                    Id { object: object.row.id, date: dated.and_then(|one| one.key) },
                ));
            }
        };
        match self.span.filter(|_| self.expands) {
            Some(span) => dates(span).for_each(|one| check(Some(one))),
            None => check(None),
        }
    }

    fn order(&self, one: &(Vec<Key>, Id), other: &(Vec<Key>, Id)) -> Ordering {
        let keys = self.sort.iter().zip(one.0.iter().zip(&other.0));
        let mut orders = keys.map(
            |(by, (one, other))| if by.is_ascending() { one.cmp(other) } else { other.cmp(one) },
        );
        orders.find(|order| order.is_ne()).unwrap_or_else(|| one.1.cmp(&other.1))
    }
}

pub(super) async fn query(call: &mut Call, arguments: Object, kind: Kind) -> Answer {
    let (Query { filter, sort, window }, planner) =
        (Query::read(&arguments)?, &call.context.planner);
    let utc = || planner.zones.at("Etc/UTC").unwrap_or_default();
    let zones = call.asked_zones(&arguments)?.unwrap_or_else(utc);
    let filter =
        Filter::read(filter.as_ref(), &|name, value| condition(call, &zones, name, value))?;
    let known = ["start", "uid", "recurrenceId", "created", "updated", "due", "title"];
    if let Some(other) = sort.iter().find(|by| !known.contains(&by.property.as_str())) {
        return Err(MethodError::new("unsupportedSort", other.property.as_str()));
    }
    let (mut places, mut span, mut uid) = (call.places(kind).await?, EVER, None);
    let state = call.state(&places, kind).await?;
    for needed in filter.needed() {
        match needed {
            Condition::In(ids) => places.retain(|place| ids.contains(&folder_id(place.folder.id))),
            Condition::After(from) => span.from = span.from.max(*from),
            Condition::Before(to) => span.to = span.to.min(*to),
            Condition::Equals("uid", wanted) => uid = Some(wanted.clone()),
            _ => {}
        }
    }
    let expands =
        kind == Kind::Event && arguments.get("expandRecurrences") == Some(&Value::Bool(true));
    // A daylight saving transition can make a year one hour longer.
    if expands && span.to - span.from > LONGEST + 3600 {
        return Err(MethodError::invalid(
            "expandRecurrences needs after and before, at most 366 days apart",
        ));
    }
    let span = Some(span).filter(|span| *span != EVER);
    let which = match (uid, span) {
        (Some(uid), _) => Which::Ident(uid),
        (None, Some(Span { from, to })) => Which::Span { from, to },
        (None, None) => Which::All,
    };
    let (search, mut found) = (Arc::new(Search { filter, sort, span, expands }), Found::new());
    for place in places.iter().filter(|place| place.folder.exists > 0) {
        let (state, search) =
            ((Sight::new(planner, kind, place, Some(&zones)), found), search.clone());
        let looked = planner.objects(
            place,
            (which.clone(), true),
            state,
            move |_, (sight, found), object| {
                if kind.is(object.row.facts.kind) {
                    sight.with_entry(&object, |entry| search.look(sight, &object, entry, found));
                }
                if found.len() > MAX_FOUND { Err(Fault::TooMuch) } else { Ok(()) }
            },
        );
        found = looked.await?.1;
    }
    let is_light = found.len() < 1_000;
    let ids = planner.work(is_light, move |_| {
        found.sort_by(|one, other| search.order(one, other));
        Ok::<_, Fault>(found.iter().map(|(_, id)| id.to_string()).collect::<Vec<_>>())
    });
    window.cut(&state.to_string(), &ids.await?)
}
