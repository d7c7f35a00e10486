//! Maps between JMAP folder rights (RFC 9670) and the four access levels.

use posthouse_calendar::Place;
use posthouse_directory::{Access, AccountId, Directory};
use serde_json::{Value, json};

use super::kind::Kind;
use crate::{
    codec::{Object, SetError},
    serve::{Account, Call},
};

const OF_CALENDARS: &[(&str, Access)] = &[
    ("mayReadFreeBusy", Access::Busy),
    ("mayReadItems", Access::Read),
    ("mayWriteAll", Access::Write),
    ("mayWriteOwn", Access::Write),
    ("mayUpdatePrivate", Access::Write),
    ("mayRSVP", Access::Write),
    ("mayShare", Access::Own),
];
const OF_BOOKS: &[(&str, Access)] =
    &[("mayRead", Access::Read), ("mayWrite", Access::Write), ("mayShare", Access::Own)];

fn steps(kind: Kind) -> &'static [(&'static str, Access)] {
    if kind == Kind::Card { OF_BOOKS } else { OF_CALENDARS }
}

/// Returns the rights object for an access level. `None` stands for the owner.
pub(super) fn rights(kind: Kind, access: Option<Access>) -> Value {
    let has = |(name, needed): &(&str, Access)| {
        ((*name).to_owned(), json!(access.is_none_or(|own| own >= *needed)))
    };
    let mut rights: Value = steps(kind).iter().map(has).collect::<Object>().into();
    rights["mayDelete"] = json!(access.is_none());
    rights
}

pub(super) fn share_with(directory: &Directory, place: &Place, kind: Kind) -> Value {
    let shares = directory.share(place.owner, place.folder.id.0).into_iter();
    let shares = shares.filter(|_| place.allows(Access::Own));
    let all: Object =
        shares.map(|one| (Account::id_of(one.who), rights(kind, Some(one.access)))).collect();
    if all.is_empty() { Value::Null } else { all.into() }
}

/// Returns the access level that a rights object grants. A right that covers only part of a level
/// does not grant that level.
fn access(kind: Kind, rights: &Value) -> Option<Access> {
    let is_part = |name: &str| ["mayWriteOwn", "mayUpdatePrivate", "mayRSVP"].contains(&name);
    let given = steps(kind).iter().filter(|(name, _)| rights[*name] == true && !is_part(name));
    given.map(|(_, access)| *access).max()
}

/// Returns the share changes between two values of `shareWith`.
pub(super) fn changes(
    call: &Call,
    kind: Kind,
    (old, new): (&Value, &Value),
) -> Result<Vec<(AccountId, Option<Access>)>, SetError> {
    let invalid = |why| SetError::invalid("shareWith", why);
    if !new.is_null() && !new.is_object() {
        return Err(invalid("shareWith needs an object"));
    }
    let directory = &call.context.directory;
    let sight = directory.sight(call.viewer.identity.account.domain);
    let gone = old.as_object().into_iter().flatten().filter(|(id, _)| new.get(id).is_none());
    let mut changes = Vec::new();
    for (id, _) in new.as_object().into_iter().flatten().chain(gone) {
        let (before, after) = (access(kind, &old[id]), access(kind, &new[id]));
        if before == after {
            continue;
        }
        // An account that is hidden from the address book must not be discoverable through sharing
        // either.
        let who = Account::owner_of(id).and_then(|who| match before {
            Some(_) => Some(who),
            None => directory.sharee(&who.0.to_string(), sight).ok(),
        });
        let who = who.filter(|who| *who != call.account.owner.id);
        changes.push((
            who.ok_or_else(|| invalid("It cannot be shared with somebody who is named."))?,
            after,
        ));
    }
    Ok(changes)
}
