//! Presents all stores of the cluster as one. The protocols use this instead of a single [`Store`].

mod archive;
mod document_cache;
mod events;
mod locate;
mod origins;
mod recent_copies;
mod recoverable_items;
mod renewal;
mod route;
mod serve;
mod submissions;
mod without_private;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use futures_util::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use posthouse_cluster::{
    Environment, GroupId, NodeId,
    network::{Network, NoNetwork},
};
use tokio::sync::broadcast;

use crate::{
    Actor, AttachmentExtractor, Call, Event, MailboxId, Provenance, Refusal, Request, RequestId,
    Response, SpamFeedback, Store, StoreError,
    archive::MessageOrigin,
    peer::{ChunkedTransfers, PeerClient},
    store::{EVENT_CHANNEL_CAPACITY, IndexingCoordinator},
};
use events::EventBuffer;
pub use locate::StoreLocator;
pub use origins::FiledMessage;
pub use recoverable_items::RecoverableItemsError;

/// The time for which a call waits for an unresponsive store, which is longer than a leader
/// election takes.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of unprocessed spam feedback events.
const FEEDBACK_CHANNEL_CAPACITY: usize = 256;
/// The delay before retrying a request for a mailbox that is being moved.
const MOVE_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The stores of the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Stores {
    inner: Arc<Inner>,
    timeout: Duration,
    origin: MessageOrigin,
    /// Whether moves and deletions are audited and deleted items are made recoverable.
    is_audited: bool,
}

struct Inner {
    env: Environment,
    peers: PeerClient,
    locator: Arc<dyn StoreLocator>,
    local: RwLock<BTreeMap<GroupId, LocalReplica>>,
    events: broadcast::Sender<Event>,
    spam_feedback: broadcast::Sender<SpamFeedback>,
    transfers: ChunkedTransfers,
    indexing: IndexingCoordinator,
    /// The node that last responded for each store.
    leaders: Mutex<BTreeMap<GroupId, NodeId>>,
    /// The stores that were unreachable on the last attempt.
    down: RwLock<BTreeSet<GroupId>>,
    /// See [`Stores::set_starting`].
    is_starting: AtomicBool,
    recent_copies: recent_copies::RecentCopies,
    documents: document_cache::DocumentCache,
}

/// A replica on this node.
struct LocalReplica {
    store: Store,
    event_buffer: Arc<EventBuffer>,
}

impl Stores {
    /// Creates an instance without local stores (see [`Stores::add`]) and starts serving other
    /// nodes over `network`. It must be called within the async runtime.
    pub fn new(
        env: Environment,
        network: Arc<dyn Network>,
        locator: Arc<dyn StoreLocator>,
    ) -> Self {
        let ((events, _), (spam_feedback, _)) = (
            broadcast::channel(EVENT_CHANNEL_CAPACITY),
            broadcast::channel(FEEDBACK_CHANNEL_CAPACITY),
        );
        let inner = Arc::new(Inner {
            peers: PeerClient::new(network.clone(), env.clone()),
            env,
            locator,
            local: RwLock::default(),
            documents: document_cache::DocumentCache::new(events.subscribe()),
            events,
            spam_feedback,
            transfers: ChunkedTransfers::default(),
            indexing: IndexingCoordinator::default(),
            leaders: Mutex::default(),
            down: RwLock::default(),
            is_starting: AtomicBool::new(false),
            recent_copies: Default::default(),
        });
        serve::start(&inner, &*network);
        events::start(&inner);
        Self { inner, timeout: DEFAULT_TIMEOUT, origin: MessageOrigin::Generated, is_audited: true }
    }

    /// Wraps a single store, for tests and single-node clusters.
    pub fn single(store: Store) -> Self {
        Self::single_with_retention(store, crate::DeletedItemRetention::default())
    }

    /// Like [`Self::single`], with the same deleted item retention for every mailbox.
    pub fn single_with_retention(store: Store, retention: crate::DeletedItemRetention) -> Self {
        let locator = Arc::new(locate::SingleStoreLocator(store.id(), retention));
        let stores = Self::new(store.environment().clone(), Arc::new(NoNetwork), locator);
        stores.add(store);
        stores
    }

    /// Returns a handle whose calls wait at most `timeout` for an unresponsive store.
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// Returns a handle for accepting a message, which passes the message's provenance to the
    /// archive.
    pub fn with_provenance(&self, provenance: impl FnOnce() -> Provenance) -> Self {
        match self.is_archiving_enabled() {
            true => {
                Self { origin: MessageOrigin::Received(Arc::new(provenance())), ..self.clone() }
            }
            false => self.clone(),
        }
    }

    /// Returns a handle for messages that were accepted earlier and must not be archived again.
    pub fn without_archiving(&self) -> Self {
        Self { origin: MessageOrigin::AlreadyAccepted, ..self.clone() }
    }

    /// Returns whether the store that accepts a message may also archive it.
    pub fn is_archiving_enabled(&self) -> bool {
        self.inner.locator.is_archiving_enabled()
    }

    pub fn is_lost(&self, store: GroupId) -> bool {
        self.inner.locator.is_lost(store)
    }

    /// Registers a local replica of a store.
    pub fn add(&self, store: Store) {
        store.set_locator(&self.inner.locator);
        let event_buffer = Arc::new(EventBuffer::new(self.inner.env.random.u64()));
        let local = LocalReplica { store: store.clone(), event_buffer: event_buffer.clone() };
        self.inner.local.write().insert(store.id(), local);
        self.inner.indexing.add(&store);
        events::forward_local_events(&self.inner, &store, event_buffer);
        // Subscribers may have missed events of this store until now.
        let _ = self.inner.events.send(Event::Missed);
    }

    /// Returns the task that adds the text of attachments to the full-text indexes of the local
    /// replicas. It extracts one file at a time, and runs until it is dropped.
    pub fn index_attachments(
        &self,
        extractor: Arc<dyn AttachmentExtractor>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(self.inner.indexing.clone().index_attachments(self.inner.env.clone(), extractor))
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
    pub fn led_stores(&self) -> Vec<GroupId> {
        self.local().iter().filter(|store| store.has_lease()).map(Store::id).collect()
    }

    /// Returns all stores of the cluster, sorted by id.
    pub fn all(&self) -> Vec<GroupId> {
        self.inner.locator.stores()
    }

    /// Returns the store of a mailbox.
    pub fn store_of(&self, mailbox: MailboxId) -> GroupId {
        self.inner.locator.store_of(mailbox)
    }

    /// Returns whether the store responded to the last call from this node, if any, and a node with
    /// a replica is reachable.
    pub fn is_reachable(&self, store: GroupId) -> bool {
        let is_unreachable =
            || self.inner.peers.all_unreachable(&self.inner.locator.replicas(store));
        self.last_call_succeeded(store) && (self.store(store).is_some() || !is_unreachable())
    }

    fn last_call_succeeded(&self, store: GroupId) -> bool {
        !self.inner.down.read().contains(&store)
    }

    /// Executes a call in the store of the request's mailbox, on whichever node leads it. The call
    /// waits out a leader election and retries with the same request id, so a write takes effect
    /// once.
    ///
    /// Spool requests name no mailbox, so they need [`Stores::call_in`] unless there is only one
    /// store.
    pub fn call(&self, call: Call) -> BoxFuture<'_, Result<Response, StoreError>> {
        if matches!(call.request, Request::WithoutPrivate { .. }) {
            return self.call_without_private(call);
        }
        Box::pin(async move {
            let user = Actor::current_account();
            let action = user.and_then(|_| SpamFeedback::action_for_request(&call.request));
            let verdicts = user.and_then(|_| SpamFeedback::verdicts(&call.request));
            let changed_documents = match &call.request {
                Request::ChangeDocuments { mailbox, change } if change.notifies() => Some(*mailbox),
                _ => None,
            };
            let response = self.call_following_moves(call).await;
            if let Some(mailbox) = changed_documents {
                self.inner.documents.invalidate(mailbox);
            }
            if let (Some(user), Ok(response)) = (user, &response) {
                let edited = verdicts.map(|all| SpamFeedback::from_edits(user, all, response));
                let other = action.and_then(|one| SpamFeedback::from_response(user, one, response));
                for spam_feedback in edited.into_iter().flatten().chain(other) {
                    let _ = self.inner.spam_feedback.send(spam_feedback);
                }
            }
            response
        })
    }

    async fn call_following_moves(&self, call: Call) -> Result<Response, StoreError> {
        let mut store = match self.route(&call.request) {
            Ok(store) => store,
            Err(refusal) => return Ok(Response::Refused(refusal)),
        };
        let clock = &self.inner.env.clock;
        let started = clock.monotonic();
        let is_single_mailbox = call.request.mailboxes().len() == 1;
        loop {
            let response = self.call_in(store, call.clone()).await?;
            let next = match &response {
                Response::Refused(Refusal::Moving(_)) => None,
                // The call follows the redirection, because this node's directory may not reflect
                // the move yet.
                Response::Refused(Refusal::Moved { to, .. })
                    if is_single_mailbox && *to != store =>
                {
                    Some(*to)
                }
                Response::Refused(Refusal::Moved { .. }) => None,
                _ => return Ok(response),
            };
            if clock.monotonic().saturating_sub(started) >= self.timeout {
                return Ok(response);
            }
            match next {
                Some(next) => store = next,
                None => {
                    clock.sleep(MOVE_RETRY_DELAY).await;
                    store = self.route(&call.request).unwrap_or(store);
                }
            }
        }
    }

    /// Like [`Stores::call`], with a new request id and the current time.
    pub async fn request(&self, request: Request) -> Result<Response, StoreError> {
        self.call(self.new_call(request)).await
    }

    /// Like [`Stores::request`], in a specific store.
    pub async fn request_in(
        &self,
        store: GroupId,
        request: Request,
    ) -> Result<Response, StoreError> {
        self.call_in(store, self.new_call(request)).await
    }

    /// Subscribes to the change events of all stores. After [`Event::Missed`] or after lagging, a
    /// receiver must poll everything that it watches for changes.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.inner.events.subscribe()
    }

    /// Subscribes to the spam feedback from requests made through this node. Events may be dropped.
    pub fn spam_feedback(&self) -> broadcast::Receiver<SpamFeedback> {
        self.inner.spam_feedback.subscribe()
    }

    /// Returns a call with a new request id and the current time.
    pub fn new_call(&self, request: Request) -> Call {
        let id = self.new_request_id();
        Call { id, at: self.inner.locator.call_time(&request, self.inner.env.clock.now()), request }
    }

    pub(crate) fn new_request_id(&self) -> RequestId {
        RequestId(self.inner.env.random.u128())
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
            _ => Err(Refusal::Limit("one store per request".into())),
        }
    }
}
