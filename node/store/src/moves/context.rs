//! Gives one move access to its two stores and the directory, and classifies their errors.

use std::{sync::Arc, time::Duration};

use futures_util::stream::{self, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use posthouse_cluster::{Environment, GroupId};

use super::{
    ExportRequest, ExportResponse, MoveProgress, MoveRegistry, MoveRequest, MoveStatus, MoveStep,
    MoveTransition, MoveTransport, TransitionError,
};
use crate::{
    BodyHash, Call, Departure, MailboxId, Message, Refusal, Request, RequestId, Response,
    StoreError,
};

const CONCURRENT_BODY_READS: usize = 8;

/// The reason why a move cannot continue at the moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MoveInterruption {
    /// A store or the directory is unavailable. Retry later.
    Transient(String),
    /// Another driver has performed a step. Reread the status of the move.
    StatusChanged,
    /// The move is impossible.
    Permanent(String),
    /// A store refused a request.
    Refused(Refusal),
}

impl From<StoreError> for MoveInterruption {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Storage(_) | StoreError::Damaged(_) => Self::Permanent(error.to_string()),
            other => Self::Transient(other.to_string()),
        }
    }
}

impl From<Refusal> for MoveInterruption {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Moving(_) => Self::Transient(refusal.to_string()),
            Refusal::OutOfSequence(_) | Refusal::MoveFinished => Self::StatusChanged,
            other => Self::Refused(other),
        }
    }
}

impl From<TransitionError> for MoveInterruption {
    fn from(error: TransitionError) -> Self {
        match error {
            TransitionError::Unavailable(_) => Self::Transient(error.to_string()),
            TransitionError::Refused(reason) => Self::Permanent(reason),
        }
    }
}

/// Returns whether this node is still responsible for driving the move.
pub(super) type OwnershipCheck = Arc<dyn Fn() -> bool + Send + Sync>;

/// The request, dependencies and progress of one move.
#[derive(Clone)]
pub(super) struct MoveContext {
    pub stores: Arc<dyn MoveTransport>,
    pub registry: Arc<dyn MoveRegistry>,
    pub env: Environment,
    pub request: MoveRequest,
    /// The id under which the source stores the mailbox: its own id until it is detached.
    pub source: MailboxId,
    pub is_owner: OwnershipCheck,
    pub progress: Arc<Mutex<MoveProgress>>,
}

impl MoveContext {
    pub(super) async fn call(
        &self,
        store: GroupId,
        request: Request,
    ) -> Result<Response, MoveInterruption> {
        let id = RequestId(self.env.random.u128());
        let call = Call { id, at: self.env.clock.now(), request };
        match self.stores.call(store, call).await? {
            Response::Refused(refusal) => Err(refusal.into()),
            response => Ok(response),
        }
    }

    pub(super) async fn step(
        &self,
        store: GroupId,
        step: MoveStep,
    ) -> Result<Response, MoveInterruption> {
        self.call(store, Request::Moving(step)).await
    }

    /// Performs a step on the source and returns the resulting state of the move.
    pub(super) async fn source_step(&self, step: MoveStep) -> Result<Departure, MoveInterruption> {
        match self.step(self.request.from, step).await? {
            Response::Departure(departure) => Ok(departure),
            other => Err(unexpected(&other)),
        }
    }

    /// Repeats a step that erases one batch until nothing remains.
    pub(super) async fn repeat_until_done(
        &self,
        store: GroupId,
        step: MoveStep,
    ) -> Result<(), MoveInterruption> {
        loop {
            match self.step(store, step.clone()).await? {
                Response::More(true) => {}
                Response::More(false) => return Ok(()),
                other => return Err(unexpected(&other)),
            }
        }
    }

    pub(super) async fn export(
        &self,
        store: GroupId,
        request: ExportRequest,
    ) -> Result<ExportResponse, MoveInterruption> {
        match self.call(store, Request::Export(request)).await? {
            Response::Exported(exported) => Ok(exported),
            other => Err(unexpected(&other)),
        }
    }

    /// Reads bodies from the source. A body that no item of the mailbox references any more is
    /// returned as `None`.
    pub(super) async fn bodies(
        &self,
        hashes: Vec<BodyHash>,
    ) -> Result<Vec<(BodyHash, Option<Message>)>, MoveInterruption> {
        stream::iter(hashes)
            .map(|hash| async move { Ok((hash, self.body(hash).await?)) })
            .buffered(CONCURRENT_BODY_READS)
            .try_collect()
            .await
    }

    async fn body(&self, body: BodyHash) -> Result<Option<Message>, MoveInterruption> {
        let request = Request::Body { mailbox: self.source, body };
        let call =
            Call { id: RequestId(self.env.random.u128()), at: self.env.clock.now(), request };
        match self.stores.call(self.request.from, call).await? {
            Response::Body(bytes) => Ok(Some(Message(bytes))),
            Response::Refused(Refusal::NotFound) => Ok(None),
            Response::Refused(refusal) => Err(refusal.into()),
            other => Err(unexpected(&other)),
        }
    }

    pub(super) async fn transition(
        &self,
        mark: MoveTransition,
    ) -> Result<MoveStatus, MoveInterruption> {
        Ok(self.registry.transition(self.request.id, mark).await?)
    }

    /// Checks whether the driver may continue. It is called between chunks.
    pub(super) fn check_continue(&self) -> Result<(), MoveInterruption> {
        if !(self.is_owner)() {
            return Err(MoveInterruption::Transient(
                "another node is now the leader of the store".into(),
            ));
        }
        match self.registry.status(self.request.id) {
            MoveStatus::Pending | MoveStatus::Unknown => Ok(()),
            _ => Err(MoveInterruption::StatusChanged),
        }
    }

    pub(super) fn update_progress(&self, change: impl FnOnce(&mut MoveProgress)) {
        change(&mut self.progress.lock());
    }

    pub(super) fn now(&self) -> Duration {
        self.env.clock.monotonic()
    }
}

pub(super) fn unexpected(response: &Response) -> MoveInterruption {
    tracing::debug!(target: "debug", ?response, "unexpected response");
    tracing::error!(target: "error", "unexpected response from a store during a mailbox move");
    MoveInterruption::Permanent("unexpected response from a store".into())
}
