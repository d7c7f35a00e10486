//! Test fixtures: a node with a backup plan, an adjustable clock, and a backup target with fault
//! injection.
#![allow(clippy::unwrap_used, dead_code)] // A test fails by panicking, and no test uses every helper.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_auth::{AuthOptions, Authenticator};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, Timestamp,
    env::{BoxFuture, Clock},
};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions, Domain, DomainId,
    User, new_id,
};
use posthouse_remote_storage::{
    RemoteStorage, StorageEntry, StorageErrorKind, StorageLocation, async_trait,
};
use posthouse_store::{
    Flags, Folder, MailboxId, Message, NewItem, Quota, Request, Response, Store, StoreOptions,
    Stores,
};
use rand::{Rng, SeedableRng, rngs::StdRng};
use uuid::Uuid;

use crate::{
    BackupJob, BackupPlans, BackupReport, BackupRunner, NodeState, PlanInput, PlanView, Repository,
    RestoreTestReport,
    file::{BackupHeader, FullRestore},
};

pub(crate) const PASSPHRASE: &str = "twelve characters";
pub(crate) const DAY: u64 = 86_400_000;

pub(crate) fn actor() -> Actor {
    Actor::System("test".into())
}

/// Opens node `id` with one store in a directory.
pub(crate) async fn open_node(folder: &Path, id: u64, store: u64) -> (Node, NodeState) {
    open_node_at(posthouse_cluster::LEVEL, folder, id, store).await
}

/// Like [`open_node`], for a node that supports only `level`.
pub(crate) async fn open_node_at(
    level: u32,
    folder: &Path,
    id: u64,
    store: u64,
) -> (Node, NodeState) {
    let path = |name: &str| folder.join(name);
    let env = Environment::real();
    let options = NodeOptions { level, ..NodeOptions::standalone(NodeId(id), path("log")) };
    let node = Node::open(env.clone(), options).await.unwrap();
    let options = DirectoryOptions { folder: path("domain"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    let (group, folder) = (GroupId(store), path("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 2 };
    let stores = Stores::single(Store::open(&node, options).await.unwrap());
    let options = AuthOptions { folder: path("auth"), host: "mail.example.test".into() };
    std::fs::create_dir_all(&options.folder).unwrap();
    let auth = Authenticator::open(directory.clone(), options).await.unwrap();
    (node, NodeState { directory, auth, stores, env, node: id })
}

/// Restores a backup onto a new node.
pub(crate) async fn restore_node<R: tokio::io::AsyncRead + Unpin + Send>(
    restore: &mut FullRestore<R>,
    folder: &Path,
) -> (Node, NodeState) {
    let domain = folder.join("domain");
    std::fs::create_dir_all(&domain).unwrap();
    let mut file = std::fs::File::create(domain.join(posthouse_directory::BACKUP_FILE)).unwrap();
    restore.read_directory(|part| std::io::Write::write_all(&mut file, part)).await.unwrap();
    let restored = Timestamp(1_800_000_000_000);
    let at = posthouse_directory::Standby { backup: restore.header().at, restored };
    let place = ("new.example.test", "main");
    let begun =
        posthouse_directory::init_cluster_from_backup(&domain, place, &["gone"], 7, at).unwrap();
    assert_eq!((begun.node, begun.store.0), (2, 2), "numbers that were never used");
    posthouse_auth::seed_vault(&folder.join("auth"), &restore.header().vault_key).unwrap();
    let (node, parts) = open_node(folder, begun.node, begun.store.0).await;
    let store = parts.stores.store(GroupId(begun.store.0)).unwrap();
    restore.restore_mailboxes(Some(&store), &|_| {}).await.unwrap();
    (node, parts)
}

pub(crate) async fn store_request(parts: &NodeState, request: Request) -> Response {
    parts.stores.request(request).await.unwrap()
}

/// Creates the domain `example.test` on one node with one store.
pub(crate) async fn create_domain(parts: &NodeState) {
    let (name, id) = ("example.test".into(), DomainId(new_id()));
    let domain =
        Domain { id, name, aliases: Vec::new(), primary: true, description: String::new() };
    let node = posthouse_directory::NodeInfo {
        id: 1,
        host: "mail.example.test".into(),
        site: "main".into(),
        level: posthouse_cluster::LEVEL,
        ..Default::default()
    };
    let store = posthouse_directory::StoreInfo {
        id: posthouse_directory::StoreId(1),
        home: 1,
        replicas: vec![1],
        ..Default::default()
    };
    for change in [Change::PutDomain(domain), Change::PutNode(node), Change::PutStore(store)] {
        parts.directory.change(actor(), change).await.unwrap();
    }
}

/// Creates a user with a mailbox.
pub(crate) async fn user(parts: &NodeState, name: &str) -> MailboxId {
    let account = Account {
        display_name: name.to_uppercase(),
        ..Account::new(
            AccountId(new_id()),
            parts.directory.domains()[0].id,
            name,
            AccountKind::User(User::default()),
        )
    };
    let mailbox = MailboxId(account.id.0);
    parts.directory.change(actor(), Change::PutAccount(Box::new(account))).await.unwrap();
    store_request(parts, Request::BeginMailbox { mailbox, quota: Quota::default() }).await;
    mailbox
}

/// Appends messages with the given subjects and `size` bytes of text each.
pub(crate) async fn append_all(
    parts: &NodeState,
    mailbox: MailboxId,
    folder: &str,
    subjects: impl IntoIterator<Item = String>,
    size: usize,
) {
    let item = |subject: String| {
        let body = format!(
            "From: Ben <ben@example.net>\r\nSubject: {subject}\r\n\r\n{}",
            "x".repeat(size)
        );
        let flags = Flags { system: Flags::SEEN, keywords: vec!["Blue".into()] };
        NewItem {
            message: Message(Bytes::from(body)),
            flags,
            received: Timestamp(1_700_000_000_000),
        }
    };
    let messages = subjects.into_iter().map(item).collect();
    let appended =
        store_request(parts, Request::Append { mailbox, folder: folder.into(), messages }).await;
    assert!(matches!(appended, Response::Appended { .. }), "{appended:?}");
}

pub(crate) async fn append(
    parts: &NodeState,
    mailbox: MailboxId,
    folder: &str,
    text: &str,
    size: usize,
) {
    append_all(parts, mailbox, folder, [text.to_owned()], size).await;
}

/// Appends distinct messages that compression cannot shrink, for tests that count stored bytes.
/// The same `name` gives the same messages.
pub(crate) async fn fill_random(
    parts: &NodeState,
    mailbox: MailboxId,
    name: &str,
    count: usize,
    size: usize,
) {
    let mut random = StdRng::seed_from_u64(0);
    let item = |number| {
        let header = format!("From: Ben <ben@example.net>\r\nSubject: {name} {number}\r\n\r\n");
        let mut body = vec![0; size];
        random.fill_bytes(&mut body);
        // The store would encode these bytes, and so change the size.
        body.iter_mut().filter(|byte| b"\0\r\n".contains(byte)).for_each(|byte| *byte |= 0x80);
        let message = Message([header.into_bytes(), body].concat().into());
        NewItem { message, flags: Flags::default(), received: Timestamp(1_700_000_000_000) }
    };
    let messages = (0..count).map(item).collect();
    let appended =
        store_request(parts, Request::Append { mailbox, folder: "INBOX".into(), messages }).await;
    assert!(matches!(appended, Response::Appended { .. }), "{appended:?}");
}

pub(crate) async fn folders(parts: &NodeState, mailbox: MailboxId) -> Vec<Folder> {
    match store_request(parts, Request::Folders { mailbox }).await {
        Response::Folders(folders) => folders,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn test_header(parts: &NodeState, at: Timestamp) -> BackupHeader {
    BackupHeader {
        version: "1".into(),
        domain: "example.test".into(),
        host: "mail.example.test".into(),
        site: "main".into(),
        at,
        vault_key: parts.auth.vault_key().to_vec(),
        certificates: Vec::new(),
    }
}

/// A hook that is called with the path before each write or delete. If it returns an error, the
/// operation fails with that error.
pub(crate) type Hook = Box<dyn FnMut(&str, &mut Files) -> Option<StorageErrorKind> + Send>;
pub(crate) type Files = BTreeMap<String, Bytes>;

/// The contents and fault settings of a [`FaultyTarget`].
#[derive(Default)]
pub(crate) struct FakeTargetState {
    pub(crate) files: Files,
    pub(crate) is_unavailable: bool,
    /// Listings never return.
    pub(crate) is_silent: bool,
    /// The target becomes unavailable after this many further writes and deletes. The last
    /// operation takes effect but returns an error.
    pub(crate) fail_after: Option<usize>,
    /// The capacity in bytes.
    pub(crate) capacity: Option<usize>,
    pub(crate) hook: Option<Hook>,
    /// The next read of bodies waits twice at this barrier, so that a test can act in between.
    pub(crate) body_read_barrier: Option<Arc<tokio::sync::Barrier>>,
    /// Listings omit the paths with this prefix.
    pub(crate) unlisted: Option<String>,
    /// The bytes read and written, by top-level folder.
    pub(crate) read: BTreeMap<String, usize>,
    pub(crate) written: BTreeMap<String, usize>,
}

/// An in-memory backup target.
#[derive(Default)]
pub(crate) struct FaultyTarget(pub(crate) Mutex<FakeTargetState>);

fn top_folder(path: &str) -> String {
    path.split('/').next().unwrap().to_owned()
}

impl FakeTargetState {
    pub(crate) fn bytes(&self) -> usize {
        self.files.values().map(Bytes::len).sum()
    }

    fn check_available(&self) -> posthouse_remote_storage::Result<()> {
        if self.is_unavailable {
            Err(StorageErrorKind::Unavailable.error("no answer"))
        } else {
            Ok(())
        }
    }

    fn change(
        &mut self,
        path: &str,
        content: Option<Bytes>,
    ) -> posthouse_remote_storage::Result<()> {
        self.check_available()?;
        if let Some(fault) = self.hook.as_mut().and_then(|hook| hook(path, &mut self.files)) {
            return Err(fault.error("as the test says"));
        }
        match content {
            Some(new)
                if self.capacity.is_some_and(|capacity| self.bytes() + new.len() >= capacity) =>
            {
                return Err(StorageErrorKind::Full.error("no room"));
            }
            Some(new) => {
                *self.written.entry(top_folder(path)).or_default() += new.len();
                self.files.insert(path.to_owned(), new);
            }
            None => drop(self.files.remove(path)),
        }
        self.is_unavailable = self.fail_after == Some(0);
        self.fail_after = self.fail_after.and_then(|left| left.checked_sub(1));
        self.check_available()
    }
}

#[async_trait]
impl RemoteStorage for FaultyTarget {
    async fn list(&self, folder: &str) -> posthouse_remote_storage::Result<Vec<StorageEntry>> {
        let is_silent = self.0.lock().is_silent;
        if is_silent {
            std::future::pending::<()>().await;
        }
        let (state, prefix) = (self.0.lock(), format!("{folder}/"));
        state.check_available()?;
        let entry = |(path, content): (&String, &Bytes)| {
            let is_listed = state.unlisted.as_ref().is_none_or(|some| !path.starts_with(some));
            let rest = path.strip_prefix(&prefix).filter(|_| is_listed)?;
            let (kind, size) = match rest.contains('/') {
                true => (posthouse_remote_storage::StorageEntryKind::Folder, 0),
                false => (posthouse_remote_storage::StorageEntryKind::File, content.len() as u64),
            };
            Some(StorageEntry { name: top_folder(rest), kind, size, modified: None })
        };
        let mut all: Vec<_> = state.files.iter().filter_map(entry).collect();
        all.dedup();
        if all.is_empty() { Err(StorageErrorKind::NotFound.error(folder)) } else { Ok(all) }
    }

    async fn read_range(
        &self,
        path: &str,
        offset: u64,
        length: u64,
    ) -> posthouse_remote_storage::Result<Bytes> {
        let barrier = self.0.lock().body_read_barrier.take_if(|_| path.starts_with("bodies/"));
        if let Some(barrier) = barrier {
            barrier.wait().await;
            barrier.wait().await;
        }
        let mut state = self.0.lock();
        state.check_available()?;
        let all = state.files.get(path).ok_or(StorageErrorKind::NotFound.error(path))?;
        let [from, to] = [offset, offset + length].map(|at| all.len().min(at as usize));
        let some = all.slice(from..to);
        *state.read.entry(top_folder(path)).or_default() += some.len();
        Ok(some)
    }

    async fn put(&self, path: &str, content: Bytes) -> posthouse_remote_storage::Result<()> {
        self.0.lock().change(path, Some(content))
    }

    async fn remove(&self, path: &str) -> posthouse_remote_storage::Result<()> {
        self.0.lock().change(path, None)
    }
}

/// A clock that the test sets and that advances by a millisecond on each read. Only the backup code
/// uses it.
struct TestClock(Arc<dyn Clock>, Arc<AtomicU64>, Arc<AtomicBool>);

impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        Timestamp(self.1.fetch_add(1, Ordering::Relaxed))
    }

    fn monotonic(&self) -> Duration {
        match self.2.load(Ordering::Relaxed) {
            true => Duration::from_secs(61 * self.now().0),
            false => self.0.monotonic(),
        }
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        self.0.sleep(duration)
    }
}

pub(crate) struct BackupFixture {
    pub(crate) parts: NodeState,
    pub(crate) plans: BackupPlans,
    pub(crate) plan: Uuid,
    pub(crate) runner: BackupRunner,
    pub(crate) target: Arc<FaultyTarget>,
    time: Arc<AtomicU64>,
    /// If set, the monotonic clock advances by a minute on each read.
    pub(crate) fast_forward: Arc<AtomicBool>,
    pub(crate) node: Node,
    pub(crate) folder: tempfile::TempDir,
}

/// Returns the default plan for tests.
pub(crate) fn default_plan() -> PlanInput {
    let plan = serde_json::json!({ "name": "nightly", "location": StorageLocation::folder("/"), "rehearsal_days": 0 });
    serde_json::from_value(plan).unwrap()
}

impl BackupFixture {
    /// Creates a domain with a plan, and sets the clock to noon tomorrow.
    pub(crate) async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (node, parts) = open_node(folder.path(), 1, 1).await;
        Self::on_node(folder, node, parts).await
    }

    /// Creates the domain and the plan on an existing blank node.
    pub(crate) async fn on_node(folder: tempfile::TempDir, node: Node, parts: NodeState) -> Self {
        create_domain(&parts).await;
        let mut fixture = Self::from_node(folder, node, parts, Arc::default());
        let input = PlanInput { passphrase: Some(PASSPHRASE.to_owned().into()), ..default_plan() };
        fixture.plan = fixture.plans.save(actor(), None, input).await.unwrap().id;
        fixture
    }

    pub(crate) fn from_node(
        folder: tempfile::TempDir,
        node: Node,
        mut parts: NodeState,
        target: Arc<FaultyTarget>,
    ) -> Self {
        let time = Arc::new(AtomicU64::new((parts.env.clock.now().0 / DAY + 1) * DAY + DAY / 2));
        let fast_forward = Arc::<AtomicBool>::default();
        parts.env.clock =
            Arc::new(TestClock(parts.env.clock.clone(), time.clone(), fast_forward.clone()));
        let mut plans =
            BackupPlans::new(parts.directory.clone(), parts.auth.clone(), parts.env.clone());
        let (opened, of_start) = (target.clone(), parts.clone());
        plans.opener = Arc::new(move |_, _| Ok(opened.clone()));
        plans.zone = jiff::tz::TimeZone::UTC;
        let make_header = Arc::new(move |at| test_header(&of_start, at));
        let mut runner = BackupRunner::new(
            parts.clone(),
            plans.clone(),
            folder.path().join("backups"),
            make_header,
        );
        runner.sizes = (64 << 10, 1 << 20);
        let plan = plans.list().first().map(|plan| plan.id).unwrap_or_default();
        Self { parts, plans, plan, runner, target, time, fast_forward, node, folder }
    }

    pub(crate) fn advance_clock(&self, milliseconds: u64) {
        self.time.fetch_add(milliseconds, Ordering::Relaxed);
    }

    pub(crate) async fn user(&self, name: &str) -> MailboxId {
        user(&self.parts, name).await
    }

    pub(crate) async fn append(
        &self,
        mailbox: MailboxId,
        folder: &str,
        subject: &str,
        size: usize,
    ) {
        append(&self.parts, mailbox, folder, subject, size).await;
    }

    pub(crate) fn view(&self) -> PlanView {
        self.plans.view(self.plan).unwrap()
    }

    pub(crate) fn repository(&self) -> Repository {
        self.plans.repository(self.plan).unwrap()
    }

    async fn run_job(&self, job: BackupJob) -> PlanView {
        self.plans.request_job(actor(), self.plan, job).await.unwrap();
        while !self.view().asked.is_empty() {
            self.runner.run_due_jobs().await;
            tokio::task::yield_now().await;
        }
        self.view()
    }

    /// Runs a backup and returns its report, whether or not it succeeded.
    pub(crate) async fn try_to_back_up(&self) -> BackupReport {
        self.run_job(BackupJob::Backup).await.last.unwrap()
    }

    /// Runs a backup that must succeed, and returns the id of its restore point.
    pub(crate) async fn back_up(&self) -> u64 {
        let report = self.try_to_back_up().await;
        assert!(
            report.error.is_none() && report.untidy.is_none() && report.missed.is_empty(),
            "{report:?}"
        );
        report.point.unwrap().id
    }

    pub(crate) async fn run_restore_test(&self) -> RestoreTestReport {
        self.run_job(BackupJob::RestoreTest).await.restore_test.unwrap()
    }
}
