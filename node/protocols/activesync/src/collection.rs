//! The folders that a device can address, and the ids of folders and items.
//!
//! An own folder is identified by its number, and a shared folder by its number and a tag for its
//! owner. An item is identified by its folder and its UID or object id. Ids survive renaming and
//! are never reused.

use std::{collections::HashMap, time::Duration};

use posthouse_calendar::CollectionView;
use posthouse_directory::{AccountId, MailboxAccess, ShareAccess};
use posthouse_mailbox::MailboxView;
use posthouse_store::{
    Folder, FolderId, FolderUse, Item, ItemParts, MailboxId, ModSeq, Object, ObjectId, ObjectKind,
    ObjectSelector, Request, Response, Uid, UidSet,
};

use crate::{
    ActiveSync,
    error::{Error, Result},
    session::Session,
};

/// How long a request waits for another account's store that has just been unreachable.
const UNREACHABLE_STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// The id of the Outbox, which Android requires. It is always empty.
pub(crate) const OUTBOX: &str = "outbox";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Email,
    Calendar,
    Contacts,
    Tasks,
    Notes,
}

impl Class {
    pub(crate) fn of(purpose: FolderUse) -> Self {
        match purpose {
            FolderUse::Calendar => Self::Calendar,
            FolderUse::Contacts => Self::Contacts,
            FolderUse::Tasks => Self::Tasks,
            FolderUse::Notes => Self::Notes,
            _ => Self::Email,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Email => "Email",
            Self::Calendar => "Calendar",
            Self::Contacts => "Contacts",
            Self::Tasks => "Tasks",
            Self::Notes => "Notes",
        }
    }

    /// Returns whether objects of this kind are items of the class. Contact groups belong to none.
    pub(crate) fn includes(self, kind: ObjectKind) -> bool {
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
pub(crate) struct MailFolder {
    pub(crate) id: String,
    pub(crate) view: MailboxView,
    pub(crate) folder: Folder,
    pub(crate) access: ShareAccess,
}

impl MailFolder {
    /// Returns `None` if the folder is hidden from the user.
    pub(crate) fn new(view: &MailboxView, folder: Folder) -> Option<Self> {
        let id = collection_id(folder.id, (!view.is_own()).then_some(view.owner.id));
        Some(Self { id, access: view.folder_access(&folder)?, view: view.clone(), folder })
    }

    pub(crate) fn mailbox(&self) -> MailboxId {
        self.view.mailbox()
    }

    pub(crate) fn server_id(&self, uid: Uid) -> String {
        format!("{}:{uid}", self.id)
    }

    /// Returns the UID in the id of one of this folder's items.
    pub(crate) fn uid(&self, server_id: &str) -> Result<Uid> {
        item_number(&self.id, server_id)
    }

    pub(crate) fn check_writable(&self) -> Result<()> {
        (self.access >= ShareAccess::Write).then_some(()).ok_or(Error::Denied)
    }

    /// Returns those of up to [`Request::MAX_ITEMS`] items that exist, in ascending order and
    /// without their structure.
    pub(crate) async fn items(&self, session: &Session, uids: UidSet) -> Result<Vec<Item>> {
        let (mailbox, folder, parts) = (self.mailbox(), self.folder.id, ItemParts::default());
        match session
            .request(Request::Items { mailbox, folder, uids, parts, changed_since: 0 })
            .await?
        {
            Response::Items { items, .. } => Ok(items),
            _ => Err(Error::unexpected_response()),
        }
    }

    pub(crate) async fn item(&self, session: &Session, uid: Uid) -> Result<Item> {
        self.items(session, UidSet::from_uids([uid])).await?.pop().ok_or(Error::NoSuchItem)
    }
}

/// A calendar, address book, task list or notebook that the user may read.
#[derive(Clone)]
pub(crate) struct ObjectFolder {
    pub(crate) id: String,
    pub(crate) view: CollectionView,
}

impl ObjectFolder {
    fn new(view: CollectionView) -> Self {
        Self { id: collection_id(view.folder.id, view.access.map(|_| view.owner)), view }
    }

    pub(crate) fn class(&self) -> Class {
        Class::of(self.view.folder.purpose)
    }

    pub(crate) fn server_id(&self, object: ObjectId) -> String {
        format!("{}:{}", self.id, object.0)
    }

    pub(crate) fn object_id(&self, server_id: &str) -> Result<ObjectId> {
        item_number(&self.id, server_id).map(ObjectId)
    }

    pub(crate) fn check_writable(&self) -> Result<()> {
        self.view.allows(ShareAccess::Write).then_some(()).ok_or(Error::Denied)
    }

    /// Returns the selected objects that are visible and of the folder's class.
    pub(crate) async fn objects(
        &self,
        session: &Session,
        selector: ObjectSelector,
        with_content: bool,
    ) -> Result<Vec<Object>> {
        let (mut all, mut after) = (Vec::new(), Some(String::new()));
        while let Some(from) = after {
            let (batch, which);
            which = (selector.clone(), with_content);
            (batch, after) = session.server.calendar.fetch_batch(&self.view, which, from).await?;
            all.extend(batch.into_iter().filter(|one| self.class().includes(one.row.facts.kind)));
        }
        Ok(all)
    }

    /// Returns an object with its unredacted content.
    pub(crate) async fn object(&self, session: &Session, id: ObjectId) -> Result<Object> {
        self.objects(session, ObjectSelector::Ids(vec![id]), true)
            .await?
            .pop()
            .ok_or(Error::NoSuchItem)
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
    pub(crate) fn id(&self) -> &str {
        match self {
            Self::Mail(MailFolder { id, .. })
            | Self::Objects(ObjectFolder { id, .. })
            | Self::Empty(id) => id,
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
            Self::Mail(one) => Some((one.mailbox(), one.folder.id, one.folder.highest_modseq)),
            Self::Objects(ObjectFolder { view, .. }) => {
                Some((view.mailbox(), view.folder.id, view.folder.modseq))
            }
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
    /// Returns the visible mail folders of a mailbox, sorted by name.
    pub(crate) async fn mail_folders(&self, view: &MailboxView) -> Result<Vec<MailFolder>> {
        if !view.has_mail() {
            return Ok(Vec::new());
        }
        let all = view.all_folders(&self.server.stores).await?.into_iter();
        Ok(all.filter_map(|folder| MailFolder::new(view, folder)).collect())
    }

    pub(crate) async fn own_mail_folders(&self) -> Result<Vec<MailFolder>> {
        self.mail_folders(&MailboxView::for_owner(self.account().clone())).await
    }

    pub(crate) async fn own_object_folders(&self) -> Result<Vec<ObjectFolder>> {
        let (owner, mailbox) = (self.account().id, MailboxId(self.account().id.0));
        let all = self.server.stores.object_folders(mailbox, Some(mailbox)).await??;
        Ok(all
            .iter()
            .map(|one| ObjectFolder::new(CollectionView::for_owner(owner, one, &all)))
            .collect())
    }

    /// Returns the visible calendars and other object folders of another account.
    pub(crate) async fn shared_object_folders(
        &self,
        access: &MailboxAccess,
    ) -> Result<Vec<ObjectFolder>> {
        let (service, viewer) = (&self.server.calendar, self.account());
        let Some(owner) = self.server.directory.account(access.owner) else {
            return Ok(Vec::new());
        };
        let all = service.shared_folders(&owner, viewer).await?;
        let views =
            all.iter().filter_map(|one| service.mount_view(viewer, (&owner, access), one, &all));
        Ok(views.map(ObjectFolder::new).collect())
    }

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
        let by_id = |one: Collection| (one.id().to_owned(), one);
        let mut all: HashMap<_, _> = mail.chain([Collection::Empty(empty)]).map(by_id).collect();
        if !ids.iter().all(|id| all.contains_key(*id)) {
            let objects = match &view.shared_access {
                None => self.own_object_folders().await?,
                Some(access) => self.shared_object_folders(access).await?,
            };
            all.extend(objects.into_iter().map(Collection::Objects).map(by_id));
        }
        Ok(all)
    }

    /// Reads from another account's mailbox, without letting a store that is down delay the user's
    /// own mail for long.
    pub(crate) async fn in_shared_mailbox<T>(
        &self,
        view: &MailboxView,
        read: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let ActiveSync { stores, env, .. } = &*self.server;
        let is_down = !stores.is_reachable(stores.store_of(view.mailbox()));
        tokio::select! {
            result = read => result,
            () = env.clock.sleep(UNREACHABLE_STORE_TIMEOUT), if is_down => {
                Err(Error::Unavailable("the store of a shared folder is unreachable".into()))
            }
        }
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
