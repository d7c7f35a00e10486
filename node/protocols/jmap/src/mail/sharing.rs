//! Maps between the rights to mail folders (RFC 8621 §2, RFC 9670) and the shares in the directory.

use std::collections::BTreeMap;

use posthouse_directory::{AccountId, Share, ShareAccess, ShareChange};
use posthouse_store::FolderId;
use serde_json::Value;

use super::MailAccount;
use crate::{
    codec::{Object, SetError},
    server::JmapAccount,
};

/// The rights, each with the access level that grants it.
const RIGHTS: [(&str, Option<ShareAccess>); 10] = [
    ("mayReadItems", Some(ShareAccess::Read)),
    ("mayAddItems", Some(ShareAccess::Write)),
    ("mayRemoveItems", Some(ShareAccess::Write)),
    ("maySetSeen", Some(ShareAccess::Write)),
    ("maySetKeywords", Some(ShareAccess::Write)),
    ("mayCreateChild", Some(ShareAccess::Own)),
    ("mayRename", Some(ShareAccess::Own)),
    ("mayDelete", Some(ShareAccess::Own)),
    ("mayShare", Some(ShareAccess::Own)),
    ("maySubmit", None),
];

pub(super) fn rights(access: ShareAccess) -> Value {
    let right = |(name, level): (&str, Option<ShareAccess>)| {
        (name.to_owned(), level.is_some_and(|level| access >= level).into())
    };
    RIGHTS.into_iter().map(right).collect::<Object>().into()
}

/// Returns the value of `shareWith` for a folder.
pub(super) fn share_with(mail: &MailAccount, folder: FolderId) -> Object {
    let shares = mail.context.directory.folder_shares(mail.account.owner.id, folder.0).into_iter();
    shares.map(|share| (JmapAccount::format_id(share.grantee), rights(share.access))).collect()
}

/// Parses `shareWith` into an access level for each sharee. A new sharee must be visible to the
/// authenticated user in the address book.
pub(super) fn parse_share_with(
    mail: &MailAccount,
    existing: &[Share],
    share_with: &Value,
) -> Result<BTreeMap<AccountId, ShareAccess>, SetError> {
    let invalid = |reason: &str| SetError::invalid_property("shareWith", reason);
    let (directory, mut requested) = (&mail.context.directory, BTreeMap::new());
    let all = match share_with {
        Value::Null => return Ok(requested),
        Value::Object(all) if all.len() <= Share::MAX => all,
        _ => {
            return Err(invalid(
                "shareWith is not an object or has too many entries: share with a group instead",
            ));
        }
    };
    for (id, rights) in all {
        let resolved = JmapAccount::parse_id(id).and_then(|sharee| {
            match existing.iter().any(|share| share.grantee == sharee) {
                true => Some(sharee),
                false => directory
                    .resolve_sharee(
                        &sharee.0.to_string(),
                        directory.sharee_scope(mail.viewer.identity.account.domain),
                    )
                    .ok(),
            }
        });
        let sharee = resolved
            .filter(|sharee| *sharee != mail.account.owner.id)
            .ok_or_else(|| invalid("the user or group does not exist"))?;
        let mut level = None;
        for (name, granted) in
            rights.as_object().ok_or_else(|| invalid("the rights must be an object"))?
        {
            let right = RIGHTS.iter().find(|(existing, _)| existing == name).zip(granted.as_bool());
            let ((_, needs), granted) = right.ok_or_else(|| invalid("unknown right"))?;
            level = level.max(needs.filter(|_| granted));
        }
        requested.extend(level.map(|level| (sharee, level)));
    }
    Ok(requested)
}

pub(super) fn share_changes(
    existing: &[Share],
    requested: &BTreeMap<AccountId, ShareAccess>,
) -> Vec<ShareChange> {
    let removed = existing
        .iter()
        .filter(|share| !requested.contains_key(&share.grantee))
        .map(|share| (share.grantee, None));
    let new = requested.iter().filter(|(sharee, access)| {
        !existing.iter().any(|share| share.grantee == **sharee && share.access == **access)
    });
    removed.chain(new.map(|(sharee, access)| (*sharee, Some(*access)))).collect()
}
