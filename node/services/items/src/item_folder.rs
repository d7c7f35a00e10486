//! The folders that a user may read, and the classes of their items.

use std::sync::Arc;

use posthouse_calendar::CollectionView;
use posthouse_directory::ShareAccess;
use posthouse_mailbox::MailboxView;
use posthouse_store::{
    Folder, FolderId, FolderUse, Item, ItemParts, MailboxId, ModSeq, Object, ObjectId, ObjectKind,
    ObjectSelector, Property, Uid, UidSet,
};

use crate::{ItemError, ItemSession, Result};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Email,
    Calendar,
    Contacts,
    Tasks,
    Notes,
}

impl Class {
    pub fn of(purpose: FolderUse) -> Self {
        match purpose {
            FolderUse::Calendar => Self::Calendar,
            FolderUse::Contacts => Self::Contacts,
            FolderUse::Tasks => Self::Tasks,
            FolderUse::Notes => Self::Notes,
            _ => Self::Email,
        }
    }

    /// Returns whether objects of this kind are items of the class. Contact groups belong to none.
    pub fn includes(self, kind: ObjectKind) -> bool {
        matches!(
            (self, kind),
            (Self::Calendar, ObjectKind::Event)
                | (Self::Contacts, ObjectKind::Contact)
                | (Self::Tasks, ObjectKind::Task)
                | (Self::Notes, ObjectKind::Note)
        )
    }
}

/// A mail folder that the user may read.
#[derive(Clone)]
pub struct MailFolder {
    /// The folders of a mailbox share their view, because it lists the shares of all of them.
    pub view: Arc<MailboxView>,
    pub folder: Folder,
    pub access: ShareAccess,
}

impl MailFolder {
    /// Returns `None` if the folder is hidden from the user.
    pub fn new(view: &Arc<MailboxView>, folder: Folder) -> Option<Self> {
        Some(Self { access: view.folder_access(&folder)?, view: view.clone(), folder })
    }

    pub fn mailbox(&self) -> MailboxId {
        self.view.mailbox()
    }

    /// Returns the mailbox, the folder and the modseq of its last change.
    pub fn state(&self) -> (MailboxId, FolderId, ModSeq) {
        (self.mailbox(), self.folder.id, self.folder.highest_modseq)
    }

    pub fn check_writable(&self) -> Result<()> {
        (self.access >= ShareAccess::Write).then_some(()).ok_or(ItemError::Denied)
    }

    /// Returns those of the items that exist, in ascending order and without their structure. It
    /// returns at most [`posthouse_store::Request::MAX_ITEMS`].
    pub async fn items(&self, session: &ItemSession, uids: UidSet) -> Result<Vec<Item>> {
        let client = session.store_client(self.mailbox());
        Ok(client.items_page(self.folder.id, uids, ItemParts::default(), 0).await?.items)
    }

    pub async fn item(&self, session: &ItemSession, uid: Uid) -> Result<Item> {
        self.items(session, UidSet::from_uids([uid])).await?.pop().ok_or(ItemError::NoSuchItem)
    }
}

/// A calendar, address book, task list or notebook that the user may read.
#[derive(Clone)]
pub struct ObjectFolder {
    pub view: CollectionView,
}

impl ObjectFolder {
    pub fn class(&self) -> Class {
        Class::of(self.view.folder.purpose)
    }

    /// Returns the display name.
    pub fn name(&self) -> &str {
        let folder = &self.view.folder;
        folder.property(Property::NAME).filter(|name| !name.is_empty()).unwrap_or(&folder.slug)
    }

    /// Returns the mailbox, the folder and the modseq of its last change.
    pub fn state(&self) -> (MailboxId, FolderId, ModSeq) {
        (self.view.mailbox(), self.view.folder.id, self.view.folder.modseq)
    }

    pub fn check_writable(&self) -> Result<()> {
        Ok(self.view.check_access(ShareAccess::Write)?)
    }

    /// Returns the selected objects that are visible and of the folder's class.
    pub async fn objects(
        &self,
        session: &ItemSession,
        selector: ObjectSelector,
        with_content: bool,
    ) -> Result<Vec<Object>> {
        let mut all = self.objects_with_groups(session, selector, with_content).await?;
        all.retain(|one| self.class().includes(one.row.facts.kind));
        Ok(all)
    }

    /// Like [`Self::objects`], but an address book also returns its contact groups.
    pub async fn objects_with_groups(
        &self,
        session: &ItemSession,
        selector: ObjectSelector,
        with_content: bool,
    ) -> Result<Vec<Object>> {
        let class = self.class();
        let is_item =
            |kind| class.includes(kind) || (class, kind) == (Class::Contacts, ObjectKind::Group);
        let (mut all, mut after) = (Vec::new(), Some(String::new()));
        while let Some(from) = after {
            let (batch, which);
            which = (selector.clone(), with_content);
            (batch, after) = session.service.calendar.fetch_batch(&self.view, which, from).await?;
            all.extend(batch.into_iter().filter(|one| is_item(one.row.facts.kind)));
        }
        Ok(all)
    }

    /// Returns an object with its unredacted content.
    pub async fn object(&self, session: &ItemSession, id: ObjectId) -> Result<Object> {
        self.objects(session, ObjectSelector::Ids(vec![id]), true)
            .await?
            .pop()
            .ok_or(ItemError::NoSuchItem)
    }

    /// Like [`Self::object`], but the id may also be that of a contact group.
    pub async fn object_or_group(&self, session: &ItemSession, id: ObjectId) -> Result<Object> {
        let mut found =
            self.objects_with_groups(session, ObjectSelector::Ids(vec![id]), true).await?;
        found.pop().ok_or(ItemError::NoSuchItem)
    }
}
