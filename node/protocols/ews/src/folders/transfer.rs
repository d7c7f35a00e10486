//! DeleteFolder, EmptyFolder, MoveFolder and CopyFolder.

use std::collections::{HashMap, HashSet};

use posthouse_calendar::NotifyScope;
use posthouse_directory::ShareAccess;
use posthouse_items::{Class, ItemError, MailFolder, ObjectFolder, folders, mail};
use posthouse_mailbox::MailboxView;
use posthouse_mime::fold_case;
use posthouse_store::{ObjectSelector, Request};

use super::{
    Tree, permissions,
    render::written,
    tree::Node,
    write::{check_mail_name_free, create_mail, mail_parent, reread},
};
use crate::{
    edit::Edit,
    error::{Error, Result},
    extended::{self, Subject},
    ids::{FolderKey, VirtualFolder},
    lookup::{self, Folder},
    response::{Responses, batch},
    session::Session,
    xml::{Element, ElementExt, Xml, parse_bool},
};

const DELETE_DISTINGUISHED: Error =
    Error::of("ErrorDeleteDistinguishedFolder", "A default folder cannot be deleted.");
const MOVE_DISTINGUISHED: Error =
    Error::of("ErrorMoveDistinguishedFolder", "A default folder cannot be moved.");
const OTHER_MAILBOX: Error = Error::of(
    "ErrorCrossMailboxMoveCopy",
    "A folder cannot be moved to another mailbox. Copy it, and then delete the original.",
);
const ONLY_MAIL: Error = Error::of("ErrorMoveCopyFailed", "Only mail folders can be copied.");
const INVALID_PLACE: Error = Error::of(
    "ErrorMoveCopyFailed",
    "This folder must be at the top level, or in the default folder of its class.",
);
const CANNOT_EMPTY: Error = Error::of("ErrorCannotEmptyFolder", "This folder cannot be emptied.");

/// `HardDelete` and `SoftDelete` both move the content to the recoverable items.
fn moves_to_trash(request: &Element) -> bool {
    request.attribute_named("DeleteType") == Some("MoveToDeletedItems")
}

/// Returns the last segment of a folder's path.
fn base_name(folder: &MailFolder) -> &str {
    folder.folder.name.rsplit('/').next().unwrap_or_default()
}

pub(crate) async fn delete_folder(session: &Session, request: &Element) -> Result<Xml> {
    let mut responses = Responses::new("DeleteFolder");
    for id in batch(request.list("FolderIds"))? {
        let delete = async {
            let (tree, key) = Tree::containing(session, id).await?;
            let node = tree.node(key)?;
            check_deletable(tree.descendants(key).into_iter().chain([node]))?;
            delete(session, &node.folder, moves_to_trash(request)).await.map(|()| Vec::new())
        };
        responses.add(delete).await;
        session.forget_folders();
    }
    Ok(responses.finish())
}

fn check_deletable<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Result<()> {
    nodes.into_iter().try_for_each(|node| match &node.folder {
        folder if permissions::access(folder) != ShareAccess::Own => Err(Error::DENIED),
        // An IMAP client can move these two into Trash, where they must not block EmptyFolder.
        _ if matches!(node.distinguished, Some("archive" | "junkemail")) => Ok(()),
        _ if node.distinguished.is_some() => Err(DELETE_DISTINGUISHED),
        // The service would only unsubscribe from the folder, and EWS would still list it.
        Folder::Objects(one) if one.view.access.is_some() => Err(Error::DENIED),
        _ => Ok(()),
    })
}

async fn delete(session: &Session, folder: &Folder, to_trash: bool) -> Result<()> {
    match folder {
        Folder::Mail(folder) if to_trash => move_to_trash(session, folder).await,
        Folder::Mail(folder) => Ok(folders::delete_mail(session, folder).await?),
        Folder::Objects(folder) => Ok(folders::delete_objects(session, folder).await?),
        Folder::Virtual(..) => Err(DELETE_DISTINGUISHED),
    }
}

/// Moves a folder below Trash, under a name that is free there. The folder is deleted instead if it
/// is already there, or if the user cannot create folders in the mailbox's Trash.
async fn move_to_trash(session: &Session, folder: &MailFolder) -> Result<()> {
    let view = &folder.view;
    let trash = match lookup::distinguished(session, MailboxView::clone(view), "deleteditems").await
    {
        Ok(Folder::Mail(trash)) => Some(trash),
        Err(error) if error.is_temporary() => return Err(error),
        _ => None,
    };
    let is_usable = |trash: &MailFolder| {
        view.may_create_in(Some(&trash.folder))
            && !view.owner.is_public()
            && !posthouse_mailbox::is_descendant(&folder.folder.name, &trash.folder.name)
    };
    let Some(trash) = trash.filter(is_usable) else {
        return Ok(folders::delete_mail(session, folder).await?);
    };
    let (all, prefix) = (session.mail_folders(view).await?, format!("{}/", trash.folder.name));
    let taken: HashSet<_> =
        all.iter().filter_map(|one| one.folder.name.strip_prefix(&prefix)).map(fold_case).collect();
    let (mut name, mut number) = (base_name(folder).to_owned(), 1);
    while taken.contains(&fold_case(&name)) {
        number += 1;
        name = format!("{} ({number})", base_name(folder));
    }
    Ok(folders::move_mail(session, folder, Some(&trash), &name).await?)
}

pub(crate) async fn empty_folder(session: &Session, request: &Element) -> Result<Xml> {
    let mut responses = Responses::new("EmptyFolder");
    for id in batch(request.list("FolderIds"))? {
        responses.add(async { empty(session, request, id).await.map(|()| Vec::new()) }).await;
        session.forget_folders();
    }
    Ok(responses.finish())
}

async fn empty(session: &Session, request: &Element, id: &Element) -> Result<()> {
    let (tree, key) = Tree::containing(session, id).await?;
    let folder = match &tree.node(key)?.folder {
        Folder::Mail(folder) => folder,
        Folder::Objects(folder) => return empty_objects(session, folder).await,
        Folder::Virtual(_, VirtualFolder::Root | VirtualFolder::MessageRoot) => {
            return Err(CANNOT_EMPTY);
        }
        Folder::Virtual(..) => return Ok(()),
    };
    folder.check_writable()?;
    let to_trash = moves_to_trash(request);
    if request.attribute_named("DeleteSubFolders").and_then(parse_bool) == Some(true) {
        check_deletable(tree.descendants(key))?;
        for child in tree.children(key) {
            delete(session, &child.folder, to_trash).await?;
            session.forget_folders();
        }
    }
    Ok(folders::empty_mail(session, folder, false, to_trash).await?)
}

async fn empty_objects(session: &Session, folder: &ObjectFolder) -> Result<()> {
    folder.check_writable()?;
    // As in Exchange, because the request does not say whether attendees are notified.
    if folder.class() == Class::Calendar {
        return Err(CANNOT_EMPTY);
    }
    let (service, view) = (&session.service.calendar, &folder.view);
    let all = folder.objects_with_groups(session, ObjectSelector::All, false).await?;
    all.iter().try_for_each(|object| view.check_modifiable(object))?;
    for object in &all {
        service.remove_object(session.account(), view, object, NotifyScope::Nobody).await?;
    }
    Ok(())
}

async fn destination(session: &Session, request: &Element) -> Result<Folder> {
    let id = request.list("ToFolderId").next().ok_or_else(|| request.invalid())?;
    lookup::folder(session, id).await.map_err(|error| match error == Error::NO_SUCH_FOLDER {
        true => Error::of("ErrorToFolderNotFound", "The destination folder does not exist."),
        false => error,
    })
}

pub(crate) async fn move_folder(session: &Session, request: &Element) -> Result<Xml> {
    let mut responses = Responses::new("MoveFolder");
    for id in batch(request.list("FolderIds"))? {
        responses.add(move_one(session, request, id)).await;
    }
    Ok(responses.finish())
}

async fn move_one(session: &Session, request: &Element, id: &Element) -> Result<Vec<Xml>> {
    let (tree, key) = Tree::containing(session, id).await?;
    let (node, to) = (tree.node(key)?, destination(session, request).await?);
    let (source, target) = (node.folder.reference(), to.reference());
    if node.distinguished.is_some() {
        return Err(MOVE_DISTINGUISHED);
    }
    if source.owner != target.owner {
        return Err(OTHER_MAILBOX);
    }
    // The lookup may have created the destination since the tree was read.
    let current = Tree::read(session, target.owner).await?;
    let to = current.node(target.key)?;
    match &node.folder {
        _ if node.parent == Some(target.key) => {}
        Folder::Mail(folder) => {
            folders::move_mail(session, folder, mail_parent(&to.folder)?.1, base_name(folder))
                .await?;
        }
        // Trash holds only mail folders. The client needs an id even so.
        Folder::Objects(folder) if to.distinguished == Some("deleteditems") => {
            check_deletable([node])?;
            folders::delete_objects(session, folder).await?;
            session.forget_folders();
            return Ok(written(&node.folder));
        }
        Folder::Objects(folder) => move_objects(session, folder, to).await?,
        Folder::Virtual(..) => return Err(MOVE_DISTINGUISHED),
    }
    Ok(written(&reread(session, source).await?))
}

async fn move_objects(session: &Session, folder: &ObjectFolder, to: &Node) -> Result<()> {
    let is_top_level = match &to.folder {
        _ if folder.view.access.is_some() => return Err(Error::DENIED),
        Folder::Virtual(_, VirtualFolder::MessageRoot) => true,
        Folder::Objects(parent) if parent.view.is_default && parent.class() == folder.class() => {
            false
        }
        _ => return Err(INVALID_PLACE),
    };
    Ok(folders::place_objects(session, folder, is_top_level).await?)
}

pub(crate) async fn copy_folder(session: &Session, request: &Element) -> Result<Xml> {
    let mut responses = Responses::new("CopyFolder");
    for id in batch(request.list("FolderIds"))? {
        responses.add(copy_subtree(session, request, id)).await;
    }
    Ok(responses.finish())
}

async fn copy_subtree(session: &Session, request: &Element, id: &Element) -> Result<Vec<Xml>> {
    let (tree, key) = Tree::containing(session, id).await?;
    let (top, to) = (tree.node(key)?, destination(session, request).await?);
    let descendants = tree.descendants(key);
    if descendants.iter().chain([&top]).any(|node| node.folder.reference() == to.reference()) {
        return Err(ItemError::InvalidParent.into());
    }
    if let Folder::Mail(source) = &top.folder {
        check_mail_name_free(session, &to, name_of_copy(top, source)).await?;
    }
    let copy = copy_one(session, top, &to).await?;
    let id = copy.reference();
    let mut copies = HashMap::<FolderKey, _>::from([(key, copy)]);
    for node in descendants {
        let parent = node.parent.and_then(|parent| copies.get(&parent));
        let copy = copy_one(session, node, parent.ok_or(Error::NO_SUCH_FOLDER)?).await?;
        copies.insert(node.key(), copy);
    }
    Ok(written(&reread(session, id).await?))
}

fn name_of_copy<'a>(node: &'a Node, source: &'a MailFolder) -> &'a str {
    if node.name.contains('/') { base_name(source) } else { &node.name }
}

/// Copies a folder with its messages. The copy has the shares of its new parent.
async fn copy_one(session: &Session, node: &Node, parent: &Folder) -> Result<Folder> {
    let Folder::Mail(source) = &node.folder else { return Err(ONLY_MAIL) };
    let copy = create_mail(session, parent, name_of_copy(node, source)).await?;
    if let Folder::Mail(target) = &copy {
        for uids in mail::all_uids(session, source).await?.chunks(Request::MAX_ITEMS) {
            mail::copy_to(session, source, uids, target).await?;
        }
    }
    let original = Some(Subject::Folder(&node.folder));
    extended::store(session, original, Subject::Folder(&copy), &Edit::default()).await?;
    Ok(copy)
}
