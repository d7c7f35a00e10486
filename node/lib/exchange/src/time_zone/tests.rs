use base64::{Engine, engine::general_purpose::STANDARD};
use proptest::prelude::*;

use super::*;

/// 1 January 2027, 00:00 UTC.
const NOW: i64 = 1_798_761_600;

fn rule_of(name: &str) -> TimeZoneRule {
    let zones = TimeZones::default();
    TimeZoneRule::from_zone(&zones.by_name(name).unwrap(), &zones, NOW)
}

#[test]
fn a_zone_has_the_structure_that_windows_uses() {
    let bytes = rule_of("America/Los_Angeles").to_bytes();
    assert_eq!(bytes.len(), STRUCTURE_LEN);
    assert!(STANDARD.encode(&bytes).starts_with("4AEAAFAAYQBjAGkAZgBpAGMA"));
    assert_eq!(bytes[68..88], [0, 0, 11, 0, 0, 0, 1, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(bytes[152..168], [0, 0, 3, 0, 0, 0, 2, 0, 2, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(bytes[168..], (-60_i32).to_le_bytes());
}

#[test]
fn the_last_sunday_is_recognised_in_a_month_with_four() {
    let daylight = rule_of("Europe/Berlin").daylight.unwrap();
    let last_sunday =
        |month, time| YearlyTransition { month, week: 5, weekday: Weekday::Sunday, time };
    assert_eq!((daylight.start, daylight.end), (last_sunday(3, 7200), last_sunday(10, 10_800)));
}

#[test]
fn unlisted_zones_get_the_windows_name_with_the_same_offsets() {
    assert_eq!(rule_of("Europe/Paris").name, "Romance Standard Time");
    assert_eq!(rule_of("Europe/Vienna").name, "W. Europe Standard Time");
    assert_eq!(rule_of("Asia/Calcutta").name, "India Standard Time");
}

#[test]
fn a_zone_is_not_named_after_one_that_changes_its_offset_during_the_year() {
    /// 1 January 2014. These zones were at UTC+4, which Kirov and Moscow left in October.
    const FROM: i64 = 1_388_534_400;
    let zones = TimeZones::default();
    for name in ["Asia/Muscat", "Indian/Reunion", "Europe/Kirov"] {
        let zone = zones.by_name(name).unwrap();
        let back = TimeZoneRule::from_zone(&zone, &zones, FROM).to_zone(&zones, FROM).unwrap();
        let december = FROM + 350 * DAY;
        assert_eq!(back.to_local(december), zone.to_local(december), "{name} as {}", back.name());
    }
}

#[test]
fn a_one_time_change_distinguishes_the_users_zone_from_the_named_one() {
    /// 1 January 2014. These zones were at UTC+4, which Kirov and Moscow left in October.
    const FROM: i64 = 1_388_534_400;
    for (own, name, expected) in [
        ("Europe/Moscow", "Arabian Standard Time", "Asia/Dubai"),
        ("Asia/Dubai", "Russian Standard Time", "Europe/Moscow"),
        ("Europe/Kirov", "Russian Standard Time", "Europe/Kirov"),
        ("Europe/Moscow", "", "Europe/Moscow"),
    ] {
        let zones = TimeZones::default().with_default(own).unwrap();
        let rule = TimeZoneRule { name: name.into(), bias: -240, daylight: None };
        assert_eq!(rule.to_zone(&zones, FROM).unwrap().display_name(), expected, "{own} {name}");
    }
}

#[test]
fn the_users_zone_is_preferred_and_then_the_named_one() {
    let chosen = |own: &str, rule: &TimeZoneRule| {
        let zones = TimeZones::default().with_default(own).unwrap();
        rule.to_zone(&zones, NOW).unwrap().display_name()
    };
    let paris = rule_of("Europe/Paris");
    assert_eq!(chosen("Europe/Vienna", &paris), "Europe/Vienna");
    assert_eq!(chosen("Asia/Tokyo", &paris), "Europe/Paris");
    let misnamed = TimeZoneRule { name: "Tokyo Standard Time".into(), ..paris };
    assert_eq!(chosen("Asia/Tokyo", &misnamed), "Europe/Berlin");
}

#[test]
fn every_iana_zone_comes_back_with_the_same_offsets() {
    let (zones, mut count) = (TimeZones::default(), 0);
    for name in jiff::tz::db().available() {
        let Some(zone) = zones.by_name(name.as_str()) else { continue };
        let rule = TimeZoneRule::from_zone(&zone, &zones, NOW);
        let decoded = TimeZoneRule::from_bytes(&rule.to_bytes()).unwrap();
        let back = decoded.to_zone(&zones, NOW).unwrap();
        // A yearly rule cannot express a lasting change, and keeps the initial offset.
        let offset = |at| zone.to_local(at) - at;
        let is_yearly = offset(NOW) == offset(NOW + YEAR);
        for at in (0..364 * 4).map(|step| NOW + step * DAY / 4 + 1800) {
            let expected = at + offset(if is_yearly { at } else { NOW });
            assert_eq!(decoded.to_local(at), expected, "rule of {name} at {at}");
            assert_eq!(back.to_local(at), zone.to_local(at), "{name} as {} at {at}", back.name());
        }
        count += 1;
    }
    assert!(count > 400, "only {count} zones");
}

#[test]
fn zeros_and_other_lengths_are_no_zone() {
    assert_eq!(TimeZoneRule::from_bytes(&[0; STRUCTURE_LEN]), None);
    assert_eq!(TimeZoneRule::from_bytes(&TimeZoneRule::utc().to_bytes()[1..]), None);
    assert_eq!(
        TimeZoneRule::from_bytes(&TimeZoneRule::utc().to_bytes()),
        Some(TimeZoneRule::utc())
    );
}

fn any_rule() -> impl Strategy<Value = TimeZoneRule> {
    let transition = || {
        (1..=12_i8, 1..=5_i8, 0..7_i8, 0..DAY).prop_map(|(month, week, day, time)| {
            YearlyTransition { month, week, weekday: Weekday::Sunday.wrapping_add(day), time }
        })
    };
    let daylight = (-120..0, transition(), transition())
        .prop_map(|(bias, start, end)| DaylightSaving { bias, start, end });
    ("[A-Zä .]{1,31}", -840..=720, prop::option::of(daylight))
        .prop_map(|(name, bias, daylight)| TimeZoneRule { name, bias, daylight })
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_rule_survives_encoding(rule in any_rule()) {
        prop_assert_eq!(TimeZoneRule::from_bytes(&rule.to_bytes()), Some(rule));
    }

    #[test]
    fn a_damaged_structure_is_refused_or_usable(
        rule in any_rule(),
        at in prop_oneof![0..4_usize, 68..88_usize, 152..172_usize],
        byte: u8,
    ) {
        let mut bytes = rule.to_bytes();
        bytes[at] = byte;
        if let Some(damaged) = TimeZoneRule::from_bytes(&bytes) {
            let local = damaged.to_local(NOW);
            prop_assert!((local - NOW).abs() <= 2 * DAY);
            prop_assert_eq!(damaged.to_local(damaged.to_utc(local)), local);
        }
    }
}
