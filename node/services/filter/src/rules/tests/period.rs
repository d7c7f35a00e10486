//! Tests the period of the out-of-office reply.

use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use super::{MESSAGE, mail, reply};
use crate::rules::{OutOfOffice, UserRules};

const DAY: i64 = 24 * 3600;
const START: &str = "2027-07-09T22:00:00Z";
const END: &str = "2027-07-17T06:00:00Z";

fn parse(fields: Value) -> OutOfOffice {
    OutOfOffice { enabled: true, text: "Away".into(), ..serde_json::from_value(fields).unwrap() }
}

fn script(away: OutOfOffice) -> Result<String, String> {
    UserRules { away, ..UserRules::default() }.to_script()
}

#[test]
fn reply_is_sent_only_between_the_two_times() {
    // The interpreter reads the system clock.
    let now = i64::try_from(UNIX_EPOCH.elapsed().unwrap().as_secs()).unwrap();
    for (start, end, is_sent) in [
        (Some(now), Some(now + 3600), true),
        (Some(now + 3600), None, false),
        (None, Some(now), false),
    ] {
        let mut away = parse(json!({}));
        away.set_period(start, end);
        let sent = reply(&script(away).unwrap(), &mail(MESSAGE));
        assert_eq!(sent.is_some(), is_sent, "{start:?} to {end:?} at {now}");
    }
}

#[test]
fn days_enclose_the_exact_period() {
    for (end, until) in [(3 * DAY, "1970-01-03"), (3 * DAY + 1, "1970-01-04")] {
        let mut away = OutOfOffice::default();
        away.set_period(Some(DAY + 3600), Some(end));
        assert_eq!(away.period(), (Some(DAY + 3600), Some(end)));
        assert_eq!((&*away.from, &*away.until), ("1970-01-02", until));
        away.set_period(None, None);
        assert_eq!(away, OutOfOffice::default());
    }
}

#[test]
fn days_without_times_are_whole_days_in_utc() {
    let away = parse(json!({ "from": "1970-01-02", "until": "1970-01-02" }));
    assert_eq!(away.period(), (Some(DAY), Some(2 * DAY)));
    assert_eq!(reply(&script(away).unwrap(), &mail(MESSAGE)), None);
    let endless = parse(json!({ "until": "9999-12-31" }));
    assert!(reply(&script(endless).unwrap(), &mail(MESSAGE)).is_some());
}

#[test]
fn omitted_time_is_kept_while_its_day_is_unchanged() {
    let mut stored = parse(json!({ "starts_at": START, "ends_at": END }));
    let zone = jiff::tz::TimeZone::get("Europe/Berlin").unwrap();
    stored.reconcile_period(&OutOfOffice::default(), &zone).unwrap();
    for (fields, period) in [
        (json!({ "from": "2027-07-09", "until": "2027-07-17" }), [START, END]),
        (json!({ "from": "2027-07-09", "until": "2027-07-20" }), [START, "2027-07-20T22:00:00Z"]),
        (json!({ "from": "2027-07-01", "until": "2027-07-17" }), ["2027-06-30T22:00:00Z", END]),
        (json!({ "from": "2027-07-09", "starts_at": "", "ends_at": END }), ["", END]),
        (json!({ "from": "2001-01-01", "starts_at": "2027-07-10T00:00:00+02:00" }), [START, ""]),
        (json!({}), ["", ""]),
    ] {
        let mut away = parse(fields.clone());
        away.reconcile_period(&stored, &zone).unwrap();
        assert_eq!(away.formatted_period(), period, "{fields}");
    }
}

#[test]
fn invalid_period_is_refused() {
    for (start, end, reason) in [
        (END, END, "must start before"),
        ("2027-07-17T07:00:00Z", END, "must start before"),
        (START, "2027-07-17T08:00:00", "not a valid time"),
    ] {
        let error = script(parse(json!({ "starts_at": start, "ends_at": end }))).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}
