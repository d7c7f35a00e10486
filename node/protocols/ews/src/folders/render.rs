//! The properties of folders.

use posthouse_directory::ShareAccess;
use posthouse_items::Class;

use super::{Placeholder, permissions, tree::Node};
use crate::{
    error::Result,
    extended::{self, Subject},
    fields,
    ids::{ChangeKey, FolderRef, Opaque, VirtualFolder},
    lookup::Folder,
    session::Session,
    shape::Shape,
    xml::{Xml, m, t},
};

/// Returns the element and the `FolderClass` of a folder for items of a class.
pub(super) fn names_of(class: Class) -> (&'static str, &'static str) {
    match class {
        Class::Email => ("Folder", "IPF.Note"),
        Class::Calendar => ("CalendarFolder", "IPF.Appointment"),
        Class::Contacts => ("ContactsFolder", "IPF.Contact"),
        Class::Tasks => ("TasksFolder", "IPF.Task"),
        Class::Notes => ("Folder", "IPF.StickyNote"),
    }
}

pub(super) fn class_of(folder: &Folder) -> Class {
    match folder {
        Folder::Objects(one) => one.class(),
        _ => Placeholder::of(folder.reference().key).map_or(Class::Email, |one| one.class),
    }
}

/// Returns the element of a folder with the properties of a shape.
pub(super) async fn render(session: &Session, node: &Node, shape: &Shape) -> Result<Xml> {
    Ok(fields::arrange(describe(session, node, shape).await?, shape))
}

/// Returns `Folders` with only the id of a folder that has been written.
pub(super) fn written(folder: &Folder) -> Vec<Xml> {
    vec![m("Folders").with(t(names_of(class_of(folder)).0).with(folder.id("FolderId")))]
}

/// Returns the element of a folder before [`fields::arrange`]. The shape selects only the
/// permissions, the subclass and the extended properties.
pub(crate) async fn describe(session: &Session, node: &Node, shape: &Shape) -> Result<Xml> {
    let (folder, class) = (&node.folder, class_of(&node.folder));
    let (total, unread) = match folder {
        Folder::Mail(one) => (one.folder.exists, one.folder.unseen),
        Folder::Objects(one) => (one.view.folder.exists, 0),
        Folder::Virtual(..) => (0, 0),
    };
    // The change key is constant, so that a change of a folder does not change its children.
    let parent = node.parent.map(|key| {
        let id = FolderRef { key, ..folder.reference() }.encode();
        t("ParentFolderId").attribute("Id", id).attribute("ChangeKey", ChangeKey(0).encode())
    });
    // Requests can name `archive`, but the schema does not have it.
    let distinguished = node.distinguished.filter(|name| *name != "archive");
    let has_unread_count = !matches!(class, Class::Calendar | Class::Contacts);
    let sources = extended::with_sources(shape);
    let wants_permissions = sources.wants("PermissionSet");
    let subclass = match sources.wants("FolderClass") {
        true => extended::folder_subclass(session, folder).await?,
        false => None,
    };
    let (name, folder_class) = names_of(class);
    let folder_class = Placeholder::of(node.key()).map_or(folder_class, |one| one.folder_class);
    let element = t(name)
        .with(folder.id("FolderId"))
        .with_all(parent)
        .with(t("FolderClass").text(subclass.as_deref().unwrap_or(folder_class)))
        .with(t("DisplayName").text(&node.name))
        .with(t("TotalCount").text(total))
        .with(t("ChildFolderCount").text(node.children.len()))
        .with(effective_rights(folder))
        .with_all(distinguished.map(|name| t("DistinguishedFolderId").text(name)))
        .with_all(wants_permissions.then(|| permissions::render(session, folder)))
        .with_all(has_unread_count.then(|| t("UnreadCount").text(unread)));
    let extended = extended::render(session, Subject::Folder(folder), &element, shape).await?;
    Ok(element.with_all(extended))
}

fn effective_rights(folder: &Folder) -> Xml {
    let access = permissions::access(folder);
    let may_manage = access == ShareAccess::Own;
    let may_write = match folder {
        Folder::Objects(one) => one.view.allows(ShareAccess::Write),
        _ => access >= ShareAccess::Write,
    };
    let (holds_items, may_nest, may_delete, sees_private) = match folder {
        Folder::Mail(one) => (true, may_manage, may_manage, one.view.sees_private()),
        Folder::Objects(one) => {
            let is_own = one.view.access.is_none();
            (true, is_own, is_own, one.view.sees_private)
        }
        Folder::Virtual(_, which) => {
            (false, may_manage && *which == VirtualFolder::MessageRoot, false, may_manage)
        }
    };
    let rights = [
        ("CreateAssociated", may_write),
        ("CreateContents", may_write && holds_items),
        ("CreateHierarchy", may_nest),
        ("Delete", may_delete),
        ("Modify", may_manage),
        ("Read", true),
        ("ViewPrivateItems", sees_private),
    ];
    t("EffectiveRights").with_all(rights.map(|(name, is_granted)| t(name).text(is_granted)))
}
