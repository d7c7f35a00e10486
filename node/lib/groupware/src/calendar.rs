//! Parses iCalendar objects and preserves the bytes that the client sent.

use std::collections::HashSet;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    error::IcalParseError,
};

use crate::content_line::{Component, Property, prepare_for_edit};

/// The maximum size of an object in bytes (`max-resource-size`). Invitations can carry whole
/// documents as attachments.
pub const MAX_SIZE: usize = 20 << 20;
/// The maximum number of lines in an object, which is twice the number of full-length lines that
/// fit in [`MAX_SIZE`]. The size limit alone is not enough, because parsing a short line costs a
/// hundred times its size.
const MAX_LINES: usize = 500_000;
/// The maximum number of list and parameter separators in an object, for the same reason as
/// [`MAX_LINES`].
const MAX_SEPARATORS: usize = 1_000_000;
/// The maximum number of components in an object, which bounds both overrides and time zone
/// definitions.
pub const MAX_COMPONENTS: usize = 5_000;
/// The maximum number of attendees of one event (`max-attendees-per-instance`).
pub const MAX_ATTENDEES: usize = 5_000;
/// The maximum number of RDATE and EXDATE values, and the maximum COUNT of a rule
/// (`max-instances`): enough for a daily event over a century.
pub const MAX_INSTANCES: usize = 40_000;

/// The reason why data cannot be stored in a calendar or an address book.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidObjectError {
    #[error("This is not a calendar: it does not begin with BEGIN:VCALENDAR.")]
    NotICalendar,
    #[error("This is not a contact: it does not begin with BEGIN:VCARD.")]
    NotVCard,
    /// The named component has no END line.
    #[error("The data is incomplete: END:{0} is missing.")]
    Truncated(String),
    /// The data is vCalendar 1.0.
    #[error("The calendar uses vCalendar 1.0; iCalendar 2.0 is required.")]
    UnsupportedVersion,
    #[error("There is no event, task or note in this calendar.")]
    Empty,
    /// The named component is not a VEVENT, VTODO or VJOURNAL.
    #[error("Calendars can store events, tasks and notes, but not {0}.")]
    UnsupportedComponent(String),
    /// The data has more than one calendar, UID or component type.
    #[error("The data contains several events, tasks or notes. Each must be stored separately.")]
    MultipleObjects,
    #[error("The data contains several contacts. Each must be stored separately.")]
    MultipleCards,
    #[error("The event, task or note has no UID.")]
    MissingUid,
    #[error("The item is larger than {} MB.", MAX_SIZE >> 20)]
    TooLarge,
    /// The data has too many lines or separators.
    #[error("The item has too many lines.")]
    TooManyLines,
    #[error("The event has more than {MAX_ATTENDEES} attendees.")]
    TooManyAttendees,
    /// The object has too many RDATE and EXDATE values, or too many overrides.
    #[error(
        "The series lists more than {MAX_INSTANCES} dates or more than {MAX_COMPONENTS} \
         exceptions."
    )]
    TooManyInstances,
}

impl InvalidObjectError {
    /// Returns the name of the failed precondition (RFC 4791 §5.3.2.1). Address books use
    /// `valid-address-data`, in the CardDAV namespace.
    pub fn precondition(&self) -> &'static str {
        match self {
            Self::Truncated(name) if name.eq_ignore_ascii_case("VCARD") => "valid-address-data",
            Self::NotICalendar | Self::Truncated(_) | Self::UnsupportedVersion => {
                "valid-calendar-data"
            }
            Self::NotVCard | Self::MultipleCards => "valid-address-data",
            Self::Empty | Self::MultipleObjects | Self::MissingUid => {
                "valid-calendar-object-resource"
            }
            Self::UnsupportedComponent(_) => "supported-calendar-component",
            Self::TooLarge | Self::TooManyLines => "max-resource-size",
            Self::TooManyAttendees => "max-attendees-per-instance",
            Self::TooManyInstances => "max-instances",
        }
    }
}

/// A parsed iCalendar object. Unmodified content is preserved byte for byte.
#[derive(Debug)]
pub struct Calendar<'a> {
    bom: &'static [u8],
    before: Vec<IcalCst<'a>>,
    pub(crate) tree: IcalCst<'a>,
    after: Vec<IcalCst<'a>>,
}

/// The UTF-8 byte order mark, which some clients write.
pub(crate) const BOM: &[u8] = "\u{feff}".as_bytes();

/// Parses all top-level components and the lines around them. The size limits for one object are
/// multiplied by `limit_factor`.
pub(crate) fn parse_trees(
    text: &[u8],
    limit_factor: usize,
) -> Result<Vec<IcalCst<'_>>, InvalidObjectError> {
    if text.len() > limit_factor * MAX_SIZE {
        return Err(InvalidObjectError::TooLarge);
    }
    let lines = text.iter().filter(|byte| **byte == b'\n').count();
    let separators = text.iter().filter(|byte| matches!(byte, b';' | b',')).count();
    if lines > limit_factor * MAX_LINES || separators > limit_factor * MAX_SEPARATORS {
        return Err(InvalidObjectError::TooManyLines);
    }
    let read = IcalCst::parse_recovering(text);
    let truncated = read.problems.iter().find_map(|problem| match problem {
        IcalParseError::MissingEnd(name) => Some(name.trim().chars().take(40).collect()),
        _ => None,
    });
    truncated.map_or(Ok(read.calendars), |name| Err(InvalidObjectError::Truncated(name)))
}

impl<'a> Calendar<'a> {
    /// Parses an iCalendar object. Malformed lines are preserved but ignored, and VERSION and
    /// PRODID are optional.
    pub fn parse(text: &'a [u8]) -> Result<Self, InvalidObjectError> {
        let (bom, text) = match text.strip_prefix(BOM) {
            Some(text) => (BOM, text),
            None => (&[][..], text),
        };
        let mut before = parse_trees(text, 1)?;
        let is_calendar = |tree: &IcalCst<'_>| Component(tree).is("VCALENDAR");
        let at = before.iter().position(is_calendar).ok_or(InvalidObjectError::NotICalendar)?;
        let mut after = before.split_off(at);
        let tree = after.remove(0);
        if Component(&tree).has_value("VERSION", "1.0") {
            return Err(InvalidObjectError::UnsupportedVersion);
        }
        Ok(Self { bom, before, tree, after })
    }

    /// Converts the object into one that owns its data.
    pub fn into_owned(self) -> Calendar<'static> {
        let own = |trees: Vec<IcalCst<'a>>| trees.into_iter().map(IcalCst::into_static).collect();
        Calendar {
            bom: self.bom,
            before: own(self.before),
            tree: self.tree.into_static(),
            after: own(self.after),
        }
    }

    /// Returns a copy in which lines can be inserted without changing how existing lines are
    /// unfolded; see [`prepare_for_edit`].
    pub(crate) fn editable(&self) -> Self {
        let mut tree = self.tree.clone();
        prepare_for_edit(&mut tree);
        Self { bom: self.bom, before: self.before.clone(), tree, after: self.after.clone() }
    }

    /// Returns the VCALENDAR component.
    pub fn root(&self) -> Component<'_> {
        Component(&self.tree)
    }

    /// Returns the components of the VCALENDAR, including time zones.
    pub fn components(&self) -> impl Iterator<Item = Component<'_>> {
        self.root().components()
    }

    /// Returns the components other than time zones and extensions: the event, task or note and
    /// its overrides, in their stored order.
    pub fn items(&self) -> impl Iterator<Item = Component<'_>> {
        self.components().filter(|component| component.is_item())
    }

    /// Returns the first UID among the items.
    pub fn uid(&self) -> Option<String> {
        self.items().find_map(|item| item.text("UID")).map(|uid| uid.trim().to_owned())
    }

    /// Returns whether another VCALENDAR follows in the same data.
    pub(crate) fn has_trailing_calendar(&self) -> bool {
        let is_calendar = |tree: &IcalCst<'_>| Component(tree).is("VCALENDAR");
        self.after.iter().any(is_calendar)
    }

    /// Removes duplicate rules and alarms, which some clients add again on every save.
    ///
    /// Returns whether any were removed. In that case the stored data differs from the request
    /// body, and the client must not be sent an ETag.
    pub fn remove_duplicates(&mut self) -> bool {
        let mut is_changed = false;
        for item in &mut self.tree.items {
            let IcalItem::Component(part) = item else { continue };
            let (mut seen, count) = (HashSet::new(), part.items.len());
            part.items.retain(|item| match item {
                IcalItem::Prop(line) if Property(line).is("RRULE") => {
                    seen.insert(line.raw_value().into_owned())
                }
                IcalItem::Component(inner) if Component(inner).is("VALARM") => {
                    seen.insert(inner.to_bytes())
                }
                _ => true,
            });
            is_changed |= part.items.len() != count;
        }
        is_changed
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let trees = self.before.iter().chain([&self.tree]).chain(&self.after);
        let mut text = self.bom.to_vec();
        trees.for_each(|tree| text.extend(tree.to_bytes()));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_data_round_trips_unchanged() {
        let event = "BEGIN:VEVENT\nUID:1\nSUMMARY:Tea\n  time\nnobody knows this\nEND:VEVENT\n";
        for text in [
            format!("BEGIN:VCALENDAR\n{event}END:VCALENDAR"),
            format!("\u{feff}\nbegin:vcalendar\r\nVERSION:2.0\r\n{event}end:vcalendar\r\n\r\n"),
            format!("BEGIN:VCALENDAR\n{event}END:VCALENDAR\nX-LOOSE:1\n"),
        ] {
            let calendar = Calendar::parse(text.as_bytes()).unwrap();
            assert_eq!(calendar.uid().as_deref(), Some("1"));
            assert_eq!(String::from_utf8(calendar.to_bytes()).unwrap(), text);
        }
    }

    #[test]
    fn duplicate_rules_and_alarms_are_removed() {
        let (rule, alarm) = ("RRULE:FREQ=DAILY\n", "BEGIN:VALARM\nTRIGGER:-PT5M\nEND:VALARM\n");
        let other = alarm.replace("5M", "6M");
        let event = |lines: &[&str]| {
            format!("BEGIN:VCALENDAR\nBEGIN:VEVENT\n{}END:VEVENT\nEND:VCALENDAR\n", lines.concat())
        };
        let text = event(&[rule, rule, alarm, &other, alarm]);
        let mut calendar = Calendar::parse(text.as_bytes()).unwrap();
        assert!(calendar.remove_duplicates() && !calendar.remove_duplicates());
        assert_eq!(calendar.to_bytes(), event(&[rule, alarm, &other]).as_bytes());
    }

    #[test]
    fn invalid_input_returns_the_matching_error() {
        let large = vec![b' '; MAX_SIZE + 1];
        let (lines, separators) = (vec![b'\n'; MAX_LINES + 1], vec![b';'; MAX_SEPARATORS + 1]);
        for (text, expected) in [
            (&b""[..], InvalidObjectError::NotICalendar),
            (b"\xff\xfe\x00", InvalidObjectError::NotICalendar),
            (b"BEGIN:VCARD\nEND:VCARD\n", InvalidObjectError::NotICalendar),
            (b"BEGIN:VCALENDAR\nBEGIN:VEVENT\n", InvalidObjectError::Truncated("VEVENT".into())),
            (
                b"BEGIN:VCALENDAR\nVERSION:1.0\nEND:VCALENDAR\n",
                InvalidObjectError::UnsupportedVersion,
            ),
            (&large, InvalidObjectError::TooLarge),
            (&lines, InvalidObjectError::TooManyLines),
            (&separators, InvalidObjectError::TooManyLines),
        ] {
            assert_eq!(Calendar::parse(text).unwrap_err(), expected);
        }
    }
}
