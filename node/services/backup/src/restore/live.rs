//! Access to the live mailbox that a restore writes to.

use std::collections::HashSet;

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{
    BodyHash, CallError, CallResult, DetachedStore, FolderId, FolderUse, ItemPage, ItemParts,
    MailboxClient, MailboxId, ModSeq, ObjectMetadata, ObjectSelector, Property, QuotaUsage,
    Refusal, RequestId, StoreClient, StoreError, Stores, Uid, UidSet,
};
use uuid::Uuid;

use super::{
    FolderKind, RestoreCounts, RestoreError,
    browse::SavedItemView,
    compare::{LiveItem, Whereabouts},
};

/// A folder, calendar or address book in the live mailbox.
#[derive(Clone)]
pub(super) struct LiveFolder {
    pub(super) id: FolderId,
    pub(super) path: String,
    pub(super) name: String,
    pub(super) kind: FolderKind,
    pub(super) purpose: FolderUse,
    modseq: ModSeq,
}

/// The stores that hold a mailbox.
#[derive(Clone, Copy)]
enum Backend<'a> {
    Cluster(&'a Stores),
    Detached(&'a DetachedStore),
}

pub(super) struct LiveMailbox<'a> {
    backend: Backend<'a>,
    pub(super) mailbox: MailboxId,
}

const QUOTA_HINT: &str = "Increase its quota, restore fewer items, or restore into another mailbox";

pub(super) fn unexpected_response() -> RestoreError {
    RestoreError::Transient("a store returned an unexpected response".into())
}

/// Returns the path of a calendar or address book, as used by stores and restore points.
pub(super) fn object_path(kind: FolderKind, slug: &str) -> String {
    format!("/{}/{slug}", if kind == FolderKind::Contacts { "card" } else { "cal" })
}

/// Derives a resource name from the UID of an object whose own name another object has taken.
pub(super) fn substitute_name(kind: FolderKind, ident: &str) -> String {
    let extension = if kind == FolderKind::Contacts { "vcf" } else { "ics" };
    format!("{:.32}.{extension}", blake3::hash(ident.as_bytes()).to_hex().as_str())
}

/// Converts a store's refusal to a transient error, an error for the current folder or an error for
/// the whole mailbox.
fn refusal_to_error(refusal: Refusal) -> RestoreError {
    match refusal {
        Refusal::NoSuchMailbox(_) => RestoreError::Mailbox("the mailbox no longer exists".into()),
        Refusal::OverQuota(_) => {
            RestoreError::Mailbox(format!("the mailbox is full. {QUOTA_HINT}"))
        }
        refusal if refusal.is_transient() => RestoreError::Transient(refusal.to_string()),
        refusal => RestoreError::Folder(refusal.to_string()),
    }
}

impl From<CallError> for RestoreError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => refusal_to_error(refusal),
            CallError::Failed(error @ StoreError::Damaged(_)) => Self::Folder(error.to_string()),
            CallError::Failed(error) => Self::Transient(error.to_string()),
        }
    }
}

/// Returns whether a write took effect. It is no error if the desired state already holds, or if a
/// concurrent change took precedence.
pub(super) fn was_applied<T>(result: CallResult<T>) -> Result<bool, RestoreError> {
    use Refusal::{FolderExists, NotFound, PreconditionFailed, UidConflict};
    match result {
        Ok(_) => Ok(true),
        Err(CallError::Refused(PreconditionFailed | FolderExists | NotFound | UidConflict(_))) => {
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

impl<'a> LiveMailbox<'a> {
    pub(super) fn new(stores: &'a Stores, mailbox: Uuid) -> Self {
        Self { backend: Backend::Cluster(stores), mailbox: MailboxId(mailbox) }
    }

    /// Returns read access to a mailbox in a diverged replica.
    pub(super) fn detached(store: &'a DetachedStore, mailbox: MailboxId) -> Self {
        Self { backend: Backend::Detached(store), mailbox }
    }

    pub(super) fn client(&self) -> MailboxClient<'a> {
        self.deliveries().mailbox(self.mailbox)
    }

    /// Returns a client for a write that takes effect once even if two nodes send it.
    pub(super) fn client_once(&self, id: RequestId, at: Timestamp) -> MailboxClient<'a> {
        match self.backend {
            Backend::Cluster(stores) => stores.mailbox_once(self.mailbox, id, at),
            Backend::Detached(_) => self.client(),
        }
    }

    /// Returns a client that follows the mailbox if it moves.
    pub(super) fn deliveries(&self) -> StoreClient<'a> {
        match self.backend {
            Backend::Cluster(stores) => stores.by_recipient(),
            Backend::Detached(store) => StoreClient::new(store),
        }
    }

    /// Returns a client for the store that holds the mailbox now.
    pub(super) fn store(&self) -> StoreClient<'a> {
        match self.backend {
            Backend::Cluster(stores) => stores.in_store(stores.store_of(self.mailbox)),
            Backend::Detached(store) => StoreClient::new(store),
        }
    }

    /// Returns all folders except the recovery folders.
    pub(super) async fn folders(&self) -> Result<Vec<LiveFolder>, RestoreError> {
        let mail = self.client().folders().await?;
        let others = self.client().object_folders(None).await?;
        let mail = mail.into_iter().filter(|one| one.is_present() && one.purpose.is_mail());
        let mail = mail.map(|one| LiveFolder {
            id: one.id,
            path: one.name.clone(),
            name: one.name,
            kind: FolderKind::Mail,
            purpose: one.purpose,
            modseq: one.highest_modseq,
        });
        let others = others.iter().filter_map(|one| {
            let kind = FolderKind::from_use(one.purpose)?;
            let name = one.property(Property::NAME).unwrap_or(&one.slug).to_owned();
            let (id, purpose, modseq) = (one.id, one.purpose, one.modseq);
            Some(LiveFolder { id, path: object_path(kind, &one.slug), name, kind, purpose, modseq })
        });
        Ok(mail.chain(others).collect())
    }

    /// Returns the highest modseq. Any later addition or change gets a higher one.
    pub(super) async fn watermark(&self) -> Result<ModSeq, RestoreError> {
        Ok(self.folders().await?.iter().map(|one| one.modseq).max().unwrap_or(0))
    }

    /// Returns the items of a folder in ascending UID order.
    pub(super) async fn items(
        &self,
        live_folder: &LiveFolder,
    ) -> Result<Vec<LiveItem>, RestoreError> {
        if live_folder.kind != FolderKind::Mail {
            return self.objects(live_folder.id).await;
        }
        let mut all = Vec::new();
        loop {
            let first = all.last().map_or(1, |last: &LiveItem| last.uid + 1);
            let (uids, parts) = (UidSet(vec![(first, Uid::MAX)]), ItemParts::default());
            let ItemPage { items, more } =
                self.client().items_page(live_folder.id, uids, parts, 0).await?;
            all.extend(items.into_iter().map(|item| LiveItem {
                uid: item.uid,
                modseq: item.modseq,
                flags: item.flags,
                received: item.received,
                size: item.size,
                body: item.body,
                object: None,
            }));
            if !more {
                return Ok(all);
            }
        }
    }

    pub(super) async fn whereabouts(&self) -> Result<Whereabouts, RestoreError> {
        let mut all = Whereabouts::default();
        for folder in self.folders().await? {
            all.add(folder.id, self.items(&folder).await?);
        }
        Ok(all)
    }

    async fn objects(&self, folder: FolderId) -> Result<Vec<LiveItem>, RestoreError> {
        let objects = self.client().objects(folder, ObjectSelector::All, false).await?;
        let items = objects.into_iter().map(|one| LiveItem {
            uid: one.row.uid,
            modseq: one.row.modseq,
            flags: Default::default(),
            received: one.changed,
            size: one.size,
            body: one.body,
            object: Some((one.row.name, one.row.facts.ident)),
        });
        let mut all: Vec<_> = items.collect();
        all.sort_unstable_by_key(|one| one.uid);
        Ok(all)
    }

    /// Returns the UIDs of the private events, tasks, notes and contacts in all folders.
    pub(super) async fn private_objects(&self) -> Result<HashSet<String>, RestoreError> {
        let mut uids = HashSet::new();
        for folder in self.client().object_folders(None).await? {
            let objects = self.client().objects(folder.id, ObjectSelector::All, false).await?;
            let facts = objects.into_iter().map(|one| one.row.facts);
            uids.extend(
                facts.filter(|one| one.flags & ObjectMetadata::PRIVATE != 0).map(|one| one.ident),
            );
        }
        Ok(uids)
    }

    /// Returns a body if any item in the mailbox has it.
    pub(super) async fn body(&self, body: BodyHash) -> Result<Option<Bytes>, RestoreError> {
        match self.client().body(body).await.map_err(RestoreError::from) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(transient @ RestoreError::Transient(_)) => Err(transient),
            _ => Ok(None),
        }
    }

    pub(super) async fn describe(&self, here: &LiveItem) -> Result<SavedItemView, RestoreError> {
        let bytes = self.body(here.body).await?.unwrap_or_default();
        let (from, subject) = crate::run::label::from_body(&bytes);
        Ok(SavedItemView {
            number: here.uid,
            from,
            subject,
            received: here.received,
            size: here.size,
        })
    }

    /// Returns an error message if the incoming items would exceed the quota. Removals free no
    /// space for this purpose, because they happen only after everything has been restored.
    pub(super) async fn check_quota(
        &self,
        incoming: &RestoreCounts,
    ) -> Result<Option<String>, RestoreError> {
        let QuotaUsage { usage, quota } = self.client().quota().await?;
        let shortfall = |limit: Option<u64>, used: u64, more: u64| {
            let shortfall = (used + more).saturating_sub(limit?);
            (more > 0 && shortfall > 0).then_some(shortfall)
        };
        let bytes = shortfall(quota.bytes, usage.bytes, incoming.bytes);
        let bytes = bytes.map(|bytes| format!("{} MB", bytes.div_ceil(1 << 20)));
        let items = shortfall(quota.items, usage.items, incoming.added);
        let shortfall = bytes.or(items.map(|items| format!("{items} messages")));
        Ok(shortfall.map(|shortfall| {
            format!("the mailbox would exceed its quota by {shortfall}. {QUOTA_HINT}")
        }))
    }
}

/// Derives a request id for a batch that is the same on every node.
pub(super) fn request_id(job: Uuid, mailbox: MailboxId, folder: u64, batch: u32) -> RequestId {
    let mut hasher = blake3::Hasher::new();
    hasher.update(job.as_bytes()).update(mailbox.0.as_bytes());
    hasher.update(&folder.to_be_bytes()).update(&batch.to_be_bytes());
    let mut id = [0; 16];
    hasher.finalize_xof().fill(&mut id);
    RequestId(u128::from_be_bytes(id))
}
