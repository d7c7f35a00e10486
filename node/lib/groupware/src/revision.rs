//! Orders two versions of an object by their own revision properties.

use crate::{content_line::Component, date_time::parse_date_time};

/// The modification time of an object in seconds since the Unix epoch, and its SEQUENCE. The
/// greater revision is the newer one.
pub type Revision = (i64, i64);

/// Returns the latest revision of a card or of the components of an event, task or note, or `None`
/// if they have no timestamp.
pub fn latest_revision<'c>(parts: impl IntoIterator<Item = Component<'c>>) -> Option<Revision> {
    parts.into_iter().filter_map(component_revision).max()
}

fn component_revision(part: Component<'_>) -> Option<Revision> {
    // DTSTAMP comes last because some clients set it to the time of the export.
    let lines = ["REV", "LAST-MODIFIED", "DTSTAMP"];
    let at = lines.iter().find_map(|name| parse_timestamp(&part.property(name)?.value()))?;
    Some((at, part.integer("SEQUENCE")))
}

/// Parses a timestamp in the basic or the extended ISO 8601 format. Cards use both.
fn parse_timestamp(text: &str) -> Option<i64> {
    let text = text.trim();
    let end = text.find('.').unwrap_or(text.len());
    let plain: String = text.chars().take(end).filter(|c| !matches!(c, '-' | ':')).collect();
    parse_date_time(&plain).map(|(at, ..)| at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Calendar, Card};

    #[test]
    fn latest_component_determines_the_revision() {
        let text = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nSEQUENCE:2\nDTSTAMP:20300101T000000Z\n\
                    LAST-MODIFIED:19700101T000010Z\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\n\
                    DTSTAMP:19700101T000020Z\nEND:VEVENT\nEND:VCALENDAR\n";
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        assert_eq!(latest_revision(calendar.items()), Some((20, 0)));
        assert_eq!(latest_revision(calendar.items().take(1)), Some((10, 2)));
        for (line, expected) in [
            ("REV:19700101T000010Z", Some((10, 0))),
            ("REV:1970-01-01T00:00:10.123Z", Some((10, 0))),
            ("REV:1970-01-02", Some((86_400, 0))),
            ("REV:yesterday", None),
            ("FN:Anna", None),
        ] {
            let text = format!("BEGIN:VCARD\n{line}\nEND:VCARD\n");
            let card = Card::parse(text.as_bytes()).unwrap();
            assert_eq!(latest_revision([card.root()]), expected, "{line}");
        }
    }
}
