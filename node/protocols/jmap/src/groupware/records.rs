//! Converts events, tasks, notes and cards to JMAP records, limited to what the viewer may see, and
//! implements `/get`.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_calendar::{CalendarError, CalendarService, CollectionView, DirectoryCard};
use posthouse_groupware::{
    Calendar, Card, TimeZones,
    filter::TimeRange,
    itip::Proposal,
    js::{self, CalendarEntry},
};
use posthouse_store::{Object as StoredObject, ObjectId, ObjectSelector};
use serde_json::{Value, json};

use super::{
    kind::{GAL_ID, RecordId, RecordKind, folder_id, gal_card_id, parse_gal_card_id},
    lookup::list_object_ids,
};
use crate::{
    codec::{GetRequest, MethodError, Object, format_utc_date, limits},
    server::{MethodCall, MethodResult},
};

/// Converts the objects of one folder to JMAP records.
#[derive(Clone)]
pub(super) struct RecordReader {
    pub(super) kind: RecordKind,
    pub(super) view: CollectionView,
    pub(super) zones: TimeZones,
    owner_addresses: Vec<String>,
}

impl RecordReader {
    /// Creates a reader that uses the requested time zone, or else the calendar's time zone.
    pub(super) fn new(
        service: &CalendarService,
        kind: RecordKind,
        view: &CollectionView,
        zones: Option<&TimeZones>,
    ) -> Self {
        let zones = zones.cloned().unwrap_or_else(|| service.time_zones(view));
        Self { kind, view: view.clone(), zones, owner_addresses: service.addresses(view.owner) }
    }

    /// Parses the object as the viewer may see it and passes it to `action`. Returns `None` if it
    /// cannot be parsed.
    pub(super) fn with_entry<T>(
        &self,
        object: &StoredObject,
        action: impl FnOnce(&CalendarEntry<'_>) -> T,
    ) -> Option<T> {
        let text = self.view.visible_content(object);
        let calendar = Calendar::parse(&text).ok()?;
        let id = RecordId::from_object(object.row.id).to_string();
        let entry = CalendarEntry::new(&calendar, &self.zones)?.with_object_id(id);
        Some(action(&entry.with_owner(&self.owner_addresses)))
    }

    /// Returns the record of an object or of one occurrence, together with its time span.
    pub(super) fn entry_record(
        &self,
        service: &CalendarService,
        entry: &CalendarEntry<'_>,
        id: RecordId,
    ) -> Option<(Value, Option<TimeRange>)> {
        let (mut record, span) = match id.recurrence_id {
            None => (entry.to_json(), entry.time_range()),
            Some(key) => {
                let occurrence = entry.instance(key).filter(|_| self.kind == RecordKind::Event)?;
                let mut record = entry.instance_to_json(occurrence);
                record["baseEventId"] = json!(RecordId::from_object(id.object).to_string());
                (
                    record,
                    Some(TimeRange {
                        from: occurrence.instance.start,
                        to: occurrence.instance.end,
                    }),
                )
            }
        };
        record.as_object_mut()?.remove("method");
        if self.view.masking_key.is_some() {
            record["privacy"] = json!("private");
        }
        if self.kind == RecordKind::Task && record["recurrenceRule"].is_object() {
            let anchor = record["start"].as_str().or(record["due"].as_str());
            let next = anchor.and_then(|time| entry.instance_after(js::parse_local_time(time)?));
            record["nextOccurrence"] = json!(next.map(js::format_local_time));
        }
        if self.kind == RecordKind::Event {
            let organizer = record["organizerCalendarAddress"].as_str();
            let organizer =
                organizer.map(|address| address.trim_start_matches("mailto:").to_owned());
            let is_owner = |address: String| {
                service
                    .directory
                    .own_addresses_among(self.view.owner, std::iter::once(address.clone()))
                    .contains(&address)
            };
            record["isOrigin"] = json!(organizer.is_none_or(is_owner));
            record["isDraft"] = json!(false);
            let proposals = entry.proposals(id.recurrence_id);
            if record["isOrigin"] == true && !proposals.is_empty() {
                record["timeProposals"] = proposals.iter().map(proposal_record).collect();
            }
        }
        Some((self.with_ids(record, id), span))
    }

    pub(super) fn card_record(&self, card: &Card<'_>, id: RecordId) -> Value {
        self.with_ids(js::card_to_json(card), id)
    }

    fn with_ids(&self, mut record: Value, id: RecordId) -> Value {
        record["id"] = json!(id.to_string());
        record[self.kind.folder_property()] =
            self.kind.folder_value(&folder_id(self.view.folder.id));
        record
    }

    /// Calls `emit` with the record for each of `ids`, which all refer to the same object.
    pub(super) fn for_each_record(
        &self,
        service: &CalendarService,
        object: &StoredObject,
        ids: &[RecordId],
        mut emit: impl FnMut(Value, Option<TimeRange>) -> Result<(), CalendarError>,
    ) -> Result<(), CalendarError> {
        if self.kind == RecordKind::Card {
            let card = Card::parse(object.content.as_deref().unwrap_or_default());
            let wanted = card.ok().zip(ids.iter().find(|id| id.recurrence_id.is_none()));
            return wanted.map_or(Ok(()), |(card, id)| emit(self.card_record(&card, *id), None));
        }
        let all = |entry: &CalendarEntry<'_>| {
            let mut found = ids.iter().filter_map(|id| self.entry_record(service, entry, *id));
            found.try_for_each(|(record, span)| emit(record, span))
        };
        self.with_entry(object, all).unwrap_or(Ok(()))
    }
}

fn proposal_record(proposal: &Proposal) -> Value {
    json!({
        "calendarAddress": format!("mailto:{}", proposal.attendee),
        "utcStart": format_utc_date(proposal.start),
        "utcEnd": format_utc_date(proposal.end),
        "comment": proposal.comment,
        "isDeclined": proposal.is_declined,
    })
}

/// The results that one `/get` call has collected so far.
struct GetResults {
    get: GetRequest,
    pending: BTreeMap<ObjectId, Vec<RecordId>>,
    records: Vec<Value>,
    bytes: usize,
}

impl GetResults {
    fn push(&mut self, mut record: Value, span: Option<TimeRange>) -> Result<(), CalendarError> {
        if let Some(span) = span.filter(|_| self.get.properties.is_some()) {
            (record["utcStart"], record["utcEnd"]) =
                (json!(format_utc_date(span.from)), json!(format_utc_date(span.to)));
        }
        if let Some(all) = record.as_object_mut() {
            all.retain(|name, _| name == "id" || self.get.wants_property(name));
        }
        self.bytes += record.to_string().len();
        self.records.push(record);
        if self.bytes > limits::MAX_RESPONSE_SIZE {
            Err(CalendarError::LimitExceeded)
        } else {
            Ok(())
        }
    }
}

fn gal_record(card: &DirectoryCard, certificates: &[Vec<u8>]) -> Option<Value> {
    let mut record = js::card_to_json(&Card::parse(card.text.as_bytes()).ok()?);
    record["id"] = json!(gal_card_id(card.id));
    record["kind"] = json!(card.search_text.kind);
    record[RecordKind::Card.folder_property()] = RecordKind::Card.folder_value(GAL_ID);
    // JSContact has no relation for a manager.
    if let Some((manager, name)) = &card.manager {
        record["posthouse.invalid:manager"] = json!({ "id": gal_card_id(*manager), "name": name });
    }
    for (der, number) in certificates.iter().zip(1..) {
        let uri = format!("data:application/pkix-cert;base64,{}", STANDARD.encode(der));
        record["cryptoKeys"][format!("k{number}")] = json!({ "uri": uri });
    }
    Some(record)
}

/// Returns the ids for a `/get` that names none. Listing stops once the limit is exceeded.
async fn all_record_ids(
    call: &MethodCall,
    views: &[CollectionView],
    kind: RecordKind,
) -> Result<Vec<String>, MethodError> {
    let service = &call.context.calendar_service;
    let own = list_object_ids(service, views, kind, limits::MAX_OBJECTS_IN_GET).await?.into_iter();
    let mut ids: Vec<_> = own.map(|id| RecordId::from_object(id).to_string()).collect();
    if call.has_gal(kind) {
        let book = service.address_list(&call.viewer.identity.account).await?;
        let cards = book.cards.iter().take(limits::MAX_OBJECTS_IN_GET + 1);
        ids.extend(cards.map(|card| gal_card_id(card.id)));
    }
    Ok(ids)
}

pub(super) async fn get(
    call: &mut MethodCall,
    arguments: Object,
    kind: RecordKind,
) -> MethodResult {
    let (mut get, zones) = (GetRequest::parse(&arguments)?, call.requested_time_zone(&arguments)?);
    let (service, views) = (&call.context.calendar_service, call.folder_views(kind).await?);
    let (state, viewer) = (call.record_state(&views, kind).await?, &call.viewer.identity.account);
    let ids: Vec<String> = match &get.ids {
        Some(ids) => ids.iter().map(|id| call.resolve_id(id).to_owned()).collect(),
        None => all_record_ids(call, &views, kind).await?,
    };
    if ids.len() > limits::MAX_OBJECTS_IN_GET {
        return Err(MethodError::new("requestTooLarge", "too many records: specify their ids"));
    }
    let mut pending = BTreeMap::<_, Vec<RecordId>>::new();
    ids.iter()
        .filter_map(|id| RecordId::parse(id))
        .for_each(|id| pending.entry(id.object).or_default().push(id));
    let gal_accounts =
        ids.iter().filter(|_| call.has_gal(kind)).filter_map(|id| parse_gal_card_id(id));
    let (gal_accounts, viewer): (Vec<_>, _) = (gal_accounts.collect(), viewer.clone());
    let mut certificates = vec![Vec::new(); gal_accounts.len()];
    if get.wants_property("cryptoKeys") {
        for (account, read) in gal_accounts.iter().zip(&mut certificates) {
            *read = service.certificates(*account).await?;
        }
    }
    get.ids = Some(ids);
    let mut found = GetResults { get, pending, records: Vec::new(), bytes: 0 };
    let is_light = gal_accounts.len() <= 20;
    let add_gal_cards = move |service: &CalendarService| {
        (gal_accounts.into_iter().zip(&certificates))
            .filter_map(|(id, der)| gal_record(&service.directory_card(&viewer, id)?, der))
            .try_for_each(|record| found.push(record, None))?;
        Ok::<_, CalendarError>(found)
    };
    let mut found = service.compute(is_light, add_gal_cards).await?;
    for view in views.iter().filter(|view| view.folder.exists > 0) {
        if found.pending.is_empty() {
            break;
        }
        let which = (ObjectSelector::Ids(found.pending.keys().copied().collect()), true);
        let state = (RecordReader::new(service, kind, view, zones.as_ref()), found);
        let scan =
            service.fold_objects(view, which, state, move |service, (reader, found), object| {
                let ids = found
                    .pending
                    .remove(&object.row.id)
                    .filter(|_| kind.matches(object.row.facts.kind));
                let Some(ids) = ids else { return Ok(()) };
                reader.for_each_record(service, &object, &ids, |record, span| {
                    found.push(record, span)
                })
            });
        found = scan.await?.1;
    }
    Ok(found.get.response(&state.to_string(), found.records))
}
