//! Round-trip tests: every property of a record is read back unchanged, both from new content and
//! from content that was updated.

use posthouse_groupware::{
    Calendar, Card, TimeZones, extract_metadata,
    js::{self, CalendarEntry},
};
use posthouse_store::ObjectKind;
use rand::{prelude::*, rngs::StdRng};
use serde_json::{Value, json};

/// Returns random text that includes the characters that are special in a content line.
fn random_text(random: &mut StdRng) -> String {
    let pieces = [
        "a",
        "ü",
        "𝄞",
        " ",
        ";",
        ",",
        ":",
        "\\",
        "\\n",
        "\n",
        "\"",
        "^",
        "=",
        "\nEND:VEVENT\n",
        "\nEND:VCARD\n",
    ];
    let count = random.random_range(0..30);
    format!("<{}>", (0..count).map(|_| *pieces.choose(random).unwrap()).collect::<String>())
}

/// Returns a random subset of the properties in `all`, plus those in `always`.
fn random_subset(random: &mut StdRng, mut all: Value, always: Value) -> Value {
    all.as_object_mut().unwrap().retain(|_, _| random.random_bool(0.6));
    super::merge(all, always)
}

fn random_event(random: &mut StdRng) -> Value {
    let day = random.random_range(20..29);
    let (mut times, hour) = match random.random_range(0..4) {
        0 => (json!({ "showWithoutTime": true, "duration": "P2D" }), 0),
        1 => (json!({ "duration": "PT1H30M" }), 7),
        _ => {
            let zone = ["Europe/Berlin", "Etc/UTC", "Australia/Lord_Howe"].choose(random);
            (
                json!({ "timeZone": zone, "duration": (["PT0S", "PT25H", "P1DT5M"].choose(random)) }),
                9,
            )
        }
    };
    let at = |day: i32| format!("2090-03-{day}T{hour:02}:00:00");
    times["start"] = json!(at(day));
    if random.random() {
        times["recurrenceRule"] =
            json!({ "@type": "RecurrenceRule", "frequency": "daily", "until": at(31) });
        times["recurrenceOverrides"] = json!({ at(day + 1): { "excluded": true }, at(day + 2): { "title": random_text(random) + "!" } });
    }
    let trigger =
        json!({ "@type": "OffsetTrigger", "offset": format!("-PT{day}M"), "relativeTo": "end" });
    let guest = json!({
        "@type": "Participant", "calendarAddress": "mailto:a@b", "name": random_text(random), "roles": { "optional": true },
        "participationStatus": (["accepted", "declined"].choose(random)), "kind": "location",
    });
    let all = json!({
        "title": random_text(random), "description": random_text(random), "color": random_text(random), "keywords": { random_text(random): true, random_text(random): true },
        "locations": { "1": { "@type": "Location", "name": random_text(random) } }, "privacy": "secret", "freeBusyStatus": "free", "priority": 3,
        "virtualLocations": { "1": { "@type": "VirtualLocation", "uri": "https://a.test/b,c", "name": random_text(random) } },
        "alerts": { "1": { "@type": "Alert", "action": "display", "trigger": trigger } }, "participants": { "pYUBi": guest },
        "example.org:more": { random_text(random): [1, random_text(random)] },
    });
    random_subset(random, all, times)
}

fn random_card(random: &mut StdRng) -> Value {
    let parts = |random: &mut StdRng, kinds: [&str; 2]| {
        kinds.map(|kind| json!({ "kind": kind, "value": random_text(random) }))
    };
    let name =
        json!({ "full": random_text(random), "components": parts(random, ["given", "surname"]) });
    let all = json!({
        "nicknames": { "1": { "name": random_text(random) } }, "notes": { "1": { "note": random_text(random) } }, "keywords": { random_text(random): true },
        "organizations": { "1": { "name": random_text(random), "units": [{ "name": random_text(random) }] } },
        "titles": { "1": { "name": random_text(random), "kind": (["title", "role"].choose(random)) } },
        "emails": { "1": { "address": "a@b", "pref": 1 }, "2": { "address": "c@d", "contexts": { "work": true } } },
        "phones": { "1": { "number": random_text(random), "features": { *["fax", "mobile"].choose(random).unwrap(): true } } },
        "addresses": { "1": { "components": parts(random, ["name", "country"]), "contexts": { "private": true } } },
        "anniversaries": { "1": { "kind": (["birth", "wedding"].choose(random)), "date": { "@type": "PartialDate", "year": 1980, "month": 5, "day": 7 } } },
        "media": { "1": { "kind": "photo", "uri": "data:image/png;base64,AAAA", "mediaType": "image/png" } },
        "links": { "1": { "uri": "https://a.test/b,c;d" } }, "example.org:more": random_text(random),
    });
    let kind = ["individual", "group", "org"].choose(random).unwrap();
    random_subset(random, all, json!({ "name": name, "kind": kind }))
}

fn without_server_set(mut record: Value) -> Value {
    let server_set = ["@type", "version", "uid", "created", "updated"];
    record.as_object_mut().unwrap().retain(|name, _| !server_set.contains(&name.as_str()));
    record
}

#[test]
fn records_round_trip_through_icalendar_and_vcard() {
    let zones = TimeZones::default();
    for seed in 0..150 {
        let random = &mut StdRng::seed_from_u64(seed);
        let mut expected = random_event(random);
        let mut text = js::new_entry(ObjectKind::Event, "1", &expected, &zones, 0).unwrap();
        for _ in 0..3 {
            let calendar = Calendar::parse(&text).unwrap();
            extract_metadata(&calendar, &zones).unwrap();
            let entry = CalendarEntry::new(&calendar, &zones).unwrap();
            assert_eq!(
                without_server_set(entry.to_json()),
                expected,
                "seed {seed}: {}",
                String::from_utf8_lossy(&text)
            );
            assert_eq!(entry.update(&entry.to_json(), 0).unwrap(), text, "seed {seed}");
            expected = random_event(random);
            text = entry.update(&expected, 0).unwrap();
        }
        let mut expected = random_card(random);
        let mut text = js::new_card("1", &expected, 0).unwrap();
        for _ in 0..3 {
            let stored = Card::parse(&text).unwrap();
            assert_eq!(
                without_server_set(js::card_to_json(&stored)),
                expected,
                "seed {seed}: {}",
                String::from_utf8_lossy(&text)
            );
            expected = random_card(random);
            text = js::update_card(&stored, &expected, 0).unwrap();
        }
    }
}
