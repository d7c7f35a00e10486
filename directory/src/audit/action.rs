//! What an audit entry says: the action, the objects that it concerns, and the values.

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::SettingChange;

/// The maximum length of an action's text, in characters.
pub(super) const MAX_TEXT_CHARS: usize = 2_000;
/// The maximum size of the values in one entry, in bytes.
const MAX_CHANGES_BYTES: usize = 4_096;
/// The maximum size of a setting's previous value, in bytes.
const MAX_SETTING_BYTES: usize = 4_096;
const MAX_OBJECTS: usize = 24;
/// The maximum length of the name of an object or field, in characters.
const MAX_NAME_CHARS: usize = 320;

/// An action for the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditAction {
    pub text: String,
    pub details: AuditDetails,
}

/// The objects and values of an audit entry. Old entries have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditDetails {
    /// The object of the action, followed by others that it affects, such as new members.
    pub objects: Vec<AuditObject>,
    pub changes: Vec<ValueChange>,
    /// The number of changes that exceeded the size limit.
    pub omitted: u32,
    /// The change that restores the previous value of a setting.
    pub revert: Option<SettingChange>,
}

/// An object, by the name that it had at the time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditObject {
    pub name: String,
    /// The id of an account, domain or source, by which its entries are found after a rename.
    pub id: Option<Uuid>,
}

/// The change of one field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueChange {
    pub field: String,
    pub difference: Difference,
}

/// How a field has changed. An empty text means that there is no value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Difference {
    Replaced {
        old: String,
        new: String,
    },
    /// The entries that a list has gained and lost.
    Edited {
        added: String,
        removed: String,
    },
    /// The values are not recorded, because they may be secret.
    Hidden,
}

impl AuditAction {
    /// Limits the size, and escapes control characters so that input cannot forge log lines.
    pub(crate) fn sanitized(self) -> Self {
        let AuditDetails { mut objects, changes: all, mut omitted, revert } = self.details;
        objects.truncate(MAX_OBJECTS);
        for object in &mut objects {
            object.name = escaped(&object.name, MAX_NAME_CHARS);
        }
        let mut changes = Vec::new();
        let mut available = MAX_CHANGES_BYTES;
        for change in all.into_iter().map(ValueChange::sanitized) {
            match available.checked_sub(change.to_string().len()) {
                Some(rest) => {
                    available = rest;
                    changes.push(change);
                }
                None => omitted = omitted.saturating_add(1),
            }
        }
        let revert = revert
            .filter(|revert| revert.value.as_ref().map_or(0, String::len) <= MAX_SETTING_BYTES);
        let details = AuditDetails { objects, changes, omitted, revert };
        Self { text: escaped(&self.text, MAX_TEXT_CHARS), details }
    }
}

impl AuditDetails {
    /// Returns all changes as one text.
    pub fn describe_changes(&self) -> String {
        let omitted = (self.omitted > 0).then(|| format!("and {} more", self.omitted));
        let changes = self.changes.iter().map(ValueChange::to_string);
        Vec::from_iter(changes.chain(omitted)).join("; ")
    }

    /// Returns the text of an action, followed by its changes.
    pub fn line(&self, text: &str) -> String {
        match self.describe_changes().as_str() {
            "" => text.to_owned(),
            changes => format!("{text} ({changes})"),
        }
    }
}

impl ValueChange {
    fn sanitized(self) -> Self {
        let value = |text: String| escaped(&text, MAX_TEXT_CHARS);
        let difference = match self.difference {
            Difference::Replaced { old, new } => {
                Difference::Replaced { old: value(old), new: value(new) }
            }
            Difference::Edited { added, removed } => {
                Difference::Edited { added: value(added), removed: value(removed) }
            }
            Difference::Hidden => Difference::Hidden,
        };
        Self { field: escaped(&self.field, MAX_NAME_CHARS), difference }
    }
}

impl fmt::Display for ValueChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.field)?;
        match &self.difference {
            Difference::Replaced { old, new } => write!(f, "{} → {}", or_none(old), or_none(new)),
            Difference::Edited { added, removed } => match (added.as_str(), removed.as_str()) {
                (added, "") => write!(f, "added {added}"),
                ("", removed) => write!(f, "removed {removed}"),
                (added, removed) => write!(f, "added {added}, removed {removed}"),
            },
            Difference::Hidden => f.write_str("changed"),
        }
    }
}

fn or_none(value: &str) -> &str {
    if value.is_empty() { "none" } else { value }
}

fn escaped(text: &str, max_chars: usize) -> String {
    text.chars().flat_map(escape_control).take(max_chars).collect()
}

fn escape_control(c: char) -> impl Iterator<Item = char> {
    let plain = (!c.is_control()).then_some(c);
    plain.into_iter().chain(c.is_control().then(|| c.escape_default()).into_iter().flatten())
}
