//! Which of two versions of an object is newer, by what they say themselves.

use crate::{lines::Component, when::read};

/// When an object was changed last, in seconds since the Unix epoch, and how often its organizer changed it. The greater one is newer.
pub type Revision = (i64, i64);

/// What a card says of it, or all parts of an event, a task or a note; `None` if they say nothing.
pub fn revised<'c>(parts: impl IntoIterator<Item = Component<'c>>) -> Option<Revision> {
    parts.into_iter().filter_map(of).max()
}

fn of(part: Component<'_>) -> Option<Revision> {
    // DTSTAMP is the time of the file in exports of some programs
    let lines = ["REV", "LAST-MODIFIED", "DTSTAMP"];
    let at = lines.iter().find_map(|name| moment(&part.first(name)?.value()))?;
    Some((at, part.number("SEQUENCE")))
}

/// Cards write times in both forms of ISO 8601.
fn moment(text: &str) -> Option<i64> {
    let text = text.trim();
    let end = text.find('.').unwrap_or(text.len());
    let plain: String = text.chars().take(end).filter(|c| !matches!(c, '-' | ':')).collect();
    read(&plain).map(|(at, ..)| at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Calendar, Card};

    #[test]
    fn the_last_change_of_any_part_counts() {
        let text = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nSEQUENCE:2\nDTSTAMP:20300101T000000Z\n\
                    LAST-MODIFIED:19700101T000010Z\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\n\
                    DTSTAMP:19700101T000020Z\nEND:VEVENT\nEND:VCALENDAR\n";
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        assert_eq!(revised(calendar.items()), Some((20, 0)));
        assert_eq!(revised(calendar.items().take(1)), Some((10, 2)));
        for (line, expected) in [
            ("REV:19700101T000010Z", Some((10, 0))),
            ("REV:1970-01-01T00:00:10.123Z", Some((10, 0))),
            ("REV:1970-01-02", Some((86_400, 0))),
            ("REV:yesterday", None),
            ("FN:Anna", None),
        ] {
            let text = format!("BEGIN:VCARD\n{line}\nEND:VCARD\n");
            let card = Card::parse(text.as_bytes()).unwrap();
            assert_eq!(revised([card.whole()]), expected, "{line}");
        }
    }
}
