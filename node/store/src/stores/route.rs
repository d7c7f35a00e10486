//! Routes a call to the leader of a store on any node.

use std::{pin::pin, time::Duration};

use futures_util::future::{BoxFuture, Either, select};
use posthouse_cluster::{GroupId, NodeId, network::LinkError};

use super::Stores;
use crate::{
    ARCHIVE_LEVEL, Call, Request, Response, Store, StoreError, peer::StoreAnswer, store::Miss,
};

/// The delays between rounds over all replicas. The last one repeats. A leadership transfer
/// completes within the first few, and a local replica ends the delay early when it learns of a new
/// leader.
const PAUSES: [u64; 8] = [2, 4, 8, 16, 30, 100, 200, 300];
/// The timeout for a store that was unreachable on the last attempt.
const SHORT: Duration = Duration::from_secs(1);
/// The timeout for another node to execute a call, which is longer than any request takes.
const ANSWER: Duration = Duration::from_secs(30);
/// The interval at which a pending call checks that its node is still reachable and the leader.
const GLANCE: Duration = Duration::from_millis(50);
/// The time for which a call is retried after a disk error, because another replica may take over.
const STORAGE: Duration = Duration::from_secs(2);

/// The replica to which a call is sent.
enum Place {
    Here(Store),
    There(NodeId),
}

/// The routing state of one call.
struct Journey {
    store: GroupId,
    /// The nodes that have been tried in this round.
    asked: Vec<NodeId>,
    /// The node that was reported to be the leader.
    hint: Option<NodeId>,
    /// The call may have taken effect on some node.
    perhaps_done: bool,
    storage: Option<String>,
    reason: String,
}

/// The outcome of sending a call to one replica.
enum Attempt {
    Done(Result<Response, StoreError>),
    GoOn,
}

impl Stores {
    /// Like [`Stores::call`], in a specific store.
    pub fn call_in(
        &self,
        store: GroupId,
        call: Call,
    ) -> BoxFuture<'_, Result<Response, StoreError>> {
        Box::pin(async move {
            let filings = self.intake.filings(&call, &*self.inner.locate);
            let mut call = self.at_level(call);
            if !filings.is_empty() && self.level() >= ARCHIVE_LEVEL {
                call.request = Request::Archived { request: Box::new(call.request), filings };
            }
            let mut journey = Journey::new(store);
            // Fast path: the local replica is the leader.
            if let Some(local) = self.store(store)
                && local.group().leader() == Some(local.node())
                && let Attempt::Done(answer) =
                    Box::pin(self.ask_here(&mut journey, &local, call.clone())).await
            {
                self.answered(store);
                return answer;
            }
            Box::pin(self.travel(journey, call)).await
        })
    }

    /// Retries the call until it gets a response or times out.
    async fn travel(&self, mut journey: Journey, call: Call) -> Result<Response, StoreError> {
        let (inner, store) = (&self.inner, journey.store);
        let clock = &inner.env.clock;
        let started = clock.monotonic();
        let patience = match self.answered_last(store) {
            true => self.patience,
            false => self.patience.min(SHORT),
        };
        journey.hint = inner.leaders.lock().get(&store).copied();
        let local = self.store(store);
        let leader = || local.as_ref().and_then(|local| local.group().leader());
        for round in 0.. {
            let known = leader();
            if let Some(answer) = self.round(&mut journey, &call).await {
                self.answered(store);
                return answer;
            }
            let waited = clock.monotonic().saturating_sub(started);
            if let Some(text) = journey.storage.take_if(|_| waited >= STORAGE.min(patience)) {
                return Err(StoreError::Storage(text));
            }
            if waited >= patience {
                break;
            }
            let pause = PAUSES.get(round).or(PAUSES.last()).copied().map(Duration::from_millis);
            let pause = pause.unwrap_or(GLANCE).min(patience.saturating_sub(waited));
            select(clock.sleep(pause), pin!(another_leads(local.as_ref(), &[known]))).await;
        }
        if inner.down.write().insert(store) {
            tracing::warn!(target: "warning", store = store.0, reason = ?journey.reason, "a store is out of reach");
        }
        Err(journey.into_error())
    }

    fn answered(&self, store: GroupId) {
        if !self.answered_last(store) && self.inner.down.write().remove(&store) {
            tracing::info!(target: "operation", store = store.0, "the store answers again");
        }
    }

    /// Tries each replica in turn. Returns `None` if none gives a final result.
    async fn round(
        &self,
        journey: &mut Journey,
        call: &Call,
    ) -> Option<Result<Response, StoreError>> {
        journey.asked.clear();
        while let Some(place) = self.next_place(journey) {
            let attempt = match place {
                Place::Here(store) => self.ask_here(journey, &store, call.clone()).await,
                // The future is boxed, because most calls do not need its space.
                Place::There(node) => Box::pin(self.ask_there(journey, node, call.clone())).await,
            };
            if let Attempt::Done(answer) = attempt {
                return Some(answer);
            }
        }
        None
    }

    /// Returns the next replica to try: the presumed leader first, and then every other replica
    /// once.
    fn next_place(&self, journey: &Journey) -> Option<Place> {
        let local = self.store(journey.store);
        let is_new = |node: &NodeId| !journey.asked.contains(node);
        let leader = local.as_ref().and_then(|store| store.group().leader());
        let known = [leader, journey.hint];
        let replicas = || self.inner.locate.replicas(journey.store).into_iter();
        let me = local.as_ref().map(Store::node);
        let next = known
            .into_iter()
            .flatten()
            .find(is_new)
            .or_else(|| me.filter(is_new))
            .or_else(|| replicas().find(is_new))?;
        match local {
            Some(store) if next == store.node() => Some(Place::Here(store)),
            _ => Some(Place::There(next)),
        }
    }

    async fn ask_here(&self, journey: &mut Journey, store: &Store, call: Call) -> Attempt {
        journey.asked.push(store.node());
        match store.attempt(call).await {
            Ok(response) => Attempt::Done(Ok(response)),
            Err(Miss::NotLeader(leader)) => journey.not_leader(store.node(), leader),
            Err(Miss::Failed(error)) => journey.failed(error),
        }
    }

    async fn ask_there(&self, journey: &mut Journey, node: NodeId, call: Call) -> Attempt {
        journey.asked.push(node);
        if self.inner.peers.is_lost(node) {
            journey.reason = format!("{node} cannot be reached");
            return Attempt::GoOn;
        }
        let asked = self.inner.peers.call(node, journey.store, call, ANSWER);
        let answer = match select(pin!(asked), pin!(self.gave_up(journey.store, node))).await {
            Either::Left((answer, _)) => answer,
            Either::Right((reason, _)) => Err(LinkError::Lost(node, reason)),
        };
        match answer {
            Ok(StoreAnswer::Done(response)) => {
                self.inner.leaders.lock().insert(journey.store, node);
                Attempt::Done(Ok(response))
            }
            Ok(StoreAnswer::NotLeader(leader)) => journey.not_leader(node, leader),
            Ok(StoreAnswer::Failed(error)) => journey.failed(error.into()),
            Ok(StoreAnswer::Long(_) | StoreAnswer::State(_)) => {
                journey.failed(StoreError::Unavailable(format!("{node} gave a wrong answer")))
            }
            Err(error) => {
                journey.perhaps_done |= matches!(error, LinkError::Lost(..));
                journey.reason = error.to_string();
                Attempt::GoOn
            }
        }
    }

    /// Returns when waiting for `node` has become pointless, because it is unreachable or the local
    /// replica knows a different leader.
    async fn gave_up(&self, store: GroupId, node: NodeId) -> String {
        let local = self.store(store);
        let known = [Some(node), local.as_ref().and_then(|local| local.group().leader())];
        loop {
            let newer = pin!(another_leads(local.as_ref(), &known));
            select(self.inner.env.clock.sleep(GLANCE), newer).await;
            if self.inner.peers.is_lost(node) {
                return "it was lost while it was asked".into();
            }
            let leader = self.store(store).and_then(|store| store.group().leader());
            if leader.is_some_and(|leader| leader != node) {
                return "it does not lead any more".into();
            }
        }
    }
}

/// Returns when the local replica learns of a leader that is not in `known`. Without a local
/// replica, it never returns.
async fn another_leads(local: Option<&Store>, known: &[Option<NodeId>]) {
    match local {
        Some(local) => local.group().led_by_another(known).await,
        None => std::future::pending().await,
    }
}

impl Journey {
    fn new(store: GroupId) -> Self {
        Self {
            store,
            asked: Vec::new(),
            hint: None,
            perhaps_done: false,
            storage: None,
            reason: "no replica is known".into(),
        }
    }

    fn not_leader(&mut self, who: NodeId, leader: Option<NodeId>) -> Attempt {
        self.hint = leader.filter(|leader| *leader != who);
        self.reason = match self.hint {
            Some(leader) => format!("{who} takes {leader} for its leader"),
            None => format!("{who} knows no leader"),
        };
        Attempt::GoOn
    }

    fn failed(&mut self, error: StoreError) -> Attempt {
        match error {
            StoreError::Unavailable(text) => {
                self.perhaps_done = true;
                self.reason = text;
                Attempt::GoOn
            }
            StoreError::OutOfReach(text) => {
                self.reason = text;
                Attempt::GoOn
            }
            StoreError::Storage(text) => {
                self.storage = Some(text);
                Attempt::GoOn
            }
            damaged @ StoreError::Damaged(_) => Attempt::Done(Err(damaged)),
        }
    }

    fn into_error(self) -> StoreError {
        let text = format!(
            "store {} is out of reach: the line to its nodes or a majority of them is missing ({})",
            self.store.0, self.reason
        );
        match self.perhaps_done {
            true => StoreError::Unavailable(text),
            false => StoreError::OutOfReach(text),
        }
    }
}
