//! The address and the coordinates of an appointment's location, for which iCalendar's LOCATION has
//! no room.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::merge::{clean, text};

/// The vendor-specific property of the record (RFC 8984 §3.3).
const PROPERTY: &str = "posthouse.invalid:place";
/// The member that names the location to which the other members belong.
const LOCATION: &str = "location";

/// The parts that are not empty.
pub type Place = BTreeMap<PlacePart, String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlacePart {
    Annotation,
    Street,
    City,
    State,
    Country,
    PostalCode,
    Latitude,
    Longitude,
    Accuracy,
    Altitude,
    AltitudeAccuracy,
    Uri,
}

const MEMBERS: [(PlacePart, &str); 12] = [
    (PlacePart::Annotation, "annotation"),
    (PlacePart::Street, "street"),
    (PlacePart::City, "city"),
    (PlacePart::State, "state"),
    (PlacePart::Country, "country"),
    (PlacePart::PostalCode, "postalCode"),
    (PlacePart::Latitude, "latitude"),
    (PlacePart::Longitude, "longitude"),
    (PlacePart::Accuracy, "accuracy"),
    (PlacePart::Altitude, "altitude"),
    (PlacePart::AltitudeAccuracy, "altitudeAccuracy"),
    (PlacePart::Uri, "uri"),
];

fn location(record: &Value) -> &str {
    text(&record["locations"]["1"]["name"])
}

/// Returns the place, unless a client that does not know it has changed the location since.
pub(super) fn read(record: &Value) -> Place {
    let stored = &record[PROPERTY];
    let part = |(part, name): (PlacePart, &str)| Some((part, stored[name].as_str()?.to_owned()));
    match text(&stored[LOCATION]) == location(record) {
        true => MEMBERS.into_iter().filter_map(part).collect(),
        false => Place::new(),
    }
}

/// Sets the place of the location that the record has.
pub(super) fn write(record: &mut Value, place: &Place) {
    if *place == read(record) {
        return;
    }
    let member =
        |(part, name): (PlacePart, &str)| Some((name.to_owned(), json!(clean(place.get(&part)?))));
    let mut members: Map<String, Value> = MEMBERS.into_iter().filter_map(member).collect();
    members.insert(LOCATION.to_owned(), location(record).into());
    record[PROPERTY] = json!((!place.is_empty()).then_some(members));
}
