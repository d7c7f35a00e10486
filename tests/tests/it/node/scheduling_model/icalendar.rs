//! Reads and edits a meeting as a CalDAV client does, without the server's iCalendar code.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use jiff::{ToSpan, civil::DateTime, tz::TimeZone};

use super::model::{Action, Change, NAMES, OCCURRENCES, SERIES};

/// The interval of the series. It is long enough that every series crosses a change of daylight
/// saving time, and that a moved occurrence never reaches the next one.
const INTERVAL_DAYS: i64 = 77;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum TimeFormat {
    Utc,
    Zoned,
    AllDay,
}

/// Converts between the model's times and local times of the meeting.
#[derive(Clone, Copy)]
pub(super) struct Times {
    pub(super) format: TimeFormat,
    /// Midnight of the day on which the series first starts.
    pub(super) origin: DateTime,
}

impl Times {
    pub(super) fn zone(self) -> TimeZone {
        TimeZone::get(if self.format == TimeFormat::Zoned { "Europe/Berlin" } else { "UTC" })
            .unwrap()
    }

    /// Returns the start of an occurrence whose time was set by the action with the id `time`.
    pub(super) fn start(self, occurrence: usize, time: usize) -> DateTime {
        let day = self.origin + ((occurrence.max(1) as i64 - 1) * INTERVAL_DAYS).days();
        match self.format {
            TimeFormat::AllDay => day + (time as i64).days(),
            _ => day + (8 * 60 + time as i64 * 15).minutes(),
        }
    }

    pub(super) fn duration(self) -> &'static str {
        if self.format == TimeFormat::AllDay { "P1D" } else { "PT1H" }
    }

    /// Returns a local time that is later than any start of the occurrences before `occurrence`.
    pub(super) fn until(self, occurrence: usize) -> DateTime {
        self.start(occurrence, 0) - 2.days()
    }

    fn occurrence(self, recurrence_id: DateTime) -> usize {
        (recurrence_id.duration_since(self.origin).as_hours() / 24 / INTERVAL_DAYS) as usize + 1
    }

    fn line(self, name: &str, time: DateTime) -> String {
        let pattern = match self.format {
            TimeFormat::Utc => ":%Y%m%dT%H%M%SZ",
            TimeFormat::Zoned => ";TZID=Europe/Berlin:%Y%m%dT%H%M%S",
            TimeFormat::AllDay => ";VALUE=DATE:%Y%m%d",
        };
        format!("{name}{}", time.strftime(pattern))
    }

    fn parse(self, value: &str) -> DateTime {
        match value.parse::<jiff::Timestamp>() {
            Ok(instant) => self.zone().to_datetime(instant),
            Err(_) => value.parse().unwrap(),
        }
    }
}

/// The unfolded lines of a VEVENT, including those of its alarms.
#[derive(Clone)]
pub(super) struct Event(pub(super) Vec<String>);

pub(super) fn property_name(line: &str) -> &str {
    line.split([';', ':']).next().unwrap_or_default()
}

fn is_attendee(line: &str, participant: usize) -> bool {
    property_name(line) == "ATTENDEE" && line.contains(&format!(":mailto:{}", NAMES[participant]))
}

impl Event {
    fn values(&self, name: &str) -> Vec<&str> {
        let lines = self.0.iter().filter(|line| property_name(line) == name);
        lines.flat_map(|line| line.rsplit(':').next().unwrap().split(',')).collect()
    }

    fn time(&self, name: &str, times: Times) -> Option<DateTime> {
        self.values(name).first().map(|value| times.parse(value))
    }

    fn remove(&mut self, name: &str) {
        self.0.retain(|line| property_name(line) != name);
    }

    fn set(&mut self, line: String) {
        self.remove(property_name(&line));
        self.0.insert(0, line);
    }

    fn set_start(&mut self, start: DateTime, times: Times) {
        self.remove("DTEND");
        self.set(times.line("DTSTART", start));
        self.set(format!("DURATION:{}", times.duration()));
    }

    fn partstat(&self, participant: usize) -> Option<&str> {
        let line = self.0.iter().find(|line| is_attendee(line, participant))?;
        line.split_once(";PARTSTAT=")?.1.split([';', ':']).next()
    }
}

/// What a calendar shows for the series or for one occurrence.
#[derive(Debug)]
pub(super) struct Instance {
    pub(super) start: DateTime,
    pub(super) title: String,
    pub(super) partstats: [Option<String>; 4],
    pub(super) settings: BTreeSet<String>,
}

/// One participant's copy of the meeting.
#[derive(Clone)]
pub(super) struct Calendar {
    times: Times,
    /// The lines outside the events, without the final `END:VCALENDAR`.
    header: Vec<String>,
    /// The master component, if there is one, followed by the overrides.
    events: Vec<Event>,
}

impl Calendar {
    pub(super) fn parse(text: &str, times: Times) -> Self {
        let (mut header, mut events, mut is_in_event) = (Vec::new(), Vec::new(), false);
        for line in text.replace("\r\n ", "").lines() {
            match line {
                "BEGIN:VEVENT" => events.push(Event(Vec::new())),
                "END:VEVENT" | "END:VCALENDAR" => {}
                _ if is_in_event => events.last_mut().unwrap().0.push(line.to_owned()),
                _ => header.push(line.to_owned()),
            }
            is_in_event = line == "BEGIN:VEVENT" || (is_in_event && line != "END:VEVENT");
        }
        events.sort_by_key(|event| event.time("RECURRENCE-ID", times));
        Self { times, header, events }
    }

    /// Creates the organiser's first version. `lines` are its ORGANIZER and ATTENDEE properties.
    pub(super) fn new(uid: &str, lines: &str, times: Times) -> Self {
        let rule = format!("RRULE:FREQ=WEEKLY;INTERVAL={};COUNT={OCCURRENCES}", INTERVAL_DAYS / 7);
        let lines = format!("SUMMARY:Title 0\r\n{rule}\r\n{lines}");
        let mut calendar = Self::parse(&posthouse_tests::dav::event(uid, &lines), times);
        calendar.events[0].set_start(times.start(SERIES, 0), times);
        calendar
    }

    pub(super) fn text(&self) -> String {
        let event =
            |one: &Event| format!("BEGIN:VEVENT\r\n{}\r\nEND:VEVENT\r\n", one.0.join("\r\n"));
        let events: String = self.events.iter().map(event).collect();
        format!("{}\r\n{events}END:VCALENDAR\r\n", self.header.join("\r\n"))
    }

    fn master(&self) -> Option<&Event> {
        self.events.first().filter(|event| event.values("RECURRENCE-ID").is_empty())
    }

    pub(super) fn recurrence_id(&self, occurrence: usize) -> DateTime {
        let start = self.events[0].time("DTSTART", self.times).unwrap();
        start + ((occurrence as i64 - 1) * INTERVAL_DAYS).days()
    }

    /// Returns the recurrence IDs that the RRULE generates and that no EXDATE excludes.
    fn recurrence_set(&self, master: &Event) -> Vec<DateTime> {
        let rule = master.values("RRULE").concat();
        let part = |name: &str| rule.split(';').find_map(|part| part.strip_prefix(name));
        let count = part("COUNT=").map_or(OCCURRENCES + 1, |count| count.parse().unwrap());
        let until = part("UNTIL=").map_or(DateTime::MAX, |until| self.times.parse(until));
        let is_excluded =
            |id: DateTime| master.values("EXDATE").iter().any(|one| self.times.parse(one) == id);
        let ids = (1..=count).map(|occurrence| self.recurrence_id(occurrence));
        ids.filter(|id| *id <= until && !is_excluded(*id)).collect()
    }

    /// Returns the series and its occurrences by number, without those that are cancelled.
    pub(super) fn expand(&self) -> Result<BTreeMap<usize, Instance>> {
        let (times, mut shown) = (self.times, BTreeMap::new());
        let ids = self.master().map(|master| self.recurrence_set(master));
        let mut complete = self.clone();
        for id in ids.iter().flatten() {
            complete.component(times.occurrence(*id));
        }
        for event in complete.events.iter().filter(|one| one.values("STATUS") != ["CANCELLED"]) {
            let id = event.time("RECURRENCE-ID", times);
            let is_in_set = id.zip(ids.as_ref()).is_none_or(|(id, ids)| ids.contains(&id));
            ensure!(is_in_set, "the override for {id:?} is not an occurrence of the series");
            let settings = ["TRIGGER", "CATEGORIES", "CLASS"].map(|name| event.values(name));
            let instance = Instance {
                start: event.time("DTSTART", times).unwrap(),
                title: event.values("SUMMARY").concat(),
                partstats: std::array::from_fn(|one| event.partstat(one).map(str::to_owned)),
                settings: settings.concat().into_iter().map(str::to_owned).collect(),
            };
            let number = id.map_or(SERIES, |id| times.occurrence(id));
            ensure!(shown.insert(number, instance).is_none(), "there are two events for {id:?}");
        }
        Ok(shown)
    }

    /// Returns the master component or the override of an occurrence, which is created if necessary.
    pub(super) fn component(&mut self, target: usize) -> &mut Event {
        let (times, id) = (self.times, (target != SERIES).then(|| self.recurrence_id(target)));
        let found = self.events.iter().position(|one| one.time("RECURRENCE-ID", times) == id);
        let index = found.unwrap_or_else(|| {
            let mut event = self.events[0].clone();
            event.remove("RRULE");
            event.remove("EXDATE");
            event.set(times.line("RECURRENCE-ID", id.unwrap()));
            event.set_start(id.unwrap(), times);
            self.events.push(event);
            self.events.len() - 1
        });
        &mut self.events[index]
    }

    /// Performs an action. `address` is that of the attendee whom the action invites, if any.
    pub(super) fn edit(&mut self, action: &Action, address: &str) {
        let (times, target) = (self.times, action.target);
        let (master, id) = (self.events[0].clone(), self.recurrence_id(target));
        let id_of = |event: &Event| event.time("RECURRENCE-ID", times);
        let mut exdates: BTreeSet<_> =
            master.values("EXDATE").iter().map(|value| times.parse(value)).collect();
        match action.change {
            Change::Revert | Change::Exclude | Change::Restore => {
                self.events.retain(|event| id_of(event) != Some(id));
                exdates.remove(&id);
                exdates.extend((action.change == Change::Exclude).then_some(id));
            }
            Change::Shorten => {
                let is_all_day = times.format == TimeFormat::AllDay;
                let pattern = if is_all_day { "%Y%m%d" } else { "%Y%m%dT%H%M%SZ" };
                let (weeks, until) = (INTERVAL_DAYS / 7, times.until(target).strftime(pattern));
                self.events[0].set(format!("RRULE:FREQ=WEEKLY;INTERVAL={weeks};UNTIL={until}"));
                self.events.retain(|event| id_of(event) < Some(id));
                exdates.retain(|exdate| *exdate < id);
            }
            Change::Move if target == SERIES => {
                let shift = |id| times.start(times.occurrence(id), action.id);
                exdates = exdates.into_iter().map(shift).collect();
                for event in &mut self.events {
                    let (id, start) = (id_of(event), event.time("DTSTART", times).unwrap());
                    if id.is_none_or(|id| id == start) {
                        event.set_start(shift(start), times);
                    }
                    if let Some(id) = id {
                        event.set(times.line("RECURRENCE-ID", shift(id)));
                    }
                }
            }
            Change::Move => self.component(target).set_start(times.start(target, action.id), times),
            _ if target == SERIES => {
                let follows_master = |event: &&mut Event| match action.change {
                    Change::Retitle => event.values("SUMMARY") == master.values("SUMMARY"),
                    Change::Reply(_) => {
                        event.partstat(action.actor) == master.partstat(action.actor)
                    }
                    _ => true,
                };
                let events = self.events.iter_mut().filter(follows_master);
                events.for_each(|event| edit_event(event, action, address));
            }
            _ => edit_event(self.component(target), action, address),
        }
        self.events[0].remove("EXDATE");
        self.events[0].0.splice(0..0, exdates.into_iter().map(|id| times.line("EXDATE", id)));
    }
}

fn edit_event(event: &mut Event, action: &Action, address: &str) {
    let setting = action.setting();
    match action.change {
        Change::Retitle => event.set(format!("SUMMARY:Title {}", action.id)),
        Change::Invite(_) => {
            event.0.insert(0, format!("ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:{address}"));
        }
        Change::Uninvite(attendee) => event.0.retain(|line| !is_attendee(line, attendee)),
        Change::Reply(partstat) => {
            let old = format!(";PARTSTAT={}", event.partstat(action.actor).unwrap_or_default());
            for line in event.0.iter_mut().filter(|line| is_attendee(line, action.actor)) {
                *line = line.replace(&old, &format!(";PARTSTAT={partstat}"));
            }
        }
        Change::Alarm => {
            let trigger = format!("TRIGGER:{setting}");
            let lines = ["BEGIN:VALARM", "ACTION:AUDIO", &trigger, "END:VALARM"];
            event.0.extend(lines.map(str::to_owned));
        }
        Change::Category => event.0.insert(0, format!("CATEGORIES:{setting}")),
        _ => event.set(format!("CLASS:{setting}")),
    }
}
