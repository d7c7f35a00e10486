//! Translates between the `PermissionSet` of a folder and its shares.
//!
//! A permission that no share equals is refused, unless it takes access away. It then becomes the
//! strongest share that grants no more than it does. The user `Default` stands for the owner's domain.

use std::collections::{BTreeMap, HashMap};

use posthouse_directory::{
    AccountId, Directory, Share,
    ShareAccess::{self, Busy, Own, Read, Write},
};
use posthouse_ews_types::permissions::{Access, INVALID, excess, requested_access};
use posthouse_items::Class;

use super::render::class_of;
use crate::{
    error::{Error, Result},
    ids::FolderKey,
    lookup::Folder,
    session::Session,
    xml::{Element, ElementExt, Xml, t},
};

const ANONYMOUS: Error = Error::of(INVALID, "Anonymous users cannot be given access.");
const DUPLICATE: Error = Error::of("ErrorDuplicateUserIdsSpecified", "A user is listed twice.");
pub(super) const NOT_SHAREABLE: Error = Error::of(
    INVALID,
    "This folder cannot be shared. It is visible to all users who have access to another folder.",
);

/// The access of each grantee of a folder.
pub(super) type Shares = BTreeMap<AccountId, ShareAccess>;

/// Returns the user's own access to a folder.
pub(super) fn access(folder: &Folder) -> ShareAccess {
    match folder {
        Folder::Mail(one) => one.access,
        Folder::Objects(one) => one.view.access.unwrap_or(Own),
        Folder::Virtual(view, _) if view.has_full_access() => Own,
        Folder::Virtual(..) => Read,
    }
}

/// Returns the owner and the id by which shares name a folder.
fn share_key(folder: &Folder) -> Option<(AccountId, u64)> {
    let reference = folder.reference();
    match reference.key {
        FolderKey::Mail(id) | FolderKey::Objects(id) => Some((reference.owner, id.0)),
        FolderKey::Virtual(_) => None,
    }
}

pub(super) fn shares(session: &Session, folder: &Folder) -> Shares {
    let read = |(owner, id)| shares_by_id(&session.service.directory, owner, id);
    share_key(folder).map(read).unwrap_or_default()
}

fn shares_by_id(directory: &Directory, owner: AccountId, folder: u64) -> Shares {
    let all = directory.folder_shares(owner, folder);
    all.into_iter().map(|share| (share.grantee, share.access)).collect()
}

fn domain_of(directory: &Directory, owner: AccountId) -> Option<AccountId> {
    directory.account(owner).map(|owner| Share::domain(owner.domain))
}

/// Removes and returns the shares that are shown as the user `Default`.
fn take_default(shares: &mut Shares, domain: Option<AccountId>) -> Shares {
    let grantees = domain.into_iter().chain([Share::EVERYBODY]);
    grantees.filter_map(|grantee| shares.remove_entry(&grantee)).collect()
}

/// Returns the `UserId` of a user, a group or a domain, unless it has been removed.
pub(crate) fn user_id(directory: &Directory, grantee: AccountId) -> Option<Xml> {
    let (address, account) = (directory.sharee_name(grantee)?, directory.account(grantee));
    let name = account.as_ref().map_or(&*address, |account| account.display_name_or_login());
    let names = [t("PrimarySmtpAddress").text(&address), t("DisplayName").text(name)];
    Some(t("UserId").with_all(names))
}

/// Returns a function that resolves a `UserId` to an entry of the user's address list, or to one of
/// the `known` grantees, which may be hidden from it.
pub(crate) fn resolve_user(
    session: &Session,
    known: Vec<AccountId>,
) -> impl Fn(&Element) -> Result<AccountId, String> {
    let directory = &session.service.directory;
    let named = |grantee| Some((directory.sharee_name(grantee)?.to_lowercase(), grantee));
    let known: HashMap<_, _> = known.into_iter().filter_map(named).collect();
    let scope = directory.sharee_scope(session.account().domain);
    move |id| {
        let address = id.text_of("PrimarySmtpAddress").filter(|address| !address.is_empty());
        let name = address.or_else(|| id.text_of("DisplayName")).unwrap_or_default();
        let known = known.get(&name.to_lowercase()).copied();
        let found = known.map_or_else(|| directory.resolve_sharee(&name, scope), Ok);
        found.map_err(|error| format!("The user is not valid: {error}."))
    }
}

/// Returns the shares of a folder. A user who does not manage it sees only their own access.
pub(super) fn visible(session: &Session, folder: &Folder) -> Shares {
    match access(folder) {
        Own => shares(session, folder),
        access => Shares::from([(session.account().id, access)]),
    }
}

/// Returns the `PermissionSet`.
pub(super) fn render(session: &Session, folder: &Folder) -> Xml {
    let (directory, is_calendar) =
        (&session.service.directory, class_of(folder) == Class::Calendar);
    let mut shares = visible(session, folder);
    let default = take_default(&mut shares, domain_of(directory, folder.reference().owner));
    let distinguished = |name| t("UserId").with(t("DistinguishedUser").text(name));
    let entries = [
        (distinguished("Default"), default.into_values().max()),
        (distinguished("Anonymous"), None),
    ];
    let named = |(grantee, access)| Some((user_id(directory, grantee)?, Some(access)));
    let entries = entries.into_iter().chain(shares.into_iter().filter_map(named));
    let list = t(if is_calendar { "CalendarPermissions" } else { "Permissions" });
    let permissions = entries.map(|(user, access)| permission(user, access, is_calendar));
    t("PermissionSet").with(list.with_all(permissions))
}

fn permission(user: Xml, access: Option<ShareAccess>, is_calendar: bool) -> Xml {
    let (level, read) = match access {
        Some(Own) => ("Owner", "FullDetails"),
        Some(Write) => ("Editor", "FullDetails"),
        Some(Read) => ("Reviewer", "FullDetails"),
        Some(Busy) if is_calendar => ("FreeBusyTimeOnly", "TimeOnly"),
        Some(Busy) | None => ("None", "None"),
    };
    let has = |needed| access >= Some(needed);
    let action = if has(Write) { "All" } else { "None" };
    let prefix = if is_calendar { "Calendar" } else { "" };
    t(format!("{prefix}Permission")).with_all([
        user,
        t("CanCreateItems").text(has(Write)),
        t("CanCreateSubFolders").text(has(Own)),
        t("IsFolderOwner").text(has(Own)),
        t("IsFolderVisible").text(has(Read)),
        t("IsFolderContact").text(has(Own)),
        t("EditItems").text(action),
        t("DeleteItems").text(action),
        t("ReadItems").text(read),
        t(format!("{prefix}PermissionLevel")).text(level),
    ])
}

fn share_access(level: Access) -> ShareAccess {
    match level {
        Access::Busy => Busy,
        Access::Read => Read,
        Access::Write => Write,
        Access::Own => Own,
    }
}

/// Returns the shares that a `PermissionSet` requests for a folder that now has `existing`.
pub(super) fn parse(
    session: &Session,
    set: &Element,
    (owner, class): (AccountId, Class),
    mut existing: Shares,
) -> Result<Shares> {
    let too_many = || Error::new(INVALID, format!("A folder can have {} shares.", Share::MAX));
    let entries: Vec<_> = set.list("Permissions").chain(set.list("CalendarPermissions")).collect();
    // The entries for `Default` and `Anonymous` need not become shares.
    if entries.len() > Share::MAX + 2 {
        return Err(too_many());
    }
    let domain = domain_of(&session.service.directory, owner);
    let default = take_default(&mut existing, domain);
    let resolve = resolve_user(session, existing.keys().copied().collect());
    let mut requested = Shares::new();
    for entry in entries {
        let user = entry.required("UserId")?;
        let is_applicable = |level: &_| *level != Access::Busy || class == Class::Calendar;
        let level = requested_access(entry)?;
        let Some(level) = level.filter(is_applicable) else { continue };
        let access = share_access(level);
        let grantee = match user.text_of("DistinguishedUser").as_deref() {
            // An unchanged entry keeps a share for all domains.
            Some("Default") if default.values().max() == Some(&access) => {
                requested.extend(&default);
                continue;
            }
            Some("Default") => domain.ok_or(Error::NO_SUCH_FOLDER)?,
            Some("Anonymous") => return Err(ANONYMOUS),
            _ => resolve(user).map_err(|text| Error::new("ErrorInvalidUserInfo", text))?,
        };
        // A change that takes access away is never refused.
        let current = existing.get(&grantee).or(default.get(&grantee));
        if let Some(error) = excess(entry, level).filter(|_| current <= Some(&access)) {
            return Err(Error::from(error));
        }
        // The owner always has all rights.
        if grantee != owner && requested.insert(grantee, access).is_some() {
            return Err(DUPLICATE);
        }
    }
    if requested.len() > Share::MAX { Err(too_many()) } else { Ok(requested) }
}

/// Replaces the shares of a folder.
pub(super) async fn store(session: &Session, folder: &Folder, requested: &Shares) -> Result<()> {
    let existing = shares(session, folder);
    let added = requested.keys().filter(|grantee| !existing.contains_key(grantee));
    let rights: Vec<_> = (existing.keys().chain(added))
        .filter(|grantee| existing.get(grantee) != requested.get(grantee))
        .map(|grantee| (*grantee, requested.get(grantee).copied()))
        .collect();
    if rights.is_empty() {
        return Ok(());
    }
    match folder {
        Folder::Mail(one) => {
            session.mail_writer(&one.view).change_shares(&one.folder, &rights).await?;
        }
        Folder::Objects(one) => {
            session.service.calendar.share(session.account(), &one.view, &rights).await?;
        }
        Folder::Virtual(..) => {}
    }
    session.forget_folders();
    Ok(())
}
