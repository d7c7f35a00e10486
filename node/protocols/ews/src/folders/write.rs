//! CreateFolder and UpdateFolder.

use posthouse_directory::ShareAccess;
use posthouse_items::{Class, MailFolder, folders};
use posthouse_mailbox::MailboxView;
use posthouse_mime::fold_case;
use posthouse_store::{FolderId, FolderUse};

use super::{
    Tree,
    permissions::{self, Shares},
    render::{class_of, names_of, written},
    tree::Node,
};
use crate::{
    edit::Edit,
    error::{Error, Result},
    extended::{self, Subject},
    ids::{FolderKey, FolderRef, VirtualFolder},
    lookup::{self, Folder},
    response::{Responses, batch},
    session::Session,
    xml::{Element, ElementExt, Xml},
};

const STORED: &[&str] = &["DisplayName", "FolderClass", "PermissionSet"];
const NOT_STORED: &[&str] = &["PolicyTag", "ArchiveTag"];
const MAX_CLASS_BYTES: usize = 255;
const INVALID_NAME: Error = Error::of(
    "ErrorFolderSave",
    "A folder name must have 1 to 256 characters, and no slash if it is for mail.",
);
const UNSUPPORTED_CLASS: Error = Error::of(
    "ErrorInvalidFolderTypeForOperation",
    "A folder must be for mail, events, contacts, tasks or notes.",
);

/// Returns the mailbox and the parent for a mail folder that is placed in `parent`.
pub(super) fn mail_parent(parent: &Folder) -> Result<(&MailboxView, Option<&MailFolder>)> {
    match parent {
        Folder::Mail(one) => Ok((&one.view, Some(one))),
        Folder::Virtual(view, VirtualFolder::MessageRoot) => Ok((view, None)),
        _ => Err(Error::of("ErrorInvalidParentFolder", "This folder cannot contain mail folders.")),
    }
}

/// Looks up a folder that has just been written.
pub(super) async fn reread(session: &Session, id: FolderRef) -> Result<Folder> {
    session.forget_folders();
    lookup::folder_by_ref(session, id).await
}

pub(super) async fn check_mail_name_free(
    session: &Session,
    parent: &Folder,
    name: &str,
) -> Result<()> {
    let (view, parent) = mail_parent(parent)?;
    Ok(folders::check_mail_name_free(session, view, parent, name).await?)
}

/// Refuses a name that an object folder other than `except` has in any case. The store allows equal
/// names, so a repeated request would create a second folder.
async fn check_object_name_free(
    session: &Session,
    view: &MailboxView,
    purpose: FolderUse,
    name: &str,
    except: Option<FolderId>,
) -> Result<()> {
    let (all, name) = (session.object_folders(view).await?, fold_case(name));
    let mut others = all.iter().filter(|one| Some(one.view.folder.id) != except);
    match others.any(|one| one.view.folder.purpose == purpose && fold_case(one.name()) == name) {
        true => Err(posthouse_items::ItemError::FolderExists.into()),
        false => Ok(()),
    }
}

pub(super) async fn create_mail(session: &Session, parent: &Folder, name: &str) -> Result<Folder> {
    let (view, parent) = mail_parent(parent)?;
    let key = FolderKey::Mail(folders::create_mail(session, view, parent, name).await?);
    reread(session, FolderRef { owner: view.owner.id, key }).await
}

/// Creates an object folder at the top level if that is the parent, and otherwise below the default
/// folder of its class.
async fn create_objects(
    session: &Session,
    parent: &Folder,
    purpose: FolderUse,
    name: &str,
) -> Result<Folder> {
    let owner = parent.reference().owner;
    let view = session.mailbox(owner).filter(MailboxView::is_own).ok_or(Error::DENIED)?;
    check_object_name_free(session, &view, purpose, name, None).await?;
    let key = FolderKey::Objects(folders::create_objects(session, &view, purpose, name).await?);
    let created = reread(session, FolderRef { owner, key }).await?;
    let (Folder::Objects(folder), Folder::Virtual(..)) = (&created, parent) else {
        return Ok(created);
    };
    folders::place_objects(session, folder, true).await?;
    reread(session, FolderRef { owner, key }).await
}

/// Refuses the properties that a client can set in Exchange, and that would have no effect.
fn check_supported(edit: &Edit<'_>) -> Result<()> {
    edit.count_unsupported(STORED);
    match NOT_STORED.iter().find(|name| edit.value(name).is_some()) {
        Some(name) => {
            let text = format!("The server does not support {name}.");
            Err(Error::new("ErrorInvalidPropertySet", text))
        }
        None => Ok(()),
    }
}

/// Returns the use of a new folder, from its `FolderClass` or else from the name of its element.
fn requested_use(element: &str, folder_class: &str) -> Result<FolderUse> {
    use FolderUse::{Calendar, Contacts, Notes, Tasks};
    let is_match = |purpose: &FolderUse| {
        let (name, base) = names_of(Class::of(*purpose));
        let subclass = folder_class.strip_prefix(base);
        subclass.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
            || folder_class.is_empty() && element == name
    };
    let found = [FolderUse::None, Calendar, Contacts, Tasks, Notes].into_iter().find(is_match);
    let found = found.filter(|_| folder_class.len() <= MAX_CLASS_BYTES);
    found.filter(|_| element != "SearchFolder").ok_or(UNSUPPORTED_CLASS)
}

pub(crate) async fn create_folder(session: &Session, request: &Element) -> Result<Xml> {
    let parent = request.list("ParentFolderId").next().ok_or_else(|| request.invalid())?;
    let mut responses = Responses::new("CreateFolder");
    for folder in batch(request.list("Folders"))? {
        responses.add(create(session, parent, folder)).await;
    }
    Ok(responses.finish())
}

async fn create(session: &Session, parent: &Element, element: &Element) -> Result<Vec<Xml>> {
    let (parent, edit) = (lookup::folder(session, parent).await?, Edit::of_new(element)?);
    check_supported(&edit)?;
    let text = |name| edit.text(name).unwrap_or_default();
    let purpose = requested_use(element.local_name(), text("FolderClass").trim())?;
    let (name, class) = (text("DisplayName"), Class::of(purpose));
    folders::check_name(&name, class).map_err(|_| INVALID_NAME)?;
    let target = (parent.reference().owner, class);
    let parse =
        |set| permissions::parse(session, set, target, permissions::visible(session, &parent));
    let shares = edit.value("PermissionSet").map(parse).transpose()?;
    let folder = match class {
        Class::Email => {
            check_mail_name_free(session, &parent, &name).await?;
            create_mail(session, &parent, &name).await?
        }
        _ => create_objects(session, &parent, purpose, &name).await?,
    };
    extended::store(session, None, Subject::Folder(&folder), &edit).await?;
    if let Some(shares) = shares {
        permissions::store(session, &folder, &shares).await?;
    }
    Ok(written(&folder))
}

pub(crate) async fn update_folder(session: &Session, request: &Element) -> Result<Xml> {
    let mut responses = Responses::new("UpdateFolder");
    for change in batch(request.list("FolderChanges"))? {
        responses.add(update(session, change)).await;
    }
    Ok(responses.finish())
}

async fn update(session: &Session, change: &Element) -> Result<Vec<Xml>> {
    let id = change.children().find(|child| child.local_name().ends_with("FolderId"));
    let (tree, key) = Tree::containing(session, id.ok_or_else(|| change.invalid())?).await?;
    let (node, edit) = (tree.node(key)?, Edit::of_updates(change)?);
    check_supported(&edit)?;
    let old = &node.folder;
    if let Some(class) = edit.text("FolderClass")
        && Class::of(requested_use("", class.trim())?) != class_of(old)
    {
        return Err(Error::of("ErrorInvalidPropertySet", "The class of a folder cannot change."));
    }
    let is_stored_apart = !edit.extended.is_empty() || edit.field("FolderClass").is_some();
    if is_stored_apart && permissions::access(old) < ShareAccess::Write {
        return Err(Error::DENIED);
    }
    let shares = requested_shares(session, old, &edit)?;
    if let Some(name) = edit.text("DisplayName") {
        rename(session, node, &name).await?;
    }
    let new = reread(session, old.reference()).await?;
    extended::store(session, Some(Subject::Folder(old)), Subject::Folder(&new), &edit).await?;
    // The shares come last, because they can take the folder away from this user.
    if let Some(shares) = shares {
        permissions::store(session, &new, &shares).await?;
    }
    Ok(written(&new))
}

/// Returns the new shares of a folder, if the edit sets or deletes its permissions.
fn requested_shares(session: &Session, folder: &Folder, edit: &Edit<'_>) -> Result<Option<Shares>> {
    let Some(change) = edit.field("PermissionSet") else { return Ok(None) };
    if permissions::access(folder) != ShareAccess::Own {
        return Err(Error::DENIED);
    }
    let Some(set) = change.value else { return Ok(Some(Shares::new())) };
    let target = (folder.reference().owner, class_of(folder));
    let shares = permissions::parse(session, set, target, permissions::shares(session, folder))?;
    if matches!(folder, Folder::Virtual(..)) && !shares.is_empty() {
        return Err(permissions::NOT_SHAREABLE);
    }
    Ok(Some(shares))
}

async fn rename(session: &Session, node: &Node, name: &str) -> Result<()> {
    if name == node.name {
        return Ok(());
    }
    folders::check_name(name, class_of(&node.folder)).map_err(|_| INVALID_NAME)?;
    match &node.folder {
        Folder::Mail(folder) => Ok(folders::rename_mail(session, folder, name).await?),
        Folder::Objects(folder) => {
            let view = session.mailbox(node.folder.reference().owner).ok_or(Error::DENIED)?;
            let (purpose, id) = (folder.view.folder.purpose, folder.view.folder.id);
            check_object_name_free(session, &view, purpose, name, Some(id)).await?;
            Ok(folders::rename_objects(session, folder, name).await?)
        }
        Folder::Virtual(..) => Err(Error::DENIED),
    }
}
