//! The handle to one store on this node, which the protocols use.

mod emails;
mod fetch;
mod maintain;
mod objects;
pub(crate) mod query;
mod replicate;
mod search;
mod structures;
mod sweep;
mod totals;
mod words;

use std::{
    path::PathBuf,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use posthouse_cluster::{
    CopyRate, Environment, Group, GroupId, GroupSpec, MachineError, Node, NodeId, OpenError,
    ProposeError, failpoint, sqlite::Readers,
};
use tokio::sync::{Notify, Semaphore, broadcast};

use crate::{
    Call, EmailChange, Event, FolderChange, MoveStep, ObjectChange, Refusal, Request, RequestId,
    Response, StoreError,
    absent::Absent,
    bodylog::{BodyLog, BodyLogError},
    command::decode_answer,
    machine::StoreMachine,
    peer::Peers,
    prepare::{PrepareError, Prepared, prepare},
    read::Memory,
    rows::MailboxRow,
    spelling,
    words::Indexes,
};
pub use fetch::ReplicaState;
pub use maintain::{Collection, Scrub};
use structures::Renewed;
pub use totals::Totals;
use words::FullText;
pub(crate) use words::Neighbours;

/// The number of change events by which a receiver may lag.
pub(crate) const EVENTS: usize = 4096;

/// The fail points at which tests terminate the process, in the order in which a delivery passes
/// them.
pub const FAIL_POINTS: &[&str] = &[
    "store-body-written",
    "store-body-synced",
    "store-body-staged",
    "store-applying",
    "store-applied",
    "store-answered",
];

/// The options for opening a store.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// The Raft group of the store.
    pub group: GroupId,
    /// The directory that holds the database and the body log.
    pub folder: PathBuf,
    /// Whether a new store starts with this node as its only member.
    pub bootstrap: bool,
    /// The number of database reader threads.
    pub readers: usize,
}

/// A store on this node. Cheap to clone.
#[derive(Clone)]
pub struct Store {
    inner: Arc<Inner>,
}

/// An error from attempting a call on this node.
pub(crate) enum Miss {
    /// This node is not the leader, so the call has not taken effect. The value is the leader, if
    /// known.
    NotLeader(Option<NodeId>),
    Failed(StoreError),
}

impl From<ProposeError> for Miss {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader { leader } => Self::NotLeader(leader),
            other => Self::Failed(other.into()),
        }
    }
}

impl From<StoreError> for Miss {
    fn from(error: StoreError) -> Self {
        Self::Failed(error)
    }
}

struct Inner {
    id: GroupId,
    node: NodeId,
    group: Group,
    readers: Readers,
    bodies: BodyLog,
    absent: Arc<Absent>,
    peers: Peers,
    /// The rate limit for fetching missing bodies.
    rate: CopyRate,
    memory: Memory,
    renewed: Renewed,
    numberers: emails::Numberers,
    words: FullText,
    /// Limits the number of searches that read messages concurrently, to leave processors for other
    /// work.
    searches: Semaphore,
    env: Environment,
    events: broadcast::Sender<Event>,
    folder: PathBuf,
    /// The free disk space at the last check.
    free: AtomicU64,
    /// Wakes the sweep task after data has been discarded.
    discarded: Arc<Notify>,
    /// The corruption that the integrity check found in the database.
    damage: OnceLock<String>,
}

impl Store {
    /// Bodies up to this size in bytes are embedded in the Raft command.
    pub const INLINE_BODY: usize = 16 * 1024;
    /// The maximum message size in bytes. Settings may lower it per protocol.
    pub const MAX_MESSAGE: usize = 256 << 20;
    /// With less free disk space than this, writes fail with [`StoreError::Storage`], so that there
    /// is still space to maintain the data that has been accepted.
    pub const RESERVE: u64 = 16 << 20;

    /// Opens the store and starts its group.
    pub async fn open(node: &Node, options: StoreOptions) -> Result<Self, OpenError> {
        Self::open_from(node, options, &[]).await
    }

    /// Like [`Self::open`], but first replaces a lost database with a copy from one of `others`
    /// ([`Node::start_group_from`]), and waits for that copy.
    pub async fn open_from(
        node: &Node,
        options: StoreOptions,
        others: &[NodeId],
    ) -> Result<Self, OpenError> {
        let env = node.environment().clone();
        let (events, _) = broadcast::channel(EVENTS);
        let opening = (env.clone(), options.folder.clone(), events.clone(), options.group);
        let opened = env.blocking(move || {
            let (env, folder, events, group) = opening;
            env.disk.create_dir_all(&folder)?;
            let bodies = BodyLog::open(env, &folder)?;
            let machine = StoreMachine::open(&folder, bodies.clone(), events, group)?;
            Ok::<_, MachineError>((machine, bodies))
        });
        let (machine, bodies) = opened.await.map_err(OpenError::Storage)??;
        let (database, absent) = (machine.path(), machine.absent());
        let peers = Peers::new(node.network().clone(), env.clone());
        let spec = GroupSpec {
            id: options.group,
            name: format!("store-{}", options.group.0),
            bootstrap: options.bootstrap,
        };
        let group = node.start_group_from(spec, Box::new(machine), others).await?;
        let readers = Readers::open(&env, &database, options.readers)?;
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let searches = Semaphore::new((processors / 2).max(1));
        let free = AtomicU64::new(u64::MAX);
        let folder = options.folder;
        let (id, rate, node) = (options.group, node.copy_rate().clone(), node.id());
        let words = FullText::new(Indexes::new(&folder, bodies.clone()));
        let inner = Inner {
            id,
            node,
            group,
            readers,
            bodies,
            absent,
            peers,
            rate,
            memory: Memory::default(),
            renewed: Renewed::default(),
            numberers: emails::Numberers::default(),
            words,
            searches,
            env,
            events,
            folder,
            free,
            discarded: Arc::default(),
            damage: OnceLock::new(),
        };
        let store = Self { inner: Arc::new(inner) };
        fetch::start(&store);
        maintain::start(&store);
        sweep::start(&store);
        words::start(&store);
        Ok(store)
    }

    /// Executes a call. A write returns once it is durable on a quorum.
    ///
    /// This node must be the leader. [`crate::Stores`] routes calls to the leader.
    pub async fn call(&self, call: Call) -> Result<Response, StoreError> {
        self.attempt(call).await.map_err(|miss| match miss {
            Miss::NotLeader(_) => {
                StoreError::OutOfReach(format!("this node does not lead store {}", self.inner.id.0))
            }
            Miss::Failed(error) => error,
        })
    }

    /// Like [`Store::call`], but the error identifies the leader.
    pub(crate) async fn attempt(&self, call: Call) -> Result<Response, Miss> {
        if call.request.is_change() {
            return self.change(call).await;
        }
        if !self.inner.group.leads() {
            self.lead_or_miss().await?;
        }
        match call.request {
            Request::Emails { mailbox, among, question } => {
                Box::pin(self.emails(mailbox, among, question)).await
            }
            request => self.read(request).await.map_err(Miss::Failed),
        }
    }

    /// Confirms leadership with a quorum. A leader that was just elected, or whose lease has
    /// expired, must do so before it reads.
    async fn lead_or_miss(&self) -> Result<(), Miss> {
        let leader = self.inner.group.leader();
        if leader != Some(self.inner.node) {
            return Err(Miss::NotLeader(leader));
        }
        self.inner.group.read_barrier().await.map_err(Miss::from)
    }

    /// Like [`Store::call`], with a new request id and the current time.
    pub async fn request(&self, request: Request) -> Result<Response, StoreError> {
        let id = RequestId(self.inner.env.random.u128());
        let at = self.inner.env.clock.now();
        self.call(Call { id, at, request }).await
    }

    /// Subscribes to the change events of all mailboxes in this store. A receiver that lags gets
    /// `RecvError::Lagged` and must poll everything that it watches for changes.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.inner.events.subscribe()
    }

    /// Returns the Raft group that replicates this store.
    pub fn group(&self) -> &Group {
        &self.inner.group
    }

    pub fn id(&self) -> GroupId {
        self.inner.id
    }

    /// Returns whether this node is the leader and may serve reads without contacting the other
    /// replicas.
    pub fn leads(&self) -> bool {
        self.inner.group.leads()
    }

    /// Returns whether this node holds the leader lease and is therefore responsible for the spool.
    /// This is not sufficient for a read, because a write that was just acknowledged may not have
    /// been applied yet.
    pub fn has_lease(&self) -> bool {
        self.inner.group.has_lease()
    }

    /// Returns a description of any corruption in this node's database, which is checked once a
    /// day.
    pub fn damage(&self) -> Option<String> {
        self.inner.group.damage().or_else(|| self.inner.damage.get().cloned())
    }

    /// Returns the id of this node.
    pub(crate) fn node(&self) -> NodeId {
        self.inner.node
    }

    pub(crate) fn environment(&self) -> &Environment {
        &self.inner.env
    }

    async fn change(&self, call: Call) -> Result<Response, Miss> {
        let leader = self.inner.group.leader();
        if leader != Some(self.inner.node) {
            return Err(Miss::NotLeader(leader));
        }
        let at = call.at;
        let call = self.spell(call).await?;
        let discards = matches!(
            call.request.inner(),
            Request::DiscardFolder { .. }
                | Request::ChangeBin { .. }
                | Request::DiscardMailbox { .. }
                | Request::ChangeFolder { change: FolderChange::Discard { .. }, .. }
                | Request::ChangeObjects { change: ObjectChange::Discard { .. }, .. }
        );
        let prepared = match self.prepare(call).await? {
            Ok(prepared) => prepared,
            Err(refusal) => return Ok(Response::Refused(refusal)),
        };
        self.stage(prepared.staged, at).await?;
        failpoint::hit(FAIL_POINTS[2]);
        let answer = match self.inner.group.propose(prepared.command).await {
            Ok(answer) => answer,
            Err(ProposeError::TooLarge(size)) => {
                return Ok(Response::Refused(Refusal::Limit(format!("request of {size} bytes"))));
            }
            Err(error) => return Err(error.into()),
        };
        failpoint::hit(FAIL_POINTS[5]);
        if discards {
            self.inner.discarded.notify_one();
        }
        decode_answer(&answer)
            .map_err(|error| Miss::Failed(StoreError::Damaged(format!("answer: {error}"))))
    }

    /// Replaces the folder names in a call with their stored forms.
    async fn spell(&self, mut call: Call) -> Result<Call, StoreError> {
        if !spelling::matters(call.request.inner()) {
            return Ok(call);
        }
        let Some(mailbox) = call.request.mailboxes().first().copied() else { return Ok(call) };
        let spelled = self.inner.readers.read(move |db| {
            if let Some(mailbox) = MailboxRow::load(db, mailbox)? {
                spelling::settle(db, &mailbox, call.request.inner_mut())?;
            }
            Ok(call)
        });
        Ok(spelled.await?)
    }

    async fn prepare(&self, call: Call) -> Result<Result<Prepared, Refusal>, StoreError> {
        let with_messages = matches!(
            call.request.inner(),
            Request::Append { .. }
                | Request::Deliver { .. }
                | Request::DeliverOnce { .. }
                | Request::DeliverTo { .. }
                | Request::SpoolUpdate { .. }
                | Request::ChangeSubmission(_)
                | Request::ChangeArchive(_)
                | Request::ChangeObjects { .. }
                | Request::ChangeEmails {
                    change: EmailChange::Create { .. } | EmailChange::Upload(_),
                    ..
                }
                | Request::Moving(MoveStep::Import { .. })
        );
        let prepared = if with_messages {
            let inner = self.inner.clone();
            let work = move || {
                inner.look_at_disk();
                prepare(call)
            };
            self.inner.env.blocking(work).await.map_err(StoreError::Unavailable)?
        } else {
            prepare(call)
        };
        self.inner.check_room()?;
        match prepared {
            Ok(prepared) => Ok(Ok(prepared)),
            Err(PrepareError::Refused(refusal)) => Ok(Err(refusal)),
            Err(PrepareError::Encoding(text)) => Err(StoreError::Storage(text)),
        }
    }
}

impl Inner {
    fn check_room(&self) -> Result<(), StoreError> {
        let free = self.free.load(Ordering::Relaxed);
        if free < Store::RESERVE {
            return Err(StoreError::Storage(format!("the disk is full: {free} bytes left")));
        }
        Ok(())
    }

    fn look_at_disk(&self) {
        // A failure to determine the free space must not cause writes to be refused.
        let free = self.env.disk.free_space(&self.folder).unwrap_or(u64::MAX);
        self.free.store(free, Ordering::Relaxed);
        metrics::gauge!("posthouse_store_disk_free_bytes").set(free as f64);
    }
}

impl Request {
    /// Returns whether the request modifies the store and therefore goes through the Raft log.
    pub fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::Folders { .. }
                | Self::Folder { .. }
                | Self::Uids { .. }
                | Self::Items { .. }
                | Self::Changes { .. }
                | Self::Body { .. }
                | Self::Search { .. }
                | Self::Keywords { .. }
                | Self::Quota { .. }
                | Self::Spool { .. }
                | Self::SpoolBody { .. }
                | Self::Submissions(_)
                | Self::Archive(_)
                | Self::Export(_)
                | Self::Bin { .. }
                | Self::Marks { .. }
                | Self::Sort { .. }
                | Self::Thread { .. }
                | Self::Emails { .. }
                | Self::ObjectFolders { .. }
                | Self::Objects { .. }
                | Self::ObjectChanges { .. }
        )
    }
}

impl From<ProposeError> for StoreError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Storage(text) => Self::Storage(text),
            ProposeError::DiskFull => Self::Storage("the disk is full".into()),
            other => Self::Unavailable(other.to_string()),
        }
    }
}

impl From<MachineError> for StoreError {
    fn from(error: MachineError) -> Self {
        match error {
            MachineError::Storage(text) | MachineError::DiskFull(text) => Self::Storage(text),
            MachineError::Corrupt(text) | MachineError::Damaged(text) => Self::Damaged(text),
        }
    }
}

impl From<BodyLogError> for StoreError {
    fn from(error: BodyLogError) -> Self {
        match error {
            BodyLogError::Storage(text) => Self::Storage(text),
            other => Self::Damaged(other.to_string()),
        }
    }
}
