//! The folders that a device can address, and the ids of folders and items.
//!
//! An own folder is identified by its number, and a shared folder by its number and a tag for its
//! owner. An item is identified by its folder and its UID or object id. Ids survive renaming and
//! are never reused.

use std::collections::HashMap;

use posthouse_directory::AccountId;
pub(crate) use posthouse_items::{Class, MailFolder, ObjectFolder};
use posthouse_mailbox::MailboxView;
use posthouse_store::{FolderId, MailboxId, ModSeq, ObjectId, Uid};

use crate::{
    error::{Error, Result},
    session::Session,
};

/// The id of the Outbox, which Android requires. It is always empty.
pub(crate) const OUTBOX: &str = "outbox";

pub(crate) fn class_name(class: Class) -> &'static str {
    match class {
        Class::Email => "Email",
        Class::Calendar => "Calendar",
        Class::Contacts => "Contacts",
        Class::Tasks => "Tasks",
        Class::Notes => "Notes",
    }
}

/// The ids of a mail folder and its messages.
pub(crate) trait MailIds {
    fn id(&self) -> String;

    fn server_id(&self, uid: Uid) -> String {
        format!("{}:{uid}", self.id())
    }

    /// Returns the UID in the id of one of this folder's items. For an edited draft, it is that of
    /// the first version; see [`MailFolder::item_by_id`].
    fn uid(&self, server_id: &str) -> Result<Uid> {
        item_number(&self.id(), server_id)
    }
}

impl MailIds for MailFolder {
    fn id(&self) -> String {
        collection_id(self.folder.id, (!self.view.is_own()).then_some(self.view.owner.id))
    }
}

/// The ids of an object folder and its objects.
pub(crate) trait ObjectIds {
    fn id(&self) -> String;

    fn server_id(&self, object: ObjectId) -> String {
        format!("{}:{}", self.id(), object.0)
    }

    fn object_id(&self, server_id: &str) -> Result<ObjectId> {
        item_number(&self.id(), server_id).map(ObjectId)
    }
}

impl ObjectIds for ObjectFolder {
    fn id(&self) -> String {
        collection_id(self.view.folder.id, self.view.access.map(|_| self.view.owner))
    }
}

#[derive(Clone)]
pub(crate) enum Collection {
    Mail(MailFolder),
    Objects(ObjectFolder),
    /// A folder that exists only in the hierarchy, with its id.
    Empty(String),
}

impl Collection {
    pub(crate) fn id(&self) -> String {
        match self {
            Self::Mail(folder) => folder.id(),
            Self::Objects(folder) => folder.id(),
            Self::Empty(id) => id.clone(),
        }
    }

    pub(crate) fn class(&self) -> Class {
        match self {
            Self::Objects(folder) => folder.class(),
            _ => Class::Email,
        }
    }

    /// Returns the mailbox, the folder and the modseq of its last change.
    pub(crate) fn state(&self) -> Option<(MailboxId, FolderId, ModSeq)> {
        match self {
            Self::Mail(folder) => Some(folder.state()),
            Self::Objects(folder) => Some(folder.state()),
            Self::Empty(_) => None,
        }
    }
}

/// Returns the part of an id that identifies another account. Account ids begin with a time, so the
/// tag is taken from the end.
pub(crate) fn owner_tag(owner: AccountId) -> String {
    format!("{:012x}", owner.0.as_u128() & 0xffff_ffff_ffff)
}

/// Returns the id of the folder that groups another account's shared folders.
pub(crate) fn owner_folder_id(owner: AccountId) -> String {
    format!("owner-{}", owner_tag(owner))
}

fn collection_id(folder: FolderId, other_owner: Option<AccountId>) -> String {
    match other_owner {
        None => folder.0.to_string(),
        Some(owner) => format!("{}-{}", folder.0, owner_tag(owner)),
    }
}

/// Returns the id of the collection that contains an item.
pub(crate) fn collection_of(server_id: &str) -> &str {
    server_id.split(':').next().unwrap_or_default()
}

fn item_number<T: std::str::FromStr>(collection: &str, server_id: &str) -> Result<T> {
    let number = server_id.strip_prefix(collection).and_then(|rest| rest.strip_prefix(':'));
    number.and_then(|number| number.parse().ok()).ok_or(Error::NoSuchItem)
}

impl Session {
    /// Looks up a folder, and checks that the user may read it.
    pub(crate) async fn collection(&self, id: &str) -> Result<Collection> {
        self.collections(&[id]).await?.pop().unwrap_or(Err(Error::NoSuchFolder))
    }

    /// Looks up a mail folder, and checks that the user may read it.
    pub(crate) async fn mail_folder(&self, id: &str) -> Result<MailFolder> {
        match self.collection(id).await? {
            Collection::Mail(folder) => Ok(folder),
            _ => Err(Error::NoSuchFolder),
        }
    }

    /// Looks up several folders, reading each mailbox once. If another account's mailbox is
    /// unavailable, only its own folders have an error.
    pub(crate) async fn collections(&self, ids: &[&str]) -> Result<Vec<Result<Collection>>> {
        let mut by_owner: HashMap<Option<&str>, Vec<&str>> = HashMap::new();
        ids.iter().for_each(|id| by_owner.entry(tag_of(id)).or_default().push(id));
        let mut found = HashMap::new();
        for (tag, ids) in by_owner {
            let all = match self.mailbox_by_tag(tag) {
                None => Ok(HashMap::new()),
                Some(view) if view.is_own() => Ok(self.collections_in(&view, &ids).await?),
                Some(view) => self.in_shared_mailbox(&view, self.collections_in(&view, &ids)).await,
            };
            found.insert(tag, all);
        }
        let collection = |id: &&str| match found.get(&tag_of(id)) {
            Some(Err(error)) => Err(error.clone()),
            Some(Ok(all)) => all.get(*id).cloned().ok_or(Error::NoSuchFolder),
            None => Err(Error::NoSuchFolder),
        };
        Ok(ids.iter().map(collection).collect())
    }

    /// Reads as many of a mailbox's folders as it takes to find `ids`.
    async fn collections_in(
        &self,
        view: &MailboxView,
        ids: &[&str],
    ) -> Result<HashMap<String, Collection>> {
        let empty = if view.is_own() { OUTBOX.to_owned() } else { owner_folder_id(view.owner.id) };
        let mail = self.mail_folders(view).await?.into_iter().map(Collection::Mail);
        let by_id = |one: Collection| (one.id(), one);
        let mut all: HashMap<_, _> = mail.chain([Collection::Empty(empty)]).map(by_id).collect();
        if !ids.iter().all(|id| all.contains_key(*id)) {
            let objects = self.object_folders(view).await?;
            all.extend(objects.into_iter().map(Collection::Objects).map(by_id));
        }
        Ok(all)
    }

    fn mailbox_by_tag(&self, tag: Option<&str>) -> Option<MailboxView> {
        let Some(tag) = tag else { return Some(MailboxView::for_owner(self.account().clone())) };
        let shared = MailboxView::all_shared(&self.server.directory, self.account().id);
        shared.into_iter().find(|view| owner_tag(view.owner.id) == tag)
    }
}

fn tag_of(collection: &str) -> Option<&str> {
    collection.split_once('-').map(|(_, tag)| tag)
}
