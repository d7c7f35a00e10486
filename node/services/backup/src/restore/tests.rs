//! Tests restores against a real store, directory and repository.
#![allow(clippy::unwrap_used)] // A test fails by panicking.

mod conflicts;
mod deleted_groups;
mod diverged;
mod faults;
mod mail;
mod objects;
mod removed;
mod settings;

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_store::{
    BodyHash, DeletedItemRetention, FlagChange, Flags, FolderChange, FolderId, FolderUse,
    MailboxId, Message, NewItem, RecoverableFilter, Request, Response, UidSet,
};

use super::*;
use crate::testing::{BackupFixture, actor};

struct RestoreFixture {
    world: BackupFixture,
    restores: RestoreService,
    anna: MailboxId,
}

/// The folder, body, flags and date of an item.
type ItemSnapshot = (String, Bytes, (u8, Vec<String>), u64);

fn new_item(subject: &str) -> NewItem {
    let text = format!("From: Ben <ben@example.net>\r\nSubject: {subject}\r\n\r\nof {subject}\r\n");
    let number = subject.bytes().map(u64::from).sum::<u64>();
    let flags = Flags { system: (number % 8) as u8, keywords: vec![format!("K{}", number % 3)] };
    NewItem {
        message: Message(text.into()),
        flags,
        received: Timestamp(1_600_000_000_123 + number),
    }
}

/// Returns the numbers of added, changed and removed items.
fn change_counts(report: &Option<RestoreReport>) -> [u64; 3] {
    let counts = report.as_ref().unwrap().counts;
    [counts.added, counts.changed, counts.removed]
}

impl RestoreFixture {
    async fn new() -> Self {
        let world = BackupFixture::new().await;
        let store = world.parts.stores.store(GroupId(1)).unwrap();
        let stores =
            Stores::single_with_retention(store, DeletedItemRetention { days: 30, on_hold: false });
        let restores =
            RestoreService::new(world.parts.directory.clone(), stores, world.plans.clone());
        Self { anna: world.user("anna").await, world, restores }
    }

    fn live(&self, mailbox: MailboxId) -> LiveMailbox<'_> {
        LiveMailbox::new(&self.restores.stores, mailbox.0)
    }

    /// Sends a request that bypasses recoverable items, so that only a restore adds any.
    async fn request(&self, request: Request) -> Response {
        self.world.parts.stores.request(request).await.unwrap()
    }

    async fn add(&self, mailbox: MailboxId, folder: &str, subjects: &[&str]) {
        let (name, purpose) = (folder.to_owned(), FolderUse::None);
        self.request(Request::ChangeFolder {
            mailbox,
            change: FolderChange::Create { name, purpose },
        })
        .await;
        let messages = subjects.iter().map(|subject| new_item(subject)).collect();
        let added =
            self.request(Request::Append { mailbox, folder: folder.into(), messages }).await;
        assert!(matches!(added, Response::Appended { .. }), "{added:?}");
    }

    async fn folder(&self, mailbox: MailboxId, path: &str) -> FolderId {
        self.live(mailbox).folders().await.unwrap().iter().find(|one| one.path == path).unwrap().id
    }

    async fn remove(&self, mailbox: MailboxId, path: &str, uids: (u32, u32)) {
        let (folder, uids) = (self.folder(mailbox, path).await, UidSet(vec![uids]));
        self.request(Request::Remove { mailbox, folder, uids }).await;
    }

    async fn flag(&self, path: &str, uid: u32) {
        let (mailbox, folder) = (self.anna, self.folder(self.anna, path).await);
        let (uids, change) = (UidSet::from_uids([uid]), FlagChange::Replace);
        let flags = Flags { system: Flags::DRAFT, keywords: vec!["Later".into()] };
        self.request(Request::SetFlags {
            mailbox,
            folder,
            uids,
            change,
            flags,
            unchanged_since: None,
        })
        .await;
    }

    /// Returns all items of a mailbox, sorted. Objects have no date.
    async fn snapshot(&self, mailbox: MailboxId) -> Vec<ItemSnapshot> {
        let (live, mut all) = (self.live(mailbox), Vec::new());
        for folder in live.folders().await.unwrap() {
            for one in live.items(&folder).await.unwrap() {
                let bytes = live.body(one.body).await.unwrap().unwrap();
                let date = if one.object.is_some() { 0 } else { one.received.0 };
                all.push((
                    folder.name.clone(),
                    bytes,
                    (one.flags.system, one.flags.keywords),
                    date,
                ));
            }
        }
        all.sort();
        all
    }

    /// Returns the sorted body hashes of the recoverable items.
    async fn recoverable_hashes(&self) -> Vec<BodyHash> {
        let all = (RecoverableFilter::default(), String::new());
        let page = self.restores.stores.recoverable_items(self.anna, all, None, 100).await.unwrap();
        let mut all: Vec<_> = page.items.iter().map(|one| one.body).collect();
        all.sort();
        all
    }

    fn restore_request(
        &self,
        point: u64,
        folder: Option<&str>,
        mode: RestoreMode,
    ) -> RestoreRequest {
        let (plan, mailbox, folder) = (self.world.plan, Some(self.anna.0), folder.map(Into::into));
        RestoreRequest { plan, point, mailbox, folder, way: mode, ..RestoreRequest::default() }
    }

    /// Runs a runner until the condition holds, then drops it in mid-operation.
    async fn run_until(&self, id: Uuid, condition: impl Fn(&RestoreView) -> bool) -> RestoreView {
        let mut updates = self.restores.directory.updates();
        let scratch = tempfile::tempdir().unwrap();
        let watch = async {
            loop {
                let view = self.restores.get(id).unwrap();
                if condition(&view) {
                    return view;
                }
                let _ = updates.recv().await;
            }
        };
        tokio::select! {
            biased;
            view = watch => view,
            () = run(self.restores.clone(), 1, scratch.path().join("scratch")) => unreachable!(),
        }
    }

    async fn preview(&self, order: RestoreRequest) -> RestoreView {
        let id = self.restores.prepare(actor(), order).await.unwrap().id;
        self.run_until(id, |view| !view.state.is_active()).await
    }

    async fn finish(&self, id: Uuid) -> RestoreView {
        self.restores.start(actor(), id).await.unwrap();
        self.run_until(id, |view| !view.state.is_active()).await
    }

    /// Runs a restore and asserts that it does exactly what its preview reported.
    async fn restore(&self, order: RestoreRequest) -> [u64; 3] {
        let done = self.finish(self.preview(order).await.id).await;
        assert_eq!(done.state, RestoreState::Done, "{done:?}");
        assert_eq!(done.preview.as_ref().unwrap().counts, done.report.as_ref().unwrap().counts);
        change_counts(&done.report)
    }

    async fn prepare_error(&self, order: RestoreRequest) -> String {
        self.restores.prepare(actor(), order).await.unwrap_err().to_string()
    }
}

fn hashes(texts: impl IntoIterator<Item = Bytes>) -> Vec<BodyHash> {
    let mut all: Vec<_> =
        texts.into_iter().map(|text| BodyHash(*blake3::hash(&text).as_bytes())).collect();
    all.sort();
    all
}
