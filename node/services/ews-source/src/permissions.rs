//! Reads the permissions of folders as ACL entries.

use std::collections::HashMap;

use posthouse_ews_types::{
    permissions::{Access, excess, requested_access},
    xml::{Element, ElementExt, m},
};
use posthouse_import::{FolderRole, ImportProblem, SourceError, acl::AclEntry};

use crate::{
    client::EwsClient,
    folders::{Folder, folder_id},
    soap::{CallError, CallResult, shape},
};

/// The entries of a folder's ACL, and what they do not express.
#[derive(Clone, Default)]
pub(crate) struct Permissions {
    pub entries: Vec<AclEntry>,
    pub notes: Vec<ImportProblem>,
}

/// Returns the permissions of these folders by key.
pub(crate) async fn read(
    client: &mut EwsClient,
    folders: &[Folder],
) -> Result<HashMap<String, CallResult<Permissions>>, SourceError> {
    let ids: Vec<_> = folders.iter().map(|one| folder_id(&one.source.key)).collect();
    let request = |ids| {
        let shape = shape("FolderShape", "IdOnly", "folder:PermissionSet", Vec::new());
        m("GetFolder").with(shape).with(m("FolderIds").with_all(ids))
    };
    let found = client.batch(&ids, "Folders", request).await?;
    let entry = |(folder, element): (&Folder, CallResult<Element>)| {
        let permissions = element.and_then(|element| {
            let set = element.child_named("PermissionSet");
            Ok(parse(
                set.ok_or_else(|| CallError::malformed("does not have them"))?,
                folder,
                client.service_account(),
            ))
        });
        (folder.source.key.clone(), permissions)
    };
    Ok(folders.iter().zip(found).map(entry).collect())
}

/// Returns the ACL identifier for a `UserId`, or `None` for a deleted account, of which only the
/// security identifier remains.
fn identifier(user: &Element) -> Option<String> {
    let text = |name| user.text_of(name).filter(|text| !text.is_empty());
    match (text("DistinguishedUser").as_deref(), text("PrimarySmtpAddress")) {
        (Some("Default"), _) => Some("anyone".to_owned()),
        (Some(_), _) => Some("anonymous".to_owned()),
        (None, Some(address)) => Some(format!("user={address}")),
        (None, None) => {
            let name = text("DisplayName").filter(|name| !name.contains("S-1-5-"))?;
            Some(format!("group={}", name.rsplit('\\').next().unwrap_or_default()))
        }
    }
}

fn rights(access: Option<Access>) -> &'static str {
    match access {
        None => "",
        Some(Access::Busy) => AclEntry::FREE_BUSY,
        Some(Access::Read) => "lr",
        Some(Access::Write) => "lrswite",
        Some(Access::Own) => "lrswitekxa",
    }
}

pub(crate) fn parse(set: &Element, folder: &Folder, service_account: &str) -> Permissions {
    let is_main_calendar = folder.is_default && folder.source.role == FolderRole::Calendar;
    let own = format!("user={service_account}");
    let mut all = Permissions::default();
    for entry in set.list("Permissions").chain(set.list("CalendarPermissions")) {
        let identifier = entry.child_named("UserId").and_then(identifier);
        let Some(identifier) = identifier.filter(|one| !one.eq_ignore_ascii_case(&own)) else {
            continue;
        };
        let level = entry.text_of("PermissionLevel").or(entry.text_of("CalendarPermissionLevel"));
        let subject = format!("the permission for {identifier} ({})", level.unwrap_or_default());
        let mut note = |reason: &str| all.notes.push(ImportProblem::new(&subject, reason));
        let requested = requested_access(entry);
        let access = requested.clone().ok().flatten();
        let is_reduced = requested.is_err() || access.is_some_and(|it| excess(entry, it).is_some());
        match (identifier.as_str(), access) {
            ("anonymous", None) => continue,
            ("anonymous", Some(_)) => {
                note("it was skipped, because anonymous users cannot be given access");
                continue;
            }
            _ if is_reduced => {
                note("it was reduced, because no access level has exactly these rights")
            }
            ("anyone", None) if is_main_calendar => {
                note("it was skipped: the default calendar permission of this server applies");
            }
            _ => {}
        }
        // Everyone sees the free/busy times of the main calendar without a share.
        let is_implied = access.is_none() || access == Some(Access::Busy) && folder.is_default;
        if identifier != "anyone" || !is_implied {
            all.entries.push(AclEntry::new(&identifier, rights(access)));
        }
    }
    all
}
