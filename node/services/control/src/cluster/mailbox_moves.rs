//! Mailbox moves. The node that leads the source store drives the move.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_api_types::{MoveState, MoveView};
use posthouse_cluster::{GroupId, env::BoxFuture};
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, Directory, DirectoryUpdate,
    MailboxMove, MoveState as StoredState, StoreId, key,
};
use posthouse_jobs::Job;
use posthouse_store::{
    MailboxId, MoveId, MoveRateLimit, MoveRegistry, MoveRequest, MoveRunner, MoveRunnerOptions,
    MoveStatus, MoveTransition, TransitionError,
};
use uuid::Uuid;

use super::{
    Cluster,
    status::{MoveProgress, NodeStatuses},
};

/// The interval at which the move settings are reloaded.
const SETTINGS_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The moves that this node drives.
#[derive(Default)]
pub(super) struct ActiveMoves {
    runner: Mutex<Option<MoveRunner>>,
}

impl ActiveMoves {
    pub(super) fn progress(&self) -> Vec<MoveProgress> {
        let known = |runner: &MoveRunner| [runner.progress(), runner.finished()].concat();
        let all = self.runner.lock().as_ref().map(known).unwrap_or_default();
        let convert = |one: posthouse_store::MoveProgress| MoveProgress {
            id: one.id.map_or(0, |id| id.0),
            items_done: one.items,
            items: one.items_total,
            bytes_done: one.bytes,
            bytes: one.bytes_total,
            phase: one.phase.as_str().to_owned(),
            problem: one.error.unwrap_or_default(),
        };
        all.into_iter().map(convert).collect()
    }
}

/// Stores the state of mailbox moves in the directory.
pub(crate) struct DirectoryMoveLedger(pub(crate) Directory);

fn standing(state: &StoredState) -> MoveStatus {
    match state {
        StoredState::Queued | StoredState::Running | StoredState::Switching => MoveStatus::Pending,
        StoredState::Cancelling => MoveStatus::Aborting,
        StoredState::Cancelled | StoredState::Failed(_) => MoveStatus::Aborted,
        StoredState::Done => MoveStatus::Moved,
    }
}

fn to_move_request(one: &MailboxMove) -> MoveRequest {
    MoveRequest {
        id: MoveId(one.id),
        mailbox: MailboxId(one.account.0),
        from: GroupId(one.from.0),
        to: GroupId(one.to.0),
    }
}

impl MoveRegistry for DirectoryMoveLedger {
    fn open_moves(&self) -> Vec<MoveRequest> {
        let mut open: Vec<_> =
            self.0.moves().into_iter().filter(|one| !one.state.is_final()).collect();
        open.sort_by_key(|one| (one.created, one.id));
        open.iter().map(to_move_request).collect()
    }

    fn status(&self, id: MoveId) -> MoveStatus {
        self.0.mailbox_move(id.0).map_or(MoveStatus::Unknown, |one| standing(&one.state))
    }

    fn transition(
        &self,
        id: MoveId,
        mark: MoveTransition,
    ) -> BoxFuture<Result<MoveStatus, TransitionError>> {
        let directory = self.0.clone();
        let state = match mark {
            MoveTransition::Running => StoredState::Running,
            MoveTransition::Switching => StoredState::Switching,
            MoveTransition::Moved => StoredState::Done,
            MoveTransition::Aborting => StoredState::Cancelling,
            MoveTransition::Aborted => StoredState::Cancelled,
            MoveTransition::Failed(reason) => StoredState::Failed(reason),
        };
        Box::pin(async move {
            let change = Change::MoveState { id: id.0, state };
            let marked = directory.change(Actor::System("mailbox move".into()), change).await;
            match marked {
                // An invalid state transition changes nothing, so the current state is returned.
                Ok(())
                | Err(ChangeError::Refused(ChangeRefusedError::InvalidMoveTransition { .. })) => {
                    Ok(DirectoryMoveLedger(directory).status(id))
                }
                Err(ChangeError::Refused(refusal)) => {
                    Err(TransitionError::Refused(refusal.to_string()))
                }
                Err(other) => Err(TransitionError::Unavailable(other.to_string())),
            }
        })
    }

    fn home(&self, mailbox: MailboxId) -> Option<GroupId> {
        self.0.store_of(AccountId(mailbox.0)).map(|store| GroupId(store.0))
    }

    fn last_move(&self, mailbox: MailboxId) -> Option<MoveRequest> {
        let moves = self.0.moves().into_iter();
        let done = moves.filter(|one| one.account.0 == mailbox.0 && one.state == StoredState::Done);
        done.max_by_key(|one| (one.changed, one.id)).map(|one| to_move_request(&one))
    }

    fn is_lost(&self, store: GroupId) -> bool {
        self.0.is_lost(StoreId(store.0))
    }

    fn notify_admins(&self, mailbox: MailboxId, text: String) -> BoxFuture<()> {
        let account = self.0.account(AccountId(mailbox.0));
        let name = account.map_or_else(|| mailbox.0.to_string(), |account| account.name.clone());
        let text = format!("mailbox of {name}: {text}");
        tracing::warn!(target: "warning", "{text}");
        let directory = self.0.clone();
        Box::pin(async move {
            let actor = Actor::System("a store was lost".into());
            // A failure to write the audit entry is ignored, because the same text was logged
            // above.
            let _ = directory.change(actor, Change::Audit(text)).await;
        })
    }
}

impl Cluster {
    /// Returns the running and queued moves.
    pub(super) fn unfinished_moves(&self, statuses: &NodeStatuses) -> Vec<MoveView> {
        let mut all = self.move_views(statuses);
        all.retain(|view| view.ended.is_none());
        all
    }

    /// Returns all recorded moves, unfinished ones first.
    pub(super) async fn all_moves(&self) -> Vec<MoveView> {
        let statuses = self.node_statuses().await;
        self.move_views(&statuses)
    }

    fn move_views(&self, statuses: &NodeStatuses) -> Vec<MoveView> {
        let mut all: Vec<MoveView> =
            self.parts.directory.moves().iter().map(|one| self.move_view(one, statuses)).collect();
        all.sort_by_key(|view| (view.ended.is_some(), std::cmp::Reverse(view.ended), view.created));
        all
    }

    fn move_view(&self, one: &MailboxMove, statuses: &NodeStatuses) -> MoveView {
        let driven = statuses.values().flat_map(|status| &status.moves);
        let progress = driven.filter(|known| known.id == one.id).max_by_key(|p| p.bytes_done);
        let progress = progress.cloned().unwrap_or_default();
        let account = self.parts.directory.account(one.account);
        MoveView {
            id: Uuid::from_u128(one.id),
            account: one.account.0,
            name: account.map(|account| account.name.clone()).unwrap_or_default(),
            from: one.from.0,
            to: one.to.0,
            state: match &one.state {
                StoredState::Queued => MoveState::Waiting,
                StoredState::Running => MoveState::Copying,
                StoredState::Switching => MoveState::Switching,
                StoredState::Cancelling => MoveState::Cancelling,
                StoredState::Done => MoveState::Done,
                StoredState::Cancelled => MoveState::Cancelled,
                StoredState::Failed(_) => MoveState::Failed,
            },
            messages_done: progress.items_done,
            messages: progress.items,
            bytes_done: progress.bytes_done,
            bytes: progress.bytes,
            created: one.created.0,
            ended: one.state.is_final().then_some(one.changed.0),
            problem: match &one.state {
                StoredState::Failed(reason) => reason.clone(),
                _ => progress.problem,
            },
        }
    }
}

/// Drives the moves out of the stores that this node leads, until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let parts = &cluster.parts;
    let led = parts.stores.clone();
    let runner = MoveRunner::start(
        parts.env.clone(),
        Arc::new(parts.stores.clone()),
        Arc::new(DirectoryMoveLedger(parts.directory.clone())),
        Arc::new(move || led.led_stores()),
        cluster.move_options(),
    );
    let _stop = MoveRunnerGuard(runner.clone());
    *cluster.moves.runner.lock() = Some(runner.clone());
    // A limit that is set just before moves are queued must apply to them from the start.
    let mut job = Job::every(SETTINGS_POLL_INTERVAL, &parts.env)
        .wake_on(parts.directory.updates(), |update| *update == DirectoryUpdate::Configuration);
    while job.next_run().await {
        runner.set_options(cluster.move_options());
    }
}

/// Stops this node's moves when the task that started them ends.
struct MoveRunnerGuard(MoveRunner);

impl Drop for MoveRunnerGuard {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl Cluster {
    fn move_options(&self) -> MoveRunnerOptions {
        let directory = &self.parts.directory;
        let rate = directory.integer(key::CLUSTER_MOVE_RATE);
        MoveRunnerOptions {
            concurrency: directory.integer(key::CLUSTER_MOVES) as usize,
            rate_limit: MoveRateLimit { bytes_per_second: Some(rate).filter(|rate| *rate > 0) },
        }
    }
}
