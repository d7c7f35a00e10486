//! An in-process mock of a directory and two or more stores. Every request is counted and can be
//! made to fail before or after it takes effect.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;
use posthouse_cluster::{Environment, GroupId, env::BoxFuture};

use super::*;
use crate::{
    MailboxReclaimer, MoveDriver, MoveError, MoveId, MoveOutcome, MoveRateLimit, MoveRegistry,
    MoveRequest, MoveStatus, MoveTransport, Refusal, StoreError, TransitionError, machine,
};

/// An injected fault that leaves a request without a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The request with this number is lost before it takes effect.
    Before(usize),
    /// The request with this number takes effect, but its response is lost.
    After(usize),
    /// Every request with this name is lost.
    Each(&'static str),
}

/// A hook that runs before each request to simulate concurrent activity.
pub(crate) type RequestHook = Box<dyn FnMut(&mut MockClusterState) + Send>;

/// The state of the stores and of the mock directory.
pub(crate) struct MockClusterState {
    pub benches: BTreeMap<u64, TestBench>,
    /// The store of each mailbox according to the directory.
    pub homes: BTreeMap<MailboxId, u64>,
    pub moves: BTreeMap<MoveId, (MoveRequest, MoveStatus, bool)>,
    /// The number of requests so far.
    pub request_count: usize,
    pub fault: Option<Fault>,
    /// The names of the requests so far, in order.
    pub request_names: Vec<&'static str>,
    pub failures: Vec<String>,
    /// The stores that are permanently lost.
    pub lost: BTreeSet<u64>,
    /// The stores that are temporarily unreachable.
    pub unreachable: BTreeSet<u64>,
    /// The notifications that were sent to administrators.
    pub notifications: Vec<String>,
}

/// A handle to the shared state. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct MockCluster {
    pub state: Arc<Mutex<MockClusterState>>,
    before_request: Arc<Mutex<Option<RequestHook>>>,
}

impl MockCluster {
    /// Creates stores 1 to `stores`, with Ada's and Bob's mailboxes in store 1.
    pub(crate) fn new(stores: u64) -> Self {
        let benches = (1..=stores).map(|id| (id, TestBench::for_store(id))).collect();
        let state = MockClusterState {
            benches,
            homes: [(ADA, 1), (BOB, 1)].into(),
            moves: BTreeMap::new(),
            request_count: 0,
            fault: None,
            request_names: Vec::new(),
            failures: Vec::new(),
            lost: BTreeSet::new(),
            unreachable: BTreeSet::new(),
            notifications: Vec::new(),
        };
        let cluster = Self { state: Arc::new(Mutex::new(state)), before_request: Arc::default() };
        cluster.with(|state| {
            let quota = Quota { bytes: Some(50 << 20), items: None };
            state.bench(1).request_ok(Request::CreateMailbox { mailbox: ADA, quota });
            state.bench(1).request_ok(Request::CreateMailbox { mailbox: BOB, quota });
        });
        cluster
    }

    pub(crate) fn with<T>(&self, action: impl FnOnce(&mut MockClusterState) -> T) -> T {
        action(&mut self.state.lock())
    }

    pub(crate) fn before_request(
        &self,
        action: impl FnMut(&mut MockClusterState) + Send + 'static,
    ) {
        *self.before_request.lock() = Some(Box::new(action));
    }

    pub(crate) fn clear_hook(&self) {
        *self.before_request.lock() = None;
    }

    /// Records a request to move `mailbox` to store `to`.
    pub(crate) fn request_move(&self, id: u128, mailbox: MailboxId, to: u64) -> MoveRequest {
        self.with(|state| {
            let from = GroupId(state.homes[&mailbox]);
            let request_move =
                MoveRequest { id: MoveId(id << 64 | 1), mailbox, from, to: GroupId(to) };
            state.moves.insert(request_move.id, (request_move, MoveStatus::Pending, false));
            request_move
        })
    }

    pub(crate) fn driver(&self, request_move: MoveRequest) -> MoveDriver {
        let cluster = Arc::new(self.clone());
        let is_leader = Arc::new(|| true);
        MoveDriver::new(
            Environment::real(),
            cluster.clone(),
            cluster,
            request_move,
            MoveRateLimit::default(),
            is_leader,
        )
    }

    /// Runs one driver until it finishes or fails.
    pub(crate) async fn drive(&self, request_move: MoveRequest) -> Result<MoveOutcome, MoveError> {
        self.driver(request_move).drive().await
    }

    /// Runs one driver until it sends the request called `name`, and drops that request.
    pub(crate) async fn drive_until(&self, request_move: MoveRequest, name: &'static str) {
        self.with(|state| state.fault = Some(Fault::Each(name)));
        assert!(self.drive(request_move).await.is_err(), "{name}");
        self.with(|state| state.fault = None);
    }

    /// Runs one driver after another until the move has ended.
    pub(crate) async fn drive_to_completion(&self, request_move: MoveRequest) -> MoveOutcome {
        let mut reasons = Vec::new();
        for _ in 0..20 {
            match self.drive(request_move).await {
                Ok(end) => return end,
                Err(MoveError::Transient(reason)) => reasons.push(reason),
            }
        }
        panic!("the move does not end: {reasons:?}");
    }

    /// Ensures that the mailbox exists in the store that the directory names, as the mailbox
    /// provisioner of a node does. Returns whether it succeeded.
    pub(crate) async fn provision_mailbox(&self, mailbox: MailboxId) -> bool {
        let (home, quota) = self.with(|state| (state.homes[&mailbox], Quota::default()));
        let send = |request| self.with(|state| state.bench(home).request(request));
        if let Response::Refused(Refusal::Moved { to, .. }) = send(Request::Quota { mailbox }) {
            let reclaim =
                MailboxReclaimer { stores: self, registry: self, env: &Environment::real() };
            if !reclaim.may_create(mailbox, GroupId(home), to).await.unwrap() {
                return false;
            }
        }
        send(Request::BeginMailbox { mailbox, quota }) == Response::Done
    }

    /// Checks the invariants that hold when no move is in progress.
    pub(crate) fn check_invariants(&self) {
        self.with(|state| {
            let surviving = || state.benches.iter().filter(|(id, _)| !state.lost.contains(id));
            for (id, bench) in surviving() {
                machine::fuzz::check(bench.reader(), &format!("store {id}"));
                assert_eq!(bench.row_count("arriving_folders"), 0, "store {id}");
            }
            let mut locations = BTreeMap::<Vec<u8>, u64>::new();
            for (id, bench) in surviving() {
                let mut found = bench.reader().prepare("SELECT uuid FROM mailboxes").unwrap();
                for name in found.query_map([], |row| row.get::<_, Vec<u8>>(0)).unwrap() {
                    let duplicate = locations.insert(name.unwrap(), *id);
                    assert_eq!(duplicate, None, "a mailbox is in store {id} as well");
                }
            }
            for (mailbox, home) in &state.homes {
                assert_eq!(locations.remove(mailbox.0.as_bytes().as_slice()), Some(*home));
            }
            assert!(locations.is_empty(), "left over: {locations:?}");
        });
    }

    /// Runs the hook, and then runs `action` subject to the injected faults.
    fn intercept<T>(
        &self,
        name: &'static str,
        store: Option<GroupId>,
        action: impl FnOnce(&mut MockClusterState) -> T,
    ) -> Result<T, StoreError> {
        let lost = || StoreError::Unavailable("lost".into());
        let mut hook = self.before_request.lock().take();
        let mut state = self.state.lock();
        if let Some(action) = &mut hook {
            action(&mut state);
        }
        state.request_count += 1;
        state.request_names.push(name);
        let number = state.request_count;
        let is_lost = store.is_some_and(|store| {
            state.lost.contains(&store.0) || state.unreachable.contains(&store.0)
        });
        let outcome = match state.fault {
            _ if is_lost => Err(lost()),
            Some(Fault::Before(at)) if at == number => Err(lost()),
            Some(Fault::Each(lost_name)) if lost_name == name => Err(lost()),
            fault => {
                let response = action(&mut state);
                if fault == Some(Fault::After(number)) { Err(lost()) } else { Ok(response) }
            }
        };
        drop(state);
        let mut slot = self.before_request.lock();
        if slot.is_none() {
            *slot = hook;
        }
        outcome
    }
}

impl MockClusterState {
    pub(crate) fn bench(&mut self, store: u64) -> &mut TestBench {
        self.benches.get_mut(&store).unwrap()
    }

    /// Simulates an administrator who declares a store lost. The directory assigns its mailboxes to
    /// other stores.
    pub(crate) fn lose_store(&mut self, store: u64) {
        self.lost.insert(store);
        for (mailbox, home) in &mut self.homes {
            if *home != store {
                continue;
            }
            let fallback = self
                .moves
                .values()
                .rev()
                .filter(|(move_request, _, _)| move_request.mailbox == *mailbox);
            let mut fallback = fallback.filter_map(|(move_request, standing, _)| match standing {
                MoveStatus::Moved if move_request.to.0 == store => Some(move_request.from.0),
                MoveStatus::Pending | MoveStatus::Aborting if move_request.from.0 == store => {
                    Some(move_request.to.0)
                }
                _ => None,
            });
            let mut others = self.benches.keys().rev().copied();
            let survives = |store: &u64| !self.lost.contains(store);
            *home = fallback.find(survives).or_else(|| others.find(survives)).unwrap();
        }
    }

    /// Applies a mark to a move as the directory does, and returns the resulting status.
    pub(crate) fn mark(&mut self, id: MoveId, mark: &MoveTransition) -> MoveStatus {
        let Some((move_request, standing, switching)) = self.moves.get_mut(&id) else {
            return MoveStatus::Unknown;
        };
        match (*standing, mark) {
            (MoveStatus::Pending, MoveTransition::Running) => *switching = false,
            (MoveStatus::Pending, MoveTransition::Switching) => *switching = true,
            (MoveStatus::Pending, MoveTransition::Moved)
                if *switching && !self.lost.contains(&move_request.to.0) =>
            {
                *standing = MoveStatus::Moved;
                self.homes.insert(move_request.mailbox, move_request.to.0);
            }
            (MoveStatus::Pending, MoveTransition::Aborting) => *standing = MoveStatus::Aborting,
            (MoveStatus::Pending | MoveStatus::Aborting, MoveTransition::Aborted) => {
                *standing = MoveStatus::Aborted
            }
            (MoveStatus::Pending | MoveStatus::Aborting, MoveTransition::Failed(reason)) => {
                *standing = MoveStatus::Aborted;
                self.failures.push(reason.clone());
            }
            _ => {}
        }
        *standing
    }
}

fn request_name(request: &Request) -> &'static str {
    use crate::{ExportRequest, MoveChunk, MoveStep};
    match request {
        Request::Moving(step) => match step {
            MoveStep::BeginExport { .. } => "leave",
            MoveStep::Freeze { .. } => "freeze",
            MoveStep::Abort { .. } => "abandon",
            MoveStep::Close { .. } => "close",
            MoveStep::Detach { .. } => "part",
            MoveStep::Erase { .. } => "erase",
            MoveStep::BeginImport { .. } => "arrive",
            MoveStep::Drop { .. } => "drop",
            MoveStep::Activate { .. } => "activate",
            MoveStep::Salvage { .. } => "inherit",
            MoveStep::Import { chunks, .. } if chunks.len() > 1 => "import last round",
            MoveStep::Import { chunks, .. } => match &chunks[0] {
                MoveChunk::Mailbox(_) => "import mailbox",
                MoveChunk::Folders(_) => "import folders",
                MoveChunk::DeletedFolders(_) => "import folders gone",
                MoveChunk::Items { .. } => "import items",
                MoveChunk::Tombstones { .. } => "import tombstones",
                MoveChunk::Retain { .. } => "import uids",
                MoveChunk::Responses { .. } => "import answers",
                MoveChunk::Deliveries { .. } => "import deliveries",
                MoveChunk::Objects { .. } => "import objects",
                MoveChunk::Properties { .. } => "import properties",
                MoveChunk::Emails { .. } => "import emails",
                MoveChunk::EmailEvents(_) | MoveChunk::EmailsState(_) => "import states",
                MoveChunk::Upload { .. } => "import upload",
                MoveChunk::AuditLog(_) => "import trail",
                MoveChunk::EditedDrafts { .. } => "import drafts",
                MoveChunk::Documents(_) | MoveChunk::RetainDocuments(_) => "import documents",
            },
        },
        Request::Export(ExportRequest::Digests { .. }) => "digests",
        Request::Export(_) => "export",
        _ => "read",
    }
}

impl MoveTransport for MockCluster {
    fn call(&self, store: GroupId, call: Call) -> BoxFuture<Result<Response, StoreError>> {
        let name = request_name(&call.request);
        let response = self.intercept(name, Some(store), |state| state.bench(store.0).call(call));
        Box::pin(async move { response })
    }
}

impl MoveRegistry for MockCluster {
    fn open_moves(&self) -> Vec<MoveRequest> {
        self.with(|state| {
            let open = state.moves.values().filter(|(_, standing, _)| {
                matches!(standing, MoveStatus::Pending | MoveStatus::Aborting)
            });
            open.map(|(request_move, _, _)| *request_move).collect()
        })
    }

    fn status(&self, id: MoveId) -> MoveStatus {
        self.with(|state| state.moves.get(&id).map_or(MoveStatus::Unknown, |one| one.1))
    }

    fn transition(
        &self,
        id: MoveId,
        mark: MoveTransition,
    ) -> BoxFuture<Result<MoveStatus, TransitionError>> {
        let name = match &mark {
            MoveTransition::Running => "mark running",
            MoveTransition::Switching => "mark switching",
            MoveTransition::Moved => "mark moved",
            MoveTransition::Aborting => "mark ending",
            MoveTransition::Aborted | MoveTransition::Failed(_) => "mark ended",
        };
        let response = self.intercept(name, None, |state| state.mark(id, &mark));
        let response = response.map_err(|error| TransitionError::Unavailable(error.to_string()));
        Box::pin(async move { response })
    }

    fn home(&self, mailbox: MailboxId) -> Option<GroupId> {
        self.with(|state| state.homes.get(&mailbox).copied().map(GroupId))
    }

    fn last_move(&self, mailbox: MailboxId) -> Option<MoveRequest> {
        self.with(|state| {
            let moves = state.moves.values().rev();
            let mut done = moves.filter(|(_, standing, _)| *standing == MoveStatus::Moved);
            done.find(|(request_move, _, _)| request_move.mailbox == mailbox)
                .map(|(request_move, _, _)| *request_move)
        })
    }

    fn is_lost(&self, store: GroupId) -> bool {
        self.with(|state| state.lost.contains(&store.0))
    }

    fn notify_admins(&self, _: MailboxId, text: String) -> BoxFuture<()> {
        self.with(|state| state.notifications.push(text));
        Box::pin(async {})
    }
}
