//! Converts an event, task or note, and the individual instances of an event, to and from
//! JSCalendar.

use std::collections::{BTreeMap, HashMap};

use ical::tree::cst::{IcalCst, IcalItem};
use posthouse_mime::ObjectKind;
use serde_json::{Value, json};

use super::{
    Unfit, about, item,
    parts::{put, say},
    people, rule,
    times::{Told, written_time},
};
use crate::{
    calendar::Calendar,
    expand::MAX_ANSWERED,
    filter::Span,
    itip::object::{Form, part_at, with_people},
    lines::{Component, Edit, escaped},
    series::{Date, Series},
    timing::placed,
    when::{Clock, Reader, utc},
    zones::Zones,
};

/// A component and its position in the calendar object.
pub(super) type Part<'c> = (usize, Component<'c>);

/// A calendar object that can be read and updated as JSCalendar.
pub struct Entry<'c> {
    pub(super) calendar: &'c Calendar<'c>,
    pub(super) reader: Reader<'c>,
    pub(super) series: Series<'c>,
    /// The master component, or the first override if the user is invited only to individual
    /// instances.
    pub(super) base: Part<'c>,
    pub(super) told: Told,
    /// The overrides, keyed by their recurrence ID as a local time in `time_format`.
    pub(super) exceptions: BTreeMap<i64, Part<'c>>,
}

/// One instance of an entry.
#[derive(Clone, Copy, Debug)]
pub struct Dated<'c> {
    /// The `recurrenceId`, or `None` if the entry does not recur.
    pub key: Option<i64>,
    pub date: Date<'c>,
}

/// Creates an iCalendar object from a record.
pub fn new_entry(
    kind: ObjectKind,
    uid: &str,
    wanted: &Value,
    zones: &Zones,
    now: i64,
) -> Result<Vec<u8>, Unfit> {
    let mut part = IcalCst::empty(match kind {
        ObjectKind::Task => "VTODO",
        ObjectKind::Note => "VJOURNAL",
        _ if wanted["start"].is_null() => return about("start", Err("is missing")),
        _ => "VEVENT",
    });
    part.put("UID", &escaped(uid));
    ["DTSTAMP", "CREATED"].iter().for_each(|name| part.put(name, &utc(now)));
    let mut tree = IcalCst::v2();
    tree.put("PRODID", crate::PRODUCT);
    tree.push_component(part);
    let text = tree.to_bytes();
    let calendar = Calendar::parse(&text).ok();
    let entry = calendar.as_ref().and_then(|calendar| Entry::new(calendar, zones));
    about("uid", entry.ok_or("cannot be written"))?.changed(wanted, now)
}

impl<'c> Entry<'c> {
    /// Returns `None` if the object contains no event, task or note.
    pub fn new(calendar: &'c Calendar<'c>, zones: &'c Zones) -> Option<Self> {
        let (series, reader) = (Series::new(calendar, zones), Reader::new(calendar, zones));
        let all = calendar.tree.items.iter().enumerate().filter_map(|(at, item)| match item {
            IcalItem::Component(part) => Some((at, Component(part))),
            _ => None,
        });
        let all: Vec<Part<'c>> =
            all.filter(|(_, item)| crate::kind(&item.name()).is_some()).collect();
        let address = |item: Component<'_>| std::ptr::from_ref(item.0).addr();
        let places: HashMap<usize, Part<'c>> =
            all.iter().map(|part| (address(part.1), *part)).collect();
        let part = |item: Component<'c>| places.get(&address(item)).copied();
        let whole = all.iter().filter(|(_, item)| item.first("RECURRENCE-ID").is_none());
        let base = whole.max_by_key(|(_, item)| item.number("SEQUENCE")).copied();
        let base = base.or_else(|| series.exceptions().find_map(|(date, _)| part(date.item)))?;
        let told = match placed(base.1, &reader) {
            Some((start, _)) => Told::like(&start, zones),
            None => Told { clock: Clock::Any, day: false },
        };
        let exceptions = series.exceptions();
        let exceptions = exceptions
            .filter_map(|(date, _)| Some((told.clock.local(date.id, zones), part(date.item)?)))
            .collect();
        Some(Self { calendar, reader, series, base, told, exceptions })
    }

    pub fn kind(&self) -> ObjectKind {
        crate::kind(&self.base.1.name()).unwrap_or(ObjectKind::Event)
    }

    /// Returns whether the object has a master component rather than only overrides.
    pub(super) fn is_whole(&self) -> bool {
        self.base.1.first("RECURRENCE-ID").is_none()
    }

    fn repeats(&self) -> bool {
        self.series.repeats() || self.is_whole() && !self.exceptions.is_empty()
    }

    pub(super) fn key(&self, moment: i64) -> i64 {
        self.told.clock.local(moment, self.reader.zones)
    }

    pub(super) fn moment(&self, key: i64) -> i64 {
        self.told.clock.moment(key, self.reader.zones)
    }

    /// Converts the whole entry to a JSCalendar record.
    pub fn record(&self) -> Value {
        let mut record = item::read(self.base.1, &self.reader);
        if self.kind() == ObjectKind::Event {
            let overrides = self.overrides(&record);
            say(&mut record, "recurrenceOverrides", overrides);
        }
        if let Some((key, _)) = self.exceptions.first_key_value().filter(|_| !self.is_whole()) {
            self.name_date(&mut record, *key);
        } else if let Some(line) = self.base.1.first("RRULE") {
            let rule = rule::read(&line.value(), &self.told, self.reader.zones);
            say(&mut record, "recurrenceRule", rule);
        }
        say(
            &mut record,
            "method",
            self.calendar.whole().text("METHOD").map(|is| is.trim().to_lowercase()),
        );
        record
    }

    fn name_date(&self, record: &mut Value, key: i64) {
        say(record, "recurrenceId", written_time(key));
        say(record, "recurrenceIdTimeZone", self.told.zone());
    }

    /// Returns the start and end that the record states, even if that instance is excluded.
    pub fn span(&self) -> Option<Span> {
        let (start, length) = placed(self.base.1, &self.reader)?;
        let from = self.reader.moment(&start);
        Some(Span { from, to: length.after(start.local, from, &start.clock, self.reader.zones) })
    }

    /// Returns up to [`MAX_EXPANDED_INSTANCES`] instances within a time range, unsorted.
    pub fn dates(&self, span: Span) -> impl Iterator<Item = Dated<'c>> {
        let repeats = self.repeats();
        let dated = move |date: Date<'c>| Dated { key: repeats.then(|| self.key(date.id)), date };
        self.series.within(span).take(MAX_ANSWERED).map(dated)
    }

    /// Returns the instance with the `recurrenceId` `key`.
    pub fn date(&self, key: i64) -> Option<Dated<'c>> {
        let date = self.repeats().then(|| self.series.date(self.moment(key))).flatten()?;
        Some(Dated { key: Some(key), date })
    }

    /// Converts a component to a record. An override without attendees inherits those of the base
    /// component.
    pub(super) fn inherited(&self, item: Component<'_>) -> Value {
        let mut record = item::read(item, &self.reader);
        if item.first("ATTENDEE").is_none() {
            people::read(self.base.1, &mut record);
        }
        record
    }

    /// Converts one instance to a standalone record.
    pub fn record_of(&self, Dated { key, date }: Dated<'_>) -> Value {
        let Some(key) = key else { return self.record() };
        let mut record = self.inherited(date.item);
        let told = Told::of(&record, self.reader.zones).unwrap_or_else(|_| self.told.clone());
        record["start"] = json!(written_time(told.clock.local(date.start, self.reader.zones)));
        self.name_date(&mut record, key);
        record
    }

    /// Returns the object, updated to match `record`.
    pub fn changed(&self, wanted: &Value, now: i64) -> Result<Vec<u8>, Unfit> {
        let (old, zones, mut calendar) =
            (self.record(), self.reader.zones, self.calendar.editable());
        let Some(part) = part_at(&mut calendar.tree, self.base.0) else {
            return Ok(calendar.to_bytes());
        };
        item::write(part, (&old, wanted), zones, now)?;
        let differs = |name: &str| old[name] != wanted[name];
        let rule = &wanted["recurrenceRule"];
        // UNTIL must have the same value type as DTSTART.
        let is_retold = differs("timeZone") || differs("showWithoutTime");
        if differs("recurrenceRule") || is_retold && !rule["until"].is_null() {
            let line = match rule {
                Value::Null => Ok(String::new()),
                _ if !self.is_whole() => Err("belongs to a series that is not here"),
                rule => rule::write(rule, &Told::of(wanted, zones)?, zones),
            };
            put(part, "RRULE", &about("recurrenceRule", line)?);
        }
        // DTSTAMP is left unchanged because it determines whether a message from the organizer is
        // newer.
        put(part, "LAST-MODIFIED", &utc(now));
        if self.kind() == ObjectKind::Event {
            self.write_overrides(&mut calendar, (&old, wanted), now)?;
        }
        zones.complete(&mut calendar.tree, now);
        Ok(calendar.to_bytes())
    }

    /// Returns the object with one instance updated to match `record`.
    pub fn changed_date(
        &self,
        dated: Dated<'_>,
        wanted: &Value,
        now: i64,
    ) -> Result<Vec<u8>, Unfit> {
        let Some(key) = dated.key else { return self.changed(wanted, now) };
        let mut calendar = self.calendar.editable();
        let own = self.exceptions.get(&key).map(|(at, _)| *at);
        let mut part = match own {
            Some(_) => dated.date.item.copy(),
            None => self.exception(dated.date.item, key),
        };
        self.write_date(&mut part, wanted, now)?;
        put(&mut part, "LAST-MODIFIED", &utc(now));
        match own.and_then(|at| part_at(&mut calendar.tree, at)) {
            Some(place) => *place = part.into_static(),
            None => drop(calendar.tree.push_component(part.into_static())),
        }
        self.reader.zones.complete(&mut calendar.tree, now);
        Ok(calendar.to_bytes())
    }

    /// Returns whether the override of this instance has `RANGE=THISANDFUTURE`, so that the
    /// instance cannot be changed alone.
    pub fn changes_later_dates(&self, key: i64) -> bool {
        let line = self.exceptions.get(&key).and_then(|(_, item)| item.first("RECURRENCE-ID"));
        line.is_some_and(|line| line.has("RANGE", "THISANDFUTURE"))
    }

    /// Returns the object without one instance, or `None` if no component remains.
    pub fn without_date(&self, key: i64) -> Option<Vec<u8>> {
        let mut calendar = self.calendar.editable();
        if self.is_whole() {
            let line = self.line("EXDATE", key)?;
            part_at(&mut calendar.tree, self.base.0)?.push_line(line);
        }
        if let Some((at, _)) = self.exceptions.get(&key) {
            calendar.tree.items.remove(*at);
        }
        let is_left = calendar.items().next().is_some();
        is_left.then(|| calendar.to_bytes())
    }

    /// Builds a property, such as EXDATE, that identifies an instance.
    pub(super) fn line(
        &self,
        name: &'static str,
        key: i64,
    ) -> Option<ical::tree::line::IcalLine<'static>> {
        let form = Form::new(self.base.1, &self.reader)?;
        let local = match self.told.clock {
            Clock::Any => key,
            _ => form.start.clock.local(self.moment(key), self.reader.zones),
        };
        Some(form.line(name, local))
    }

    /// Creates an override from `source`. The override still has the start and end of `source`.
    pub(super) fn exception<'i>(&self, of: Component<'i>, key: i64) -> IcalCst<'i> {
        let mut part = of.copy();
        ["RRULE", "RDATE", "EXDATE", "EXRULE", "RECURRENCE-ID"]
            .iter()
            .for_each(|name| part.drop(name));
        self.line("RECURRENCE-ID", key).map(|line| part.push_line(line));
        part
    }

    pub(super) fn write_date(
        &self,
        part: &mut IcalCst<'_>,
        wanted: &Value,
        now: i64,
    ) -> Result<(), Unfit> {
        let old = self.inherited(Component(part));
        if people::differ(&old, wanted) {
            let series = self.base.1.copy().into_static();
            *part = with_people(part.clone().into_static(), Some(&series));
        }
        item::write(part, (&old, wanted), self.reader.zones, now)
    }
}
