//! The handle to one store on this node, which the protocols use.

mod disk_failure;
mod emails;
mod fetch;
mod flag_search_cache;
mod full_text;
mod garbage;
mod group_commit;
mod maintenance;
mod objects;
pub(crate) mod query;
mod replicate;
mod scrub;
mod search;
mod structures;
mod sweep;
mod totals;
mod without_private;

use std::{
    path::PathBuf,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use posthouse_cluster::{
    CopyRateLimiter, Environment, Group, GroupId, GroupSpec, MachineError, Node, NodeId, OpenError,
    ProposeError, failpoint, sqlite::ReaderPool,
};
use tokio::sync::{Notify, Semaphore, broadcast};

use crate::{
    Call, EmailChange, Event, FolderChange, Message, MoveStep, ObjectChange, Refusal, Request,
    RequestId, Response, StoreError, StoreLocator,
    bodylog::{BodyLog, BodyLogError},
    command::decode_response,
    fail_points::FAIL_POINTS,
    full_text::FullTextIndexes,
    machine::StoreMachine,
    missing_bodies::MissingBodies,
    peer::PeerClient,
    prepare::{PrepareError, PreparedCommand, prepare},
    read::ReadCaches,
    rows::MailboxRow,
    unicode_names,
};
use flag_search_cache::FlagSearchCache;
use full_text::FullText;
pub(crate) use full_text::IndexingCoordinator;
use group_commit::GroupCommit;
#[cfg(test)]
pub(crate) use scrub::Scrub;
pub use scrub::ScrubReport;
use structures::StructureCache;

/// The number of change events by which a receiver may lag.
pub(crate) const EVENT_CHANNEL_CAPACITY: usize = 4096;

/// A delivery up to this size in bytes is prepared on the async runtime, because the hand-off to a
/// blocking thread would cost about as much as hashing and parsing it.
const MAX_INLINE_PREPARE_BYTES: usize = 32 << 10;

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
pub(crate) enum AttemptError {
    /// This node is not the leader, so the call has not taken effect. The value is the leader, if
    /// known.
    NotLeader(Option<NodeId>),
    Failed(StoreError),
}

impl From<ProposeError> for AttemptError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader { leader } => Self::NotLeader(leader),
            other => Self::Failed(other.into()),
        }
    }
}

impl From<StoreError> for AttemptError {
    fn from(error: StoreError) -> Self {
        Self::Failed(error)
    }
}

struct Inner {
    id: GroupId,
    node: NodeId,
    group: Group,
    readers: ReaderPool,
    bodies: BodyLog,
    group_commit: GroupCommit,
    missing_bodies: Arc<MissingBodies>,
    peers: PeerClient,
    /// The rate limit for fetching missing bodies.
    rate: CopyRateLimiter,
    caches: ReadCaches,
    flag_searches: FlagSearchCache,
    reparsed: StructureCache,
    id_assigner: emails::IdAssigner,
    full_text: FullText,
    /// Limits the number of searches that read messages concurrently, to leave processors for other
    /// work.
    search_permits: Semaphore,
    env: Environment,
    events: broadcast::Sender<Event>,
    folder: PathBuf,
    /// The free disk space at the last check.
    free_bytes: AtomicU64,
    /// Wakes the sweep task after data has been discarded.
    discarded: Arc<Notify>,
    /// The source of the guarded time, once the store has been added to [`crate::Stores`].
    locator: OnceLock<Weak<dyn StoreLocator>>,
    /// The corruption that the integrity check found in the database.
    damage: OnceLock<String>,
}

impl Store {
    /// Bodies up to this size in bytes are embedded in the Raft command.
    pub const INLINE_BODY: usize = Message::MAX_INLINE_SIZE;
    /// The maximum message size in bytes. Settings may lower it per protocol.
    pub const MAX_MESSAGE: usize = Message::MAX_SIZE;
    /// With less free disk space than this, writes fail with [`StoreError::Storage`], so that there
    /// is still space to maintain the data that has been accepted.
    pub const MIN_FREE_BYTES: u64 = 16 << 20;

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
        let (events, _) = broadcast::channel(EVENT_CHANNEL_CAPACITY);
        let opening = (env.clone(), options.folder.clone(), events.clone(), options.group);
        let opened = env.blocking(move || {
            let (env, folder, events, group) = opening;
            env.disk.create_dir_all(&folder)?;
            let bodies = BodyLog::open(env, &folder)?;
            let machine = StoreMachine::open(&folder, bodies.clone(), events, group)?;
            Ok::<_, MachineError>((machine, bodies))
        });
        let (machine, bodies) = opened.await.map_err(OpenError::Storage)??;
        let (database, missing_bodies) = (machine.path(), machine.missing_bodies());
        let peers = PeerClient::new(node.network().clone(), env.clone());
        let spec = GroupSpec {
            id: options.group,
            name: format!("store-{}", options.group.0),
            bootstrap: options.bootstrap,
        };
        let group = node.start_group_from(spec, Box::new(machine), others).await?;
        let readers = ReaderPool::open(&env, &database, options.readers)?;
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let search_permits = Semaphore::new((processors / 2).max(1));
        let free_bytes = AtomicU64::new(u64::MAX);
        let folder = options.folder;
        let (id, rate, node) = (options.group, node.copy_rate().clone(), node.id());
        let full_text = FullText::new(FullTextIndexes::new(&folder, bodies.clone()));
        let inner = Inner {
            id,
            node,
            group,
            readers,
            bodies,
            group_commit: GroupCommit::default(),
            missing_bodies,
            peers,
            rate,
            caches: ReadCaches::default(),
            flag_searches: FlagSearchCache::new(events.subscribe()),
            reparsed: StructureCache::default(),
            id_assigner: emails::IdAssigner::default(),
            full_text,
            search_permits,
            env,
            events,
            folder,
            free_bytes,
            discarded: Arc::default(),
            locator: OnceLock::new(),
            damage: OnceLock::new(),
        };
        let store = Self { inner: Arc::new(inner) };
        disk_failure::start(&store);
        fetch::start(&store);
        maintenance::start(&store);
        sweep::start(&store);
        full_text::start(&store);
        Ok(store)
    }

    /// Executes a call. A write returns once it is durable on a quorum.
    ///
    /// This node must be the leader. [`crate::Stores`] routes calls to the leader.
    pub async fn call(&self, call: Call) -> Result<Response, StoreError> {
        self.attempt(call).await.map_err(|failure| match failure {
            AttemptError::NotLeader(_) => StoreError::Unreachable(format!(
                "this node is not the leader of store {}",
                self.inner.id.0
            )),
            AttemptError::Failed(error) => error,
        })
    }

    /// Like [`Store::call`], but the error identifies the leader.
    pub(crate) async fn attempt(&self, call: Call) -> Result<Response, AttemptError> {
        if call.request.is_write() {
            return self.change(call).await;
        }
        if !self.inner.group.leads() {
            self.confirm_leadership().await?;
        }
        match call.request {
            Request::Emails { mailbox, folder_scope, query } => {
                Box::pin(self.emails(mailbox, folder_scope, query, false)).await
            }
            Request::WithoutPrivate { counted, request } => {
                Box::pin(self.read_without_private(counted, *request)).await
            }
            request => self.read(request).await.map_err(AttemptError::Failed),
        }
    }

    /// Confirms leadership with a quorum. A leader that was just elected, or whose lease has
    /// expired, must do so before it reads.
    async fn confirm_leadership(&self) -> Result<(), AttemptError> {
        let leader = self.inner.group.leader();
        if leader != Some(self.inner.node) {
            return Err(AttemptError::NotLeader(leader));
        }
        self.inner.group.read_barrier().await.map_err(AttemptError::from)
    }

    /// Like [`Store::call`], with a new request id and the current time.
    pub async fn request(&self, request: Request) -> Result<Response, StoreError> {
        let id = RequestId(self.inner.env.random.u128());
        let now = self.inner.env.clock.now();
        let at = self.locator().map_or(now, |locator| locator.call_time(&request, now));
        self.call(Call { id, at, request }).await
    }

    pub(crate) fn set_locator(&self, locator: &Arc<dyn StoreLocator>) {
        let _ = self.inner.locator.set(Arc::downgrade(locator));
    }

    fn locator(&self) -> Option<Arc<dyn StoreLocator>> {
        self.inner.locator.get()?.upgrade()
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

    /// Returns whether this node is the store's only voter.
    pub fn is_sole_voter(&self) -> bool {
        self.inner.group.members().voters.into_iter().eq([self.inner.node])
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

    async fn change(&self, call: Call) -> Result<Response, AttemptError> {
        let leader = self.inner.group.leader();
        if leader != Some(self.inner.node) {
            return Err(AttemptError::NotLeader(leader));
        }
        let at = call.at;
        let call = self.normalise_names(call).await?;
        let discards = matches!(
            call.request.inner(),
            Request::ChangeRecoverable { .. }
                | Request::DiscardMailbox { .. }
                | Request::ChangeFolder { change: FolderChange::Discard { .. }, .. }
                | Request::ChangeObjects { change: ObjectChange::DiscardFolder { .. }, .. }
        );
        // Only deliveries wait for each other, because no user waits for them.
        let is_delivery = matches!(
            call.request.inner(),
            Request::DeliverTo { .. } | Request::DeliverRepeatable { .. }
        );
        let prepared = match self.prepare(call).await? {
            Ok(prepared) => prepared,
            Err(refusal) => return Ok(Response::Refused(refusal)),
        };
        let clock = &*self.inner.env.clock;
        let mut batch_member =
            if is_delivery { Some(self.inner.group_commit.join(clock).await) } else { None };
        self.stage(prepared.staged, at).await?;
        if let Some(member) = &mut batch_member {
            member.finish_staging(clock).await;
        }
        failpoint::hit(FAIL_POINTS[2]);
        let response = match self.inner.group.propose(prepared.command).await {
            Ok(response) => response,
            Err(ProposeError::TooLarge(size)) => {
                return Ok(Response::Refused(Refusal::Limit(format!("request of {size} bytes"))));
            }
            Err(error) => return Err(error.into()),
        };
        failpoint::hit(FAIL_POINTS[5]);
        if discards {
            self.inner.discarded.notify_one();
        }
        decode_response(&response).map_err(|error| {
            AttemptError::Failed(StoreError::Damaged(format!("response: {error}")))
        })
    }

    /// Replaces the folder names in a call with their stored forms.
    async fn normalise_names(&self, mut call: Call) -> Result<Call, StoreError> {
        if !unicode_names::needs_normalising(call.request.inner()) {
            return Ok(call);
        }
        let Some(mailbox) = call.request.mailboxes().first().copied() else { return Ok(call) };
        let normalised = self.inner.readers.read(move |db| {
            if let Some(mailbox) = MailboxRow::load(db, mailbox)? {
                unicode_names::normalise_request(db, &mailbox, call.request.inner_mut())?;
            }
            Ok(call)
        });
        Ok(normalised.await?)
    }

    async fn prepare(&self, call: Call) -> Result<Result<PreparedCommand, Refusal>, StoreError> {
        let with_messages = matches!(
            call.request.inner(),
            Request::Append { .. }
                | Request::ReplaceDraft { .. }
                | Request::Deliver { .. }
                | Request::DeliverOnce { .. }
                | Request::SpoolBatches { .. }
                | Request::DeliverTo { .. }
                | Request::DeliverRepeatable { .. }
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
        let is_small_delivery = matches!(
            call.request.inner(),
            Request::DeliverTo { message, .. } | Request::DeliverRepeatable { message, .. }
                if message.0.len() <= MAX_INLINE_PREPARE_BYTES
        );
        let prepared = if is_small_delivery {
            self.inner.refresh_free_space();
            prepare(call)
        } else if with_messages {
            let inner = self.inner.clone();
            let work = move || {
                inner.refresh_free_space();
                prepare(call)
            };
            self.inner.env.blocking(work).await.map_err(StoreError::Unavailable)?
        } else {
            prepare(call)
        };
        self.inner.check_free_space()?;
        match prepared {
            Ok(prepared) => Ok(Ok(prepared)),
            Err(PrepareError::Refused(refusal)) => Ok(Err(refusal)),
            Err(PrepareError::Encoding(text)) => Err(StoreError::Storage(text)),
        }
    }
}

impl Inner {
    fn check_free_space(&self) -> Result<(), StoreError> {
        let free_bytes = self.free_bytes.load(Ordering::Relaxed);
        if free_bytes < Store::MIN_FREE_BYTES {
            return Err(StoreError::Storage(format!("the disk is full: {free_bytes} bytes left")));
        }
        Ok(())
    }

    fn refresh_free_space(&self) {
        // A failure to determine the free space must not cause writes to be refused.
        let free_bytes = self.env.disk.free_space(&self.folder).unwrap_or(u64::MAX);
        self.free_bytes.store(free_bytes, Ordering::Relaxed);
        metrics::gauge!("posthouse_store_disk_free_bytes").set(free_bytes as f64);
    }
}

impl Request {
    /// Returns whether the request modifies the store and therefore goes through the Raft log.
    pub fn is_write(&self) -> bool {
        !matches!(
            self,
            Self::Folders { .. }
                | Self::Folder { .. }
                | Self::Uids { .. }
                | Self::WithoutPrivate { .. }
                | Self::Items { .. }
                | Self::Changes { .. }
                | Self::Body { .. }
                | Self::Header { .. }
                | Self::Bodies { .. }
                | Self::Search { .. }
                | Self::Keywords { .. }
                | Self::SearchAttachments { .. }
                | Self::EditedDrafts { .. }
                | Self::Documents(_)
                | Self::Quota { .. }
                | Self::Spool { .. }
                | Self::SpoolBody { .. }
                | Self::Submissions(_)
                | Self::Archive(_)
                | Self::Export(_)
                | Self::Recoverable { .. }
                | Self::Quarantine(_)
                | Self::FetchFlags { .. }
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
            MachineError::Storage(text)
            | MachineError::DiskFull(text)
            | MachineError::Statement(text) => Self::Storage(text),
            MachineError::Entry(entry) => Self::Storage(entry.to_string()),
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
