//! Browses and searches a restore point.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory, name};
use posthouse_store::Property;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::FolderKind;
use crate::{
    BackupError, OwnerKind, Repository, RestorePoint, Result, SavedFolder, SavedItem, SavedMailbox,
};

/// A page of the mailboxes in a restore point.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SavedMailboxPage {
    /// The time of the restore point, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub at: Timestamp,
    /// All domains that have mailboxes in the restore point.
    pub domains: Vec<String>,
    /// The mailboxes on this page.
    pub items: Vec<SavedMailboxView>,
    /// The total number of matching mailboxes.
    pub total: usize,
}

/// A mailbox in a restore point.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SavedMailboxView {
    /// The mailbox id.
    pub id: Uuid,
    /// The address at the time of the backup, or the name if there was no address.
    pub address: String,
    /// The owner's name.
    pub name: String,
    /// The domain name.
    pub domain: String,
    /// The number of messages, events and contacts.
    pub messages: u64,
    /// Their total size in bytes.
    pub bytes: u64,
    /// Whether the mailbox has been deleted. It can then be restored only into another mailbox.
    pub removed: bool,
}

/// A folder, calendar or address book in a restore point.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SavedFolderView {
    /// The path that identifies the folder in requests.
    pub path: String,
    /// The display name.
    pub name: String,
    /// The type of items in the folder.
    pub kind: FolderKind,
    /// The number of items.
    pub items: u64,
    /// Their total size in bytes.
    pub bytes: u64,
}

/// A message, event or contact.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SavedItemView {
    /// The item's number (UID) in its folder.
    pub number: u32,
    /// The sender of a message.
    pub from: String,
    /// The subject of a message, title of an event or name of a contact.
    pub subject: String,
    /// When the item was received or stored, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub received: Timestamp,
    /// The size in bytes.
    pub size: u32,
}

impl SavedItemView {
    pub(super) fn from_saved(saved: &SavedItem) -> Self {
        let (from, subject, item) = (saved.from.clone(), saved.subject.clone(), &saved.item);
        Self { number: item.uid, from, subject, received: item.received, size: item.size }
    }
}

/// An item with its folder.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SavedItemHit {
    /// The path of the folder.
    pub path: String,
    /// The display name of the folder.
    pub folder: String,
    /// The item.
    pub item: SavedItemView,
}

/// A page of items, grouped by folder, newest first.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SavedItemPage {
    /// The items on this page.
    pub items: Vec<SavedItemHit>,
    /// The total number of matching items.
    pub total: usize,
}

/// A user-visible folder in a restore point.
pub(super) struct VisibleFolder {
    pub(super) saved: SavedFolder,
    pub(super) kind: FolderKind,
    pub(super) name: String,
}

impl VisibleFolder {
    pub(super) fn path(&self) -> &str {
        &self.saved.state.folder.name
    }

    pub(super) fn count(&self) -> u64 {
        self.saved.segments.iter().map(|segment| u64::from(segment.count)).sum()
    }
}

/// Returns the user-visible folders of a mailbox, mail folders first, sorted by path so that
/// parents precede their children.
pub(super) async fn visible_folders(
    repository: &Repository,
    mailbox: &SavedMailbox,
) -> Result<Vec<VisibleFolder>> {
    let show = |saved: SavedFolder| {
        let folder = &saved.state.folder;
        let kind = FolderKind::from_use(folder.purpose).filter(|_| folder.is_present())?;
        let is_name = |one: &&Property| one.viewer.is_none() && one.name == Property::NAME;
        let named = saved.properties.iter().find(is_name).and_then(|one| one.value.as_deref());
        let name = match kind {
            FolderKind::Mail => folder.name.clone(),
            _ => named.or(folder.name.rsplit('/').next())?.chars().take(200).collect(),
        };
        Some(VisibleFolder { saved, kind, name })
    };
    let mut all: Vec<_> = repository.folders(mailbox).await?.into_iter().filter_map(show).collect();
    all.sort_by_cached_key(|one| (one.kind != FolderKind::Mail, one.path().to_owned()));
    Ok(all)
}

/// Returns all mailboxes except archive volumes, which need a separate right to read and must not
/// be modified.
pub(super) fn browsable_mailboxes(point: &RestorePoint) -> impl Iterator<Item = &SavedMailbox> {
    point
        .mailboxes
        .iter()
        .filter(|one| !matches!(one.owner.kind, OwnerKind::Archive | OwnerKind::MigrationLedger))
}

/// Returns the address of a mailbox at the time of the backup, falling back to its name or id.
pub fn mailbox_label(mailbox: &SavedMailbox) -> String {
    let names = [&mailbox.owner.address, &mailbox.owner.name];
    let name = names.into_iter().find(|name| !name.is_empty());
    name.cloned().unwrap_or_else(|| mailbox.id.0.to_string())
}

/// Looks up a browsable mailbox in a restore point.
pub fn mailbox(point: &RestorePoint, id: Uuid) -> Result<&SavedMailbox> {
    browsable_mailboxes(point)
        .find(|one| one.id.0 == id)
        .ok_or(BackupError::NotFound("mailbox in this restore point"))
}

/// Returns a predicate that tests whether every search word occurs in one of the texts, ignoring
/// case.
fn matcher(search: &str) -> impl Fn([&str; 2]) -> bool + use<> {
    let words: Vec<_> = search.split_whitespace().take(16).map(str::to_lowercase).collect();
    move |texts| {
        let text = texts.join(" ").to_lowercase();
        words.iter().all(|word| text.contains(word))
    }
}

/// Returns the mailboxes whose name, saved address or current address contains the search words,
/// sorted by saved address.
pub fn mailboxes(
    directory: &Directory,
    point: &RestorePoint,
    search: &str,
    (offset, limit): (usize, usize),
) -> SavedMailboxPage {
    let domains = browsable_mailboxes(point).map(|one| one.owner.domain.clone());
    let mut domains: Vec<_> = domains.filter(|domain| !domain.is_empty()).collect();
    domains.sort_unstable();
    domains.dedup();
    let matches = matcher(&name::search_text(search));
    let mut all: Vec<_> = browsable_mailboxes(point)
        .filter(|one| {
            let current = directory.addresses_of(AccountId(one.id.0)).into_iter().next();
            let mut addresses = current.into_iter().chain([mailbox_label(one)]);
            addresses.any(|address| matches([&address, &one.owner.name]))
        })
        .collect();
    all.sort_by_cached_key(|one| mailbox_label(one));
    let view = |one: &&SavedMailbox| SavedMailboxView {
        id: one.id.0,
        address: mailbox_label(one),
        name: one.owner.name.clone(),
        domain: one.owner.domain.clone(),
        messages: one.messages,
        bytes: one.bytes,
        removed: directory.store_of(AccountId(one.id.0)).is_none(),
    };
    let items = all.iter().skip(offset).take(limit).map(view).collect();
    SavedMailboxPage { at: point.info.at, domains, items, total: all.len() }
}

/// Returns the folders of a mailbox, mail folders first.
pub async fn folders(
    repository: &Repository,
    mailbox: &SavedMailbox,
) -> Result<Vec<SavedFolderView>> {
    let view = |one: &VisibleFolder| SavedFolderView {
        path: one.path().to_owned(),
        name: one.name.clone(),
        kind: one.kind,
        items: one.count(),
        bytes: one.saved.segments.iter().map(|segment| segment.bytes).sum(),
    };
    Ok(visible_folders(repository, mailbox).await?.iter().map(view).collect())
}

/// Returns the items of one folder, or of all folders, whose sender or subject contains the search
/// words.
pub async fn items(
    repository: &Repository,
    mailbox: &SavedMailbox,
    (path, search): (Option<&str>, &str),
    (offset, limit): (usize, usize),
) -> Result<SavedItemPage> {
    let mut folders = visible_folders(repository, mailbox).await?;
    folders.retain(|one| path.is_none_or(|path| one.path() == path));
    if folders.is_empty() && path.is_some() {
        return Err(BackupError::NotFound("folder in this restore point"));
    }
    let (matches, page) = (matcher(search), offset..offset.saturating_add(limit));
    let mut list = SavedItemPage { items: Vec::new(), total: 0 };
    for folder in &folders {
        for segment in folder.saved.segments.iter().rev() {
            let end = list.total + segment.count as usize;
            if search.trim().is_empty() && (end <= page.start || list.total >= page.end) {
                list.total = end;
                continue;
            }
            let items = repository.items(segment).await?;
            for one in items.iter().rev().filter(|one| matches([&one.from, &one.subject])) {
                if page.contains(&list.total) {
                    let (path, folder) = (folder.path().to_owned(), folder.name.clone());
                    list.items.push(SavedItemHit {
                        path,
                        folder,
                        item: SavedItemView::from_saved(one),
                    });
                }
                list.total += 1;
            }
        }
    }
    Ok(list)
}
