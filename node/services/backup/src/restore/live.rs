//! Access to the live mailbox that a restore writes to.

use bytes::Bytes;
use posthouse_store::{
    BodyHash, Call, FolderId, FolderUse, MailboxId, ModSeq, ObjectChange, Parts, Property, Refusal,
    Request, RequestId, Response, StoreError, Stores, Uid, UidSet, Which,
};
use uuid::Uuid;

use super::{Counts, FolderKind, Halt, browse::ItemView, compare::Here};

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

pub(super) struct Live<'a> {
    stores: &'a Stores,
    pub(super) mailbox: MailboxId,
}

const RAISE: &str = "Raise its quota, or restore less or into another mailbox";

fn strange() -> Halt {
    Halt::Later("a store gave an answer of another kind".into())
}

/// Returns the path of a calendar or address book, as used by stores and restore points.
pub(super) fn object_path(kind: FolderKind, slug: &str) -> String {
    format!("/{}/{slug}", if kind == FolderKind::Contacts { "card" } else { "cal" })
}

/// Classifies a store's refusal by whether it is transient or fails the folder or the mailbox.
fn halt(refusal: Refusal) -> Halt {
    match refusal {
        Refusal::NoSuchMailbox(_) => Halt::Mailbox("there is no such mailbox now".into()),
        Refusal::OverQuota(_) => Halt::Mailbox(format!("the mailbox is full. {RAISE}")),
        refusal if refusal.is_passing() => Halt::Later(refusal.to_string()),
        refusal => Halt::Folder(refusal.to_string()),
    }
}

/// Converts a store result. Refusals that indicate that the desired state already holds, or that a
/// concurrent change took precedence, are treated as normal responses.
fn answer(answer: Result<Response, StoreError>) -> Result<Response, Halt> {
    use Refusal::{Changed, FolderExists, NotFound, SameIdent};
    match answer {
        Ok(answer @ Response::Refused(Changed | FolderExists | NotFound | SameIdent(_))) => {
            Ok(answer)
        }
        Ok(Response::Refused(refusal)) => Err(halt(refusal)),
        Ok(answer) => Ok(answer),
        Err(error @ StoreError::Damaged(_)) => Err(Halt::Folder(error.to_string())),
        Err(error) => Err(Halt::Later(error.to_string())),
    }
}

impl<'a> Live<'a> {
    pub(super) fn new(stores: &'a Stores, mailbox: Uuid) -> Self {
        Self { stores, mailbox: MailboxId(mailbox) }
    }

    pub(super) async fn ask(&self, request: Request) -> Result<Response, Halt> {
        answer(self.stores.request(request).await)
    }

    /// Sends an idempotent request, which takes effect once even if two nodes send it.
    pub(super) async fn call(&self, call: Call) -> Result<Response, Halt> {
        answer(self.stores.call(call).await)
    }

    pub(super) async fn change(&self, change: ObjectChange) -> Result<Response, Halt> {
        self.ask(Request::ChangeObjects { mailbox: self.mailbox, change }).await
    }

    /// Returns all folders except the recovery folders.
    pub(super) async fn folders(&self) -> Result<Vec<LiveFolder>, Halt> {
        let mailbox = self.mailbox;
        let (Response::Folders(mail), Response::ObjectFolders(others)) = (
            self.ask(Request::Folders { mailbox }).await?,
            self.ask(Request::ObjectFolders { mailbox, viewer: None }).await?,
        ) else {
            return Err(strange());
        };
        let mail = mail.into_iter().filter(|one| one.is_there() && one.purpose.is_mail());
        let mail = mail.map(|one| LiveFolder {
            id: one.id,
            path: one.name.clone(),
            name: one.name,
            kind: FolderKind::Mail,
            purpose: one.purpose,
            modseq: one.highest_modseq,
        });
        let others = others.iter().filter_map(|one| {
            let kind = FolderKind::of(one.purpose)?;
            let name = one.property(Property::NAME).unwrap_or(&one.slug).to_owned();
            let (id, purpose, modseq) = (one.id, one.purpose, one.modseq);
            Some(LiveFolder { id, path: object_path(kind, &one.slug), name, kind, purpose, modseq })
        });
        Ok(mail.chain(others).collect())
    }

    /// Returns the highest modseq. Any later addition or change gets a higher one.
    pub(super) async fn mark(&self) -> Result<ModSeq, Halt> {
        Ok(self.folders().await?.iter().map(|one| one.modseq).max().unwrap_or(0))
    }

    /// Returns the items of a folder in ascending UID order.
    pub(super) async fn items(&self, of: &LiveFolder) -> Result<Vec<Here>, Halt> {
        if of.kind != FolderKind::Mail {
            return self.objects(of.id).await;
        }
        let (mailbox, folder, mut all) = (self.mailbox, of.id, Vec::new());
        loop {
            let first = all.last().map_or(1, |last: &Here| last.uid + 1);
            let (uids, parts) = (UidSet(vec![(first, Uid::MAX)]), Parts::default());
            let request = Request::Items { mailbox, folder, uids, parts, changed_since: 0 };
            let Response::Items { items, more } = self.ask(request).await? else {
                return Err(strange());
            };
            all.extend(items.into_iter().map(|item| Here {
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

    async fn objects(&self, folder: FolderId) -> Result<Vec<Here>, Halt> {
        let (mailbox, mut after, mut all) = (self.mailbox, String::new(), Vec::new());
        loop {
            let request =
                Request::Objects { mailbox, folder, which: Which::All, after, content: false };
            let Response::Objects { objects, more } = self.ask(request).await? else {
                return Err(strange());
            };
            after = objects.last().map(|last| last.row.name.clone()).unwrap_or_default();
            all.extend(objects.into_iter().map(|one| Here {
                uid: one.row.uid,
                modseq: one.row.modseq,
                flags: Default::default(),
                received: one.changed,
                size: one.size,
                body: one.body,
                object: Some((one.row.name, one.row.facts.ident)),
            }));
            if !more {
                all.sort_unstable_by_key(|one| one.uid);
                return Ok(all);
            }
        }
    }

    /// Returns a body if any item in the mailbox has it.
    pub(super) async fn body(&self, body: BodyHash) -> Result<Option<Bytes>, Halt> {
        match self.ask(Request::Body { mailbox: self.mailbox, body }).await {
            Ok(Response::Body(bytes)) => Ok(Some(bytes)),
            Err(later @ Halt::Later(_)) => Err(later),
            _ => Ok(None),
        }
    }

    pub(super) async fn describe(&self, here: &Here) -> Result<ItemView, Halt> {
        let bytes = self.body(here.body).await?.unwrap_or_default();
        let (from, subject) = crate::run::label::of_body(&bytes);
        Ok(ItemView { number: here.uid, from, subject, received: here.received, size: here.size })
    }

    /// Returns an error message if the incoming items would exceed the quota. Removals free no
    /// space for this purpose, because they happen only after everything has been restored.
    pub(super) async fn lacks_room(&self, coming: &Counts) -> Result<Option<String>, Halt> {
        let request = Request::Quota { mailbox: self.mailbox };
        let Response::Quota { usage, quota } = self.ask(request).await? else {
            return Err(strange());
        };
        let lack = |limit: Option<u64>, used: u64, more: u64| {
            let lack = (used + more).saturating_sub(limit?);
            (more > 0 && lack > 0).then_some(lack)
        };
        let bytes = lack(quota.bytes, usage.bytes, coming.bytes);
        let bytes = bytes.map(|bytes| format!("{} MB", bytes.div_ceil(1 << 20)));
        let items = lack(quota.items, usage.items, coming.added);
        let lack = bytes.or(items.map(|items| format!("{items} messages")));
        Ok(lack.map(|lack| format!("the mailbox lacks room for {lack}. {RAISE}")))
    }
}

/// Derives a request id for a batch that is the same on every node.
pub(super) fn request_id(job: Uuid, mailbox: MailboxId, folder: u64, portion: u32) -> RequestId {
    let mut hasher = blake3::Hasher::new();
    hasher.update(job.as_bytes()).update(mailbox.0.as_bytes());
    hasher.update(&folder.to_be_bytes()).update(&portion.to_be_bytes());
    let mut id = [0; 16];
    hasher.finalize_xof().fill(&mut id);
    RequestId(u128::from_be_bytes(id))
}
