//! Reduces an entry of a `PermissionSet` to an access level.

use self::Access::{Busy, Own, Read, Write};
use crate::{
    error::{ParseError, Result},
    xml::{Element, ElementExt, parse_bool},
};

pub const INVALID: &str = "ErrorInvalidPermissionSettings";
const WRITE_ONLY: ParseError =
    ParseError::of(INVALID, "A user who can create items must also be able to read.");
pub const AUTHOR: ParseError = ParseError::of(
    INVALID,
    "A user can be allowed to change all items or none. Choose Editor or Reviewer.",
);
const PUBLISHER: ParseError = ParseError::of(
    INVALID,
    "Only an owner can create subfolders or change permissions. Choose Editor or Owner.",
);
const LIMITED_DETAILS: ParseError = ParseError::of(
    INVALID,
    "A user can see the subjects of events only with all details. Choose Reviewer or free/busy time.",
);

/// The access to a folder, from weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// Free/busy times.
    Busy,
    Read,
    Write,
    Own,
}

/// Returns the error for an entry that grants more than `access`, which is the share closest to it.
pub fn excess(entry: &Element, access: Access) -> Option<ParseError> {
    let level = entry.children().find(|child| child.local_name().ends_with("PermissionLevel"));
    let level = level.map(|level| level.text().trim().to_owned()).unwrap_or_default();
    let text = |name| entry.text_of(name).unwrap_or_default();
    let has = |name| parse_bool(&text(name)) == Some(true);
    let changes_items = level.ends_with("Author")
        || has("CanCreateItems")
        || ["EditItems", "DeleteItems"]
            .map(text)
            .iter()
            .any(|one| matches!(&**one, "Owned" | "All"));
    let manages =
        level.starts_with("Publishing") || has("CanCreateSubFolders") || has("IsFolderOwner");
    let sees_subjects =
        [level.clone(), text("ReadItems")].iter().any(|one| one.contains("Subject"));
    match access {
        Busy if sees_subjects => Some(LIMITED_DETAILS),
        Busy | Read if changes_items => Some(AUTHOR),
        Busy | Read | Write if manages => Some(PUBLISHER),
        _ => None,
    }
}

/// Returns the strongest level that grants no more than an entry does.
pub fn requested_access(entry: &Element) -> Result<Option<Access>> {
    let level = entry.children().find(|child| child.local_name().ends_with("PermissionLevel"));
    let Some(level) = level else { return custom_access(entry) };
    Ok(match level.text().trim() {
        "Owner" => Some(Own),
        "PublishingEditor" | "Editor" => Some(Write),
        "PublishingAuthor" | "Author" | "NoneditingAuthor" | "Reviewer" => Some(Read),
        "FreeBusyTimeOnly" | "FreeBusyTimeAndSubjectAndLocation" => Some(Busy),
        "None" => None,
        "Contributor" => return Err(WRITE_ONLY),
        "Custom" => return custom_access(entry),
        _ => return Err(level.invalid()),
    })
}

fn custom_access(entry: &Element) -> Result<Option<Access>> {
    let text = |name| entry.text_of(name).unwrap_or_default();
    let has = |name| parse_bool(&text(name)) == Some(true);
    let may_write =
        has("CanCreateItems") && text("EditItems") == "All" && text("DeleteItems") == "All";
    let may_manage = may_write && has("IsFolderOwner") && has("CanCreateSubFolders");
    Ok(match text("ReadItems").as_str() {
        "FullDetails" if may_manage => Some(Own),
        "FullDetails" if may_write => Some(Write),
        "FullDetails" => Some(Read),
        _ if has("CanCreateItems") => return Err(WRITE_ONLY),
        "TimeOnly" | "TimeAndSubjectAndLocation" => Some(Busy),
        _ => None,
    })
}
