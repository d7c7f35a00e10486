//! Mailbox moves. The node that leads the source store drives the move.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::{GroupId, env::BoxFuture};
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusal, Directory, MailboxMove,
    MoveState as Stored, StoreId, key,
};
use posthouse_http::{MoveState, MoveView};
use posthouse_store::{
    Ledger, MailboxId, Mark, MarkError, MoveId, MoveRunner, Pace, RunnerOptions, Standing, Wish,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Cluster, seen::Said};

/// The interval at which the move settings are reloaded.
const INTERVAL: Duration = Duration::from_secs(5);

/// The progress of a move, as reported by the node that drives it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Progress {
    /// The id of the move.
    pub(super) id: u128,
    /// The number of messages copied.
    pub(super) items_done: u64,
    /// The number of messages in the mailbox, or 0 if it is not known yet.
    pub(super) items: u64,
    /// The number of bytes copied.
    pub(super) bytes_done: u64,
    /// The number of bytes to copy, or 0 if it is not known yet.
    pub(super) bytes: u64,
    /// The current phase, as one word.
    pub(super) phase: String,
    /// The reason why the move is waiting.
    pub(super) problem: String,
}

/// The moves that this node drives.
#[derive(Default)]
pub(super) struct Moving {
    runner: Mutex<Option<MoveRunner>>,
}

impl Moving {
    pub(super) fn progress(&self) -> Vec<Progress> {
        let all = self.runner.lock().as_ref().map(MoveRunner::progress).unwrap_or_default();
        let shown = |one: posthouse_store::Progress| Progress {
            id: one.id.map_or(0, |id| id.0),
            items_done: one.items,
            items: one.items_total,
            bytes_done: one.bytes,
            bytes: one.bytes_total,
            phase: one.phase.word().to_owned(),
            problem: one.problem.unwrap_or_default(),
        };
        all.into_iter().map(shown).collect()
    }
}

/// Stores the state of mailbox moves in the directory.
pub(in crate::run) struct Register(pub(in crate::run) Directory);

fn standing(state: &Stored) -> Standing {
    match state {
        Stored::Queued | Stored::Running | Stored::Switching => Standing::Wanted,
        Stored::Cancelling => Standing::Ending,
        Stored::Cancelled | Stored::Failed(_) => Standing::Ended,
        Stored::Done => Standing::Moved,
    }
}

fn wish(one: &MailboxMove) -> Wish {
    Wish {
        id: MoveId(one.id),
        mailbox: MailboxId(one.account.0),
        from: GroupId(one.from.0),
        to: GroupId(one.to.0),
    }
}

impl Ledger for Register {
    fn wishes(&self) -> Vec<Wish> {
        let mut open: Vec<_> =
            self.0.moves().into_iter().filter(|one| !one.state.is_final()).collect();
        open.sort_by_key(|one| (one.created, one.id));
        open.iter().map(wish).collect()
    }

    fn standing(&self, id: MoveId) -> Standing {
        self.0.mailbox_move(id.0).map_or(Standing::Unknown, |one| standing(&one.state))
    }

    fn mark(&self, id: MoveId, mark: Mark) -> BoxFuture<Result<Standing, MarkError>> {
        let directory = self.0.clone();
        let state = match mark {
            Mark::Running => Stored::Running,
            Mark::Switching => Stored::Switching,
            Mark::Moved => Stored::Done,
            Mark::Ending => Stored::Cancelling,
            Mark::Ended => Stored::Cancelled,
            Mark::Failed(why) => Stored::Failed(why),
        };
        Box::pin(async move {
            let change = Change::MoveState { id: id.0, state };
            let marked = directory.change(Actor::System("move of a mailbox".into()), change).await;
            match marked {
                // An invalid state transition changes nothing, so the current state is returned.
                Ok(()) | Err(ChangeError::Refused(ChangeRefusal::MoveStep { .. })) => {
                    Ok(Register(directory).standing(id))
                }
                Err(ChangeError::Refused(refusal)) => Err(MarkError::Refused(refusal.to_string())),
                Err(other) => Err(MarkError::Unavailable(other.to_string())),
            }
        })
    }

    fn home(&self, mailbox: MailboxId) -> Option<GroupId> {
        self.0.store_of(AccountId(mailbox.0)).map(|store| GroupId(store.0))
    }

    fn last_move(&self, mailbox: MailboxId) -> Option<Wish> {
        let moves = self.0.moves().into_iter();
        let done = moves.filter(|one| one.account.0 == mailbox.0 && one.state == Stored::Done);
        done.max_by_key(|one| (one.changed, one.id)).map(|one| wish(&one))
    }

    fn is_lost(&self, store: GroupId) -> bool {
        self.0.is_lost(StoreId(store.0))
    }

    fn level(&self) -> u32 {
        self.0.level()
    }

    fn tell(&self, mailbox: MailboxId, text: String) -> BoxFuture<()> {
        let account = self.0.account(AccountId(mailbox.0));
        let name = account.map_or_else(|| mailbox.0.to_string(), |account| account.name.clone());
        let text = format!("mailbox of {name}: {text}");
        tracing::warn!(target: "warning", "{text}");
        let directory = self.0.clone();
        Box::pin(async move {
            let actor = Actor::System("a store was lost".into());
            // A failure is ignored, because the message has already been logged.
            let _ = directory.change(actor, Change::Audit(text)).await;
        })
    }
}

impl Cluster {
    /// Returns the running and queued moves.
    pub(super) fn open_moves(&self, said: &Said) -> Vec<MoveView> {
        let mut all = self.move_views(said);
        all.retain(|view| view.ended.is_none());
        all
    }

    /// Returns all recorded moves, unfinished ones first.
    pub(super) async fn all_moves(&self) -> Vec<MoveView> {
        let said = self.said().await;
        self.move_views(&said)
    }

    fn move_views(&self, said: &Said) -> Vec<MoveView> {
        let mut all: Vec<MoveView> =
            self.parts.directory.moves().iter().map(|one| self.move_view(one, said)).collect();
        all.sort_by_key(|view| (view.ended.is_some(), std::cmp::Reverse(view.ended), view.created));
        all
    }

    fn move_view(&self, one: &MailboxMove, said: &Said) -> MoveView {
        let driven = said.values().flat_map(|status| &status.moves);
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
                Stored::Queued => MoveState::Waiting,
                Stored::Running => MoveState::Copying,
                Stored::Switching => MoveState::Switching,
                Stored::Cancelling => MoveState::Cancelling,
                Stored::Done => MoveState::Done,
                Stored::Cancelled => MoveState::Cancelled,
                Stored::Failed(_) => MoveState::Failed,
            },
            messages_done: progress.items_done,
            messages: progress.items,
            bytes_done: progress.bytes_done,
            bytes: progress.bytes,
            created: one.created.0,
            ended: one.state.is_final().then_some(one.changed.0),
            problem: match &one.state {
                Stored::Failed(why) => why.clone(),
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
        Arc::new(Register(parts.directory.clone())),
        Arc::new(move || led.led_here()),
        cluster.move_options(),
    );
    let _stop = StopMoves(runner.clone());
    *cluster.moving.runner.lock() = Some(runner.clone());
    loop {
        parts.env.clock.sleep(INTERVAL).await;
        runner.set_options(cluster.move_options());
    }
}

/// Stops this node's moves when the task that started them ends.
struct StopMoves(MoveRunner);

impl Drop for StopMoves {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl Cluster {
    fn move_options(&self) -> RunnerOptions {
        let directory = &self.parts.directory;
        let rate = directory.integer(key::CLUSTER_MOVE_RATE);
        RunnerOptions {
            at_once: directory.integer(key::CLUSTER_MOVES) as usize,
            pace: Pace { bytes_per_second: Some(rate).filter(|rate| *rate > 0) },
        }
    }
}
