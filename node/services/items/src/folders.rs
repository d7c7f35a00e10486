//! Creates, renames, moves, empties and deletes folders, in own and shared mailboxes. For mail
//! folders, a parent of `None` is the top level of the mailbox or of the public folders.

use posthouse_calendar::{FolderActor, NewFolder, NotifyScope, property};
use posthouse_directory::{Actor, Change};
use posthouse_filter::rules::follow_folder_rename;
use posthouse_mailbox::{MailboxView, activity_log::ActivityLogAction, ancestors, is_descendant};
use posthouse_store::{Folder, FolderId, FolderUse, MailboxId, PUBLIC_FOLDERS, Request, Response};

use crate::{Class, ItemError, ItemSession, MailFolder, ObjectFolder, Result, mail};

const MAX_NAME_CHARS: usize = 256;
/// The folders that clients expect and that a user can delete or may never have had.
pub const DEFAULT_FOLDERS: [(FolderUse, &str); 4] = [
    (FolderUse::Drafts, "Drafts"),
    (FolderUse::Trash, "Trash"),
    (FolderUse::Sent, "Sent"),
    (FolderUse::Notes, "Notes"),
];

/// Returns the special use of a folder. If no folder has a use that clients expect, the folder with
/// its usual name stands in, because no other folder can be created under that name.
pub fn use_of(one: &MailFolder, all: &[MailFolder]) -> FolderUse {
    let is_vacant = |purpose: FolderUse| {
        purpose.is_mail() && all.iter().all(|other| other.folder.purpose != purpose)
    };
    match DEFAULT_FOLDERS
        .iter()
        .find(|(purpose, name)| one.folder.name == *name && is_vacant(*purpose))
    {
        Some((purpose, _)) if one.folder.purpose == FolderUse::None => *purpose,
        _ => one.folder.purpose,
    }
}

/// Creates one of the [`DEFAULT_FOLDERS`] in the user's own mailbox.
pub async fn create_default(session: &ItemSession, purpose: FolderUse) -> Result<()> {
    let row = DEFAULT_FOLDERS.into_iter().find(|(one, _)| *one == purpose);
    let (mailbox, (_, name)) =
        (MailboxId(session.account().id.0), row.ok_or(ItemError::NoSuchFolder)?);
    if !purpose.is_mail() {
        return create_default_objects(session, purpose, name).await;
    }
    session.request(Request::CreateFolder { mailbox, name: name.into(), purpose }).await.map(drop)
}

/// Checks the display name of a folder.
pub fn check_name(name: &str, class: Class) -> Result<()> {
    let has_separator = class == Class::Email && name.contains('/');
    let is_valid =
        !name.trim().is_empty() && name.chars().count() <= MAX_NAME_CHARS && !has_separator;
    is_valid.then_some(()).ok_or(ItemError::Malformed)
}

/// Updates shares or mail rules. The folder has already changed, so a failure is only logged.
async fn follow_in_directory(session: &ItemSession, changes: Vec<Change>) {
    let actor = Actor::Account(session.account().id);
    if !changes.is_empty()
        && let Err(error) = session.service.directory.change(actor, Change::All(changes)).await
    {
        tracing::warn!(target: "warning", user = %session.account().name, %error,
            "cannot update the shares or mail rules of a folder");
    }
}

/// The current mail folders of a mailbox, including the hidden ones. The store addresses folders by
/// name, and an earlier operation of the same request may have changed the names.
struct Tree<'a> {
    view: &'a MailboxView,
    all: Vec<Folder>,
}

impl<'a> Tree<'a> {
    async fn read(session: &ItemSession, view: &'a MailboxView) -> Result<Self> {
        Ok(Self { view, all: view.all_folders(&session.service.stores).await? })
    }

    fn current(&self, folder: &MailFolder) -> Result<&Folder> {
        self.all.iter().find(|one| one.id == folder.folder.id).ok_or(ItemError::NoSuchFolder)
    }

    /// Returns the full name of a folder below `parent`.
    fn full_name(&self, parent: Option<&MailFolder>, name: &str) -> Result<String> {
        check_name(name, Class::Email)?;
        match parent {
            Some(parent) if parent.mailbox() != self.view.mailbox() => {
                Err(ItemError::InvalidParent)
            }
            Some(parent) => Ok(format!("{}/{name}", self.current(parent)?.name)),
            None if self.view.owner.is_public() => Ok(format!("{PUBLIC_FOLDERS}/{name}")),
            None => Ok(name.to_owned()),
        }
    }

    /// Checks that the user may create a folder with this full name.
    fn check_creatable(&self, name: &str) -> Result<()> {
        let parent = ancestors(name).find_map(|name| self.all.iter().find(|one| one.name == name));
        let is_allowed = self.view.has_mail()
            && self.view.may_create_in(parent)
            && !self.view.is_activity_log_folder(name);
        is_allowed.then_some(()).ok_or(ItemError::Denied)
    }

    async fn rename(&self, session: &ItemSession, folder: &MailFolder, to: &str) -> Result<()> {
        let current = self.current(folder)?;
        let from = &current.name;
        if is_descendant(to, from) {
            return Err(ItemError::InvalidParent);
        }
        if from == to {
            return Ok(());
        }
        if current.purpose == FolderUse::Inbox || !self.view.may_rename(current, &self.all) {
            return Err(ItemError::Denied);
        }
        self.check_creatable(to)?;
        let mailbox = self.view.mailbox();
        session
            .request(Request::RenameFolder { mailbox, from: from.clone(), to: to.into() })
            .await?;
        let rules = follow_folder_rename(&session.service.directory, self.view.owner.id, from, to);
        follow_in_directory(session, rules).await;
        let entry = ActivityLogAction::FolderRenamed { from, to }.entry();
        mail::record_activity(session, folder, Some(entry)).await;
        Ok(())
    }
}

/// Creates a mail folder, which inherits the shares of its parent. `view` does not know these shares,
/// so the caller needs a new view to read the folder.
pub async fn create_mail(
    session: &ItemSession,
    view: &MailboxView,
    parent: Option<&MailFolder>,
    name: &str,
) -> Result<FolderId> {
    let tree = Tree::read(session, view).await?;
    let (mailbox, name) = (view.mailbox(), tree.full_name(parent, name)?);
    tree.check_creatable(&name)?;
    let request = Request::CreateFolder { mailbox, name: name.clone(), purpose: FolderUse::None };
    let Response::Folder(folder) = session.request(request).await? else {
        return Err(ItemError::unexpected_response());
    };
    let parent = parent.map(|parent| parent.folder.id.0);
    let shares = session.service.directory.initial_shares(&view.owner, parent, folder.id.0);
    follow_in_directory(session, shares).await;
    // Other users subscribe to a shared folder by default.
    if view.is_own() {
        session.request(Request::Subscribe { mailbox, name, subscribed: true }).await?;
    }
    Ok(folder.id)
}

/// Renames a mail folder below its current parent, which may be hidden from the user.
pub async fn rename_mail(session: &ItemSession, folder: &MailFolder, name: &str) -> Result<()> {
    check_name(name, Class::Email)?;
    let tree = Tree::read(session, &folder.view).await?;
    let parent = ancestors(&tree.current(folder)?.name).next();
    let to = parent.map_or_else(|| name.to_owned(), |parent| format!("{parent}/{name}"));
    tree.rename(session, folder, &to).await
}

/// Gives a mail folder a parent in the same mailbox, and a name.
pub async fn move_mail(
    session: &ItemSession,
    folder: &MailFolder,
    parent: Option<&MailFolder>,
    name: &str,
) -> Result<()> {
    let tree = Tree::read(session, &folder.view).await?;
    tree.rename(session, folder, &tree.full_name(parent, name)?).await
}

/// Deletes a mail folder with its subfolders, the deepest first.
pub async fn delete_mail(session: &ItemSession, folder: &MailFolder) -> Result<()> {
    use FolderUse::{Drafts, Inbox, Sent, Trash};
    let tree = Tree::read(session, &folder.view).await?;
    let top = tree.current(folder)?.clone();
    let Tree { view, mut all } = tree;
    all.retain(|one| one.id == top.id || is_descendant(&one.name, &top.name));
    let is_protected = |one: &Folder| {
        matches!(one.purpose, Inbox | Drafts | Sent | Trash) || !view.may_manage(one)
    };
    if all.iter().any(is_protected) {
        return Err(ItemError::Denied);
    }
    all.sort_by(|one, other| other.name.cmp(&one.name));
    let mailbox = view.mailbox();
    for Folder { id, name, .. } in all {
        let entry = ActivityLogAction::FolderDeleted(&name).entry();
        session.request(Request::RemoveFolder { mailbox, name: name.clone() }).await?;
        // The store keeps the subscription of a deleted folder, as IMAP requires. There may be none.
        let _ = session.request(Request::Subscribe { mailbox, name, subscribed: false }).await;
        follow_in_directory(session, session.service.directory.unshare(view.owner.id, id.0)).await;
        mail::record_activity(session, folder, Some(entry)).await;
    }
    Ok(())
}

/// Deletes the messages of a folder as [`mail::delete`] does. Subfolders never go to Trash.
pub async fn empty_mail(
    session: &ItemSession,
    folder: &MailFolder,
    with_subfolders: bool,
    as_moves: bool,
) -> Result<()> {
    folder.check_writable()?;
    let mut subfolders = Vec::new();
    if with_subfolders {
        subfolders = folder.view.all_folders(&session.service.stores).await?;
        subfolders.retain(|one| is_descendant(&one.name, &folder.folder.name));
    }
    if !subfolders.iter().all(|one| folder.view.may_manage(one)) {
        return Err(ItemError::Denied);
    }
    mail::delete(session, folder, &mail::all_uids(session, folder).await?, as_moves).await?;
    // The list is sorted by name, so in reverse each folder precedes its parent.
    for subfolder in subfolders.into_iter().rev() {
        let entry = ActivityLogAction::FolderDeleted(&subfolder.name).entry();
        session
            .request(Request::RemoveFolder { mailbox: folder.mailbox(), name: subfolder.name })
            .await?;
        mail::record_activity(session, folder, Some(entry)).await;
    }
    Ok(())
}

async fn create_default_objects(
    session: &ItemSession,
    purpose: FolderUse,
    name: &str,
) -> Result<()> {
    let actor = FolderActor::user(session.account());
    let properties = vec![property::display_name(name)];
    let new = NewFolder { purpose, slug: name.to_lowercase(), properties };
    session.service.calendar.add_folder(&actor, session.account().id, new).await?;
    Ok(())
}

/// Creates a calendar, address book, task list or notebook, which only the mailbox's owner may do.
pub async fn create_objects(
    session: &ItemSession,
    view: &MailboxView,
    purpose: FolderUse,
    name: &str,
) -> Result<FolderId> {
    check_name(name, Class::of(purpose))?;
    let actor = FolderActor::user(session.account());
    let new = NewFolder::new(purpose, vec![property::display_name(name)]);
    Ok(session.service.calendar.add_folder(&actor, view.owner.id, new).await?.id)
}

/// Renames an object folder. Without full access to it, the name is only for this user.
pub async fn rename_objects(
    session: &ItemSession,
    folder: &ObjectFolder,
    name: &str,
) -> Result<()> {
    check_name(name, folder.class())?;
    let properties = vec![property::display_name(name)];
    Ok(session.service.calendar.update_folder(&folder.view, properties).await?)
}

/// Deletes an object folder other than a default one, and cancels or declines its meetings. The folder
/// of another account is only removed from the user's list.
pub async fn delete_objects(session: &ItemSession, folder: &ObjectFolder) -> Result<()> {
    let (calendar, view) = (&session.service.calendar, &folder.view);
    if view.is_default && view.access.is_none() {
        return Err(ItemError::Denied);
    }
    calendar.delete_folder(&FolderActor::user(session.account()), view, NotifyScope::All).await?;
    Ok(())
}
