mod android;
mod client_fixes;
mod files;
mod kept;
mod samples;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_exchange::{appointment::Details, recurrence::DAY, time_zone::TimeZoneRule};
use posthouse_groupware::{TimeZones, extract_metadata, filter::TimeRange, instances, itip};
use posthouse_items::objects::OwnerContext;

use self::samples::{APPLE, GOOGLE, OUTLOOK, THUNDERBIRD};
use super::*;
use crate::{
    dates,
    options::{BodyPreference, BodyType, Options},
    wbxml::{
        self, Tag,
        tags::{air_sync, base, calendar as c},
    },
};

/// 1 January 2027, 00:00 UTC.
const NOW: i64 = 1_798_761_600;
const VERSIONS: [Version; 3] = [Version::V14_0, Version::V14_1, Version::V16_1];
const WEEKLY: &str = "DTSTART;TZID=Europe/Berlin:20270315T090000\r\nDURATION:PT1H\r\n\
                      RRULE:FREQ=WEEKLY;COUNT=4\r\nSUMMARY:Team\r\n";

/// A device of Anna, whose calendar is in Berlin.
struct Phone(ObjectContext);

impl Phone {
    fn new(version: Version) -> Self {
        Self(ObjectContext {
            version,
            device_type: "iPhone".into(),
            is_android: false,
            owner: OwnerContext {
                zones: TimeZones::default().with_default("Europe/Berlin").unwrap(),
                now: NOW,
                owner_addresses: vec!["anna@example.org".into()],
                owner_name: "Anna".into(),
            },
            options: Options::default(),
            supported: None,
        })
    }

    /// Returns an item as it arrives after encoding.
    fn read(&self, content: &str) -> Element {
        let object = StoredObject { content: content.as_bytes(), modified: NOW };
        let data = air_sync::ApplicationData.of(render(&self.0, "1:2", &object).unwrap());
        wbxml::decode(wbxml::encode(&data).into()).unwrap()
    }

    fn edit(
        &self,
        existing: Option<&str>,
        instance: Option<&str>,
        data: Option<&Element>,
    ) -> Result<String> {
        let edit =
            ObjectEdit { existing: existing.map(str::as_bytes), new_uid: "new", instance, data };
        apply(&self.0, &edit).map(|content| String::from_utf8(content).unwrap())
    }

    fn add(&self, elements: impl IntoIterator<Item = Element>) -> String {
        self.edit(None, None, Some(&air_sync::ApplicationData.of(elements))).unwrap()
    }

    /// Returns the whole item with some elements replaced.
    fn try_change(&self, content: &str, changed: &[Element]) -> Result<String> {
        let data =
            without(&self.read(content), &changed.iter().map(|one| one.tag).collect::<Vec<_>>());
        self.edit(Some(content), None, Some(&data.with_all(changed.iter().cloned())))
    }

    fn change(&self, content: &str, changed: &[Element]) -> String {
        self.try_change(content, changed).unwrap()
    }

    fn zone(&self, name: &str) -> Element {
        let zones = &self.0.zones;
        time_zone(c::Timezone, &TimeZoneRule::from_zone(&zones.by_name(name).unwrap(), zones, NOW))
    }

    fn id_tag(&self) -> Tag {
        if self.0.version == Version::V16_1 { base::InstanceId } else { c::ExceptionStartTime }
    }

    /// Changes or deletes one occurrence in the manner of the version.
    fn change_occurrence(&self, content: &str, id: &str, changed: Option<Vec<Element>>) -> String {
        if self.0.version == Version::V16_1 {
            let data = changed.map(|all| air_sync::ApplicationData.of(all));
            return self.edit(Some(content), Some(id), data.as_ref()).unwrap();
        }
        let exception = c::Exception.of([c::ExceptionStartTime.text(id)]);
        let exception = exception.with_all(changed.unwrap_or_else(|| vec![c::Deleted.flag(true)]));
        self.change(content, &[c::Exceptions.of([exception])])
    }

    /// Returns the starts that a CalDAV client sees in the given number of days from now.
    fn starts(&self, content: &str, days: i64) -> Vec<String> {
        let calendar = Calendar::parse(content.as_bytes()).unwrap();
        let all =
            instances(&calendar, &self.0.zones, TimeRange { from: NOW, to: NOW + days * DAY });
        all.iter().map(|one| dates::compact(one.start)).collect()
    }

    /// Returns the recipients of the messages that the server would send for a change.
    fn recipients(&self, old: Option<&str>, new: &str) -> Vec<String> {
        let OwnerContext { zones, owner_addresses: addresses, .. } = &self.0.owner;
        let owner = itip::CalendarOwner { addresses, zones, now: NOW, previous_stamp: None };
        let (old, new) = (
            old.map(|old| Calendar::parse(old.as_bytes()).unwrap()),
            Calendar::parse(new.as_bytes()).unwrap(),
        );
        let messages = itip::on_store(old.as_ref(), &new, owner).unwrap().messages;
        messages.into_iter().flat_map(|one| one.to).collect()
    }
}

fn event(lines: &str) -> String {
    format!("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:e1\r\n{lines}END:VEVENT\r\nEND:VCALENDAR\r\n")
}

fn without(data: &Element, tags: &[Tag]) -> Element {
    data.tag.of(data.children().iter().filter(|one| !tags.contains(&one.tag)).cloned())
}

fn times(start: &str, end: &str) -> Vec<Element> {
    vec![c::StartTime.text(start), c::EndTime.text(end)]
}

fn attendees(addresses: &[&str]) -> Element {
    c::Attendees
        .of(addresses.iter().map(|one| c::Attendee.of([c::Email.text(one), c::Name.text(one)])))
}

fn exceptions(data: &Element) -> &[Element] {
    data.child(c::Exceptions).map(Element::children).unwrap_or_default()
}

/// Returns the lines of `old` that `new` lacks.
fn lost_lines<'a>(old: &'a str, new: &str) -> Vec<&'a str> {
    let is_lost =
        |line: &&str| !line.starts_with("LAST-MODIFIED") && !new.lines().any(|kept| kept == *line);
    old.lines().filter(is_lost).collect()
}

#[test]
fn a_moved_occurrence_survives_a_change_to_daylight_saving_time() {
    for phone in VERSIONS.map(Phone::new) {
        let rule =
            c::Recurrence.of([c::Type.text(1), c::DayOfWeek.text(2), c::Occurrences.text(4)]);
        let elements = [phone.zone("America/New_York"), c::Subject.text("Team"), rule];
        let series =
            phone.add(times("20270301T140000Z", "20270301T150000Z").into_iter().chain(elements));
        assert!(series.contains("DTSTART;TZID=America/New_York:20270301T090000"), "{series}");
        let earlier = times("20270312T160000Z", "20270312T170000Z");
        let moved = phone.change_occurrence(&series, "20270315T130000Z", Some(earlier));
        assert!(moved.contains("RECURRENCE-ID;TZID=America/New_York:20270315T090000"), "{moved}");
        let expected =
            ["20270301T140000Z", "20270308T140000Z", "20270312T160000Z", "20270322T130000Z"];
        assert_eq!(phone.starts(&moved, 365), expected);

        let data = phone.read(&moved);
        assert_eq!(data.child(c::Timezone), Some(&phone.zone("America/New_York")));
        let exception = c::Exception.of([phone.id_tag().text("20270315T130000Z")]);
        assert_eq!(
            exceptions(&data),
            [exception
                .with_all(times("20270312T160000Z", "20270312T170000Z"))
                .with(c::AllDayEvent.flag(false))]
        );
        assert_eq!(phone.change(&moved, &[]), moved);
        assert_eq!(phone.starts(&phone.add(data.children().to_vec()), 365), expected);
    }
}

#[test]
fn an_unchanged_item_changes_no_byte() {
    for mut phone in VERSIONS.map(Phone::new) {
        for truncation in [None, Some(10), Some(0)] {
            phone.0.options.bodies =
                vec![BodyPreference { truncation, ..BodyPreference::whole(BodyType::Text) }];
            for sample in [GOOGLE, OUTLOOK, APPLE, THUNDERBIRD] {
                assert_eq!(phone.change(sample, &[]), sample);
                // A client returns a truncated body without saying so.
                let body =
                    without(phone.read(sample).child(base::Body).unwrap(), &[base::Truncated]);
                assert_eq!(phone.change(sample, &[body]), sample);
            }
        }
    }
}

#[test]
fn a_change_rewrites_only_its_own_lines() {
    for phone in VERSIONS.map(Phone::new) {
        for sample in [GOOGLE, OUTLOOK, APPLE, THUNDERBIRD] {
            let changed =
                phone.change(sample, &[c::Subject.text("New, better"), c::Reminder.text(45)]);
            let lost = lost_lines(sample, &changed);
            assert!(
                lost.iter().all(|line| line.starts_with("SUMMARY") || line.starts_with("TRIGGER")),
                "{lost:?}"
            );
            assert!(lost.len() <= 2, "{lost:?}");
            let data = phone.read(&changed);
            assert_eq!(
                (data.text_of(c::Subject), data.parse(c::Reminder)),
                (Some("New, better"), Some(45))
            );
        }
    }
}

#[test]
fn the_stored_zone_is_kept_while_the_clients_rule_fits_it() {
    let (phone, series) = (Phone::new(Version::V14_1), event(&WEEKLY.replace("Berlin", "Oslo")));
    let mut later = times("20270315T100000Z", "20270315T110000Z");
    later.push(phone.zone("Europe/Paris"));
    assert!(phone.change(&series, &later).contains("DTSTART;TZID=Europe/Oslo:20270315T110000"));
    let elsewhere = phone.change(&series, &[phone.zone("Europe/London")]);
    assert!(elsewhere.contains("DTSTART;TZID=Europe/London:20270315T080000"), "{elsewhere}");
}

#[test]
fn every_property_of_a_new_item_comes_back() {
    for phone in VERSIONS.map(Phone::new) {
        let mut sent = times("20270301T140000Z", "20270301T150000Z");
        sent.extend([
            c::Subject.text("Köln; \\ 1,2"),
            location::render(
                phone.0.version,
                c::Location,
                &Details { location: "Hall".into(), ..Details::default() },
            ),
            BodyPreference::whole(BodyType::Text).body(b"one\ntwo"),
            c::Categories.of([c::Category.text("A,B"), c::Category.text("C")]),
            c::Sensitivity.text(3),
            c::BusyStatus.text(3),
            c::Reminder.text(1500),
        ]);
        let data = phone.read(&phone.add(sent.clone()));
        for element in &sent {
            assert_eq!(data.child(element.tag), Some(element));
        }
    }
}

#[test]
fn an_omitted_element_is_cleared_only_before_16_and_unless_ghosted() {
    let stored = event(&format!("{WEEKLY}CATEGORIES:Work\r\n"));
    let keeps = |version, supported: Option<Vec<Tag>>| {
        let phone = Phone(ObjectContext { supported, ..Phone::new(version).0 });
        let data = without(&phone.read(&stored), &[c::Categories]);
        phone.edit(Some(&stored), None, Some(&data)).unwrap().contains("CATEGORIES")
    };
    assert!(!keeps(Version::V14_1, None) && !keeps(Version::V14_1, Some(vec![c::Categories])));
    assert!(keeps(Version::V14_1, Some(vec![c::Subject])) && keeps(Version::V16_1, None));
}

#[test]
fn the_uid_comes_from_the_client_and_is_reported_in_16() {
    let start = || c::StartTime.text("20270301T140000Z");
    let (old, new) = (Phone::new(Version::V14_1), Phone::new(Version::V16_1));
    let added = old.add([start(), c::UID.text("own")]);
    assert!(added.contains("UID:own\r\n") && add_response(&old.0, added.as_bytes()).is_empty());
    let added = new.add([start(), c::ClientUid.text("client")]);
    assert_eq!(add_response(&new.0, added.as_bytes()), [c::UID.text("client")]);
    assert!(new.add([start()]).contains("UID:new\r\n"));
}

#[test]
fn attendees_get_mail_only_for_a_change_that_concerns_them() {
    let phone = Phone::new(Version::V16_1);
    let guests = attendees(&["Bob@example.net", "anna@example.org"]);
    let meeting =
        phone.add(times("20270301T140000Z", "20270301T150000Z").into_iter().chain([guests]));
    assert_eq!(phone.recipients(None, &meeting), ["bob@example.net"]);
    assert_eq!(phone.read(&meeting).parse(c::MeetingStatus), Some(1));
    let recipients =
        |changed: &[Element]| phone.recipients(Some(&meeting), &phone.change(&meeting, changed));
    assert!(
        recipients(&[c::DtStamp.text("20270202T000000Z"), attendees(&["BOB@example.net"])])
            .is_empty()
    );
    assert!(recipients(&[c::Reminder.text(5), c::BusyStatus.text(3)]).is_empty());
    assert_eq!(recipients(&[c::EndTime.text("20270301T160000Z")]), ["bob@example.net"]);
    assert!(
        recipients(&[attendees(&["bob@example.net", "eve@example.net"])])
            .contains(&"eve@example.net".into())
    );
}

#[test]
fn a_change_of_the_own_attendee_status_is_a_response_before_16() {
    let status = |address: &str, number: u8| {
        [c::Attendees
            .of([c::Attendee.of([c::Email.text(address), c::AttendeeStatus.text(number)])])]
    };
    for phone in [Version::V14_0, Version::V14_1].map(Phone::new) {
        for number in [2, 3, 4] {
            let answered = phone.change(OUTLOOK, &status("Anna@example.org", number));
            assert_eq!(phone.read(&answered).parse(c::ResponseType), Some(number));
            assert_eq!(phone.change(&answered, &[]), answered);
            assert_eq!(phone.change(&answered, &status("anna@example.org", 0)), answered);
        }
        assert_eq!(phone.change(OUTLOOK, &status("bob@example.net", 3)), OUTLOOK);
    }
    assert_eq!(Phone::new(Version::V16_1).change(OUTLOOK, &status("anna@example.org", 3)), OUTLOOK);
}

#[test]
fn an_attendees_copy_never_invites_anybody() {
    for phone in VERSIONS.map(Phone::new) {
        let takeover = [
            c::OrganizerEmail.text("anna@example.org"),
            c::MeetingStatus.text(1),
            attendees(&["eve@example.net"]),
        ];
        assert_eq!(phone.read(OUTLOOK).parse(c::MeetingStatus), Some(3));
        assert_eq!(phone.change(OUTLOOK, &takeover), OUTLOOK);
        for omitted in [&[][..], &[c::OrganizerEmail]] {
            let data = without(&phone.read(OUTLOOK), omitted);
            let copy = phone.add(data.children().to_vec());
            // A repeated Add is applied to the result of the first one.
            assert_eq!(phone.edit(Some(&copy), None, Some(&data)).as_ref(), Ok(&copy));
            assert_eq!(phone.recipients(None, &copy), [""; 0], "{copy}");
        }
    }
}

#[test]
fn a_moved_all_day_occurrence_is_identified_by_its_date_in_the_zone_of_the_series() {
    let series = event("DTSTART;VALUE=DATE:20270322\r\nRRULE:FREQ=WEEKLY;COUNT=3\r\n");
    for (version, id, start, end) in [
        (Version::V14_1, "20270328T220000Z", "20270329T220000Z", "20270330T220000Z"),
        (Version::V16_1, "20270329T000000Z", "20270330T000000Z", "20270331T000000Z"),
    ] {
        let phone = Phone::new(version);
        let moved = phone.change_occurrence(&series, id, Some(times(start, end)));
        assert!(moved.contains("RECURRENCE-ID;VALUE=DATE:20270329"), "{moved}");
        assert_eq!(
            phone.starts(&moved, 365),
            ["20270321T230000Z", "20270329T220000Z", "20270404T220000Z"]
        );
        let data = phone.read(&moved);
        let texts = [phone.id_tag(), c::StartTime].map(|tag| exceptions(&data)[0].text_of(tag));
        assert_eq!(texts, [Some(id), Some(start)]);
    }
}

#[test]
fn a_yearly_all_day_event_keeps_its_date_in_the_zone_of_the_client() {
    let phone = Phone::new(Version::V14_1);
    for (zone, start, end) in [
        ("Pacific/Auckland", "20270109T110000Z", "20270110T110000Z"),
        ("Pacific/Honolulu", "20270110T100000Z", "20270111T100000Z"),
    ] {
        let elements =
            [phone.zone(zone), c::AllDayEvent.flag(true), c::Recurrence.of([c::Type.text(5)])];
        let added = phone.add(times(start, end).into_iter().chain(elements));
        assert!(
            added.contains("DTSTART;VALUE=DATE:20270110") && added.contains("BYMONTHDAY=10"),
            "{added}"
        );
        assert_eq!(phone.read(&added).text_of(c::StartTime), Some("20270109T230000Z"));
        let plain = Phone::new(Version::V16_1).read(&added);
        assert_eq!(
            (plain.text_of(c::StartTime), plain.has(c::Timezone)),
            (Some("20270110T000000Z"), false)
        );
    }
}

#[test]
fn the_time_zone_is_never_all_zeros_and_zeros_from_a_client_mean_none() {
    let phone = Phone::new(Version::V14_1);
    for start in
        ["DTSTART:20270301T090000Z", "DTSTART:20270301T090000", "DTSTART;VALUE=DATE:20270301"]
    {
        let data = phone.read(&event(&format!("{start}\r\nRRULE:FREQ=DAILY\r\n")));
        assert!(
            TimeZoneRule::from_bytes(&STANDARD.decode(data.text_of(c::Timezone).unwrap()).unwrap())
                .is_some()
        );
    }
    let zeros = c::Timezone.text(STANDARD.encode([0; 172]));
    assert_eq!(phone.change(&event(WEEKLY), &[zeros]), event(WEEKLY));
}

#[test]
fn an_event_always_has_a_uid_a_stamp_and_an_organizer() {
    let data = Phone::new(Version::V14_0).read(&event("DTSTART:20270301T090000Z\r\n"));
    let texts =
        [c::UID, c::DtStamp, c::OrganizerName, c::OrganizerEmail].map(|tag| data.text_of(tag));
    assert_eq!(texts, ["e1", "20270101T000000Z", "Anna", "anna@example.org"].map(Some));
}

#[test]
fn an_empty_date_is_neither_sent_nor_read_as_the_current_time() {
    let (phone, stored) = (Phone::new(Version::V14_1), event("DTSTART:20270301T090000Z\r\n"));
    assert!(phone.read(&stored).children().iter().all(|one| *one != one.tag.empty()));
    assert_eq!(phone.change(&stored, &times("", "")), stored);

    let undated = event("DTSTART:\r\n");
    assert!(
        render(&phone.0, "1:2", &StoredObject { content: undated.as_bytes(), modified: NOW })
            .is_err()
    );
}

#[test]
fn an_occurrence_is_identified_by_the_element_of_the_version_only() {
    for phone in VERSIONS.map(Phone::new) {
        let data = phone.read(GOOGLE);
        let ids = |one: &Element| {
            [c::ExceptionStartTime, base::InstanceId]
                .into_iter()
                .filter(|tag| one.has(*tag))
                .collect::<Vec<_>>()
        };
        assert_eq!(exceptions(&data).iter().map(ids).collect::<Vec<_>>(), [[phone.id_tag()]; 2]);
    }
}

#[test]
fn deleting_a_moved_occurrence_removes_its_override_and_excludes_it_at_once() {
    for phone in VERSIONS.map(Phone::new) {
        let (id, later) = ("20270329T070000Z", times("20270330T070000Z", "20270330T080000Z"));
        let moved = phone.change_occurrence(&event(WEEKLY), id, Some(later));
        let deleted = phone.change_occurrence(&moved, id, None);
        assert!(!deleted.contains("RECURRENCE-ID"), "{deleted}");
        assert_eq!(
            phone.starts(&deleted, 365),
            ["20270315T080000Z", "20270322T080000Z", "20270405T070000Z"]
        );
        assert_eq!(
            exceptions(&phone.read(&deleted)),
            [c::Exception.of([c::Deleted.flag(true), phone.id_tag().text(id)])]
        );
        assert_eq!(phone.change_occurrence(&deleted, id, None), deleted);
    }
}

#[test]
fn a_new_start_drops_the_exceptions_and_a_new_end_only_the_later_ones() {
    let phone = Phone::new(Version::V16_1);
    let series = phone.change_occurrence(&event(WEEKLY), "20270322T080000Z", None);
    let series =
        phone.change_occurrence(&series, "20270405T070000Z", Some(vec![c::Subject.text("Last")]));
    let changed = |elements: Vec<Element>| {
        phone.starts(
            &phone
                .edit(Some(&series), None, Some(&air_sync::ApplicationData.of(elements)))
                .unwrap(),
            365,
        )
    };
    let shorter = c::Recurrence.of([c::Type.text(1), c::Until.text("20270404T215959Z")]);
    assert_eq!(changed(vec![shorter]), ["20270315T080000Z", "20270329T070000Z"]);
    let expected = ["20270315T090000Z", "20270322T090000Z", "20270329T080000Z", "20270405T080000Z"];
    assert_eq!(changed(times("20270315T090000Z", "20270315T100000Z")), expected);
    assert_eq!(changed(vec![c::Recurrence.empty()]), ["20270315T080000Z"]);
}

#[test]
fn each_clients_form_of_until_leaves_the_rule_as_it_is() {
    let (phone, series) =
        (Phone::new(Version::V14_1), event(&WEEKLY.replace("COUNT=4", "UNTIL=20270405T070000Z")));
    for until in ["20270405T070000Z", "20270405T000000Z", "20270404T220000Z", "20270405T215959Z"] {
        let rule = c::Recurrence.of([c::Type.text(0), c::DayOfWeek.text(2), c::Until.text(until)]);
        assert_eq!(phone.change(&series, &[rule]), series, "{until}");
    }
}

#[test]
fn no_attendee_has_an_empty_element() {
    for phone in VERSIONS.map(Phone::new) {
        let data = phone.read(OUTLOOK);
        let attendees = data.child(c::Attendees).unwrap().children();
        assert!(attendees.iter().flat_map(Element::children).all(|one| *one != one.tag.empty()));
    }
}

#[test]
fn a_series_that_exchange_cannot_express_shows_the_right_occurrences_and_keeps_its_rule() {
    for (lines, days) in [
        ("20270301T090000\r\nRRULE:FREQ=MONTHLY;BYMONTHDAY=1,15", 700),
        ("20100101T090000\r\nRRULE:FREQ=MONTHLY;BYMONTHDAY=1,15", 700),
        ("20270131T090000\r\nRRULE:FREQ=MONTHLY", 3000),
        ("20270302T090000\r\nRRULE:FREQ=WEEKLY;BYDAY=MO;COUNT=5", 365),
        (
            "20270301T090000\r\nRRULE:FREQ=WEEKLY\r\nRDATE:20270304T150000Z\r\nEXDATE:20270308T080000Z",
            700,
        ),
        ("20270301T090000\r\nRDATE:20270415T070000Z,20280101T120000Z", 700),
        ("20270301T090000\r\nRRULE:FREQ=HOURLY;INTERVAL=6;COUNT=20", 365),
    ] {
        let stored = event(&format!("DTSTART;TZID=Europe/Berlin:{lines}\r\nDURATION:PT1H\r\n"));
        for mut phone in [Version::V14_1, Version::V16_1].map(Phone::new) {
            // A new item with the same elements has the occurrences that the phone shows.
            let data = phone.read(&stored);
            assert_eq!(
                phone.starts(&phone.add(data.children().to_vec()), days),
                phone.starts(&stored, days),
                "{lines}"
            );
            phone.0.owner.now += 100 * DAY;
            assert_eq!(
                phone.edit(Some(&stored), None, Some(&data)).as_ref(),
                Ok(&stored),
                "{lines}"
            );
        }
    }
}

#[test]
fn such_a_series_accepts_changes_of_an_occurrence_but_not_of_its_schedule() {
    let stored = event(&WEEKLY.replace("WEEKLY", "MONTHLY;BYMONTHDAY=1,15"));
    for phone in VERSIONS.map(Phone::new) {
        let deleted = phone.change_occurrence(&stored, "20270401T070000Z", None);
        assert_eq!(
            phone.starts(&deleted, 365),
            ["20270315T080000Z", "20270415T070000Z", "20270501T070000Z"]
        );
        assert_eq!(
            lost_lines(&stored, &phone.change(&stored, &[c::Subject.text("New")])),
            ["SUMMARY:Team"]
        );
        for change in [
            times("20270315T100000Z", "20270315T110000Z"),
            vec![c::Recurrence.of([c::Type.text(0)])],
        ] {
            assert_eq!(phone.try_change(&stored, &change), Err(Error::Denied));
        }
    }
}

#[test]
fn invalid_times_and_too_many_exceptions_are_refused() {
    let (phone, series) = (Phone::new(Version::V16_1), event(WEEKLY));
    let deleted =
        c::Exception.of([c::Deleted.flag(true), base::InstanceId.text("20270322T080000Z")]);
    for change in [
        c::EndTime.text("20260101T000000Z"),
        c::StartTime.text("soon"),
        c::Exceptions.of(vec![deleted; 1001]),
    ] {
        assert!(phone.try_change(&series, &[change]).is_err());
    }
    assert!(phone.edit(Some(&series), Some("20270323T080000Z"), None).is_err());
}

#[test]
fn outlook_gets_the_zone_of_an_all_day_series() {
    for mut phone in VERSIONS.map(Phone::new) {
        phone.0.device_type = "WindowsOutlook15".into();
        assert_eq!(phone.read(APPLE).child(c::Timezone), Some(&phone.zone("Europe/Berlin")));
        assert_eq!(phone.change(APPLE, &[]), APPLE);
    }
}

#[test]
fn a_very_large_event_is_presented_with_fewer_occurrences() {
    let description = "x".repeat(4 << 20);
    let stored = event(&format!(
        "DTSTART:20270101T090000Z\r\nRRULE:FREQ=HOURLY\r\nDESCRIPTION:{description}\r\n"
    ));
    assert_eq!(exceptions(&Phone::new(Version::V16_1).read(&stored)).len(), 7);
}

#[test]
fn a_series_stays_within_the_date_filter_until_its_last_occurrence_has_passed() {
    let phone = Phone::new(Version::V14_1);
    let rule = c::Recurrence.of([c::Type.text(1), c::Until.text("20261005T000000Z")]);
    let past = phone.add(times("20260907T070000Z", "20260907T080000Z").into_iter().chain([rule]));
    let later = times("20270111T080000Z", "20270111T090000Z");
    let moved = phone.change_occurrence(&past, "20261005T070000Z", Some(later));
    let is_current = |content: &str| {
        let calendar = Calendar::parse(content.as_bytes()).unwrap();
        extract_metadata(&calendar, &phone.0.zones).unwrap().last >= NOW
    };
    assert!(!is_current(&past) && is_current(&moved));
}
