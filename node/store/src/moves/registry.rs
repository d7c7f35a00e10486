//! The dependencies of the move driver: access to the stores and to the directory's record of
//! moves.

use posthouse_cluster::{GroupId, env::BoxFuture};

use super::MoveId;
use crate::{Call, MailboxId, Response, StoreError, Stores};

/// A requested mailbox move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MoveRequest {
    pub id: MoveId,
    pub mailbox: MailboxId,
    /// The source store.
    pub from: GroupId,
    /// The target store.
    pub to: GroupId,
}

/// The status of a move in the directory. It goes from `Pending` to `Moved`, or through `Aborting`
/// to `Aborted`, and never back. This makes [`MoveStatus::Moved`] the commit point at which the
/// mailbox switches stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStatus {
    /// The move was requested very recently or finished long ago.
    Unknown,
    /// The move is waiting, running or switching.
    Pending,
    /// The move is to end without a switch.
    Aborting,
    /// The move has ended without a switch.
    Aborted,
    /// The mailbox is in the target store.
    Moved,
}

/// A state transition that the driver reports to the directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveTransition {
    /// The mailbox is being copied.
    Running,
    /// The final changes are about to be copied.
    Switching,
    /// The mailbox is in the target store from now on. This transition is valid only after
    /// `Switching`.
    Moved,
    /// The move must end without a switch.
    Aborting,
    /// The move has ended without a switch, and the target's copy has been erased.
    Aborted,
    /// Like `Aborted`, with the reason for the failure.
    Failed(String),
}

/// An error from recording a transition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransitionError {
    /// The directory has no quorum, so the transition may or may not have been recorded. It is safe
    /// to retry.
    #[error("the configuration database cannot be changed at the moment: {0}")]
    Unavailable(String),
    /// The transition is impossible, for example because the target store has been removed.
    #[error("{0}")]
    Refused(String),
}

/// The directory's record of moves. The synchronous methods read from memory.
pub trait MoveRegistry: Send + Sync + 'static {
    /// Returns the unfinished moves in the order in which they were requested.
    fn open_moves(&self) -> Vec<MoveRequest>;

    /// Returns this node's view of a move's status, which may be stale.
    fn status(&self, id: MoveId) -> MoveStatus;

    /// Records a transition and returns the resulting status, on which all nodes agree even under
    /// concurrent transitions. A transition that was already recorded, or that the status does not
    /// allow, has no effect and also returns the status.
    fn transition(
        &self,
        id: MoveId,
        mark: MoveTransition,
    ) -> BoxFuture<Result<MoveStatus, TransitionError>>;

    /// Returns the store that the directory assigns to a mailbox, or `None` if the mailbox has no
    /// known owner.
    fn home(&self, mailbox: MailboxId) -> Option<GroupId>;

    /// Returns the move that brought a mailbox to its current or last store, if it is still
    /// recorded.
    fn last_move(&self, mailbox: MailboxId) -> Option<MoveRequest>;

    /// Returns whether an administrator has removed the last replica of the store, which therefore
    /// never responds again.
    fn is_lost(&self, store: GroupId) -> bool;

    /// Notifies administrators of an event that affected a mailbox.
    fn notify_admins(&self, mailbox: MailboxId, text: String) -> BoxFuture<()>;
}

/// Access to the stores between which mailboxes are moved.
pub trait MoveTransport: Send + Sync + 'static {
    /// Executes a call on the leader of the store.
    fn call(&self, store: GroupId, call: Call) -> BoxFuture<Result<Response, StoreError>>;
}

impl MoveTransport for Stores {
    fn call(&self, store: GroupId, call: Call) -> BoxFuture<Result<Response, StoreError>> {
        let stores = self.clone();
        Box::pin(async move { stores.call_in(store, call).await })
    }
}
