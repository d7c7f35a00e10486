//! Computes the times at which the alerts of an event or a task trigger.

use posthouse_mime::ObjectKind;
use serde_json::Value;

use super::{CalendarEntry, times::read_utc_time};
use crate::{
    date_time::{DAY, parse_duration},
    filter::TimeRange,
};

/// The longest supported time between an alert and its event. It is also the time for which the
/// alert of a task remains relevant.
const MAX_LEAD_TIME: i64 = 15 * DAY;
/// The minimum time for which the alert of an event remains relevant.
const MIN_LIFETIME: i64 = 15 * 60;
const MAX_ALERTS_PER_INSTANCE: usize = 16;
const MAX_TEXT_CHARS: usize = 200;

/// One alert of one instance. Instants are in seconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlertTrigger {
    /// The instant at which the alert triggers.
    pub at: i64,
    /// The instant after which the alert is no longer worth showing.
    pub expires: i64,
    pub alert_id: String,
    /// The `recurrenceId` as a local time, or `None` if the entry does not recur.
    pub recurrence_id: Option<i64>,
    /// The start of the instance, or `None` for a task without dates.
    pub start: Option<i64>,
    pub is_all_day: bool,
    pub title: String,
    pub location: String,
}

impl AlertTrigger {
    /// Returns the range in which an event must occur for one of its alerts to trigger in `span`.
    pub fn event_range(span: TimeRange) -> TimeRange {
        TimeRange { from: span.from - DAY, to: span.to + MAX_LEAD_TIME }
    }
}

impl CalendarEntry<'_> {
    /// Returns the display alerts that trigger within `span` and have not been acknowledged.
    /// Instances that are cancelled, completed, or declined by one of `addresses` have none.
    pub fn alert_triggers(&self, span: TimeRange, addresses: &[String]) -> Vec<AlertTrigger> {
        let mut found = Vec::new();
        let mut add = |record: Value, times: Option<TimeRange>, recurrence_id: Option<i64>| {
            if is_open(&record, addresses) {
                let all = triggers(&record, times, recurrence_id).into_iter();
                found.extend(all.filter(|trigger| (span.from..span.to).contains(&trigger.at)));
            }
        };
        match self.kind() {
            ObjectKind::Task => add(self.to_json(), self.time_range(), None),
            ObjectKind::Event => {
                for one in self.instances(AlertTrigger::event_range(span)) {
                    let times = TimeRange { from: one.instance.start, to: one.instance.end };
                    add(self.instance_to_json(one), Some(times), one.key);
                }
            }
            _ => {}
        }
        found
    }
}

fn is_open(record: &Value, addresses: &[String]) -> bool {
    let is_own_refusal = |participant: &Value| {
        let address = participant["calendarAddress"].as_str().unwrap_or_default();
        let address = address.trim_start_matches("mailto:");
        participant["participationStatus"] == "declined"
            && addresses.iter().any(|own| own.eq_ignore_ascii_case(address))
    };
    record["status"] != "cancelled"
        && !matches!(record["progress"].as_str(), Some("completed" | "cancelled"))
        && !record["participants"].as_object().is_some_and(|all| all.values().any(is_own_refusal))
}

fn triggers(
    record: &Value,
    times: Option<TimeRange>,
    recurrence_id: Option<i64>,
) -> Vec<AlertTrigger> {
    let text = |value: &Value| -> String {
        value.as_str().unwrap_or_default().chars().take(MAX_TEXT_CHARS).collect()
    };
    let mut found = Vec::new();
    for (id, alert) in record["alerts"].as_object().into_iter().flatten() {
        let Some(at) = trigger_time(&alert["trigger"], times) else { continue };
        let is_acknowledged = read_utc_time(&alert["acknowledged"]).is_ok_and(|time| time >= at);
        if alert["action"] == "email" || is_acknowledged || found.len() == MAX_ALERTS_PER_INSTANCE {
            continue;
        }
        let expires = match times.filter(|_| record["@type"] == "Event") {
            Some(event) => event.to.max(at + MIN_LIFETIME),
            None => at + MAX_LEAD_TIME,
        };
        found.push(AlertTrigger {
            at,
            expires,
            alert_id: id.clone(),
            recurrence_id,
            start: times.map(|times| times.from),
            is_all_day: record["showWithoutTime"] == true,
            title: text(&record["title"]),
            location: text(&record["locations"]["1"]["name"]),
        });
    }
    found
}

fn trigger_time(trigger: &Value, times: Option<TimeRange>) -> Option<i64> {
    let Some(offset) = trigger["offset"].as_str() else {
        return read_utc_time(&trigger["when"]).ok();
    };
    let ((days, seconds), times) = (parse_duration(offset)?, times?);
    let base = if trigger["relativeTo"] == "end" { times.to } else { times.from };
    base.checked_add(days.checked_mul(DAY)?)?.checked_add(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Calendar, TimeZones, date_time::parse_date_time};

    /// Returns the hours after the start of 2 March 2026 at which an alert triggers, for two days.
    fn hours(kind: &str, lines: &str, alarm: &str) -> Vec<i64> {
        let text = format!(
            "BEGIN:VCALENDAR\nBEGIN:{kind}\nUID:one\n{lines}\nBEGIN:VALARM\n{alarm}\nEND:VALARM\n\
             END:{kind}\nEND:VCALENDAR\n"
        );
        let (calendar, zones) = (Calendar::parse(text.as_bytes()).unwrap(), TimeZones::default());
        let from = parse_date_time("20260302T000000Z").unwrap().0;
        let span = TimeRange { from, to: from + 2 * DAY };
        let entry = CalendarEntry::new(&calendar, &zones).unwrap();
        let all = entry.alert_triggers(span, &["anna@example.test".to_owned()]);
        let mut hours: Vec<i64> = all.iter().map(|trigger| (trigger.at - from) / 3600).collect();
        hours.sort_unstable();
        hours
    }

    #[test]
    fn event_alerts_trigger_unless_acknowledged_cancelled_or_declined() {
        let check = |lines: &str, alarm: &str, expected: &[i64]| {
            let lines = format!("DTSTART:20260302T090000Z\nDURATION:PT2H\n{lines}");
            assert_eq!(hours("VEVENT", &lines, alarm), expected, "{lines} {alarm}");
        };
        let (daily, before) = ("RRULE:FREQ=DAILY", "TRIGGER:-PT1H");
        check(daily, before, &[8, 32]);
        check(daily, "TRIGGER;RELATED=END:PT0S", &[11, 35]);
        check(daily, "TRIGGER:-P14D", &[9, 33]);
        check(daily, "TRIGGER:-PT1H\nACKNOWLEDGED:20260302T080000Z", &[32]);
        check(daily, "TRIGGER:-PT1H\nACTION:EMAIL", &[]);
        check("RRULE:FREQ=DAILY\nEXDATE:20260302T090000Z", before, &[32]);
        check("STATUS:CONFIRMED", "TRIGGER;VALUE=DATE-TIME:20260302T050000Z", &[5]);
        check("STATUS:CANCELLED", before, &[]);
        check("ATTENDEE;PARTSTAT=DECLINED:mailto:Anna@example.test", before, &[]);
        check("ATTENDEE;PARTSTAT=DECLINED:mailto:ben@example.test", before, &[8]);
    }

    #[test]
    fn task_alerts_trigger_until_the_task_is_completed() {
        let absolute = "TRIGGER;VALUE=DATE-TIME:20260302T050000Z";
        assert_eq!(hours("VTODO", "SUMMARY:Call", absolute), [5]);
        assert_eq!(hours("VTODO", "DUE:20260302T090000Z", "TRIGGER;RELATED=END:-PT1H"), [8]);
        assert!(hours("VTODO", "STATUS:COMPLETED", absolute).is_empty());
    }
}
