//! The extension properties from which a message list draws its marks. They are returned without
//! reading the message.

use posthouse_mime::{BodyPart, Importance};
use serde_json::{Value, json};

pub(super) const IMPORTANCE: &str = "importance";
pub(super) const SCHEDULING_METHOD: &str = "schedulingMethod";
pub(super) const PROPERTIES: [&str; 2] = [IMPORTANCE, SCHEDULING_METHOD];

/// The methods of iTIP (RFC 5546 §1.4), except PUBLISH, which concerns no attendee.
const METHODS: [&str; 7] =
    ["REQUEST", "REPLY", "ADD", "CANCEL", "REFRESH", "COUNTER", "DECLINECOUNTER"];

pub(super) fn importance(importance: Importance) -> Value {
    json!(match importance {
        Importance::Low => "low",
        Importance::Normal => "normal",
        Importance::High => "high",
    })
}

/// Returns the method that a calendar part declares (RFC 6047 §2.4). Attached messages are not
/// searched.
pub(super) fn scheduling_method(part: &BodyPart) -> Option<&'static str> {
    if !matches!((&*part.kind, &*part.subtype), ("text", "calendar") | ("application", "ics")) {
        return part.children.iter().find_map(scheduling_method);
    }
    let declared = part.param("method")?;
    METHODS.into_iter().find(|method| method.eq_ignore_ascii_case(declared.trim()))
}
