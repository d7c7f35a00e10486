//! Converts events, tasks, notes and cards to JMAP records, limited to what the viewer may see, and
//! implements `/get`.

use std::collections::BTreeMap;

use posthouse_calendar::{CompanyCard, Fault, Place, Planner};
use posthouse_groupware::{
    Calendar, Card, Zones,
    filter::Span,
    js::{self, Entry},
};
use posthouse_store::{Object as Stored, ObjectId, Which};
use serde_json::{Value, json};

use super::{
    kind::{COMPANY, Id, Kind, colleague_id, colleague_of, folder_id},
    places::all_ids,
};
use crate::{
    codec::{Get, MethodError, Object, limits, utc_date},
    serve::{Answer, Call},
};

/// Converts the objects of one folder to JMAP records.
#[derive(Clone)]
pub(super) struct Sight {
    pub(super) kind: Kind,
    pub(super) place: Place,
    pub(super) zones: Zones,
}

impl Sight {
    /// Creates a reader that uses the requested time zone, or else the calendar's time zone.
    pub(super) fn new(planner: &Planner, kind: Kind, place: &Place, zones: Option<&Zones>) -> Self {
        let zones = zones.cloned().unwrap_or_else(|| planner.zones_of(place));
        Self { kind, place: place.clone(), zones }
    }

    /// Parses the object as the viewer may see it and passes it to `action`. Returns `None` if it
    /// cannot be parsed.
    pub(super) fn with_entry<T>(
        &self,
        object: &Stored,
        look: impl FnOnce(&Entry<'_>) -> T,
    ) -> Option<T> {
        let text = self.place.seen(object);
        let calendar = Calendar::parse(&text).ok()?;
        Some(look(&Entry::new(&calendar, &self.zones)?))
    }

    /// Returns the record of an object or of one occurrence, together with its time span.
    pub(super) fn of_entry(
        &self,
        planner: &Planner,
        entry: &Entry<'_>,
        id: Id,
    ) -> Option<(Value, Option<Span>)> {
        let (mut record, span) = match id.date {
            None => (entry.record(), entry.span()),
            Some(key) => {
                let dated = entry.date(key).filter(|_| self.kind == Kind::Event)?;
                let mut record = entry.record_of(dated);
                record["baseEventId"] = json!(Id::whole(id.object).to_string());
                (record, Some(Span { from: dated.date.start, to: dated.date.end }))
            }
        };
        record.as_object_mut()?.remove("method");
        if self.place.veil.is_some() {
            record["privacy"] = json!("private");
        }
        if self.kind == Kind::Event {
            let organizer = record["organizerCalendarAddress"].as_str();
            let organizer = organizer.map(|who| who.trim_start_matches("mailto:").to_owned());
            let is_owner = |who: String| {
                planner
                    .directory
                    .own_among(self.place.owner, std::iter::once(who.clone()))
                    .contains(&who)
            };
            record["isOrigin"] = json!(organizer.is_none_or(is_owner));
            record["isDraft"] = json!(false);
        }
        Some((self.placed(record, id), span))
    }

    pub(super) fn of_card(&self, card: &Card<'_>, id: Id) -> Value {
        self.placed(js::card(card), id)
    }

    fn placed(&self, mut record: Value, id: Id) -> Value {
        record["id"] = json!(id.to_string());
        record[self.kind.place()] = self.kind.placed(&folder_id(self.place.folder.id));
        record
    }

    /// Calls `emit` with the record for each of `ids`, which all refer to the same object.
    pub(super) fn each(
        &self,
        planner: &Planner,
        (object, ids): (&Stored, &[Id]),
        mut take: impl FnMut(Value, Option<Span>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if self.kind == Kind::Card {
            let card = Card::parse(object.content.as_deref().unwrap_or_default());
            let wanted = card.ok().zip(ids.iter().find(|id| id.date.is_none()));
            return wanted.map_or(Ok(()), |(card, id)| take(self.of_card(&card, *id), None));
        }
        let all = |entry: &Entry<'_>| {
            let mut found = ids.iter().filter_map(|id| self.of_entry(planner, entry, *id));
            found.try_for_each(|(record, span)| take(record, span))
        };
        self.with_entry(object, all).unwrap_or(Ok(()))
    }
}

/// The results that one `/get` call has collected so far.
struct Found {
    get: Get,
    wanted: BTreeMap<ObjectId, Vec<Id>>,
    records: Vec<Value>,
    bytes: usize,
}

impl Found {
    fn take(&mut self, mut record: Value, span: Option<Span>) -> Result<(), Fault> {
        if let Some(span) = span.filter(|_| self.get.properties.is_some()) {
            (record["utcStart"], record["utcEnd"]) =
                (json!(utc_date(span.from)), json!(utc_date(span.to)));
        }
        if let Some(all) = record.as_object_mut() {
            all.retain(|name, _| name == "id" || self.get.wants(name));
        }
        self.bytes += record.to_string().len();
        self.records.push(record);
        if self.bytes > limits::ANSWERS { Err(Fault::TooMuch) } else { Ok(()) }
    }
}

fn of_colleague(card: &CompanyCard) -> Option<Value> {
    let mut record = js::card(&Card::parse(card.text.as_bytes()).ok()?);
    record["id"] = json!(colleague_id(card.id));
    record["kind"] = json!(card.words.kind);
    record[Kind::Card.place()] = Kind::Card.placed(COMPANY);
    Some(record)
}

pub(super) async fn get(call: &mut Call, arguments: Object, kind: Kind) -> Answer {
    let (mut get, zones) = (Get::read(&arguments)?, call.asked_zones(&arguments)?);
    let (planner, places) = (&call.context.planner, call.places(kind).await?);
    let (state, viewer) = (call.state(&places, kind).await?, &call.viewer.identity.account);
    let ids: Vec<String> = match &get.ids {
        Some(ids) => ids.iter().map(|id| call.id(id).to_owned()).collect(),
        None => {
            let own = all_ids(planner, (&places, kind), limits::GET).await?.into_iter();
            let mut ids: Vec<_> = own.map(|id| Id::whole(id).to_string()).collect();
            if call.has_company(kind) {
                let book = planner.company(viewer).await?;
                ids.extend(
                    book.cards.iter().take(limits::GET + 1).map(|card| colleague_id(card.id)),
                );
            }
            ids
        }
    };
    if ids.len() > limits::GET {
        return Err(MethodError::new("requestTooLarge", "there are too many: name their ids"));
    }
    let mut wanted = BTreeMap::<_, Vec<Id>>::new();
    ids.iter()
        .filter_map(|id| Id::read(id))
        .for_each(|id| wanted.entry(id.object).or_default().push(id));
    let colleagues =
        ids.iter().filter(|_| call.has_company(kind)).filter_map(|id| colleague_of(id));
    let (colleagues, viewer): (Vec<_>, _) = (colleagues.collect(), viewer.clone());
    get.ids = Some(ids);
    let mut found = Found { get, wanted, records: Vec::new(), bytes: 0 };
    let is_light = colleagues.len() <= 20;
    let of_company = move |planner: &Planner| {
        let cards = colleagues.into_iter().filter_map(|id| planner.colleague(&viewer, id));
        cards
            .filter_map(|card| of_colleague(&card))
            .try_for_each(|record| found.take(record, None))?;
        Ok::<_, Fault>(found)
    };
    let mut found = planner.work(is_light, of_company).await?;
    for place in places.iter().filter(|place| place.folder.exists > 0) {
        if found.wanted.is_empty() {
            break;
        }
        let which = (Which::Ids(found.wanted.keys().copied().collect()), true);
        let state = (Sight::new(planner, kind, place, zones.as_ref()), found);
        let looked =
            planner.objects(place, which, state, move |planner, (sight, found), object| {
                let ids =
                    found.wanted.remove(&object.row.id).filter(|_| kind.is(object.row.facts.kind));
                let Some(ids) = ids else { return Ok(()) };
                sight.each(planner, (&object, &ids), |record, span| found.take(record, span))
            });
        found = looked.await?.1;
    }
    Ok(found.get.answer(&state.to_string(), found.records))
}
