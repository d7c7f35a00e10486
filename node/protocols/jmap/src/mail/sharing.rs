//! Maps between the rights to mail folders (RFC 8621 §2, RFC 9670) and the shares in the directory.

use std::collections::BTreeMap;

use posthouse_directory::{Access, AccountId, Change, Share};
use posthouse_store::FolderId;
use serde_json::Value;

use super::Mail;
use crate::{
    codec::{Object, SetError},
    serve::Account,
};

/// The rights, each with the access level that grants it.
const RIGHTS: [(&str, Option<Access>); 10] = [
    ("mayReadItems", Some(Access::Read)),
    ("mayAddItems", Some(Access::Write)),
    ("mayRemoveItems", Some(Access::Write)),
    ("maySetSeen", Some(Access::Write)),
    ("maySetKeywords", Some(Access::Write)),
    ("mayCreateChild", Some(Access::Own)),
    ("mayRename", Some(Access::Own)),
    ("mayDelete", Some(Access::Own)),
    ("mayShare", Some(Access::Own)),
    ("maySubmit", None),
];

pub(super) fn rights(access: Access) -> Value {
    let right = |(name, level): (&str, Option<Access>)| {
        (name.to_owned(), level.is_some_and(|level| access >= level).into())
    };
    RIGHTS.into_iter().map(right).collect::<Object>().into()
}

/// Returns the value of `shareWith` for a folder.
pub(super) fn shared_with(mail: &Mail, folder: FolderId) -> Object {
    let shares = mail.context.directory.share(mail.account.owner.id, folder.0).into_iter();
    shares.map(|share| (Account::id_of(share.who), rights(share.access))).collect()
}

/// Parses `shareWith` into an access level for each sharee. A new sharee must be visible to the
/// viewer in the address book.
pub(super) fn read(
    mail: &Mail,
    known: &[Share],
    share_with: &Value,
) -> Result<BTreeMap<AccountId, Access>, SetError> {
    let invalid = |why: &str| SetError::invalid("shareWith", why);
    let (directory, mut wanted) = (&mail.context.directory, BTreeMap::new());
    let all = match share_with {
        Value::Null => return Ok(wanted),
        Value::Object(all) if all.len() <= Share::MAX => all,
        _ => return Err(invalid("it names too many, or nobody: use a group")),
    };
    for (id, rights) in all {
        let named = Account::owner_of(id).and_then(|who| {
            match known.iter().any(|share| share.who == who) {
                true => Some(who),
                false => directory
                    .sharee(
                        &who.0.to_string(),
                        directory.sight(mail.viewer.identity.account.domain),
                    )
                    .ok(),
            }
        });
        let who = named
            .filter(|who| *who != mail.account.owner.id)
            .ok_or_else(|| invalid("there is no such colleague"))?;
        let mut level = None;
        for (name, is) in rights.as_object().ok_or_else(|| invalid("rights are an object"))? {
            let right = RIGHTS.iter().find(|(known, _)| known == name).zip(is.as_bool());
            let ((_, needs), is) = right.ok_or_else(|| invalid("there is no such right"))?;
            level = level.max(needs.filter(|_| is));
        }
        wanted.extend(level.map(|level| (who, level)));
    }
    Ok(wanted)
}

pub(super) fn changes(
    mail: &Mail,
    folder: FolderId,
    known: &[Share],
    wanted: &BTreeMap<AccountId, Access>,
) -> Vec<Change> {
    let set = |who, access| Share::set(mail.account.owner.id, folder.0, who, access);
    let gone = known
        .iter()
        .filter(|share| !wanted.contains_key(&share.who))
        .map(|share| set(share.who, None));
    let new = wanted.iter().filter(|(who, access)| {
        !known.iter().any(|share| share.who == **who && share.access == **access)
    });
    gone.chain(new.map(|(who, access)| set(*who, Some(*access)))).collect()
}
