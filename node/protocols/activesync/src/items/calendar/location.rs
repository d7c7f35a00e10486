//! The location, which is structured from version 16 (MS-ASAIRS §2.2.2.28).

use posthouse_exchange::appointment::{Details, Place, PlacePart};

use crate::{
    request_line::Version,
    wbxml::{Element, Tag, tags::base},
};

const PARTS: [(Tag, PlacePart); 12] = [
    (base::Annotation, PlacePart::Annotation),
    (base::Street, PlacePart::Street),
    (base::City, PlacePart::City),
    (base::State, PlacePart::State),
    (base::Country, PlacePart::Country),
    (base::PostalCode, PlacePart::PostalCode),
    (base::Latitude, PlacePart::Latitude),
    (base::Longitude, PlacePart::Longitude),
    (base::Accuracy, PlacePart::Accuracy),
    (base::Altitude, PlacePart::Altitude),
    (base::AltitudeAccuracy, PlacePart::AltitudeAccuracy),
    (base::LocationUri, PlacePart::Uri),
];

/// Returns the location, which has the tag `plain` before version 16.
pub(crate) fn render(version: Version, plain: Tag, details: &Details) -> Element {
    let Details { location: name, place, .. } = details;
    if version < Version::V16_1 {
        return plain.text(name);
    }
    let parts = PARTS.iter().filter_map(|(tag, part)| Some(tag.text(place.get(part)?)));
    base::Location.of((!name.is_empty()).then(|| base::DisplayName.text(name))).with_all(parts)
}

/// Returns the name of a structured location, or else its address.
pub(super) fn name(element: &Element) -> String {
    let texts = |tags: &[Tag]| {
        let parts =
            tags.iter().filter_map(|tag| element.text_of(*tag)).filter(|part| !part.is_empty());
        Some(parts.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
    };
    let address = [base::Street, base::City, base::State, base::PostalCode, base::Country];
    texts(&[base::DisplayName]).or_else(|| texts(&address)).unwrap_or_default()
}

/// Returns the other parts, or `None` if a client that knows only names has returned `known`.
pub(super) fn place(element: &Element, known: &str) -> Option<Place> {
    let part = |(tag, part): &(Tag, PlacePart)| {
        Some((*part, element.text_of(*tag).filter(|text| !text.is_empty())?.to_owned()))
    };
    let place: Place = PARTS.iter().filter_map(part).collect();
    (!place.is_empty() || known.is_empty() || name(element) != known).then_some(place)
}
