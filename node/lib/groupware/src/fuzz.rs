//! Fuzzing entry points. Each one panics if an invariant is violated.

use std::sync::LazyLock;

use posthouse_mime::ObjectMetadata;

use crate::{
    Calendar, CalendarDataOptions, Card, CardMatcher, ComponentSelection, MAX_EXPANDED_INSTANCES,
    TimeZones, VCardVersion, booking, candidate_range, extract_metadata,
    filter::{CardFilter, ComponentFilter, MatchType, PropertyFilter, TextMatch, TimeRange},
    free_busy, ics_file, imip, instances,
    itip::{self, CalendarOwner, ReceiveResult},
    matches, parse_cards, render_calendar_data, sharing,
};

/// 1 June 2026, in seconds since the Unix epoch.
const NOW: i64 = 1_780_272_000;
const YEAR: TimeRange = TimeRange { from: NOW, to: NOW + 366 * 86_400 };

/// The time zones are loaded once, because loading would otherwise dominate the run time.
static ZONES: LazyLock<TimeZones> =
    LazyLock::new(|| TimeZones::default().with_default("Europe/Berlin").unwrap_or_default());

/// Parses arbitrary bytes as a calendar object and runs every operation on it.
///
/// The function checks that the object round-trips unchanged, that all instances lie within the
/// range in its metadata, and that each generated iTIP message can be parsed and has no effect when
/// it is delivered a second time.
pub fn calendar(data: &[u8]) {
    crate::js::fuzz(data, &ZONES);
    let Ok(calendar) = Calendar::parse(data) else { return };
    assert_eq!(calendar.to_bytes(), data, "it was changed");
    let zones = &*ZONES;
    let found = instances(&calendar, zones, YEAR);
    assert!(found.len() <= MAX_EXPANDED_INSTANCES);
    let time_range = Some(YEAR);
    for kind in ["VEVENT", "VTODO", "VALARM", "VFREEBUSY"] {
        let inner = ComponentFilter { name: kind.into(), time_range, ..ComponentFilter::default() };
        let components = vec![inner];
        let filter = ComponentFilter { name: "VCALENDAR".into(), components, ..Default::default() };
        let is_found = matches(&calendar, zones, &filter);
        if let Ok(ObjectMetadata { first, last, .. }) = extract_metadata(&calendar, zones) {
            let outside = found.iter().find(|date| date.start < first || date.end > last);
            assert!(outside.is_none(), "{outside:?} lies outside of {first} to {last}");
            let candidates = candidate_range(&filter);
            assert!(
                !is_found || (first < candidates.to && last >= candidates.from),
                "{kind} is not in its span"
            );
        }
    }
    let expanded = render_calendar_data(
        &calendar,
        zones,
        &CalendarDataOptions { expand: time_range, ..CalendarDataOptions::default() },
    );
    let expanded = Calendar::parse(&expanded).expect("an expanded object can be read");
    assert!(expanded.items().all(|item| item.property("RRULE").is_none()));
    let limited = render_calendar_data(
        &calendar,
        zones,
        &CalendarDataOptions { limit: time_range, ..CalendarDataOptions::default() },
    );
    Calendar::parse(&limited).expect("a limited object can be read");
    Calendar::parse(&sharing::redact_private(&calendar, "Busy"))
        .expect("a redacted object can be read");
    Calendar::parse(&sharing::with_owner_alarms(&calendar, &calendar, zones))
        .expect("it can be read");
    for object in ics_file::split(data, zones, || "new".into()).unwrap_or_default() {
        let object = Calendar::parse(&object).expect("an object of a file can be read");
        assert!(object.uid().is_some());
        let file =
            ics_file::join([&object], &ics_file::CalendarProperties::named("All"), zones, NOW);
        Calendar::parse(&file).expect("a file of one object can be read");
    }
    let periods = free_busy::merge(free_busy::periods(&calendar, zones, YEAR, &[]));
    assert!(periods.is_sorted_by(|one, next| one.to <= next.from), "{periods:?}");
    let room = booking::Room { name: "Room", addresses: &[], zones, now: NOW };
    room.decide(&calendar, Calendar::parse(&calendar.to_bytes()), booking::DEFAULT_WINDOW_DAYS);
    check_scheduling(&calendar, zones);
}

/// Sends the organizer's messages, delivers each one twice to its first attendee, and processes the
/// reply.
fn check_scheduling(calendar: &Calendar<'_>, zones: &TimeZones) {
    let organizer =
        calendar.items().find_map(|item| crate::email_address(item.property("ORGANIZER")?));
    let Some(organizer) = organizer else { return };
    let addresses = [organizer.clone()];
    let owner = CalendarOwner { addresses: &addresses, zones, now: NOW, previous_stamp: None };
    let Ok(scheduled) = itip::on_store(None, calendar, owner) else { return };
    for sent in &scheduled.messages {
        let text = imip::build_email_with_files(sent, zones, 1_780_272_000, "<1@example.org>");
        assert!(crate::attachment::calendar_with_files(&text).is_some());
        assert!(
            text.split(|byte| *byte == b'\n').all(|line| line.len() < 998),
            "a line is too long"
        );
        let addresses = [sent.to.first().expect("somebody gets it").clone()];
        let attendee = CalendarOwner { addresses: &addresses, ..owner };
        let sent = Calendar::parse(&sent.object).expect("a message can be read");
        let ReceiveResult::Store { object: stored, .. } =
            itip::receive(&sent, None, &organizer, attendee)
        else {
            continue;
        };
        let stored = Calendar::parse(&stored).expect("what is stored can be read");
        let again = itip::receive(&sent, Some(&stored), &organizer, attendee);
        assert!(matches!(again, ReceiveResult::Ignored(_)), "it came twice and changed something");
        for reply in itip::on_remove(&stored, attendee, true).unwrap_or_default() {
            let reply = Calendar::parse(&reply.object).expect("an answer can be read");
            itip::receive(&reply, Some(calendar), &addresses[0], owner);
        }
    }
    let _ = itip::on_remove(calendar, owner, true);
}

/// Parses arbitrary bytes as a vCard file, and checks that each card round-trips on its own.
pub fn contacts(data: &[u8]) {
    crate::js::fuzz(data, &ZONES);
    let Ok(found) = parse_cards(data) else { return };
    for text in crate::split_cards(found.clone(), |_| "new".into()).objects {
        let card = Card::parse(&text).expect("an imported card can be read");
        assert!(card.version().is_some());
    }
    for mut card in found {
        card.ensure_uid("new");
        let text = card.to_bytes();
        let alone = Card::parse(&text).expect("a card can be read alone");
        assert_eq!(alone.to_bytes(), text);
        assert_eq!(alone.metadata(), card.metadata());
        for version in [VCardVersion::V3, VCardVersion::V4] {
            let text = alone.to_version(version);
            let other = Card::parse(&text).expect("a converted card can be read");
            assert_eq!(other.version(), Some(version));
        }
        assert!(CardMatcher::new(CardFilter::default(), None).matches(&alone));
        search_numbers(&alone);
        let texts = vec![TextMatch {
            text: "a".into(),
            match_type: MatchType::Contains,
            case_sensitive: false,
            negate: false,
        }];
        let property = PropertyFilter { name: "FN".into(), texts, ..PropertyFilter::default() };
        CardMatcher::new(CardFilter { properties: vec![property], all_of: true }, None)
            .matches(&alone);
        alone.render_selection(&ComponentSelection {
            name: "VCARD".into(),
            properties: Some(Vec::new()),
            components: None,
        });
    }
}

/// The seed corpus for calendar objects.
pub const CALENDAR_SEEDS: &[&[u8]] = &[
    b"BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VTIMEZONE\r\nTZID:Own\r\nBEGIN:STANDARD\r\nDTSTART:16010101T030000\r\n\
      TZOFFSETFROM:+0200\r\nTZOFFSETTO:+0100\r\nRRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10\r\nEND:STANDARD\r\nEND:VTIMEZONE\r\n\
      BEGIN:VEVENT\r\nUID:1\r\nDTSTAMP:20260101T000000Z\r\nSEQUENCE:1\r\nDTSTART;TZID=Own:20260601T090000\r\nDTEND;TZID=Own:20260601T100000\r\n\
      RRULE:FREQ=MONTHLY;BYDAY=1MO,-1FR;BYSETPOS=1;UNTIL=20270101T000000Z\r\nEXDATE;TZID=Own:20260706T090000\r\n\
      SUMMARY:Tea\r\nORGANIZER;CN=Anna:mailto:anna@example.org\r\nATTENDEE;PARTSTAT=NEEDS-ACTION;CN=Ben:mailto:ben@example.org\r\n\
      BEGIN:VALARM\r\nTRIGGER:-PT15M\r\nREPEAT:2\r\nDURATION:PT5M\r\nEND:VALARM\r\nEND:VEVENT\r\n\
      BEGIN:VEVENT\r\nUID:1\r\nRECURRENCE-ID;RANGE=THISANDFUTURE:20260803T070000Z\r\nDTSTART:20260804T070000Z\r\nDURATION:P1D\r\n\
      ATTENDEE:mailto:cara@example.org\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
    b"BEGIN:VCALENDAR\nBEGIN:VTODO\nUID:2\nDUE;VALUE=DATE:20260605\nRRULE:FREQ=DAILY;COUNT=5\nRDATE;VALUE=PERIOD:20260701T000000Z/PT2H\n\
      STATUS:NEEDS-ACTION\nCLASS:PRIVATE\nEND:VTODO\nEND:VCALENDAR\n",
    b"BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:3\nDTSTART;VALUE=DATE:20260601\nRRULE:FREQ=YEARLY;BYWEEKNO=1,-1;BYYEARDAY=1;WKST=SU\n\
      X-MICROSOFT-CDO-BUSYSTATUS:OOF\nEND:VEVENT\nEND:VCALENDAR\n",
];

/// The seed corpus for cards.
pub const CONTACT_SEEDS: &[&[u8]] = &[
    b"BEGIN:VCARD\r\nVERSION:3.0\r\nFN:Anna\r\nitem1.EMAIL;TYPE=\"WORK,x\":anna@example.org\r\nEND:VCARD\r\n",
    b"BEGIN:VCARD\nVERSION:4.0\nUID:urn:uuid:1\nKIND:group\nFN:Team\nEND:VCARD\nBEGIN:VCARD\nVERSION:2.1\nN;ENCODING=QUOTED-PRINTABLE:=C3=\n=A4\nEND:VCARD\n",
];

/// Searches for each of the card's telephone numbers, which must find itself.
fn search_numbers(card: &Card<'_>) {
    use posthouse_telephone::{CountryCode, NumberQuery, Position, number_key};

    for line in card.root().properties_named("TEL") {
        let (text, country) = (line.text(), CountryCode::new(49));
        let key = number_key(&text);
        if let Some(query) = NumberQuery::parse(&text, country) {
            assert!(query.matches_key(&key, Position::Whole) && key.contains(query.index_text()));
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, seq::IndexedRandom};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// Fragments that clients write or that tend to break parsers.
    const FRAGMENTS: [&[u8]; 24] = [
        b"\r\n",
        b"\n ",
        b"\r",
        b";",
        b":",
        b",",
        b"\"",
        b"=",
        b"-",
        b"0",
        b"9999999999",
        b"\xff",
        b"\0",
        b"SECONDLY",
        b"YEARLY",
        b"INTERVAL=4294967295",
        b"COUNT=0",
        b"20261025T023000",
        b"00010101",
        b"99991231T235960",
        b"P-1W",
        b"BEGIN:VEVENT\n",
        b"END:VEVENT\n",
        b"TZID=",
    ];

    fn mutate(seed: &[u8], random: &mut ChaCha8Rng) -> Vec<u8> {
        let mut data = seed.to_vec();
        for _ in 0..random.random_range(1..6) {
            let from = random.random_range(0..data.len());
            let to = (from + random.random_range(0..12)).min(data.len());
            match random.random_range(0..4) {
                0 => drop(data.drain(from..to)),
                1 => drop(data.splice(from..to, FRAGMENTS.choose(random).unwrap().iter().copied())),
                2 => data.iter_mut().skip(from).take(1).for_each(|byte| *byte = random.random()),
                _ => {
                    let lines: Vec<&[u8]> = seed.split_inclusive(|byte| *byte == b'\n').collect();
                    drop(data.splice(from..from, lines.choose(random).unwrap().iter().copied()));
                }
            }
            if data.is_empty() {
                break;
            }
        }
        data
    }

    #[test]
    fn mutated_objects_do_not_panic() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let started = cpu_time::ThreadTime::now();
        CALENDAR_SEEDS.iter().for_each(|seed| calendar(seed));
        CONTACT_SEEDS.iter().for_each(|seed| contacts(seed));
        for _ in 0..3_000 {
            let data = mutate(CALENDAR_SEEDS.choose(&mut random).unwrap(), &mut random);
            let before = cpu_time::ThreadTime::now();
            calendar(&data);
            assert!(before.elapsed().as_secs() < 5, "{}", String::from_utf8_lossy(&data));
            contacts(&mutate(CONTACT_SEEDS.choose(&mut random).unwrap(), &mut random));
        }
        for _ in 0..1_000 {
            let data: Vec<u8> = (0..random.random_range(0..300)).map(|_| random.random()).collect();
            calendar(&[b"BEGIN:VCALENDAR\n", &data[..], b"\nEND:VCALENDAR\n"].concat());
            contacts(&data);
        }
        assert!(started.elapsed().as_secs() < 60, "{:?}", started.elapsed());
    }
}
