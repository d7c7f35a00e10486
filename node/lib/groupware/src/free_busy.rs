//! Computes free/busy information, which reveals no event details.

use crate::{
    calendar::Calendar,
    calendar_user::find_attendee,
    content_line::{Component, Property, escape_text, fold_lines},
    date_time::format_utc,
    expand::MAX_EXPANDED_INSTANCES,
    filter::TimeRange,
    recurrence::{Instance, RecurrenceSet},
    time_zone::TimeZones,
};

/// The property with Outlook's free/busy state.
pub(crate) const BUSY_STATUS: &str = "X-MICROSOFT-CDO-BUSYSTATUS";
/// The property with the state that replaces a tentative one when the owner accepts.
pub(crate) const INTENDED_STATUS: &str = "X-MICROSOFT-CDO-INTENDEDSTATUS";

/// The free/busy type of a period (FBTYPE), in ascending order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BusyType {
    /// `BUSY-TENTATIVE`.
    Tentative,
    /// `BUSY`.
    Busy,
    /// `BUSY-UNAVAILABLE`: out of office.
    Unavailable,
}

/// A period of busy time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BusyPeriod {
    /// The start, in seconds since the Unix epoch.
    pub from: i64,
    /// The exclusive end.
    pub to: i64,
    pub kind: BusyType,
}

/// Returns the busy periods of one object, clipped to `span`. `owner` lists all addresses of the
/// calendar's owner in lower case; instances that the owner has declined are omitted.
pub fn periods(
    calendar: &Calendar<'_>,
    zones: &TimeZones,
    span: TimeRange,
    owner: &[String],
) -> Vec<BusyPeriod> {
    if !calendar.items().any(|item| item.is("VEVENT")) {
        return Vec::new();
    }
    let series = RecurrenceSet::new(calendar, zones);
    let dates = series.within(span).take(MAX_EXPANDED_INSTANCES);
    let busy = |date: Instance<'_>| {
        let (from, to) = (date.start.max(span.from), date.end.min(span.to));
        (from < to).then_some(BusyPeriod { from, to, kind: busy_type(&date, owner)? })
    };
    dates.filter_map(busy).collect()
}

/// Returns the free/busy type of an instance, or `None` if it leaves the owner free.
pub fn busy_type(date: &Instance<'_>, owner: &[String]) -> Option<BusyType> {
    component_busy_type(date.component, owner)
}

pub(crate) fn component_busy_type(item: Component<'_>, owner: &[String]) -> Option<BusyType> {
    let attendee = find_attendee(item, owner);
    let has_partstat =
        |status| attendee.is_some_and(|line: Property<'_>| line.has_parameter("PARTSTAT", status));
    if item.has_value("STATUS", "CANCELLED") || has_partstat("DECLINED") {
        return None;
    }
    // Outlook has more states than free and busy. It marks invitations as tentative, and
    // INTENDEDSTATUS gives the state that applies after acceptance.
    let outlook_status = |name| item.text(name).map(|text| text.trim().to_uppercase());
    let outlook_status = match outlook_status(BUSY_STATUS) {
        Some(text) if text == "TENTATIVE" && has_partstat("ACCEPTED") => {
            outlook_status(INTENDED_STATUS)
        }
        outlook_status => outlook_status,
    };
    match outlook_status.as_deref() {
        Some("FREE") => None,
        Some("TENTATIVE") => Some(BusyType::Tentative),
        Some("OOF") => Some(BusyType::Unavailable),
        _ if item.has_value("TRANSP", "TRANSPARENT") => None,
        _ if item.has_value("STATUS", "TENTATIVE") => Some(BusyType::Tentative),
        _ if has_partstat("TENTATIVE") || has_partstat("NEEDS-ACTION") => Some(BusyType::Tentative),
        _ => Some(BusyType::Busy),
    }
}

/// Merges periods into a sorted list without overlaps. Where periods overlap, the type with the
/// highest precedence wins.
pub fn merge(mut times: Vec<BusyPeriod>) -> Vec<BusyPeriod> {
    times.retain(|time| time.from < time.to);
    times.sort_by_key(|time| (time.from, std::cmp::Reverse(time.kind)));
    let mut ends: Vec<(i64, BusyType, i32)> = Vec::with_capacity(times.len() * 2);
    for time in times {
        ends.extend([(time.from, time.kind, 1), (time.to, time.kind, -1)]);
    }
    ends.sort_unstable_by_key(|(at, ..)| *at);
    let mut merged: Vec<BusyPeriod> = Vec::new();
    let mut open = [0_i32; 3];
    let mut ends = ends.into_iter().peekable();
    while let Some((at, kind, change)) = ends.next() {
        if let Some(count) = open.get_mut(kind as usize) {
            *count += change;
        }
        let Some((next, ..)) = ends.peek().filter(|(next, ..)| *next > at) else { continue };
        let kinds = [BusyType::Unavailable, BusyType::Busy, BusyType::Tentative];
        let now =
            kinds.into_iter().find(|kind| open.get(*kind as usize).is_some_and(|count| *count > 0));
        let Some(kind) = now else { continue };
        match merged.last_mut() {
            Some(last) if last.to == at && last.kind == kind => last.to = *next,
            _ => merged.push(BusyPeriod { from: at, to: *next, kind }),
        }
    }
    merged
}

/// The properties of a VFREEBUSY object other than its periods.
#[derive(Clone, Debug, Default)]
pub struct FreeBusyHeader<'a> {
    /// `REPLY` for the response to a scheduling outbox request, or `None` for a `free-busy-query`
    /// report.
    pub method: Option<&'a str>,
    /// The UID of the request.
    pub uid: &'a str,
    /// The address of the requester.
    pub organizer: &'a str,
    /// The address of the user whose busy time is reported.
    pub attendee: &'a str,
    /// The time of the response, for DTSTAMP.
    pub now: i64,
}

/// Renders a VFREEBUSY object (RFC 5545 §3.6.4). `times` must be the result of [`merge`].
pub fn render(times: &[BusyPeriod], span: TimeRange, header: &FreeBusyHeader<'_>) -> String {
    let mut lines = vec![
        "BEGIN:VCALENDAR".to_owned(),
        "VERSION:2.0".to_owned(),
        format!("PRODID:{}", crate::PRODID),
    ];
    lines.extend(header.method.map(|method| format!("METHOD:{method}")));
    lines.push("BEGIN:VFREEBUSY".into());
    for (name, value) in [("UID", escape_text(header.uid)), ("DTSTAMP", format_utc(header.now))] {
        lines.extend((!value.is_empty()).then(|| format!("{name}:{value}")));
    }
    lines.push(format!("DTSTART:{}", format_utc(span.from)));
    lines.push(format!("DTEND:{}", format_utc(span.to)));
    for (name, address) in [("ORGANIZER", header.organizer), ("ATTENDEE", header.attendee)] {
        let address: String = address.chars().filter(|ch| !ch.is_control()).collect();
        lines.extend((!address.is_empty()).then(|| format!("{name}:mailto:{address}")));
    }
    for time in times {
        let fbtype = match time.kind {
            BusyType::Tentative => ";FBTYPE=BUSY-TENTATIVE",
            BusyType::Busy => "",
            BusyType::Unavailable => ";FBTYPE=BUSY-UNAVAILABLE",
        };
        lines.push(format!("FREEBUSY{fbtype}:{}/{}", format_utc(time.from), format_utc(time.to)));
    }
    lines.extend(["END:VFREEBUSY".into(), "END:VCALENDAR".into()]);
    fold_lines(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::date_time::parse_date_time;

    const SPAN: (&str, &str) = ("20260601", "20260608");

    fn span() -> TimeRange {
        TimeRange {
            from: parse_date_time(SPAN.0).unwrap().0,
            to: parse_date_time(SPAN.1).unwrap().0,
        }
    }

    fn event(lines: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Secret\r\nDTSTART:20260602T100000Z\r\n\
             DURATION:PT1H\r\n{lines}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
        )
    }

    #[test]
    fn busy_type_follows_status_transp_and_partstat() {
        let zones = TimeZones::default();
        let me = ["anna@example.org".to_owned()];
        let attendee = |status: &str| format!("ATTENDEE;PARTSTAT={status}:mailto:Anna@example.org");
        let outlook = |status: &str, attendee: &str| {
            format!("X-MICROSOFT-CDO-BUSYSTATUS:{status}\r\n{attendee}")
        };
        for (lines, expected) in [
            ("PRIORITY:5".to_owned(), Some(BusyType::Busy)),
            ("TRANSP:TRANSPARENT".to_owned(), None),
            ("STATUS:CANCELLED".to_owned(), None),
            ("STATUS:TENTATIVE".to_owned(), Some(BusyType::Tentative)),
            (attendee("DECLINED"), None),
            (attendee("NEEDS-ACTION"), Some(BusyType::Tentative)),
            (attendee("ACCEPTED"), Some(BusyType::Busy)),
            ("ATTENDEE;PARTSTAT=DECLINED:mailto:b@example.org".to_owned(), Some(BusyType::Busy)),
            (outlook("OOF", "TRANSP:TRANSPARENT"), Some(BusyType::Unavailable)),
            (outlook("FREE", "TRANSP:OPAQUE"), None),
            (outlook("TENTATIVE", &attendee("NEEDS-ACTION")), Some(BusyType::Tentative)),
            (outlook("TENTATIVE", &attendee("ACCEPTED")), Some(BusyType::Busy)),
        ] {
            let text = event(&lines);
            let calendar = Calendar::parse(text.as_bytes()).unwrap();
            let found = periods(&calendar, &zones, span(), &me).first().map(|busy| busy.kind);
            assert_eq!(found, expected, "{lines}");
        }
    }

    #[test]
    fn periods_are_merged_and_clipped() {
        let busy = |from, to, kind| BusyPeriod { from, to, kind };
        let times = vec![
            busy(5, 9, BusyType::Busy),
            busy(0, 6, BusyType::Tentative),
            busy(9, 10, BusyType::Busy),
            busy(2, 3, BusyType::Unavailable),
            busy(4, 4, BusyType::Unavailable),
            busy(20, 30, BusyType::Busy),
            busy(22, 25, BusyType::Busy),
        ];
        let expected = [
            busy(0, 2, BusyType::Tentative),
            busy(2, 3, BusyType::Unavailable),
            busy(3, 5, BusyType::Tentative),
            busy(5, 10, BusyType::Busy),
            busy(20, 30, BusyType::Busy),
        ];
        assert_eq!(merge(times), expected);
        assert_eq!(merge(Vec::new()), []);

        let text = event("RRULE:FREQ=DAILY").replace("PT1H", "P2D");
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let found = merge(periods(&calendar, &TimeZones::default(), span(), &[]));
        let from = parse_date_time("20260602T100000").unwrap().0;
        assert_eq!(found, [busy(from, span().to, BusyType::Busy)]);
    }

    #[test]
    fn vfreebusy_contains_no_event_details() {
        let text = event("RRULE:FREQ=WEEKLY");
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let times = merge(periods(&calendar, &TimeZones::default(), span(), &[]));
        let answer = FreeBusyHeader {
            method: Some("REPLY"),
            uid: "question",
            organizer: "ben@example.org",
            attendee: "anna@example.org",
            now: span().from,
        };
        assert_eq!(
            render(&times, span(), &answer),
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//Posthouse//Calendar//EN\r\nMETHOD:REPLY\r\n\
             BEGIN:VFREEBUSY\r\nUID:question\r\nDTSTAMP:20260601T000000Z\r\nDTSTART:20260601T000000Z\r\n\
             DTEND:20260608T000000Z\r\nORGANIZER:mailto:ben@example.org\r\nATTENDEE:mailto:anna@example.org\r\n\
             FREEBUSY:20260602T100000Z/20260602T110000Z\r\nEND:VFREEBUSY\r\nEND:VCALENDAR\r\n"
        );
    }
}
