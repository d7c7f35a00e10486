//! Gives one move access to its two stores and the directory, and classifies their errors.

use std::{sync::Arc, time::Duration};

use futures_util::stream::{self, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use posthouse_cluster::{Environment, GroupId};

use super::{
    Export, Exported, Ledger, Mark, MarkError, MoveStep, Places, Progress, Standing, Wish,
};
use crate::{
    BodyHash, Call, Departure, MailboxId, Message, Refusal, Request, RequestId, Response,
    StoreError,
};

const READS: usize = 8;

/// The reason why a move cannot continue at the moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Halt {
    /// A store or the directory is unavailable. Retry later.
    Later(String),
    /// Another driver has performed a step. Reread the status of the move.
    Again,
    /// The move is impossible.
    Never(String),
    /// A store refused a request.
    Refused(Refusal),
}

impl From<StoreError> for Halt {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Storage(_) | StoreError::Damaged(_) => Self::Never(error.to_string()),
            other => Self::Later(other.to_string()),
        }
    }
}

impl From<Refusal> for Halt {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Moving(_) => Self::Later(refusal.to_string()),
            Refusal::OutOfStep(_) | Refusal::MoveOver => Self::Again,
            other => Self::Refused(other),
        }
    }
}

impl From<MarkError> for Halt {
    fn from(error: MarkError) -> Self {
        match error {
            MarkError::Unavailable(_) => Self::Later(error.to_string()),
            MarkError::Refused(reason) => Self::Never(reason),
        }
    }
}

/// Returns whether this node is still responsible for driving the move.
pub(super) type Mine = Arc<dyn Fn() -> bool + Send + Sync>;

/// The request, dependencies and progress of one move.
#[derive(Clone)]
pub(super) struct Link {
    pub places: Arc<dyn Places>,
    pub ledger: Arc<dyn Ledger>,
    pub env: Environment,
    pub wish: Wish,
    /// The id under which the source stores the mailbox: its own id until it is detached.
    pub source: MailboxId,
    pub mine: Mine,
    pub progress: Arc<Mutex<Progress>>,
}

impl Link {
    pub(super) async fn ask(&self, store: GroupId, request: Request) -> Result<Response, Halt> {
        let id = RequestId(self.env.random.u128());
        let call = Call { id, at: self.env.clock.now(), request };
        match self.places.call(store, call).await? {
            Response::Refused(refusal) => Err(refusal.into()),
            answer => Ok(answer),
        }
    }

    pub(super) async fn step(&self, store: GroupId, step: MoveStep) -> Result<Response, Halt> {
        self.ask(store, Request::Moving(step)).await
    }

    /// Performs a step on the source and returns the resulting state of the move.
    pub(super) async fn depart(&self, step: MoveStep) -> Result<Departure, Halt> {
        match self.step(self.wish.from, step).await? {
            Response::Departure(departure) => Ok(departure),
            other => Err(unexpected(&other)),
        }
    }

    /// Repeats a step that erases one batch until nothing remains.
    pub(super) async fn clear(&self, store: GroupId, step: MoveStep) -> Result<(), Halt> {
        loop {
            match self.step(store, step.clone()).await? {
                Response::More(true) => {}
                Response::More(false) => return Ok(()),
                other => return Err(unexpected(&other)),
            }
        }
    }

    pub(super) async fn export(&self, store: GroupId, what: Export) -> Result<Exported, Halt> {
        match self.ask(store, Request::Export(what)).await? {
            Response::Exported(exported) => Ok(exported),
            other => Err(unexpected(&other)),
        }
    }

    /// Reads bodies from the source. A body that no item of the mailbox references any more is
    /// returned as `None`.
    pub(super) async fn bodies(
        &self,
        hashes: Vec<BodyHash>,
    ) -> Result<Vec<(BodyHash, Option<Message>)>, Halt> {
        stream::iter(hashes)
            .map(|hash| async move { Ok((hash, self.body(hash).await?)) })
            .buffered(READS)
            .try_collect()
            .await
    }

    async fn body(&self, body: BodyHash) -> Result<Option<Message>, Halt> {
        let request = Request::Body { mailbox: self.source, body };
        let call =
            Call { id: RequestId(self.env.random.u128()), at: self.env.clock.now(), request };
        match self.places.call(self.wish.from, call).await? {
            Response::Body(bytes) => Ok(Some(Message(bytes))),
            Response::Refused(Refusal::NotFound) => Ok(None),
            Response::Refused(refusal) => Err(refusal.into()),
            other => Err(unexpected(&other)),
        }
    }

    pub(super) async fn mark(&self, mark: Mark) -> Result<Standing, Halt> {
        Ok(self.ledger.mark(self.wish.id, mark).await?)
    }

    /// Checks whether the driver may continue. It is called between chunks.
    pub(super) fn check(&self) -> Result<(), Halt> {
        if !(self.mine)() {
            return Err(Halt::Later("the store is led by another node now".into()));
        }
        match self.ledger.standing(self.wish.id) {
            Standing::Wanted | Standing::Unknown => Ok(()),
            _ => Err(Halt::Again),
        }
    }

    pub(super) fn note(&self, change: impl FnOnce(&mut Progress)) {
        change(&mut self.progress.lock());
    }

    pub(super) fn now(&self) -> Duration {
        self.env.clock.monotonic()
    }
}

pub(super) fn unexpected(answer: &Response) -> Halt {
    tracing::error!(target: "error", ?answer, "a store answered a step of a move with something else");
    Halt::Never("a store gave an answer of another kind".into())
}
