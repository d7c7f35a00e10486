//! Looks up folders by id and by distinguished name.

use posthouse_items::{Class, MailFolder, ObjectFolder, folders};
use posthouse_mailbox::MailboxView;
use posthouse_store::FolderUse;

use crate::{
    error::{Error, Result},
    folders::PLACEHOLDERS,
    ids::{ChangeKey, FolderKey, FolderRef, Opaque, VirtualFolder},
    session::Session,
    xml::{Element, ElementExt, Xml, t},
};

/// The distinguished names of the folders that have a special use.
const SPECIAL_USES: [(&str, FolderUse); 10] = [
    ("inbox", FolderUse::Inbox),
    ("drafts", FolderUse::Drafts),
    ("sentitems", FolderUse::Sent),
    ("deleteditems", FolderUse::Trash),
    ("junkemail", FolderUse::Junk),
    ("archive", FolderUse::Archive),
    ("calendar", FolderUse::Calendar),
    ("contacts", FolderUse::Contacts),
    ("tasks", FolderUse::Tasks),
    ("notes", FolderUse::Notes),
];

/// A folder that the user may read.
#[derive(Clone)]
pub(crate) enum Folder {
    Mail(MailFolder),
    Objects(ObjectFolder),
    Virtual(MailboxView, VirtualFolder),
}

impl Folder {
    pub(crate) fn reference(&self) -> FolderRef {
        let (owner, key) = match self {
            Self::Mail(one) => (one.view.owner.id, FolderKey::Mail(one.folder.id)),
            Self::Objects(one) => (one.view.owner, FolderKey::Objects(one.view.folder.id)),
            Self::Virtual(view, which) => (view.owner.id, FolderKey::Virtual(*which)),
        };
        FolderRef { owner, key }
    }

    /// Returns an element of the schema's `FolderIdType`.
    pub(crate) fn id(&self, name: &'static str) -> Xml {
        let modseq = match self {
            // A rename leaves the modseq unchanged.
            Self::Mail(one) => {
                let hash = blake3::hash(one.folder.name.as_bytes());
                let name = hash.as_bytes().first_chunk().copied().map_or(0, u64::from_be_bytes);
                one.folder.highest_modseq ^ name
            }
            Self::Objects(one) => one.view.folder.modseq,
            Self::Virtual(..) => 0,
        };
        let change_key = ChangeKey(modseq).encode();
        t(name).attribute("Id", self.reference().encode()).attribute("ChangeKey", change_key)
    }
}

/// Looks up a `FolderId` or a `DistinguishedFolderId`.
pub(crate) async fn folder(session: &Session, id: &Element) -> Result<Folder> {
    if id.local_name() != "DistinguishedFolderId" {
        return folder_by_ref(session, FolderRef::of(id)?).await;
    }
    let name = id.attribute_named("Id").unwrap_or_default();
    if name == "publicfoldersroot" {
        let shared = MailboxView::all_shared(&session.service.directory, session.account().id);
        let public = shared.into_iter().filter(|view| view.owner.is_public());
        let view = public.min_by_key(|view| view.owner.domain != session.account().domain);
        return Ok(Folder::Virtual(view.ok_or(Error::NO_SUCH_FOLDER)?, VirtualFolder::MessageRoot));
    }
    let view = match mailbox_address(id) {
        None => Some(session.own_mailbox()),
        Some(address) => session.account_named(&address).and_then(|owner| session.mailbox(owner)),
    };
    distinguished(session, view.ok_or(Error::NO_SUCH_FOLDER)?, name).await
}

/// Returns the address in the child `Mailbox`. The schema has two types for that, and clients
/// confuse them.
pub(crate) fn mailbox_address(parent: &Element) -> Option<String> {
    let mailbox = parent.child_named("Mailbox")?;
    let address = mailbox.text_of("EmailAddress").or_else(|| mailbox.text_of("Address"));
    address.filter(|address| !address.is_empty())
}

/// Returns the special use for which a distinguished name stands.
pub(crate) fn special_use(name: &str) -> Option<FolderUse> {
    SPECIAL_USES.iter().find(|(known, _)| *known == name).map(|(_, purpose)| *purpose)
}

/// Returns the parent of an object folder. Public folders have no default ones.
pub(crate) fn parent_of(view: &MailboxView, one: &ObjectFolder, all: &[ObjectFolder]) -> FolderKey {
    match folders::parent_of(one, all).filter(|_| !view.owner.is_public()) {
        Some(parent) => FolderKey::Objects(parent.view.folder.id),
        None => FolderKey::Virtual(VirtualFolder::MessageRoot),
    }
}

pub(crate) async fn folder_by_ref(session: &Session, id: FolderRef) -> Result<Folder> {
    let view = session.mailbox(id.owner).ok_or(Error::NO_SUCH_FOLDER)?;
    let found = match id.key {
        FolderKey::Mail(id) => {
            let all = session.mail_folders(&view).await?;
            all.iter().find(|one| one.folder.id == id).cloned().map(Folder::Mail)
        }
        FolderKey::Objects(id) => {
            let all = session.object_folders(&view).await?;
            all.iter().find(|one| one.view.folder.id == id).cloned().map(Folder::Objects)
        }
        FolderKey::Virtual(which) => Some(Folder::Virtual(view, which)),
    };
    found.ok_or(Error::NO_SUCH_FOLDER)
}

/// Looks up a folder by its distinguished name. If the user's own mailbox lacks a folder without
/// which clients do not work, it is created.
pub(crate) async fn distinguished(
    session: &Session,
    view: MailboxView,
    name: &str,
) -> Result<Folder> {
    if let Some(placeholder) = PLACEHOLDERS.iter().find(|one| one.distinguished == name) {
        return Ok(Folder::Virtual(view, placeholder.folder));
    }
    let purpose = match name {
        "root" => return Ok(Folder::Virtual(view, VirtualFolder::Root)),
        "msgfolderroot" => return Ok(Folder::Virtual(view, VirtualFolder::MessageRoot)),
        "outbox" => return Ok(Folder::Virtual(view, VirtualFolder::Outbox)),
        _ => special_use(name).ok_or(Error::NO_SUCH_FOLDER)?,
    };
    if let Some(folder) = with_use(session, &view, purpose).await? {
        return Ok(folder);
    }
    if view.is_own() {
        match folders::create_default(session, purpose).await.map_err(Error::from) {
            Err(error) if error.is_temporary() => return Err(error),
            // Another request may have created the folder at the same time.
            _ => session.forget_folders(),
        }
    }
    with_use(session, &view, purpose).await?.ok_or(Error::NO_SUCH_FOLDER)
}

/// Returns the distinguished names and the keys of the existing folders that have a special use.
/// Public folders have none.
pub(crate) async fn special_folders(
    session: &Session,
    view: &MailboxView,
) -> Result<Vec<(&'static str, FolderKey)>> {
    let mut all = Vec::new();
    for (name, purpose) in SPECIAL_USES.into_iter().filter(|_| !view.owner.is_public()) {
        let found = with_use(session, view, purpose).await?;
        all.extend(found.map(|folder| (name, folder.reference().key)));
    }
    Ok(all)
}

async fn with_use(
    session: &Session,
    view: &MailboxView,
    purpose: FolderUse,
) -> Result<Option<Folder>> {
    if purpose.is_mail() {
        let all = session.mail_folders(view).await?;
        let found = all.iter().find(|one| folders::use_of(one, &all) == purpose);
        return Ok(found.cloned().map(Folder::Mail));
    }
    let all = session.object_folders(view).await?;
    Ok(default_of(&all, Class::of(purpose)).cloned().map(Folder::Objects))
}

/// Returns the default folder of a class, or else the first one.
fn default_of(all: &[ObjectFolder], class: Class) -> Option<&ObjectFolder> {
    all.iter().filter(|one| one.class() == class).min_by_key(|one| !one.view.is_default)
}
