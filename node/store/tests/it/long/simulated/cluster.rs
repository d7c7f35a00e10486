//! Bootstraps, crashes and restarts three nodes, each with a replica of the directory and of one
//! store.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{
    Environment, Group, GroupId, LEVEL, Node, NodeId, NodeOptions,
    sim::{CrashKind, ProcessContext, World},
};
use posthouse_directory::{Directory, DirectoryOptions};
use posthouse_store::{
    MailboxId, Quota, Request, Response, Store, StoreLocator, StoreOptions, Stores,
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;
use rusqlite::{Connection, OpenFlags, types::ValueRef};
use tempfile::TempDir;
use uuid::Uuid;

use super::{
    checker::ObservedInbox,
    clients::read_inbox,
    files::{FileSnapshot, SplitDisk},
    meetings::{self, ObservedMeetings},
};

/// The mailbox from which nothing is deleted. Every message is delivered to both mailboxes.
pub(crate) const APPEND_ONLY_MAILBOX: MailboxId = MailboxId(Uuid::from_u128(1));
/// The mailbox from which the clients delete many messages.
pub(crate) const DELETION_MAILBOX: MailboxId = MailboxId(Uuid::from_u128(2));

pub(crate) const STORE: GroupId = GroupId(1);
const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
/// The paths of the databases, relative to a node's data directory.
const DATABASES: [&str; 2] = ["directory/directory.sqlite", "store/store.db"];
/// How long a starting node waits for a quorum, as the server does.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// The simulated time within which the cluster must be bootstrapped.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Locates every mailbox in one store that has a replica on every node.
struct SingleStoreLocator;

impl StoreLocator for SingleStoreLocator {
    fn store_of(&self, _: MailboxId) -> GroupId {
        STORE
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        NODES.to_vec()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![STORE]
    }

    fn deleted_item_retention(&self, _: MailboxId) -> posthouse_store::DeletedItemRetention {
        posthouse_store::DeletedItemRetention { days: 30, on_hold: false }
    }

    fn is_archiving_enabled(&self) -> bool {
        true
    }

    fn archive_envelope(
        &self,
        arriving: &posthouse_store::IncomingMessage<'_>,
    ) -> Option<posthouse_store::ArchiveEnvelope> {
        Some(super::archive::entry(arriving))
    }
}

/// The components of a running node.
#[derive(Clone)]
pub(crate) struct RunningNode {
    pub(crate) node: Node,
    pub(crate) directory: Directory,
    pub(crate) store: Store,
    pub(crate) stores: Stores,
}

impl RunningNode {
    fn groups(&self) -> [&Group; 2] {
        [self.directory.group(), self.store.group()]
    }
}

/// The result of starting a node.
#[derive(Default)]
struct StartResult {
    running: Option<RunningNode>,
    failed: Option<String>,
}

/// The state of one node across its restarts.
#[derive(Default)]
struct Member {
    incarnation: u64,
    started: Arc<Mutex<StartResult>>,
    /// The time at which the node restarts, if it is down.
    restart_at: Option<Duration>,
}

pub(crate) struct Cluster {
    pub(crate) world: World,
    pub(crate) random: ChaCha12Rng,
    /// The number of injected faults of each kind.
    pub(crate) counts: BTreeMap<&'static str, u64>,
    members: BTreeMap<NodeId, Member>,
    scratch: TempDir,
}

async fn start(boot: ProcessContext, id: NodeId) -> Result<RunningNode, String> {
    let ProcessContext { mut environment, network, dir } = boot;
    let real = Environment::real().disk;
    environment.disk = Arc::new(SplitDisk { simulated: environment.disk, real });
    fs::create_dir_all(dir.join("store")).map_err(|error| error.to_string())?;
    let text = |error: posthouse_cluster::OpenError| error.to_string();
    let log = dir.join("log");
    let options = NodeOptions { id, log, network: network.clone(), level: LEVEL };
    let node = Node::open_small(environment.clone(), options).await.map_err(text)?;
    let bootstrap = id == NodeId(1);
    let options = DirectoryOptions { folder: dir.join("directory"), bootstrap };
    let directory = Directory::open(&node, options).await.map_err(text)?;
    let dir = dir.join("store");
    let options = StoreOptions { group: STORE, folder: dir, bootstrap, readers: 1 };
    let store = Store::open(&node, options).await.map_err(text)?;
    let stores = Stores::new(environment.clone(), network, Arc::new(SingleStoreLocator));
    stores.add(store.clone());
    let end = environment.clock.monotonic() + CATCH_UP_TIMEOUT;
    while directory.group().read_barrier().await.is_err() && environment.clock.monotonic() < end {
        environment.clock.sleep(ms(50)).await;
    }
    Ok(RunningNode { node, directory, store, stores })
}

/// Makes all nodes voters of both groups and creates the mailboxes.
async fn bootstrap_cluster(running: RunningNode) {
    let clock = running.node.environment().clock.clone();
    for group in running.groups() {
        while group.members().voters != NODES.into() {
            for node in NODES {
                let _ = group.add_learner(node).await;
            }
            let _ = group.set_voters(NODES.into()).await;
            clock.sleep(ms(20)).await;
        }
    }
    for mailbox in [APPEND_ONLY_MAILBOX, DELETION_MAILBOX] {
        let request = Request::BeginMailbox { mailbox, quota: Quota::default() };
        while !matches!(running.stores.request(request.clone()).await, Ok(Response::Done)) {
            clock.sleep(ms(20)).await;
        }
    }
}

impl Cluster {
    /// Starts a healthy cluster of three nodes.
    pub(crate) fn bootstrap(seed: u64) -> Result<Self, String> {
        let scratch = tempfile::tempdir().map_err(|error| error.to_string())?;
        let mut random = ChaCha12Rng::seed_from_u64(seed);
        let mut world = World::new(random.random(), scratch.path());
        let mut members = BTreeMap::new();
        for node in NODES {
            world.add(node);
            members.insert(node, Member { restart_at: Some(Duration::ZERO), ..Member::default() });
        }
        let counts = BTreeMap::new();
        let mut cluster = Self { world, random, counts, members, scratch };
        let (done, mut begun) = (Arc::new(AtomicBool::new(false)), false);
        while !done.load(Ordering::Relaxed) {
            cluster.step();
            if let (false, Some((_, running))) = (begun, cluster.running(NodeId(1))) {
                begun = true;
                let done = done.clone();
                cluster.world.spawn(NodeId(1), async move {
                    bootstrap_cluster(running).await;
                    done.store(true, Ordering::Relaxed);
                });
            }
            if cluster.world.now() > BOOTSTRAP_TIMEOUT {
                return Err(format!("not founded: {:?}", cluster.divergence()));
            }
        }
        Ok(cluster)
    }

    pub(crate) fn random_node(&mut self) -> NodeId {
        NODES[self.random.random_range(0..NODES.len())]
    }

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        NODES.to_vec()
    }

    pub(crate) fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Returns the incarnation number and the components of a node, if it is running.
    pub(crate) fn running(&self, node: NodeId) -> Option<(u64, RunningNode)> {
        let member = &self.members[&node];
        member.started.lock().running.clone().map(|running| (member.incarnation, running))
    }

    pub(crate) fn incarnation(&self, node: NodeId) -> u64 {
        self.members[&node].incarnation
    }

    /// Returns a node that considers itself the leader of the store.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let leads = |node: &NodeId| self.running(*node).is_some_and(|(_, r)| r.store.leads());
        NODES.into_iter().find(leads)
    }

    fn folder(&self, node: NodeId) -> PathBuf {
        self.scratch.path().join(format!("node-{}", node.0))
    }

    /// Kills a node's process and schedules its restart after `downtime`.
    pub(crate) fn crash(&mut self, node: NodeId, how: CrashKind, downtime: Duration) {
        let due = Some(self.world.now() + downtime);
        // The files are captured first because SQLite cleans up when it is dropped, which a killed
        // process could not do.
        let files = FileSnapshot::capture(&self.folder(node)).unwrap();
        let Some(member) = self.members.get_mut(&node) else { return };
        (member.restart_at, member.incarnation) = (due, member.incarnation + 1);
        let old = std::mem::take(&mut member.started);
        self.world.crash(node, how);
        drop(old);
        files.restore(how, &mut self.random).unwrap();
    }

    /// Shuts a node down cleanly and then restarts it.
    pub(crate) fn restart(&mut self, node: NodeId) {
        let Some((_, running)) = self.running(node) else { return };
        let started = self.members[&node].started.clone();
        self.world.spawn(node, async move {
            let _ = running.node.shutdown().await;
            drop(running);
            *started.lock() = StartResult { running: None, failed: Some("stopped".into()) };
        });
    }

    /// Advances the simulation by one millisecond.
    pub(crate) fn step(&mut self) {
        for node in self.world.step() {
            self.count("power cut at a disk operation");
            let downtime = ms(self.random.random_range(5..1500));
            self.crash(node, CrashKind::Power, downtime);
        }
        let now = self.world.now();
        for node in NODES {
            if self.members[&node].restart_at.is_some_and(|due| due <= now) {
                self.boot(node);
            }
            if now.as_millis().is_multiple_of(100)
                && self.members[&node].started.lock().failed.is_some()
            {
                let downtime = ms(self.random.random_range(50..1000));
                self.crash(node, CrashKind::Process, downtime);
            }
        }
    }

    fn boot(&mut self, node: NodeId) {
        let Ok(boot) = self.world.boot(node) else { return };
        let Some(member) = self.members.get_mut(&node) else { return };
        member.restart_at = None;
        let started = member.started.clone();
        self.world.spawn(node, async move {
            let outcome = start(boot, node).await;
            let mut started = started.lock();
            match outcome {
                Ok(running) => started.running = Some(running),
                Err(error) => started.failed = Some(error),
            }
        });
    }

    /// Verifies the hashes of all bodies on a node, and then reads an INBOX, the meetings and the
    /// emails through that node. Also verifies the archive.
    pub(crate) fn read_final_state(
        &mut self,
        node: NodeId,
        mailbox: MailboxId,
    ) -> Result<(ObservedInbox, ObservedMeetings, Vec<super::emails::ObservedEmail>), String> {
        let (_, running) = self.running(node).ok_or_else(|| format!("{node} does not run"))?;
        let response = Arc::new(Mutex::new(None));
        let (slot, end) = (response.clone(), self.world.now() + BOOTSTRAP_TIMEOUT);
        self.world.spawn(node, async move {
            let outcome = match running.store.scrub(None).await {
                Ok(scrub) if scrub.damaged.is_empty() && scrub.missing.is_empty() => {
                    let all_messages =
                        super::recoverable_items::all_messages(&running.stores).await;
                    let mail = read_inbox(&running.stores, mailbox).await;
                    let mail = mail
                        .zip(all_messages)
                        .map(|(mail, all_messages)| ObservedInbox { all_messages, ..mail });
                    let meetings = meetings::read_meetings(&running.stores).await;
                    let all =
                        mail.zip(meetings).zip(super::emails::list_emails(&running.stores).await);
                    let archived = super::archive::verify(&running.stores).await;
                    all.map(|((mail, meetings), emails)| (mail, meetings, emails))
                        .ok_or("it does not answer".to_owned())
                        .and_then(|all| archived.map(|()| all))
                }
                other => Err(format!("bodies: {other:?}")),
            };
            *slot.lock() = Some(outcome);
        });
        while self.world.now() < end {
            self.step();
            if let Some(outcome) = response.lock().take() {
                return outcome.map_err(|reason| format!("{node}: {reason}"));
            }
        }
        Err(format!("{node} does not answer"))
    }

    /// Describes how the replicas differ or are incomplete. Returns `None` if they have converged.
    pub(crate) fn divergence(&self) -> Option<String> {
        let mut applied = BTreeSet::new();
        for node in NODES {
            let Some((_, running)) = self.running(node) else {
                let reason = self.members[&node].started.lock().failed.clone();
                return Some(format!("{node} does not run: {reason:?}"));
            };
            let status = running.groups().map(Group::status);
            if let Some(failed) = status.iter().find_map(|status| status.failed.clone()) {
                return Some(format!("{node} failed: {failed}"));
            }
            if !running.store.is_complete() {
                return Some(format!("{node} misses {} bodies", running.store.missing_bodies()));
            }
            applied.insert(status.map(|status| (status.last_log, status.applied)));
        }
        if applied.len() > 1 {
            return Some(format!("positions differ: {applied:?}"));
        }
        DATABASES.into_iter().find_map(|file| {
            let contents = NODES.map(|node| dump_database(&self.folder(node).join(file)));
            let differs = |pair: &[Vec<String>]| pair.first() != pair.last();
            let line = contents.windows(2).find(|pair| differs(pair)).and_then(|pair| {
                let [one, two] = pair else { return None };
                let unmatched = one.iter().find(|row| !two.contains(row));
                unmatched.or_else(|| two.iter().find(|row| !one.contains(row)))
            });
            line.map(|line| format!("{file}: not everywhere: {}", &line[..line.len().min(300)]))
        })
    }
}

/// Returns the log id and the membership of an applied position. The log history that follows them
/// is not replicated state, because it records where this node has started.
fn without_log_history(position: &[u8]) -> &[u8] {
    type LogId = (u64, u64, u64);
    type Position = (LogId, Option<LogId>, Vec<BTreeSet<u64>>, BTreeMap<u64, String>);
    let (_, history) = postcard::take_from_bytes::<Position>(position).unwrap();
    &position[..position.len() - history.len()]
}

/// Returns every row of every table in a database.
fn dump_database(path: &Path) -> Vec<String> {
    let db = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY).unwrap();
    let sql = "select name from sqlite_master where type = 'table' and name not like 'sqlite_%'";
    let mut statement = db.prepare(sql).unwrap();
    let tables = statement.query_map([], |row| row.get::<_, String>(0)).unwrap();
    let mut rows = Vec::new();
    for table in tables.map(Result::unwrap) {
        let mut statement = db.prepare(&format!("select * from \"{table}\"")).unwrap();
        let columns = statement.column_count();
        let mut found = statement.query([]).unwrap();
        while let Some(row) = found.next().unwrap() {
            let values = (0..columns).map(|at| match row.get_ref(at).unwrap() {
                ValueRef::Blob(position) if table == "cluster_applied" => {
                    ValueRef::Blob(without_log_history(position))
                }
                value => value,
            });
            rows.push(format!("{table} {:?}", values.collect::<Vec<_>>()));
        }
    }
    rows.sort();
    rows
}
