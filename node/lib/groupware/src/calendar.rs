//! An object of a calendar as a program sent it.

use std::collections::HashSet;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    error::IcalParseError,
};

use crate::lines::{Component, Property, settle};

/// Most bytes of an object (`max-resource-size`): invitations carry whole documents.
pub const MAX_SIZE: usize = 20 << 20;
/// Most lines of an object: the largest that [`MAX_SIZE`] allows has half as many. Short ones cost a hundred times their size to read.
const MAX_LINES: usize = 500_000;
/// Most signs of an object that divide lists and parameters, for the same reason.
const MAX_PIECES: usize = 1_000_000;
/// Most exceptions of a series, and most time zones that come along.
pub const MAX_COMPONENTS: usize = 5_000;
/// Most people who are invited to one event (`max-attendees-per-instance`).
pub const MAX_ATTENDEES: usize = 5_000;
/// Most dates that are named one by one, and most that a rule counts (`max-instances`): each day for a century.
pub const MAX_DATES: usize = 40_000;

/// Why a text is not an object that a calendar, or an address book, can keep.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// It is no iCalendar.
    #[error("This is not a calendar: it does not begin with BEGIN:VCALENDAR.")]
    NoCalendar,
    /// It is no vCard.
    #[error("This is not a contact: it does not begin with BEGIN:VCARD.")]
    NoCard,
    /// A part of it has no end.
    #[error("The text stops in the middle: END:{0} is missing.")]
    CutOff(String),
    /// It was written for a calendar of the nineties.
    #[error("This calendar has the old version 1.0; version 2.0 is needed.")]
    OldVersion,
    /// Nothing is in it.
    #[error("There is no event, task or note in this calendar.")]
    Empty,
    /// Something is in it that is no event, task or note.
    #[error("Calendars keep events, tasks and notes, but not {0}.")]
    Unsupported(String),
    /// Several things at once.
    #[error("Events, tasks and notes have to be stored one by one, and this text has several.")]
    Several,
    /// Several contacts where one is stored.
    #[error("Contacts have to be stored one by one, and this text has several.")]
    SeveralCards,
    /// Nobody can tell it from others.
    #[error("The event, task or note has no UID.")]
    NoUid,
    /// Too large.
    #[error("It is larger than {} MB.", MAX_SIZE >> 20)]
    TooLarge,
    /// Too many pieces.
    #[error("It has more lines than any calendar or contact needs.")]
    TooManyLines,
    /// Too many guests.
    #[error("More than {MAX_ATTENDEES} people are invited.")]
    TooManyAttendees,
    /// Too many dates or exceptions.
    #[error(
        "The series names more than {MAX_DATES} dates, or more than {MAX_COMPONENTS} exceptions."
    )]
    TooManyDates,
}

impl Invalid {
    /// Name of the precondition that failed (RFC 4791 §5.3.2.1); address books have `valid-address-data` and their own namespace.
    pub fn condition(&self) -> &'static str {
        match self {
            Self::CutOff(name) if name.eq_ignore_ascii_case("VCARD") => "valid-address-data",
            Self::NoCalendar | Self::CutOff(_) | Self::OldVersion => "valid-calendar-data",
            Self::NoCard | Self::SeveralCards => "valid-address-data",
            Self::Empty | Self::Several | Self::NoUid => "valid-calendar-object-resource",
            Self::Unsupported(_) => "supported-calendar-component",
            Self::TooLarge | Self::TooManyLines => "max-resource-size",
            Self::TooManyAttendees => "max-attendees-per-instance",
            Self::TooManyDates => "max-instances",
        }
    }
}

/// A calendar object. What is not changed stays as its program wrote it, to the byte.
#[derive(Debug)]
pub struct Calendar<'a> {
    mark: &'static [u8],
    before: Vec<IcalCst<'a>>,
    pub(crate) tree: IcalCst<'a>,
    after: Vec<IcalCst<'a>>,
}

/// What some programs put before a text, to say that it is UTF-8.
pub(crate) const MARK: &[u8] = "\u{feff}".as_bytes();

/// Everything that has a beginning and an end in a text, and lines around it.
/// `times` as much as one object may have.
pub(crate) fn trees(text: &[u8], times: usize) -> Result<Vec<IcalCst<'_>>, Invalid> {
    if text.len() > times * MAX_SIZE {
        return Err(Invalid::TooLarge);
    }
    let lines = text.iter().filter(|byte| **byte == b'\n').count();
    let pieces = text.iter().filter(|byte| matches!(byte, b';' | b',')).count();
    if lines > times * MAX_LINES || pieces > times * MAX_PIECES {
        return Err(Invalid::TooManyLines);
    }
    let read = IcalCst::parse_recovering(text);
    let cut_off = read.problems.iter().find_map(|problem| match problem {
        IcalParseError::MissingEnd(name) => Some(name.trim().chars().take(40).collect()),
        _ => None,
    });
    cut_off.map_or(Ok(read.calendars), |name| Err(Invalid::CutOff(name)))
}

impl<'a> Calendar<'a> {
    /// Reads a text. Lines that nobody understands are kept and passed over, and VERSION or PRODID may be missing.
    pub fn parse(text: &'a [u8]) -> Result<Self, Invalid> {
        let (mark, text) = match text.strip_prefix(MARK) {
            Some(text) => (MARK, text),
            None => (&[][..], text),
        };
        let mut before = trees(text, 1)?;
        let is_calendar = |tree: &IcalCst<'_>| Component(tree).is("VCALENDAR");
        let at = before.iter().position(is_calendar).ok_or(Invalid::NoCalendar)?;
        let mut after = before.split_off(at);
        let tree = after.remove(0);
        if Component(&tree).says("VERSION", "1.0") {
            return Err(Invalid::OldVersion);
        }
        Ok(Self { mark, before, tree, after })
    }

    /// The same with a text of its own, to be kept.
    pub fn into_owned(self) -> Calendar<'static> {
        let own = |trees: Vec<IcalCst<'a>>| trees.into_iter().map(IcalCst::into_static).collect();
        Calendar {
            mark: self.mark,
            before: own(self.before),
            tree: self.tree.into_static(),
            after: own(self.after),
        }
    }

    /// A copy whose lines may be changed.
    pub(crate) fn editable(&self) -> Self {
        let mut tree = self.tree.clone();
        settle(&mut tree);
        Self { mark: self.mark, before: self.before.clone(), tree, after: self.after.clone() }
    }

    /// The calendar itself: METHOD, PRODID and what is in it.
    pub fn whole(&self) -> Component<'_> {
        Component(&self.tree)
    }

    /// What is in it, time zones too.
    pub fn components(&self) -> impl Iterator<Item = Component<'_>> {
        self.whole().components()
    }

    /// Its event, task or note, followed or preceded by exceptions of the same.
    pub fn items(&self) -> impl Iterator<Item = Component<'_>> {
        self.components().filter(|component| !component.is("VTIMEZONE"))
    }

    /// The UID that its items have.
    pub fn uid(&self) -> Option<String> {
        self.items().find_map(|item| item.text("UID")).map(|uid| uid.trim().to_owned())
    }

    /// Whether other calendars follow in the same text.
    pub(crate) fn has_more(&self) -> bool {
        let is_calendar = |tree: &IcalCst<'_>| Component(tree).is("VCALENDAR");
        self.after.iter().any(is_calendar)
    }

    /// Takes away rules and alarms that are there twice, since some programs add them again at each save. Says whether there were any:
    /// then the stored text is another than the one that was sent, and its sender must not be told an ETag.
    pub fn drop_repeats(&mut self) -> bool {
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

    /// Its text.
    pub fn to_bytes(&self) -> Vec<u8> {
        let trees = self.before.iter().chain([&self.tree]).chain(&self.after);
        let mut text = self.mark.to_vec();
        trees.for_each(|tree| text.extend(tree.to_bytes()));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_programs_write_is_read_and_kept() {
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
    fn what_was_added_again_is_taken_away() {
        let (rule, alarm) = ("RRULE:FREQ=DAILY\n", "BEGIN:VALARM\nTRIGGER:-PT5M\nEND:VALARM\n");
        let other = alarm.replace("5M", "6M");
        let event = |lines: &[&str]| {
            format!("BEGIN:VCALENDAR\nBEGIN:VEVENT\n{}END:VEVENT\nEND:VCALENDAR\n", lines.concat())
        };
        let text = event(&[rule, rule, alarm, &other, alarm]);
        let mut calendar = Calendar::parse(text.as_bytes()).unwrap();
        assert!(calendar.drop_repeats() && !calendar.drop_repeats());
        assert_eq!(calendar.to_bytes(), event(&[rule, alarm, &other]).as_bytes());
    }

    #[test]
    fn what_is_wrong_is_said() {
        let large = vec![b' '; MAX_SIZE + 1];
        let (lines, pieces) = (vec![b'\n'; MAX_LINES + 1], vec![b';'; MAX_PIECES + 1]);
        for (text, expected) in [
            (&b""[..], Invalid::NoCalendar),
            (b"\xff\xfe\x00", Invalid::NoCalendar),
            (b"BEGIN:VCARD\nEND:VCARD\n", Invalid::NoCalendar),
            (b"BEGIN:VCALENDAR\nBEGIN:VEVENT\n", Invalid::CutOff("VEVENT".into())),
            (b"BEGIN:VCALENDAR\nVERSION:1.0\nEND:VCALENDAR\n", Invalid::OldVersion),
            (&large, Invalid::TooLarge),
            (&lines, Invalid::TooManyLines),
            (&pieces, Invalid::TooManyLines),
        ] {
            assert_eq!(Calendar::parse(text).unwrap_err(), expected);
        }
    }
}
