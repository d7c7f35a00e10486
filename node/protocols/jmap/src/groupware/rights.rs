//! Maps between JMAP folder rights (RFC 9670) and the four access levels.

use posthouse_calendar::CollectionView;
use posthouse_directory::{AccountId, Directory, ShareAccess};
use serde_json::{Value, json};

use super::kind::RecordKind;
use crate::{
    codec::{Object, SetError},
    server::{JmapAccount, MethodCall},
};

const CALENDAR_RIGHTS: &[(&str, ShareAccess)] = &[
    ("mayReadFreeBusy", ShareAccess::Busy),
    ("mayReadItems", ShareAccess::Read),
    ("mayWriteAll", ShareAccess::Write),
    ("mayWriteOwn", ShareAccess::Write),
    ("mayUpdatePrivate", ShareAccess::Write),
    ("mayRSVP", ShareAccess::Write),
    ("mayShare", ShareAccess::Own),
];
const ADDRESS_BOOK_RIGHTS: &[(&str, ShareAccess)] = &[
    ("mayRead", ShareAccess::Read),
    ("mayWrite", ShareAccess::Write),
    ("mayShare", ShareAccess::Own),
];

fn rights_table(kind: RecordKind) -> &'static [(&'static str, ShareAccess)] {
    if kind == RecordKind::Card { ADDRESS_BOOK_RIGHTS } else { CALENDAR_RIGHTS }
}

/// Returns the rights object for an access level. `None` stands for the owner.
pub(super) fn rights(kind: RecordKind, access: Option<ShareAccess>) -> Value {
    let has = |(name, needed): &(&str, ShareAccess)| {
        ((*name).to_owned(), json!(access.is_none_or(|own| own >= *needed)))
    };
    let mut rights: Value = rights_table(kind).iter().map(has).collect::<Object>().into();
    rights["mayDelete"] = json!(access.is_none());
    rights
}

/// Returns the viewer's rights to a folder, as the calendar service enforces them.
pub(super) fn of_viewer(kind: RecordKind, view: &CollectionView) -> Value {
    let mut all = rights(kind, view.access);
    for (name, needed) in rights_table(kind) {
        all[*name] = json!(view.allows(*needed));
    }
    all
}

pub(super) fn share_with(directory: &Directory, view: &CollectionView, kind: RecordKind) -> Value {
    let shares = directory.folder_shares(view.owner, view.folder.id.0).into_iter();
    let shares = shares.filter(|_| view.allows(ShareAccess::Own));
    let all: Object = shares
        .map(|one| (JmapAccount::format_id(one.grantee), rights(kind, Some(one.access))))
        .collect();
    if all.is_empty() { Value::Null } else { all.into() }
}

/// Returns the access level that a rights object grants. Rights that cover only part of a level do
/// not grant that level.
fn access_level(kind: RecordKind, rights: &Value) -> Option<ShareAccess> {
    let is_partial = |name: &str| ["mayWriteOwn", "mayUpdatePrivate", "mayRSVP"].contains(&name);
    let granted =
        rights_table(kind).iter().filter(|(name, _)| rights[*name] == true && !is_partial(name));
    granted.map(|(_, access)| *access).max()
}

/// Returns the share changes between two values of `shareWith`.
pub(super) fn share_changes(
    call: &MethodCall,
    kind: RecordKind,
    old: &Value,
    new: &Value,
) -> Result<Vec<(AccountId, Option<ShareAccess>)>, SetError> {
    let invalid = |reason| SetError::invalid_property("shareWith", reason);
    if !new.is_null() && !new.is_object() {
        return Err(invalid("shareWith must be an object"));
    }
    let directory = &call.context.directory;
    let visibility = directory.sharee_scope(call.viewer.identity.account.domain);
    let removed = old.as_object().into_iter().flatten().filter(|(id, _)| new.get(id).is_none());
    let mut changes = Vec::new();
    for (id, _) in new.as_object().into_iter().flatten().chain(removed) {
        let (before, after) = (access_level(kind, &old[id]), access_level(kind, &new[id]));
        if before == after {
            continue;
        }
        // An account that is hidden from the address book must not be discoverable through sharing
        // either.
        let sharee = JmapAccount::parse_id(id).and_then(|sharee| match before {
            Some(_) => Some(sharee),
            None => directory.resolve_sharee(&sharee.0.to_string(), visibility).ok(),
        });
        let sharee = sharee.filter(|sharee| *sharee != call.account.owner.id);
        changes.push((
            sharee.ok_or_else(|| {
                invalid("The folder cannot be shared with one of the specified users or groups.")
            })?,
            after,
        ));
    }
    Ok(changes)
}
