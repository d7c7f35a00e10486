//! Tests that run migrations from an in-memory source into a real store and directory.

mod company;
mod dav_sharees;
mod ews;
mod file_sources;
mod imap_sources;
mod kerio;
mod mail;
mod object_files;
mod objects;
mod occurrences;
mod older_ciphers;
mod permissions;
mod pst_files;
mod refusals;
mod report;
mod scheduler;
mod settings;
mod skipped_folders;
mod unreliable_source;

use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use posthouse_auth::{AuthOptions, Authenticator};
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
use posthouse_directory::{Directory, DirectoryOptions};
use posthouse_import::{
    FetchResult, FolderRole, ImportSource, Listing, SourceError, SourceFlags, SourceFolder,
    SourceItem, acl::AclEntry,
};
use posthouse_store::{
    DeletedItemRetention, FolderId, MailboxId, Quota, Request, Response, Store, StoreOptions,
    Stores, UidSet,
};
use uuid::Uuid;

use crate::{
    MigrationJob, MigrationProgress, MigrationReport, Migrations, context::MigrationRun,
    ledger::LedgerStore, run::OpenedSource, target::TargetMailbox, throttle::Throttle,
    tracker::ProgressTracker,
};

/// A node with one mailbox.
struct TestNode {
    node: Node,
    migrations: Migrations,
    target: TargetMailbox,
    _folder: tempfile::TempDir,
}

impl TestNode {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let options = NodeOptions::standalone(NodeId(1), path("log"));
        let node = Node::open(Environment::real(), options).await.unwrap();
        let options = DirectoryOptions { folder: path("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: path("store"), bootstrap: true, readers: 2 };
        let store = Store::open(&node, options).await.unwrap();
        let stores =
            Stores::single_with_retention(store, DeletedItemRetention { days: 30, on_hold: false });
        let options = AuthOptions { folder: path("auth"), host: "mail.example.test".into() };
        std::fs::create_dir_all(&options.folder).unwrap();
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        let target = TargetMailbox {
            stores: stores.clone(),
            mailbox: MailboxId(Uuid::new_v4()),
            store: None,
        };
        let fixture = Self {
            node,
            migrations: Migrations::new(directory, auth, stores),
            target,
            _folder: folder,
        };
        fixture.set_quota(Quota::default()).await;
        fixture
    }

    async fn request(&self, request: impl FnOnce(MailboxId) -> Request) -> Response {
        let response = self.target.stores.request(request(self.target.mailbox)).await.unwrap();
        assert!(!matches!(response, Response::Refused(_)), "{response:?}");
        response
    }

    async fn set_quota(&self, quota: Quota) {
        self.request(|mailbox| Request::BeginMailbox { mailbox, quota }).await;
    }

    fn ledger_store(&self) -> LedgerStore {
        LedgerStore::new(self.target.stores.clone(), GroupId(1), self.target.mailbox.0.as_bytes())
    }

    fn run(&self, job: MigrationJob, syncs_changes: bool) -> MigrationRun {
        MigrationRun {
            target: self.target.clone(),
            directory: self.migrations.directory.clone(),
            source_logins: Default::default(),
            load_resolver: posthouse_import::ImportTarget::default().load_resolver,
            excluded_folders: Vec::new(),
            ledger_store: self.ledger_store(),
            job,
            syncs_changes,
            is_final: false,
            max_message_size: 100_000,
            time_unit: Duration::ZERO,
            throttle: Arc::new(Throttle::new(&self.target.stores, self.node.copy_rate().clone())),
            clock: self.migrations.directory.environment().clock.clone(),
            tracker: ProgressTracker::default(),
        }
    }

    async fn execute(
        &self,
        run: MigrationRun,
        source: &MockSource,
    ) -> (MigrationProgress, MigrationReport) {
        run.execute(source.opened()).await.unwrap();
        (run.tracker.progress.into_inner(), self.ledger_store().report().await.unwrap())
    }

    async fn copy(&self, source: &MockSource) -> (MigrationProgress, MigrationReport) {
        self.execute(self.run(MigrationJob::Copy, true), source).await
    }

    /// Returns the folder, subject and flags of each message, with its folder id and UID.
    async fn messages_with_uids(&self) -> Vec<(String, FolderId, u32)> {
        let mut all = Vec::new();
        for folder in self.target.mail_folders().await.unwrap() {
            for item in self.target.items(folder.id, &UidSet(vec![(1, u32::MAX)])).await.unwrap() {
                let body = self.request(|mailbox| Request::Body { mailbox, body: item.body }).await;
                let Response::Body(body) = body else { panic!("{body:?}") };
                let text = String::from_utf8_lossy(&body);
                let subject = text.lines().find_map(|line| line.strip_prefix("Subject: ")).unwrap();
                let (system, keywords) = (item.flags.system, item.flags.keywords.join(" "));
                let flags = if system > 0 {
                    format!(" {system} {keywords}")
                } else {
                    format!(" {keywords}")
                };
                let line = format!("{}: {subject}{}", folder.name, flags.trim_end());
                all.push((line, folder.id, item.uid));
            }
        }
        all.sort();
        all
    }

    async fn mail(&self) -> Vec<String> {
        self.messages_with_uids().await.into_iter().map(|(line, ..)| line).collect()
    }

    async fn locate(&self, line: &str) -> (FolderId, UidSet) {
        let (_, folder, uid) =
            self.messages_with_uids().await.into_iter().find(|it| it.0 == line).unwrap();
        (folder, UidSet::from_uids([uid]))
    }
}

#[derive(Default)]
struct MockState {
    /// The names of the folders that were renamed and have kept their key.
    names: BTreeMap<&'static str, &'static str>,
    folders: BTreeMap<String, (FolderRole, Vec<(SourceItem, Bytes)>)>,
    keys: u32,
    fetched: usize,
    /// Folders that cannot be opened, and messages whose fetch drops the connection.
    bad: HashSet<String>,
    /// For each folder, the listings to return next instead of the real one. `None` stands for the
    /// real listing.
    listing_overrides: BTreeMap<String, VecDeque<Option<Listing<SourceItem>>>>,
    /// Fetching a larger batch drops the connection.
    max_batch: Option<usize>,
    acls: BTreeMap<&'static str, Vec<AclEntry>>,
}

/// An in-memory source server.
#[derive(Clone, Default)]
struct MockSource(Arc<Mutex<MockState>>);

fn message(subject: &str) -> String {
    format!("Subject: {subject}\r\n\r\ntext\r\n")
}

impl MockSource {
    fn opened(&self) -> Vec<OpenedSource> {
        let (id, address) = (Uuid::from_u128(1), "old".into());
        vec![OpenedSource { id, address, is_server: true, source: Ok(Box::new(self.clone())) }]
    }

    /// Creates a folder. `|` separates the levels of `name`.
    fn folder(&self, name: &str, role: FolderRole) {
        self.0.lock().folders.entry(name.into()).or_default().0 = role;
    }

    fn put(&self, folder: &str, text: &str) -> String {
        let mut state = self.0.lock();
        state.keys += 1;
        let (key, size) = (state.keys.to_string(), text.len() as u64);
        let entry = SourceItem {
            key: key.clone(),
            size,
            received: Some(1_000_000_000),
            ..SourceItem::default()
        };
        state.folders.entry(folder.into()).or_default().1.push((entry, text.to_owned().into()));
        key
    }

    fn add<const N: usize>(&self, folder: &str, subjects: [&str; N]) -> [String; N] {
        subjects.map(|subject| self.put(folder, &message(subject)))
    }

    fn edit(&self, key: &str, edit: impl FnOnce(&mut (SourceItem, Bytes))) {
        let mut state = self.0.lock();
        edit(
            state.folders.values_mut().flat_map(|it| &mut it.1).find(|it| it.0.key == key).unwrap(),
        );
    }

    fn flag(&self, key: &str, system: u8, keywords: &[&str]) {
        let keywords = keywords.iter().map(|word| (*word).to_owned()).collect();
        self.edit(key, |it| it.0.flags = SourceFlags { system, keywords });
    }

    fn remove(&self, key: &str) -> String {
        let mut state = self.0.lock();
        let found = state
            .folders
            .values_mut()
            .find_map(|it| it.1.extract_if(.., |it| it.0.key == key).next());
        String::from_utf8(found.unwrap().1.to_vec()).unwrap()
    }

    fn move_to(&self, key: &str, to: &str) -> String {
        self.put(to, &self.remove(key))
    }

    /// Returns the number of items fetched since the last call.
    fn take_fetch_count(&self) -> usize {
        std::mem::take(&mut self.0.lock().fetched)
    }
}

impl ImportSource for MockSource {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<SourceFolder>, SourceError>> {
        let names = self.0.lock().names.clone();
        let folder = |(key, (role, _)): (&String, &(FolderRole, _))| {
            let name = names.get(key.as_str()).copied().unwrap_or(key);
            let (path, subscribed) =
                (name.split('|').map(str::to_owned).collect(), key != "Hidden");
            SourceFolder {
                key: key.clone(),
                path,
                role: *role,
                subscribed,
                colour: Some("#112233".into()),
                description: None,
            }
        };
        let all: Vec<_> = self.0.lock().folders.iter().map(folder).collect();
        Box::pin(async { Ok(all.into()) })
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Listing<SourceItem>, SourceError>> {
        let mut state = self.0.lock();
        if let Some(listing_overrides) =
            state.listing_overrides.get_mut(&folder.key).and_then(VecDeque::pop_front).flatten()
        {
            return Box::pin(async { Ok(listing_overrides) });
        }
        let all: Vec<_> = state.folders[&folder.key].1.iter().map(|it| it.0.clone()).collect();
        let is_bad = state.bad.contains(&folder.key);
        Box::pin(async move {
            if is_bad { Err(SourceError::Transient("dropped".into())) } else { Ok(all.into()) }
        })
    }

    fn acl<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Option<Vec<AclEntry>>, SourceError>> {
        Box::pin(async { Ok(self.0.lock().acls.get(folder.key.as_str()).cloned()) })
    }

    fn fetch<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
        entries: &'a [SourceItem],
        _: &'a [SourceItem],
    ) -> BoxFuture<'a, Result<Vec<FetchResult>, SourceError>> {
        let mut state = self.0.lock();
        state.fetched += entries.len();
        let one = |entry: &SourceItem| match state.folders[&folder.key]
            .1
            .iter()
            .find(|it| it.0.key == entry.key)
        {
            _ if state.max_batch.is_some_and(|limit| entries.len() > limit) => {
                Err(SourceError::Transient("too much".into()))
            }
            _ if state.bad.contains(&entry.key) => Err(SourceError::Transient("dropped".into())),
            Some((_, bytes)) => Ok(FetchResult::Bytes(bytes.clone())),
            None => Ok(FetchResult::Gone),
        };
        let all = entries.iter().map(one).collect();
        Box::pin(async { all })
    }
}
