//! Converts the extension `showAs`, which has the five free/busy states of Outlook.
//!
//! The value is the one that free/busy lookups, EWS and ActiveSync report. It depends on the reply
//! of the calendar's owner, so it is read only if the owner's addresses are known.

use ical::tree::cst::IcalCst;
use serde_json::Value;

use super::{PropertyError, convert::set_or_remove, in_property};
use crate::{
    content_line::Component,
    free_busy::{BUSY_STATUS, BusyType, INTENDED_STATUS, component_busy_type},
};

pub(super) const SHOW_AS: &str = "showAs";
const WORKING_ELSEWHERE: &str = "WORKINGELSEWHERE";

const PROPERTIES: [&str; 3] = ["TRANSP", BUSY_STATUS, INTENDED_STATUS];
/// Each state with its values of [`PROPERTIES`]. Without INTENDEDSTATUS, a tentative meeting would
/// become busy for an owner who has accepted it.
const STATES: [(&str, [&str; 3]); 5] = [
    ("free", ["TRANSPARENT", "", ""]),
    ("workingElsewhere", ["TRANSPARENT", WORKING_ELSEWHERE, ""]),
    ("tentative", ["OPAQUE", "TENTATIVE", "TENTATIVE"]),
    ("busy", ["OPAQUE", "", ""]),
    ("outOfOffice", ["OPAQUE", "OOF", ""]),
];

pub(super) fn read(item: Component<'_>, owner: &[String]) -> &'static str {
    match component_busy_type(item, owner) {
        None if item.has_value(BUSY_STATUS, WORKING_ELSEWHERE) => "workingElsewhere",
        None => "free",
        Some(BusyType::Tentative) => "tentative",
        Some(BusyType::Busy) => "busy",
        Some(BusyType::Unavailable) => "outOfOffice",
    }
}

/// Stores a changed state. It must be written after the other properties: a state that already
/// follows from them, such as that of an unanswered invitation, must not become permanent.
pub(super) fn write(
    part: &mut IcalCst<'_>,
    (old, new): (&Value, &Value),
    owner: &[String],
) -> Result<(), PropertyError> {
    let wanted = &new[SHOW_AS];
    let is_event = Component(part).is("VEVENT");
    if !is_event || wanted.is_null() || *wanted == old[SHOW_AS] {
        return Ok(());
    }
    let state = STATES.iter().find(|(name, _)| wanted == name);
    let (name, values) = in_property(SHOW_AS, state.ok_or("has an unknown value"))?;
    if read(Component(part), owner) != *name {
        for (property, value) in PROPERTIES.into_iter().zip(values) {
            set_or_remove(part, property, value);
        }
    }
    Ok(())
}
