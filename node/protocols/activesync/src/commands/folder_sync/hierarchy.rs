//! Lists the folders that a device sees: the user's own, and below a folder for each other account
//! the shared and public folders to which the user subscribes.

use std::collections::HashMap;

use futures_util::future::join_all;
use posthouse_directory::{AccountId, Share};
use posthouse_items::{
    ItemError,
    folders::{DEFAULT_FOLDERS, create_default, use_of},
};
use posthouse_mailbox::{MailboxView, ancestors};
use posthouse_store::{FolderUse, PUBLIC_FOLDERS};

use crate::{
    collection::{Class, MailFolder, MailIds, OUTBOX, ObjectFolder, ObjectIds, owner_folder_id},
    error::Result,
    session::Session,
    wbxml::{Element, tags::folders},
};

/// The parent id of top-level folders.
pub(crate) const ROOT: &str = "0";
const PUBLIC_FOLDERS_NAME: &str = "Public Folders";

/// The `Type` of a folder (MS-ASCMD §2.2.3.186.3).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct FolderType(pub(crate) u8);

impl FolderType {
    const GENERIC: Self = Self(1);
    const OUTBOX: Self = Self(6);
    /// Each use with the type of its default folder, and the type of further folders.
    const BY_USE: [(FolderUse, u8, u8); 8] = [
        (FolderUse::Inbox, 2, 12),
        (FolderUse::Drafts, 3, 12),
        (FolderUse::Trash, 4, 12),
        (FolderUse::Sent, 5, 12),
        (FolderUse::Tasks, 7, 15),
        (FolderUse::Calendar, 8, 13),
        (FolderUse::Contacts, 9, 14),
        (FolderUse::Notes, 10, 17),
    ];

    fn new(purpose: FolderUse, is_default: bool) -> Self {
        let row = Self::BY_USE.iter().find(|(one, ..)| *one == purpose);
        Self(row.map_or(12, |(_, default, other)| if is_default { *default } else { *other }))
    }

    pub(crate) fn is_default(self) -> bool {
        (2..=10).contains(&self.0)
    }

    /// Returns the use of a folder that a client creates with this type, if it may.
    pub(crate) fn purpose(self) -> Option<FolderUse> {
        match self.0 {
            1 | 12 => Some(FolderUse::None),
            _ => Self::BY_USE
                .iter()
                .find(|(.., other)| *other == self.0)
                .map(|(purpose, ..)| *purpose),
        }
    }
}

pub(crate) struct Entry {
    pub(crate) id: String,
    pub(crate) parent: String,
    pub(crate) name: String,
    pub(crate) kind: FolderType,
}

impl Entry {
    pub(crate) fn hash(&self) -> [u8; 4] {
        let hash =
            blake3::hash(format!("{} {} {}", self.parent, self.kind.0, self.name).as_bytes());
        hash.as_bytes().first_chunk().copied().unwrap_or_default()
    }

    pub(super) fn fields(&self) -> [Element; 4] {
        [
            folders::ServerId.text(&self.id),
            folders::ParentId.text(&self.parent),
            folders::DisplayName.text(&self.name),
            folders::Type.text(self.kind.0),
        ]
    }
}

pub(crate) struct Hierarchy {
    /// The folders. A parent comes before its children.
    pub(crate) entries: Vec<Entry>,
    /// The other accounts whose folders could not be read.
    pub(super) unavailable: Vec<AccountId>,
}

pub(crate) async fn current(session: &Session) -> Result<Hierarchy> {
    let mut entries = mail_entries(&session.own_mail_folders().await?, ROOT);
    entries.push(Entry {
        id: OUTBOX.into(),
        parent: ROOT.into(),
        name: "Outbox".into(),
        kind: FolderType::OUTBOX,
    });
    entries.extend(own_object_entries(session, session.own_object_folders().await?));
    let shared = MailboxView::all_shared(&session.server.directory, session.account().id);
    let mut unavailable = Vec::new();
    for (view, result) in shared.iter().zip(
        join_all(
            shared
                .iter()
                .map(|view| session.in_shared_mailbox(view, shared_entries(session, view))),
        )
        .await,
    ) {
        match result {
            Ok(shared) => entries.extend(shared),
            Err(_) => unavailable.push(view.owner.id),
        }
    }
    Ok(Hierarchy { entries, unavailable })
}

/// Like [`current`], but first creates the default folders that are missing. Android removes an
/// account that has no Drafts folder.
pub(super) async fn with_default_folders(session: &Session) -> Result<Hierarchy> {
    let hierarchy = current(session).await?;
    let mut has_created = false;
    for (purpose, _) in DEFAULT_FOLDERS {
        let is_listed =
            hierarchy.entries.iter().any(|entry| entry.kind == FolderType::new(purpose, true));
        if is_listed || purpose == FolderUse::Notes && session.is_outlook() {
            continue;
        }
        match create_default(session, purpose).await {
            Err(error @ ItemError::Unavailable(_)) => return Err(error.into()),
            result => has_created |= result.is_ok(),
        }
    }
    if has_created { current(session).await } else { Ok(hierarchy) }
}

/// Returns the entries of a mailbox's folders. A folder whose parent is not listed appears below its
/// nearest listed ancestor, or else below `root`.
fn mail_entries(folders: &[MailFolder], root: &str) -> Vec<Entry> {
    let ids: HashMap<&str, String> =
        folders.iter().map(|one| (&*one.folder.name, one.id())).collect();
    let mut sorted: Vec<_> = folders.iter().collect();
    sorted.sort_by_key(|one| &one.folder.name);
    let entry = |one: &MailFolder| {
        let (path, purpose) = (&one.folder.name, use_of(one, folders));
        let parent =
            ancestors(path).find_map(|ancestor| Some((ancestor, ids.get(ancestor)?.as_str())));
        let hidden_root = if one.view.owner.is_public() { PUBLIC_FOLDERS } else { "" };
        let (prefix, parent) = parent.unwrap_or((hidden_root, root));
        let name = path.strip_prefix(prefix).unwrap_or(path).trim_start_matches('/');
        let name = if purpose == FolderUse::Inbox { "Inbox" } else { name };
        let is_default = one.view.is_own()
            && purpose != FolderUse::None
            && folders
                .iter()
                .all(|other| other.folder.purpose != purpose || other.folder.id >= one.folder.id);
        Entry {
            id: one.id(),
            parent: parent.into(),
            name: name.into(),
            kind: FolderType::new(purpose, is_default),
        }
    };
    sorted.into_iter().map(entry).collect()
}

/// Outlook cannot handle notes, or more than one address book.
fn suits_client(session: &Session, folder: &ObjectFolder, is_default: bool) -> bool {
    !session.is_outlook()
        || folder.class() != Class::Notes && (folder.class() != Class::Contacts || is_default)
}

fn own_object_entries(session: &Session, mut folders: Vec<ObjectFolder>) -> Vec<Entry> {
    folders.sort_by_key(|one| (!one.view.is_default, one.view.folder.id));
    let (mut entries, mut seen) = (Vec::new(), Vec::new());
    for folder in &folders {
        let purpose = folder.view.folder.purpose;
        let is_default = !seen.contains(&purpose);
        seen.extend(is_default.then_some(purpose));
        if suits_client(session, folder, is_default) {
            let (id, name) = (folder.id(), folder.name().into());
            entries.push(Entry {
                id,
                parent: ROOT.into(),
                name,
                kind: FolderType::new(purpose, is_default),
            });
        }
    }
    entries
}

async fn shared_entries(session: &Session, view: &MailboxView) -> Result<Vec<Entry>> {
    let Some(access) =
        view.shared_access.as_ref().filter(|access| access.is_subscribed(Share::ALL))
    else {
        return Ok(Vec::new());
    };
    let owner = if view.owner.is_public() {
        PUBLIC_FOLDERS_NAME
    } else {
        view.owner.display_name_or_login()
    };
    let root = owner_folder_id(view.owner.id);
    let mut mail = session.mail_folders(view).await?;
    mail.retain(|one| view.is_subscribed(&one.folder));
    let mut entries = mail_entries(&mail, &root);
    for folder in session.shared_object_folders(access).await? {
        if access.is_subscribed(folder.view.folder.id.0) && suits_client(session, &folder, false) {
            // Phones list calendars and address books without their parent.
            let name = format!("{} ({owner})", folder.name());
            let kind = FolderType::new(folder.view.folder.purpose, false);
            entries.push(Entry { id: folder.id(), parent: root.clone(), name, kind });
        }
    }
    if !entries.is_empty() {
        entries.insert(
            0,
            Entry { id: root, parent: ROOT.into(), name: owner.into(), kind: FolderType::GENERIC },
        );
    }
    Ok(entries)
}
