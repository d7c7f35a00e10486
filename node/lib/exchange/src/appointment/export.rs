//! Writes an appointment as iCalendar, for clients that read it beside the item's properties.
//!
//! The times and the recurrence are those of the appointment, so that both agree even if the series
//! is approximated. All other lines are the stored ones.

use std::collections::HashMap;

use posthouse_groupware::{
    Calendar, Component, MAX_SIZE, fold_lines, join_split_characters,
    js::{format_local_time, new_entry},
};
use posthouse_mime::ObjectKind;
use serde_json::json;

use super::{
    Appointment, AppointmentError, BusyStatus, Details, Event, details, event::zone_reference,
    patch::zone_name,
};
use crate::time_zone::UTC;

/// The stored properties that are not copied.
const REPLACED: &str = "DTSTART DTEND DURATION RRULE RDATE EXDATE EXRULE RECURRENCE-ID \
    X-MICROSOFT-CDO-BUSYSTATUS X-MICROSOFT-CDO-ALLDAYEVENT";

impl Event<'_> {
    /// Returns an iCalendar object for this event's appointment, or for that of its occurrence with
    /// this original start. A series comes before its modified occurrences.
    pub fn export(
        &self,
        appointment: &Appointment,
        occurrence: Option<i64>,
    ) -> Result<String, AppointmentError> {
        let (context, start) = (self.context, appointment.details.times.start);
        let from = zone_reference(start, appointment.recurrence.is_some(), context.now);
        let zone = match self.zone().is_iana() {
            true => self.zone().display_name(),
            false => zone_name(Some(&appointment.time_zone), from, context),
        };
        let zone = Some(zone).filter(|name| name != UTC && name != "UTC");
        let definition = zone.as_ref().and_then(|name| context.zones.vtimezone(name, from));
        let stored = self.memo.stored_lines.get_or_init(|| stored_lines(self.calendar));
        let writer = Writer { event: self, zone, stored };
        let mut text =
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//Posthouse//Calendar//EN\r\n".to_owned();
        text.extend(definition);
        text +=
            &writer.component(&appointment.details, occurrence, writer.recurrence(appointment)?);
        for one in &appointment.exceptions {
            if let Some(details) = one.details.as_ref().filter(|_| text.len() < MAX_SIZE) {
                text += &writer.component(details, Some(one.original_start), Vec::new());
            }
        }
        Ok(text + "END:VCALENDAR\r\n")
    }
}

struct Writer<'a> {
    event: &'a Event<'a>,
    /// The IANA name of the zone of all times, or `None` for UTC.
    zone: Option<String>,
    stored: &'a StoredLines,
}

impl Writer<'_> {
    fn time(&self, name: &str, time: i64, is_date: bool) -> String {
        let basic = |local| format_local_time(local).replace(['-', ':'], "");
        match self.zone.as_ref().and_then(|zone| self.event.context.zones.by_name(zone)) {
            _ if is_date => format!("{name};VALUE=DATE:{:.8}", basic(time)),
            Some(zone) => format!("{name};TZID={}:{}", zone.name(), basic(zone.to_local(time))),
            None => format!("{name}:{}Z", basic(time)),
        }
    }

    /// Returns the lines of the rule and of the deleted occurrences.
    fn recurrence(&self, series: &Appointment) -> Result<Vec<String>, AppointmentError> {
        let Some(recurrence) = series.recurrence else { return Ok(Vec::new()) };
        let (context, times) = (self.event.context, series.details.times);
        let zone = self.zone.as_deref().unwrap_or(UTC);
        let mut record = json!({ "timeZone": zone, "recurrenceRule": recurrence.to_rule() });
        details::write_times(&mut record, times, context.zones);
        let content = new_entry(ObjectKind::Event, "rule", &record, context.zones, context.now)?;
        let calendar = Calendar::parse(&content)?;
        let rule = calendar.items().filter_map(|item| item.property("RRULE"));
        let deleted = series.exceptions.iter().filter(|one| one.details.is_none());
        let deleted = deleted.map(|one| self.time("EXDATE", one.original_start, times.is_all_day));
        Ok(rule.map(|line| format!("RRULE:{}", line.value())).chain(deleted).collect())
    }

    fn component(&self, details: &Details, occurrence: Option<i64>, rule: Vec<String>) -> String {
        let (event, times) = (self.event, details.times);
        // Evolution shows an event without this property as free.
        let status = match details.busy_status {
            BusyStatus::Free => "FREE",
            BusyStatus::Tentative => "TENTATIVE",
            BusyStatus::Busy => "BUSY",
            BusyStatus::OutOfOffice => "OOF",
        };
        let mut lines = vec![
            "BEGIN:VEVENT".to_owned(),
            self.time("DTSTART", times.start, times.is_all_day),
            self.time("DTEND", times.end, times.is_all_day),
            format!("X-MICROSOFT-CDO-BUSYSTATUS:{status}"),
        ];
        lines.extend(occurrence.map(|at| self.time("RECURRENCE-ID", at, event.is_all_day())));
        lines.extend(rule);
        let instance = occurrence.and_then(|start| event.entry.instance(event.key(start)));
        let source = instance.map_or(event.entry.base_component(), |one| one.instance.component);
        let stored = self.stored.get(&key_of(source)).map(Vec::as_slice).unwrap_or_default();
        fold_lines(&lines) + &fold_lines(stored) + "END:VEVENT\r\n"
    }
}

/// The RECURRENCE-ID and the SEQUENCE, which tell the components of one object apart.
type ComponentKey = [Option<String>; 2];
pub(super) type StoredLines = HashMap<ComponentKey, Vec<String>>;

fn key_of(component: Component<'_>) -> ComponentKey {
    ["RECURRENCE-ID", "SEQUENCE"].map(|name| component.text(name).map(String::from))
}

/// Returns the unfolded lines that are copied from each event component.
fn stored_lines(calendar: &Calendar<'_>) -> StoredLines {
    let text =
        String::from_utf8_lossy(&join_split_characters(&calendar.to_bytes())).replace('\r', "");
    let text = text.replace("\n ", "").replace("\n\t", "");
    let mut lines = text.lines().filter(|line| !line.is_empty());
    let is = |line: &str, expected: &str| line.trim_end().eq_ignore_ascii_case(expected);
    let mut next_event = || {
        lines.find(|line| is(line, "BEGIN:VEVENT"));
        let mut is_in_alarm = false;
        let is_copied = |line: &&str| {
            is_in_alarm = is(line, "BEGIN:VALARM") || is_in_alarm && !is(line, "END:VALARM");
            let name = line.split([':', ';']).next().unwrap_or_default();
            is_in_alarm || !REPLACED.split(' ').any(|replaced| is(name, replaced))
        };
        let own = lines.by_ref().take_while(|line| !is(line, "END:VEVENT"));
        own.filter(is_copied).map(str::to_owned).collect()
    };
    let events = calendar.items().filter(|item| item.is("VEVENT"));
    events.map(|item| (key_of(item), next_event())).collect()
}
