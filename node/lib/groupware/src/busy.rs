//! Computes free/busy information, which reveals no event details.

use crate::{
    calendar::Calendar,
    expand::MAX_ANSWERED,
    filter::Span,
    lines::{Property, escaped, folded},
    people::guest,
    series::{Date, Series},
    when::utc,
    zones::Zones,
};

/// The free/busy type of a period (FBTYPE), in ascending order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// `BUSY-TENTATIVE`.
    Tentative,
    /// `BUSY`.
    Busy,
    /// `BUSY-UNAVAILABLE`: out of office.
    Away,
}

/// A period of busy time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Busy {
    /// The start, in seconds since the Unix epoch.
    pub from: i64,
    /// The exclusive end.
    pub to: i64,
    pub kind: Kind,
}

/// Returns the busy periods of one object, clipped to `span`. `owner` lists all addresses of the
/// calendar's owner in lower case; instances that the owner has declined are omitted.
pub fn of(calendar: &Calendar<'_>, zones: &Zones, span: Span, owner: &[String]) -> Vec<Busy> {
    if !calendar.items().any(|item| item.is("VEVENT")) {
        return Vec::new();
    }
    let series = Series::new(calendar, zones);
    let dates = series.within(span).take(MAX_ANSWERED);
    let busy = |date: Date<'_>| {
        let (from, to) = (date.start.max(span.from), date.end.min(span.to));
        Some(Busy { from, to, kind: kind(&date, owner)? }).filter(|_| from < to)
    };
    dates.filter_map(busy).collect()
}

/// Returns the free/busy type of an instance, or `None` if it leaves the owner free.
pub fn kind(date: &Date<'_>, owner: &[String]) -> Option<Kind> {
    let mine = guest(date.item, owner);
    let says = |status| mine.is_some_and(|line: Property<'_>| line.has("PARTSTAT", status));
    if date.is_cancelled() || says("DECLINED") {
        return None;
    }
    // Outlook has more states than free and busy. It marks invitations as tentative, and
    // INTENDEDSTATUS gives the state that applies after acceptance.
    let finer = |name| date.item.text(name).map(|text| text.trim().to_uppercase());
    let finer = match finer("X-MICROSOFT-CDO-BUSYSTATUS") {
        Some(text) if text == "TENTATIVE" && says("ACCEPTED") => {
            finer("X-MICROSOFT-CDO-INTENDEDSTATUS")
        }
        finer => finer,
    };
    match finer.as_deref() {
        Some("FREE") => None,
        Some("TENTATIVE") => Some(Kind::Tentative),
        Some("OOF") => Some(Kind::Away),
        _ if date.is_transparent() => None,
        _ if date.item.says("STATUS", "TENTATIVE") => Some(Kind::Tentative),
        _ if says("TENTATIVE") || says("NEEDS-ACTION") => Some(Kind::Tentative),
        _ => Some(Kind::Busy),
    }
}

/// Merges periods into a sorted list without overlaps. Where periods overlap, the type with the
/// highest precedence wins.
pub fn merged(mut times: Vec<Busy>) -> Vec<Busy> {
    times.retain(|time| time.from < time.to);
    times.sort_by_key(|time| (time.from, std::cmp::Reverse(time.kind)));
    let mut ends: Vec<(i64, Kind, i32)> = Vec::with_capacity(times.len() * 2);
    for time in times {
        ends.extend([(time.from, time.kind, 1), (time.to, time.kind, -1)]);
    }
    ends.sort_unstable_by_key(|(at, ..)| *at);
    let mut merged: Vec<Busy> = Vec::new();
    let mut open = [0_i32; 3];
    let mut ends = ends.into_iter().peekable();
    while let Some((at, kind, change)) = ends.next() {
        if let Some(count) = open.get_mut(kind as usize) {
            *count += change;
        }
        let Some((next, ..)) = ends.peek().filter(|(next, ..)| *next > at) else { continue };
        let kinds = [Kind::Away, Kind::Busy, Kind::Tentative];
        let now =
            kinds.into_iter().find(|kind| open.get(*kind as usize).is_some_and(|count| *count > 0));
        let Some(kind) = now else { continue };
        match merged.last_mut() {
            Some(last) if last.to == at && last.kind == kind => last.to = *next,
            _ => merged.push(Busy { from: at, to: *next, kind }),
        }
    }
    merged
}

/// The properties of a VFREEBUSY object other than its periods.
#[derive(Clone, Debug, Default)]
pub struct Answer<'a> {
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
pub fn written(times: &[Busy], span: Span, answer: &Answer<'_>) -> String {
    let mut lines = vec![
        "BEGIN:VCALENDAR".to_owned(),
        "VERSION:2.0".to_owned(),
        format!("PRODID:{}", crate::PRODUCT),
    ];
    lines.extend(answer.method.map(|method| format!("METHOD:{method}")));
    lines.push("BEGIN:VFREEBUSY".into());
    for (name, value) in [("UID", escaped(answer.uid)), ("DTSTAMP", utc(answer.now))] {
        lines.extend((!value.is_empty()).then(|| format!("{name}:{value}")));
    }
    lines.push(format!("DTSTART:{}", utc(span.from)));
    lines.push(format!("DTEND:{}", utc(span.to)));
    for (name, address) in [("ORGANIZER", answer.organizer), ("ATTENDEE", answer.attendee)] {
        let address: String = address.chars().filter(|letter| !letter.is_control()).collect();
        lines.extend((!address.is_empty()).then(|| format!("{name}:mailto:{address}")));
    }
    for time in times {
        let kind = match time.kind {
            Kind::Tentative => ";FBTYPE=BUSY-TENTATIVE",
            Kind::Busy => "",
            Kind::Away => ";FBTYPE=BUSY-UNAVAILABLE",
        };
        lines.push(format!("FREEBUSY{kind}:{}/{}", utc(time.from), utc(time.to)));
    }
    lines.extend(["END:VFREEBUSY".into(), "END:VCALENDAR".into()]);
    folded(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::when::read;

    const SPAN: (&str, &str) = ("20260601", "20260608");

    fn span() -> Span {
        Span { from: read(SPAN.0).unwrap().0, to: read(SPAN.1).unwrap().0 }
    }

    fn event(lines: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Secret\r\nDTSTART:20260602T100000Z\r\n\
             DURATION:PT1H\r\n{lines}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
        )
    }

    #[test]
    fn what_counts_is_what_takes_time() {
        let zones = Zones::default();
        let me = ["anna@example.org".to_owned()];
        let mine = |status: &str| format!("ATTENDEE;PARTSTAT={status}:mailto:Anna@example.org");
        let outlook =
            |status: &str, mine: &str| format!("X-MICROSOFT-CDO-BUSYSTATUS:{status}\r\n{mine}");
        for (lines, expected) in [
            ("PRIORITY:5".to_owned(), Some(Kind::Busy)),
            ("TRANSP:TRANSPARENT".to_owned(), None),
            ("STATUS:CANCELLED".to_owned(), None),
            ("STATUS:TENTATIVE".to_owned(), Some(Kind::Tentative)),
            (mine("DECLINED"), None),
            (mine("NEEDS-ACTION"), Some(Kind::Tentative)),
            (mine("ACCEPTED"), Some(Kind::Busy)),
            ("ATTENDEE;PARTSTAT=DECLINED:mailto:b@example.org".to_owned(), Some(Kind::Busy)),
            (outlook("OOF", "TRANSP:TRANSPARENT"), Some(Kind::Away)),
            (outlook("FREE", "TRANSP:OPAQUE"), None),
            (outlook("TENTATIVE", &mine("NEEDS-ACTION")), Some(Kind::Tentative)),
            (outlook("TENTATIVE", &mine("ACCEPTED")), Some(Kind::Busy)),
        ] {
            let text = event(&lines);
            let calendar = Calendar::parse(text.as_bytes()).unwrap();
            let found = of(&calendar, &zones, span(), &me).first().map(|busy| busy.kind);
            assert_eq!(found, expected, "{lines}");
        }
    }

    #[test]
    fn times_are_merged_and_cut() {
        let busy = |from, to, kind| Busy { from, to, kind };
        let times = vec![
            busy(5, 9, Kind::Busy),
            busy(0, 6, Kind::Tentative),
            busy(9, 10, Kind::Busy),
            busy(2, 3, Kind::Away),
            busy(4, 4, Kind::Away),
            busy(20, 30, Kind::Busy),
            busy(22, 25, Kind::Busy),
        ];
        let expected = [
            busy(0, 2, Kind::Tentative),
            busy(2, 3, Kind::Away),
            busy(3, 5, Kind::Tentative),
            busy(5, 10, Kind::Busy),
            busy(20, 30, Kind::Busy),
        ];
        assert_eq!(merged(times), expected);
        assert_eq!(merged(Vec::new()), []);

        let text = event("RRULE:FREQ=DAILY").replace("PT1H", "P2D");
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let found = merged(of(&calendar, &Zones::default(), span(), &[]));
        let from = read("20260602T100000").unwrap().0;
        assert_eq!(found, [busy(from, span().to, Kind::Busy)]);
    }

    #[test]
    fn an_answer_tells_the_times_and_no_more() {
        let text = event("RRULE:FREQ=WEEKLY");
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let times = merged(of(&calendar, &Zones::default(), span(), &[]));
        let answer = Answer {
            method: Some("REPLY"),
            uid: "question",
            organizer: "ben@example.org",
            attendee: "anna@example.org",
            now: span().from,
        };
        assert_eq!(
            written(&times, span(), &answer),
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//Posthouse//Calendar//EN\r\nMETHOD:REPLY\r\n\
             BEGIN:VFREEBUSY\r\nUID:question\r\nDTSTAMP:20260601T000000Z\r\nDTSTART:20260601T000000Z\r\n\
             DTEND:20260608T000000Z\r\nORGANIZER:mailto:ben@example.org\r\nATTENDEE:mailto:anna@example.org\r\n\
             FREEBUSY:20260602T100000Z/20260602T110000Z\r\nEND:VFREEBUSY\r\nEND:VCALENDAR\r\n"
        );
    }
}
