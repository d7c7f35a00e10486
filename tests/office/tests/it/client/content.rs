//! The content that all clients write, and helpers for reading it back.

use std::sync::LazyLock;

use jiff::{ToSpan, ZonedDateTime, civil::Date};
use posthouse_net::xml::Element;
use serde_json::Value;

use super::Wire;
use crate::{
    facts::Topic,
    markers::Marker,
    script::{Action, Role},
};

/// A word in the text of all ordinary mail.
pub(super) const SEARCH_WORD: &str = "agenda";

/// The name of [`crate::script::Folder::Cases`].
pub(super) const SUBFOLDER: &str = "Cases";

/// The field in which a resent message names the user who has really sent it.
const TRUE_SENDER: &str = "X-Office-Sender: ";

/// The day of all meetings, which is within the room's booking window.
static DAY: LazyLock<Date> = LazyLock::new(|| ZonedDateTime::now().date() + 30.days());

pub(super) fn time(hour: u32) -> String {
    format!("{}T{hour:02}:00:00", *DAY)
}

pub(super) fn compact_time(hour: u32) -> String {
    time(hour).replace(['-', ':'], "") + "Z"
}

/// Reads a time in either form. It is 0 unless it is a full hour of the day of all meetings.
pub(super) fn hour(text: &str) -> u32 {
    (0..24).find(|hour| text.starts_with(&time(*hour)) || text == compact_time(*hour)).unwrap_or(0)
}

/// Reads the offset of a reminder, such as `-PT1H5M`.
pub(super) fn minutes(offset: &str) -> Option<u32> {
    (-offset.parse::<jiff::SignedDuration>().ok()?.as_mins()).try_into().ok()
}

pub(super) fn subject(id: u32, version: u32) -> String {
    format!("Memo {}", Topic { id, version })
}

pub(super) fn body(id: u32) -> String {
    format!("The {SEARCH_WORD} of {}", Topic::new(id))
}

/// Returns whether the header of a resent message hides the user who has sent it.
pub(super) fn is_forged(header: &str) -> bool {
    let field = |name: &str| header.lines().find_map(|line| line.strip_prefix(name));
    field(TRUE_SENDER).is_some_and(|user| !field("From: ").unwrap_or_default().contains(user))
}

impl Wire {
    /// Returns the message that an action sends or saves.
    pub(super) fn message(&self, action: &Action) -> String {
        let (id, version, from, to) = match *action {
            Action::Send { id, from, ref to, .. } => (id, 0, from, to.clone()),
            Action::Reply { id, at, to, .. } => (id, 0, at.mailbox, vec![to]),
            Action::Draft { id, at } => (id, 0, at.mailbox, vec![Role::Outsider]),
            Action::Revise { id, at, version } => (id, version, at.mailbox, vec![Role::Outsider]),
            _ => unreachable!(),
        };
        let is_private = matches!(action, Action::Send { private: true, .. });
        let own = self.address(self.user);
        let resent = match action {
            Action::Send { resent: true, .. } => {
                format!("Resent-From: {own}\r\n{TRUE_SENDER}{own}\r\n")
            }
            _ => String::new(),
        };
        format!(
            "{resent}From: {}\r\nTo: {}\r\nSubject: {}\r\nDate: {}\r\nMessage-ID: <{id}.{version}@client.test>\r\n{}\r\n{}\r\n",
            self.address(from),
            Vec::from_iter(to.iter().map(|who| self.recipient(*who, id))).join(", "),
            subject(id, version),
            jiff::fmt::rfc2822::to_string(&ZonedDateTime::now()).unwrap(),
            if is_private { "Sensitivity: Private\r\n" } else { "" },
            body(id),
        )
    }

    pub(super) fn sieve_script(&self, action: &Action) -> String {
        let command = match *action {
            Action::Filter { into } => format!("fileinto \"{into:?}\""),
            Action::Forward { to } => {
                format!("redirect :copy \"{}\"", self.marked_address(to, Marker::Target(self.user)))
            }
            Action::Discard {} => "discard".into(),
            _ => unreachable!(),
        };
        format!(
            r#"require ["fileinto", "copy"]; if header :matches "subject" "Memo *" {{ {command}; }}"#
        )
    }
}

pub(super) fn string(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the elements of an array or the values of an object.
pub(super) fn values(value: &Value) -> Vec<&Value> {
    match value {
        Value::Object(map) => map.values().collect(),
        _ => value.as_array().into_iter().flatten().collect(),
    }
}

/// Returns the descendants with this local name.
pub(super) fn all<'a>(element: &'a Element, name: &str) -> Vec<&'a Element> {
    let search = |child: &'a Element| {
        if child.name.parts().1 == name { vec![child] } else { all(child, name) }
    };
    element.children().flat_map(search).collect()
}

/// Returns the text of the first descendant with this local name.
pub(super) fn text(element: &Element, name: &str) -> String {
    all(element, name).first().map(|one| one.text().into_owned()).unwrap_or_default()
}
