//! Creates, renames, moves, empties and deletes folders, in own and shared mailboxes. For mail
//! folders, a parent of `None` is the top level of the mailbox or of the public folders.

use posthouse_calendar::{
    FolderActor, NewFolder, NotifyScope,
    property::{self, PropertyName},
};
use posthouse_mailbox::{MailboxView, NewFolder as NewMailFolder, ancestors};
use posthouse_mime::fold_case;
use posthouse_store::{Folder, FolderId, FolderUse, PUBLIC_FOLDERS, Property};

use crate::{Class, ItemError, ItemSession, MailFolder, ObjectFolder, Result, mail};

const MAX_NAME_CHARS: usize = 256;
/// The folders that clients expect and that a user can delete or may never have had.
pub const DEFAULT_FOLDERS: [(FolderUse, &str); 4] = [
    (FolderUse::Drafts, "Drafts"),
    (FolderUse::Trash, "Trash"),
    (FolderUse::Sent, "Sent"),
    (FolderUse::Notes, "Notes"),
];
/// The folders that are created again only when a client asks for them.
const ON_DEMAND_FOLDERS: [(FolderUse, &str); 2] =
    [(FolderUse::Junk, "Junk"), (FolderUse::Archive, "Archive")];
/// Marks an object folder that a client has placed beside the default folder of its class.
const TOP_LEVEL: PropertyName = ("urn:posthouse:exchange", "top-level");

/// Returns the special use of a folder. If no folder has a use that clients expect, the folder with
/// its usual name stands in, because no other folder can be created under that name.
pub fn use_of(one: &MailFolder, all: &[MailFolder]) -> FolderUse {
    let is_vacant = |purpose: FolderUse| {
        purpose.is_mail() && all.iter().all(|other| other.folder.purpose != purpose)
    };
    match DEFAULT_FOLDERS
        .iter()
        .chain(&ON_DEMAND_FOLDERS)
        .find(|(purpose, name)| one.folder.name == *name && is_vacant(*purpose))
    {
        Some((purpose, _)) if one.folder.purpose == FolderUse::None => *purpose,
        _ => one.folder.purpose,
    }
}

/// Creates one of the [`DEFAULT_FOLDERS`], Junk or Archive in the user's own mailbox.
pub async fn create_default(session: &ItemSession, purpose: FolderUse) -> Result<()> {
    let row = DEFAULT_FOLDERS.into_iter().chain(ON_DEMAND_FOLDERS).find(|(one, _)| *one == purpose);
    let (_, name) = row.ok_or(ItemError::NoSuchFolder)?;
    if !purpose.is_mail() {
        return create_default_objects(session, purpose, name).await;
    }
    let view = MailboxView::for_owner(session.account().clone());
    let new = NewMailFolder { purpose, ..NewMailFolder::default() };
    session.mail_writer(&view).add_folder(name, new).await?;
    Ok(())
}

/// Checks the display name of a folder.
pub fn check_name(name: &str, class: Class) -> Result<()> {
    let has_separator = class == Class::Email && name.contains('/');
    let is_valid =
        !name.trim().is_empty() && name.chars().count() <= MAX_NAME_CHARS && !has_separator;
    is_valid.then_some(()).ok_or(ItemError::Malformed)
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

    /// Refuses a full name that a folder other than `except` has in any case. The store, like IMAP,
    /// tells such names apart, but Exchange clients do not.
    fn check_free(&self, name: &str, except: Option<FolderId>) -> Result<()> {
        let name = fold_case(name);
        // A hidden folder is left to the store, so that its name cannot be guessed here.
        let is_twin = |one: &Folder| {
            Some(one.id) != except
                && fold_case(&one.name) == name
                && self.view.folder_access(one).is_some()
        };
        if self.all.iter().any(is_twin) { Err(ItemError::FolderExists) } else { Ok(()) }
    }

    async fn rename(&self, session: &ItemSession, folder: &MailFolder, to: &str) -> Result<()> {
        if self.current(folder)?.name != to {
            self.check_free(to, Some(folder.folder.id))?;
            session.mail_writer(self.view).move_folder(folder.folder.id, to).await?;
        }
        Ok(())
    }
}

/// Checks that no mail folder below `parent` has this name in any case. [`create_mail`] does not,
/// because a copy of a tree must have all of its folders.
pub async fn check_mail_name_free(
    session: &ItemSession,
    view: &MailboxView,
    parent: Option<&MailFolder>,
    name: &str,
) -> Result<()> {
    let tree = Tree::read(session, view).await?;
    tree.check_free(&tree.full_name(parent, name)?, None)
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
    let name = tree.full_name(parent, name)?;
    Ok(session.mail_writer(view).add_folder(&name, NewMailFolder::default()).await?.folder.id)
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

/// Deletes a mail folder with its subfolders.
pub async fn delete_mail(session: &ItemSession, folder: &MailFolder) -> Result<()> {
    Ok(session.mail_writer(&folder.view).delete_tree(folder.folder.id).await?)
}

/// Deletes the messages of a folder as [`mail::delete`] does. Subfolders never go to Trash.
pub async fn empty_mail(
    session: &ItemSession,
    folder: &MailFolder,
    with_subfolders: bool,
    as_moves: bool,
) -> Result<()> {
    folder.check_writable()?;
    if with_subfolders {
        session.mail_writer(&folder.view).delete_subfolders(folder.folder.id).await?;
    }
    mail::delete(session, folder, &mail::all_uids(session, folder).await?, as_moves).await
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

/// Returns the folder below which Exchange clients expect an object folder: the default one of its
/// class, if the user sees that. The store itself does not nest object folders.
pub fn parent_of<'a>(one: &ObjectFolder, all: &'a [ObjectFolder]) -> Option<&'a ObjectFolder> {
    if one.view.is_default || property::text(&one.view.folder, TOP_LEVEL).is_some() {
        return None;
    }
    all.iter().find(|other| other.view.is_default && other.class() == one.class())
}

/// Places an object folder at the top level, or else below the default folder of its class.
pub async fn place_objects(
    session: &ItemSession,
    folder: &ObjectFolder,
    is_top_level: bool,
) -> Result<()> {
    let value = is_top_level.then(|| property::to_xml(TOP_LEVEL, "true"));
    let properties = vec![Property { viewer: None, name: property::key(TOP_LEVEL), value }];
    Ok(session.service.calendar.update_folder(&folder.view, properties).await?)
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
