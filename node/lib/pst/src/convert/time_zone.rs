//! Reads the time zones of an appointment (MS-OXOCAL §2.2.1.39 to §2.2.1.43), and finds the dates
//! that local midnights stand for.

use posthouse_exchange::{recurrence::DAY, time_zone::TimeZoneRule};

use crate::{
    cursor::{Cursor, utf16},
    properties::Properties,
    tags,
};

const HOUR: i64 = 3600;
const RULE_SIZE: usize = 66;
const RULE_IS_EFFECTIVE: u16 = 2;

/// Returns the zone in which an appointment recurs, or else that of its start.
pub(super) fn time_zone(properties: &Properties) -> Option<TimeZoneRule> {
    let definition = |tag| properties.binary(tag).and_then(parse_definition);
    let named =
        definition(tags::RECURRENCE_TIME_ZONE).or_else(|| definition(tags::START_TIME_ZONE));
    // An old client changes only the structure, which then takes precedence.
    match (properties.binary(tags::TIME_ZONE_STRUCT).and_then(parse_structure), named) {
        (Some(plain), Some(named)) if plain.bias == named.bias => Some(named),
        (plain, named) => plain.or(named),
    }
}

fn parse_structure(bytes: &[u8]) -> Option<TimeZoneRule> {
    rule(bytes.get(..12)?, bytes.get(14..30)?, bytes.get(32..48)?)
}

fn parse_definition(bytes: &[u8]) -> Option<TimeZoneRule> {
    let mut cursor = Cursor::at(bytes, 6);
    let length = usize::from(cursor.u16()?);
    let name = utf16(cursor.take(2 * length)?);
    cursor.u16()?;
    let rules = cursor.0.as_chunks::<RULE_SIZE>().0;
    let is_effective = |rule: &&[u8; RULE_SIZE]| u16::from(rule[4]) & RULE_IS_EFFECTIVE != 0;
    let found = rules.iter().find(is_effective).or(rules.last())?;
    Some(TimeZoneRule { name, ..rule(&found[22..34], &found[34..50], &found[50..])? })
}

/// Rearranges the three biases and the two transitions as a `TIME_ZONE_INFORMATION` structure.
fn rule(biases: &[u8], standard: &[u8], daylight: &[u8]) -> Option<TimeZoneRule> {
    let [bias, standard_bias, daylight_bias] = biases.as_chunks::<4>().0 else { return None };
    let name = &[0; 64];
    let parts: [&[u8]; 7] = [bias, name, standard, standard_bias, name, daylight, daylight_bias];
    let structure = parts.concat();
    match structure.iter().all(|byte| *byte == 0) {
        true => Some(TimeZoneRule::utc()),
        false => TimeZoneRule::from_bytes(&structure),
    }
}

/// Returns the nearest midnight.
pub(super) fn round_to_day(time: i64) -> i64 {
    (time + DAY / 2).div_euclid(DAY) * DAY
}

/// Returns the date that begins at this instant in an unknown zone, as its midnight in UTC. The
/// offsets in use span more than a day, so the zone is taken to lie between Hawaii and New Zealand's
/// summer time.
pub(super) fn date_beginning_at(instant: i64) -> i64 {
    round_to_day(instant + HOUR)
}
