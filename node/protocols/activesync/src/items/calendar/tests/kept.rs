//! Values for which iCalendar has no standard property, and values that a client may omit.

use super::*;

fn start() -> Element {
    c::StartTime.text("20270301T140000Z")
}

#[test]
fn refined_values_come_back_and_can_be_changed() {
    let phone = Phone::new(Version::V16_1);
    let address =
        [base::Street.text("Main St 1"), base::City.text("Köln"), base::Latitude.text("50.94")];
    let named = base::Location.of([base::DisplayName.text("Hall")]);
    for (refined, plain) in [
        (c::Sensitivity.text(1), c::Sensitivity.text(2)),
        (c::BusyStatus.text(4), c::BusyStatus.text(0)),
        (named.with_all(address), base::Location.of([base::DisplayName.text("Yard")])),
    ] {
        let added = phone.add([start(), refined.clone()]);
        assert_eq!(phone.read(&added).child(refined.tag), Some(&refined));
        for other in VERSIONS.map(Phone::new) {
            assert_eq!(other.change(&added, &[]), added);
        }
        let changed = phone.change(&added, std::slice::from_ref(&plain));
        assert_eq!(phone.read(&changed).child(plain.tag), Some(&plain));
    }
}

#[test]
fn an_accepted_meeting_keeps_each_busy_status() {
    let phone = Phone::new(Version::V16_1);
    let mut stored = OUTLOOK.replace("PARTSTAT=NEEDS-ACTION", "PARTSTAT=ACCEPTED");
    assert_eq!(phone.read(&stored).child(c::BusyStatus), Some(&c::BusyStatus.text(2)));
    for status in [1, 3, 1, 0, 1, 2].map(|number| c::BusyStatus.text(number)) {
        stored = phone.change(&stored, std::slice::from_ref(&status));
        assert_eq!(phone.read(&stored).child(c::BusyStatus), Some(&status));
    }
}

#[test]
fn an_address_belongs_to_its_location() {
    let phone = Phone::new(Version::V16_1);
    let named = |name| base::Location.of([base::DisplayName.text(name)]);
    let added = phone.add([start(), named("Hall").with(base::City.text("Ulm"))]);
    assert_eq!(phone.change(&added, &[named("Hall")]), added);
    let elsewhere = added.replace("LOCATION:Hall", "LOCATION:Yard");
    assert_eq!(phone.read(&elsewhere).child(base::Location), Some(&named("Yard")));
}

#[test]
fn a_formatted_description_comes_back_if_the_client_accepts_all_of_it() {
    let html = "<p><b>Bring</b> <a href=\"https://x.test/a\">this</a></p>";
    let whole = BodyPreference::whole(BodyType::Html);
    let mut phone = Phone::new(Version::V16_1);
    let added = phone.add([start(), whole.body(html.as_bytes())]);
    let occurrence = phone.change_occurrence(
        &event(WEEKLY),
        "20270322T080000Z",
        Some(vec![whole.body(html.as_bytes())]),
    );
    let plain = phone.read(&added).child(base::Body).unwrap().clone();
    assert!(plain.text_of(base::Data).unwrap().contains("https://x.test/a"));
    phone.0.options.bodies = vec![whole];
    assert_eq!(phone.read(&added).child(base::Body), Some(&whole.body(html.as_bytes())));
    assert_eq!(
        exceptions(&phone.read(&occurrence))[0].child(base::Body),
        Some(&whole.body(html.as_bytes()))
    );
    assert_eq!(phone.change(&added, &[]), added);
    phone.0.options.bodies = vec![BodyPreference { truncation: Some(html.len() - 1), ..whole }];
    assert_eq!(phone.read(&added).child(base::Body), Some(&plain));
}

#[test]
fn missing_times_follow_from_the_next_half_hour() {
    let mut phone = Phone::new(Version::V14_1);
    phone.0.owner.now += 3 * 60;
    for (sent, expected) in [
        (vec![], Some(["20270101T003000Z", "20270101T010000Z"])),
        (times("", ""), Some(["20270101T003000Z", "20270101T010000Z"])),
        (vec![c::EndTime.text("20270101T090000Z")], Some(["20270101T003000Z", "20270101T090000Z"])),
        (vec![c::EndTime.text("20270101T001000Z")], None),
        (vec![start()], Some(["20270301T140000Z", "20270301T143000Z"])),
    ] {
        let added = phone.edit(None, None, Some(&air_sync::ApplicationData.of(sent)));
        let data = added.ok().map(|added| phone.read(&added));
        let found = data
            .as_ref()
            .map(|data| [c::StartTime, c::EndTime].map(|tag| data.text_of(tag).unwrap()));
        assert_eq!(found, expected);
    }
}

#[test]
fn the_formatting_of_an_occurrence_comes_back_with_every_version() {
    let whole = BodyPreference::whole(BodyType::Html);
    let body = whole.body(b"<p><b>Bring</b> cake</p>");
    for mut phone in VERSIONS.map(Phone::new) {
        phone.0.options.bodies = vec![whole];
        let stored =
            phone.change_occurrence(&event(WEEKLY), "20270322T080000Z", Some(vec![body.clone()]));
        assert_eq!(exceptions(&phone.read(&stored))[0].child(base::Body), Some(&body));
        assert_eq!(phone.change(&stored, &[]), stored);
    }
}
