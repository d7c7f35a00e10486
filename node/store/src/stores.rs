//! Presents all stores of the cluster as one. The protocols use this instead of a single [`Store`].

mod bin;
mod feed;
mod locate;
mod route;
mod serve;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use posthouse_cluster::{
    Environment, GroupId, NodeId,
    network::{Alone, LinkError, Network},
};
use tokio::sync::broadcast;

use crate::{
    Call, Event, FolderChange, MailboxId, Parts, Provenance, Refusal, ReplicaState, Request,
    RequestId, Response, Sorted, Store, StoreError,
    archive::Intake,
    peer::{Parcels, Peers, StoreAnswer},
    store::{EVENTS, Neighbours},
};
use feed::Journal;
pub use locate::Locate;

/// The time for which a call waits for an unresponsive store, which is longer than a leader
/// election takes.
const PATIENCE: Duration = Duration::from_secs(10);
/// The maximum number of unprocessed spam feedback events.
const SORTED: usize = 256;
/// The delay before retrying a request for a mailbox that is being moved.
const MOVING: Duration = Duration::from_millis(50);
/// The timeout for another node to report the state of its replica.
const STATE_PATIENCE: Duration = Duration::from_secs(3);

/// The stores of the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Stores {
    inner: Arc<Inner>,
    patience: Duration,
    intake: Intake,
    /// Whether moves and deletions are audited and deleted items are made recoverable.
    is_traced: bool,
}

struct Inner {
    env: Environment,
    peers: Peers,
    locate: Arc<dyn Locate>,
    local: RwLock<BTreeMap<GroupId, Local>>,
    events: broadcast::Sender<Event>,
    sorted: broadcast::Sender<Sorted>,
    parcels: Parcels,
    neighbours: Neighbours,
    /// The node that last responded for each store.
    leaders: Mutex<BTreeMap<GroupId, NodeId>>,
    /// The stores that were unreachable on the last attempt.
    down: RwLock<BTreeSet<GroupId>>,
}

/// A replica on this node.
struct Local {
    store: Store,
    journal: Arc<Journal>,
}

impl Stores {
    /// Creates an instance without local stores (see [`Stores::add`]) and starts serving other
    /// nodes over `network`. It must be called within the async runtime.
    pub fn new(env: Environment, network: Arc<dyn Network>, locate: Arc<dyn Locate>) -> Self {
        let ((events, _), (sorted, _)) = (broadcast::channel(EVENTS), broadcast::channel(SORTED));
        let inner = Arc::new(Inner {
            peers: Peers::new(network.clone(), env.clone()),
            env,
            locate,
            local: RwLock::default(),
            events,
            sorted,
            parcels: Parcels::default(),
            neighbours: Neighbours::default(),
            leaders: Mutex::default(),
            down: RwLock::default(),
        });
        serve::start(&inner, &*network);
        feed::start(&inner);
        Self { inner, patience: PATIENCE, intake: Intake::Own, is_traced: true }
    }

    /// Wraps a single store, for tests and single-node clusters.
    pub fn single(store: Store) -> Self {
        Self::single_keeping(store, crate::Keep::default())
    }

    /// Like [`Self::single`], with the same deleted item retention for every mailbox.
    pub fn single_keeping(store: Store, keep: crate::Keep) -> Self {
        let locate = Arc::new(locate::Only(store.id(), keep));
        let stores = Self::new(store.environment().clone(), Arc::new(Alone), locate);
        stores.add(store);
        stores
    }

    /// Returns a handle whose calls wait at most `timeout` for an unresponsive store.
    pub fn patient(&self, patience: Duration) -> Self {
        Self { patience, ..self.clone() }
    }

    /// Returns a handle for accepting a message, which passes the message's provenance to the
    /// archive.
    pub fn accepting(&self, provenance: impl FnOnce() -> Provenance) -> Self {
        match self.inner.locate.archives() {
            true => Self { intake: Intake::From(Arc::new(provenance())), ..self.clone() },
            false => self.clone(),
        }
    }

    /// Returns a handle for messages that were accepted earlier and must not be archived again.
    pub fn passing_on(&self) -> Self {
        Self { intake: Intake::PassedOn, ..self.clone() }
    }

    pub(crate) fn is_lost(&self, store: GroupId) -> bool {
        self.inner.locate.is_lost(store)
    }

    /// Registers a local replica of a store.
    pub fn add(&self, store: Store) {
        let journal = Arc::new(Journal::new(self.inner.env.random.u64()));
        let local = Local { store: store.clone(), journal: journal.clone() };
        self.inner.local.write().insert(store.id(), local);
        self.inner.neighbours.add(&store);
        feed::follow(&self.inner, &store, journal);
        // Subscribers may have missed events of this store until now.
        let _ = self.inner.events.send(Event::Missed);
    }

    /// Unregisters the local replica of a store.
    pub fn remove(&self, store: GroupId) -> Option<Store> {
        self.inner.local.write().remove(&store).map(|local| local.store)
    }

    /// Returns the local replicas, sorted by id.
    pub fn local(&self) -> Vec<Store> {
        self.inner.local.read().values().map(|local| local.store.clone()).collect()
    }

    /// Returns the local replica of a store.
    pub fn store(&self, store: GroupId) -> Option<Store> {
        self.inner.local.read().get(&store).map(|local| local.store.clone())
    }

    /// Returns the stores that this node leads, sorted by id.
    pub fn led_here(&self) -> Vec<GroupId> {
        self.local().iter().filter(|store| store.has_lease()).map(Store::id).collect()
    }

    /// Returns all stores of the cluster, sorted by id.
    pub fn all(&self) -> Vec<GroupId> {
        self.inner.locate.stores()
    }

    /// Returns the store of a mailbox.
    pub fn store_of(&self, mailbox: MailboxId) -> GroupId {
        self.inner.locate.store_of(mailbox)
    }

    /// Returns whether the store responded to the last call from this node, if any, and a node with
    /// a replica is reachable.
    pub fn answers(&self, store: GroupId) -> bool {
        let is_lost = || self.inner.peers.are_lost(&self.inner.locate.replicas(store));
        self.answered_last(store) && (self.store(store).is_some() || !is_lost())
    }

    fn answered_last(&self, store: GroupId) -> bool {
        !self.inner.down.read().contains(&store)
    }

    /// Returns the state of a node's replica of a store, which the leader checks before promoting
    /// it to a voter.
    pub async fn replica(&self, node: NodeId, store: GroupId) -> Result<ReplicaState, LinkError> {
        if let Some(local) = self.store(store).filter(|local| local.node() == node) {
            return Ok(local.state());
        }
        match self.inner.peers.state(node, store, STATE_PATIENCE).await? {
            StoreAnswer::State(state) => Ok(state),
            _ => Err(LinkError::Refused(node, "a wrong answer".into())),
        }
    }

    /// Executes a call in the store of the request's mailbox, on whichever node leads it. The call
    /// waits out a leader election and retries with the same request id, so a write takes effect
    /// once.
    ///
    /// Spool requests name no mailbox, so they need [`Stores::call_in`] unless there is only one
    /// store.
    pub fn call(&self, call: Call) -> BoxFuture<'_, Result<Response, StoreError>> {
        Box::pin(async move {
            let by = (self.inner.sorted.receiver_count() > 0)
                .then(|| Sorted::by(&call.request))
                .flatten();
            let verdicts = Sorted::verdicts(&call.request);
            let answer = self.call_there(call).await;
            if let (Some(verdicts), Ok(answer)) = (verdicts, &answer) {
                for sorted in Sorted::of_edits(verdicts, answer) {
                    let _ = self.inner.sorted.send(sorted);
                }
            }
            if let (Some(by), Ok(answer)) = (by, &answer)
                && let Some(sorted) = Sorted::of(by, answer)
            {
                let _ = self.inner.sorted.send(sorted);
            }
            answer
        })
    }

    async fn call_there(&self, call: Call) -> Result<Response, StoreError> {
        let mut store = match self.route(&call.request) {
            Ok(store) => store,
            Err(refusal) => return Ok(Response::Refused(refusal)),
        };
        let clock = &self.inner.env.clock;
        let started = clock.monotonic();
        let alone = call.request.mailboxes().len() == 1;
        loop {
            let answer = self.call_in(store, call.clone()).await?;
            let next = match &answer {
                Response::Refused(Refusal::Moving(_)) => None,
                // This node's directory may not reflect the move yet.
                Response::Refused(Refusal::Moved { to, .. }) if alone && *to != store => Some(*to),
                Response::Refused(Refusal::Moved { .. }) => None,
                _ => return Ok(answer),
            };
            if clock.monotonic().saturating_sub(started) >= self.patience {
                return Ok(answer);
            }
            match next {
                Some(next) => store = next,
                None => {
                    clock.sleep(MOVING).await;
                    store = self.route(&call.request).unwrap_or(store);
                }
            }
        }
    }

    /// Like [`Stores::call`], with a new request id and the current time.
    pub async fn request(&self, request: Request) -> Result<Response, StoreError> {
        self.call(self.fresh(request)).await
    }

    /// Like [`Stores::request`], in a specific store.
    pub async fn request_in(
        &self,
        store: GroupId,
        request: Request,
    ) -> Result<Response, StoreError> {
        self.call_in(store, self.fresh(request)).await
    }

    /// Subscribes to the change events of all stores. After [`Event::Missed`] or after lagging, a
    /// receiver must poll everything that it watches for changes.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.inner.events.subscribe()
    }

    /// Subscribes to the spam feedback from requests made through this node. Events may be dropped.
    pub fn sorted(&self) -> broadcast::Receiver<Sorted> {
        self.inner.sorted.subscribe()
    }

    fn fresh(&self, request: Request) -> Call {
        let id = RequestId(self.inner.env.random.u128());
        Call { id, at: self.inner.env.clock.now(), request }
    }

    /// Returns the cluster level, which all members support.
    pub fn level(&self) -> u32 {
        self.inner.locate.level()
    }

    /// Returns the single store that a request is addressed to.
    fn route(&self, request: &Request) -> Result<GroupId, Refusal> {
        let mut stores: Vec<_> =
            request.mailboxes().into_iter().map(|mailbox| self.store_of(mailbox)).collect();
        if stores.is_empty() {
            stores = self.all();
        }
        stores.sort_unstable();
        stores.dedup();
        match stores.as_slice() {
            [only] => Ok(*only),
            _ => Err(Refusal::Limit("one store in a request".into())),
        }
    }

    /// Converts a call to the newest form that all nodes support.
    fn at_level(&self, call: Call) -> Call {
        let level = self.inner.locate.level();
        let request = match call.request {
            Request::DeliverOnce { envelope, local, relay, message, .. }
                if level < Request::DELIVERIES_LEVEL =>
            {
                Request::Deliver { envelope, local, relay, message }
            }
            Request::DeliverTo { delivery, envelope, local, relay, message }
                if level < Request::PLACES_LEVEL =>
            {
                let local = local.into_iter().map(|placed| placed.recipient).collect();
                Request::DeliverOnce { delivery, envelope, local, relay, message }
            }
            Request::CreateMailbox { mailbox, quota } if level >= Request::BEGIN_LEVEL => {
                Request::BeginMailbox { mailbox, quota }
            }
            Request::CreateFolder { mailbox, name, purpose } if level >= Request::FOLDERS_LEVEL => {
                Request::ChangeFolder { mailbox, change: FolderChange::Create { name, purpose } }
            }
            Request::RenameFolder { mailbox, from, to } if level >= Request::FOLDERS_LEVEL => {
                Request::ChangeFolder { mailbox, change: FolderChange::Rename { from, to } }
            }
            Request::RemoveFolder { mailbox, name } if level >= Request::FOLDERS_LEVEL => {
                Request::ChangeFolder { mailbox, change: FolderChange::Discard { name } }
            }
            Request::Copy { mailbox, folder, uids, to } if level >= Request::FOLDERS_LEVEL => {
                Request::CopyWithin { mailbox, folder, uids, to }
            }
            Request::RemoveFolder { mailbox, name } if level >= Request::SWEEP_LEVEL => {
                Request::DiscardFolder { mailbox, name }
            }
            Request::RemoveMailbox { mailbox } if level >= Request::SWEEP_LEVEL => {
                Request::DiscardMailbox { mailbox }
            }
            Request::Marks { mailbox, folder, uids } if level < Request::SORT_LEVEL => {
                let parts = Parts::default();
                Request::Items { mailbox, folder, uids, parts, changed_since: 0 }
            }
            request => request,
        };
        Call { request: self.acted(request), ..call }
    }
}
