//! The properties that may leave the owner of an event. Clients keep their user's own data in
//! properties that nobody can enumerate, so whatever is not listed here stays behind.

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use crate::{attachment::FILES_OMITTED, content_line::Property};

/// The properties that reveal when an event takes place, and nothing else about it.
#[rustfmt::skip]
pub(crate) const TIMES: &[&str] = &[
    "UID", "DTSTAMP", "DTSTART", "DTEND", "DUE", "DURATION", "RRULE", "RDATE", "EXDATE", "EXRULE",
    "RECURRENCE-ID", "SEQUENCE", "STATUS", "TRANSP", "CLASS", "LAST-MODIFIED",
    "X-MICROSOFT-CDO-BUSYSTATUS", "X-MICROSOFT-CDO-ALLDAYEVENT",
];
pub(crate) const TITLE_AND_PLACE: &[&str] = &["SUMMARY", "LOCATION", "GEO"];
pub(crate) const DESCRIPTION: &[&str] = &["DESCRIPTION", "X-ALT-DESC", "STYLED-DESCRIPTION", "URL"];
/// The properties that attendees receive in addition to those above.
#[rustfmt::skip]
const MEETING: &[&str] = &[
    "ORGANIZER", "ATTENDEE", "ATTACH", FILES_OMITTED, "COMMENT", "CONTACT", "CREATED", "PRIORITY",
    "RELATED-TO", "RESOURCES", "X-APPLE-STRUCTURED-LOCATION", "X-POSTHOUSE-PERSONAL",
    "X-POSTHOUSE-TIME-ZONE", "X-MICROSOFT-CDO-IMPORTANCE", "X-MICROSOFT-CDO-INTENDEDSTATUS",
    "X-MICROSOFT-DISALLOW-COUNTER", "X-MICROSOFT-DONOTFORWARDMEETING",
    "CONFERENCE", "X-GOOGLE-CONFERENCE", "X-MICROSOFT-ONLINEMEETINGCONFLINK",
    "X-MICROSOFT-ONLINEMEETINGEXTERNALLINK", "X-MICROSOFT-SKYPETEAMSMEETINGURL",
];
/// The JSCalendar properties without an iCalendar equivalent that attendees receive.
const MEETING_JSPROPS: &[&str] = &["endTimeZone", "posthouse.invalid:place"];
/// The parameters of ORGANIZER and ATTENDEE that other participants receive.
#[rustfmt::skip]
pub(crate) const PARTICIPANT_PARAMETERS: &[&str] = &[
    "CN", "CUTYPE", "DELEGATED-FROM", "DELEGATED-TO", "EMAIL", "LANGUAGE", "MEMBER", "PARTSTAT",
    "ROLE", "RSVP", "SENT-BY",
];

fn is_listed(name: &str, lists: &[&[&str]]) -> bool {
    lists.iter().copied().flatten().any(|listed| name.eq_ignore_ascii_case(listed))
}

/// Reduces a component to the listed properties, without subcomponents.
pub(crate) fn retain_properties(part: &mut IcalCst<'_>, lists: &[&[&str]]) {
    part.items.retain(
        |item| matches!(item, IcalItem::Prop(line) if is_listed(Property(line).name(), lists)),
    );
}

pub(crate) fn retain_parameters(line: &mut IcalLine<'_>, lists: &[&[&str]]) {
    line.params.retain(|node| is_listed(node.name.get(), lists));
}

/// Reduces a component to what its attendees receive.
pub(crate) fn retain_for_attendees(part: &mut IcalCst<'_>) {
    part.items.retain_mut(|item| {
        let IcalItem::Prop(line) = item else { return false };
        if is_listed(Property(line).name(), &[&["ORGANIZER", "ATTENDEE"]]) {
            retain_parameters(line, &[PARTICIPANT_PARAMETERS]);
        }
        let line = Property(line);
        is_listed(line.name(), &[TIMES, TITLE_AND_PLACE, DESCRIPTION, MEETING])
            || line.is("JSPROP")
                && MEETING_JSPROPS.iter().any(|name| line.has_parameter("JSPTR", name))
    });
}
