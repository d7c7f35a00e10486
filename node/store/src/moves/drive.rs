//! Drives one move from its current step to its end. All state is in the two stores and the
//! directory, so a driver may stop at any step and another can resume.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::Environment;

use super::{
    ArrivalState, DepartureState, Export, Exported, Ledger, Mark, MoveStep, Phase, Places,
    Progress, Standing, Wish,
    link::{Halt, Link, Mine, unexpected},
    round::{Carried, Carrier},
};
use crate::Response;

/// The number of remaining items at which the mailbox is frozen for the final round.
const LAST_ITEMS: u64 = 200;
/// The corresponding limit on the size of these items.
const LAST_BYTES: u64 = 4 << 20;
/// After this many rounds without convergence, each further round doubles the limits for the final
/// round.
const PATIENT_ROUNDS: u32 = 10;
const MAX_DOUBLINGS: u32 = 8;
/// The number of times that a driver rereads the status of the move before it backs off.
const LOOKS: u32 = 8;

/// The limit on the copy rate of moves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    /// The limit in body bytes per second. `None` means unlimited.
    pub bytes_per_second: Option<u64>,
}

impl Pace {
    /// Sleeps until `bytes` more bytes are within the limit. Moves that share a `schedule` share
    /// the limit.
    pub(super) async fn wait(self, link: &Link, next: &Next, bytes: u64) {
        let Some(rate) = self.bytes_per_second.filter(|rate| *rate > 0) else { return };
        let now = link.now();
        let due = {
            let mut next = next.0.lock();
            *next = (*next).max(now) + Duration::from_secs_f64(bytes as f64 / rate as f64);
            *next
        };
        if due > now {
            link.env.clock.sleep(due.saturating_sub(now)).await;
        }
    }
}

/// The earliest time at which the next bytes may be copied.
#[derive(Clone, Default)]
pub(super) struct Next(Arc<Mutex<Duration>>);

/// How a move ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveEnd {
    /// The mailbox is in the target store.
    Moved,
    /// The move ended without a switch.
    Stayed,
}

/// An error that stops a driver before the move ends. The move can be resumed on this or another
/// node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MoveError {
    /// A store or the directory is unreachable, or another driver is running the move.
    #[error("{0}")]
    Later(String),
}

/// Drives one move.
pub struct Driver {
    pub(super) link: Link,
    pace: Pace,
    next: Next,
    /// The time at which this driver froze the mailbox.
    froze: Mutex<Option<Duration>>,
    /// This driver has verified that both copies match since the mailbox was frozen.
    compared: AtomicBool,
}

impl Driver {
    /// Creates a driver, which runs as long as `is_owner` reports that this node leads the source
    /// store.
    pub fn new(
        env: Environment,
        places: Arc<dyn Places>,
        ledger: Arc<dyn Ledger>,
        wish: Wish,
        pace: Pace,
        mine: Mine,
    ) -> Self {
        let progress = Progress { id: Some(wish.id), ..Progress::default() };
        let progress = Arc::new(Mutex::new(progress));
        let link = Link { places, ledger, env, wish, source: wish.mailbox, mine, progress };
        let compared = AtomicBool::new(false);
        Self { link, pace, next: Next::default(), froze: Mutex::new(None), compared }
    }

    /// Makes the driver share its rate limit with other drivers.
    pub(super) fn sharing(mut self, next: Next) -> Self {
        self.next = next;
        self
    }

    /// Returns the progress, which is updated while the driver runs.
    pub fn progress(&self) -> Arc<Mutex<Progress>> {
        self.link.progress.clone()
    }

    /// Drives the move to its end. The future may be dropped at any point.
    pub async fn drive(&self) -> Result<MoveEnd, MoveError> {
        let mut standing = self.link.ledger.standing(self.link.wish.id);
        let mut reason = None;
        for _ in 0..LOOKS {
            let is_bereft = self.is_bereft();
            let advanced = match is_bereft {
                true => self.settle(standing).await,
                false => self.advance(standing, reason.as_deref()).await,
            };
            let halt = match advanced {
                Ok(Then::End(end)) => {
                    self.link.note(|progress| progress.phase = Phase::Over);
                    return Ok(end);
                }
                Ok(Then::Look(now)) => {
                    standing = now;
                    continue;
                }
                Err(halt) => halt,
            };
            standing = match halt {
                Halt::Later(why) => return self.later(why),
                Halt::Again => self.link.ledger.standing(self.link.wish.id),
                // With a lost store the move must not be aborted, because that would discard the
                // remaining copy.
                Halt::Never(why) if is_bereft => return self.later(why),
                Halt::Refused(refusal) if is_bereft => return self.later(refusal.to_string()),
                Halt::Never(why) => self.give_up(&mut reason, why).await?,
                Halt::Refused(refusal) => self.give_up(&mut reason, refusal.to_string()).await?,
            };
        }
        self.later("the move is being driven elsewhere".into())
    }

    fn later<T>(&self, why: String) -> Result<T, MoveError> {
        self.link.note(|progress| progress.problem = Some(why.clone()));
        Err(MoveError::Later(why))
    }

    async fn give_up(
        &self,
        reason: &mut Option<String>,
        why: String,
    ) -> Result<Standing, MoveError> {
        let wish = &self.link.wish;
        tracing::error!(target: "error", mailbox = ?wish.mailbox, from = wish.from.0, to = wish.to.0,
            reason = ?why, "the move of a mailbox failed");
        if reason.is_some() {
            return self.later(why);
        }
        self.link.note(|progress| progress.problem = Some(why.clone()));
        *reason = Some(why);
        match self.link.ledger.mark(wish.id, Mark::Ending).await {
            Ok(standing) => Ok(standing),
            Err(error) => self.later(error.to_string()),
        }
    }

    async fn advance(&self, standing: Standing, reason: Option<&str>) -> Result<Then, Halt> {
        match standing {
            Standing::Unknown => Err(Halt::Later("the directory does not know the move".into())),
            Standing::Wanted => self.carry_over().await.map(Then::Look),
            Standing::Moved => self.finish().await,
            Standing::Ending | Standing::Ended => self.undo(standing, reason).await,
        }
    }

    /// Runs a requested move up to the point at which the mailbox switches stores.
    async fn carry_over(&self) -> Result<Standing, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let leave = MoveStep::Leave { mailbox: wish.mailbox, id: wish.id, to: wish.to };
        let mut frozen = match link.depart(leave).await?.state {
            DepartureState::Leaving => false,
            DepartureState::Frozen => true,
            DepartureState::Parted | DepartureState::Gone => return self.remind().await,
            // The move has finished, but this node's view of the directory is stale.
            _ => return link.mark(Mark::Running).await.and_then(known_again),
        };
        if !frozen {
            let standing = link.mark(Mark::Running).await?;
            if standing != Standing::Wanted {
                return Ok(standing);
            }
        }
        link.note(|progress| progress.phase = Phase::Copying);
        let (mailbox, id, from) = (wish.mailbox, wish.id, wish.from);
        link.step(wish.to, MoveStep::Arrive { mailbox, id, from }).await?;
        let mut carrier = Carrier::resume(link, self.pace, self.next.clone()).await?;
        let mut rounds = 0;
        while !frozen {
            let carried = carrier.round().await?;
            link.note(|progress| progress.phase = Phase::CatchingUp);
            rounds += 1;
            let (items, bytes) = allowance(rounds);
            if carried.items > items || carried.bytes > bytes {
                continue;
            }
            // Folders that match now need not be compared while the mailbox is frozen.
            carrier.verify().await?;
            let standing = link.mark(Mark::Switching).await?;
            if standing != Standing::Wanted {
                return Ok(standing);
            }
            let carried = carrier.round().await?;
            frozen = self.freeze(carried, rounds).await?;
        }
        self.switch(carrier).await
    }

    /// Repeats the transitions of a move that the source has already detached. A mailbox is
    /// detached only after the directory names the target, so the directory must have been
    /// recovered without its latest changes.
    async fn remind(&self) -> Result<Standing, Halt> {
        for mark in [Mark::Running, Mark::Switching] {
            let standing = self.link.mark(mark).await?;
            if standing != Standing::Wanted {
                return Ok(standing);
            }
        }
        self.link.mark(Mark::Moved).await
    }

    async fn freeze(&self, carried: Carried, rounds: u32) -> Result<bool, Halt> {
        let (items, bytes) = allowance(rounds);
        let (id, since) = (self.link.wish.id, carried.modseq);
        let step = MoveStep::Freeze { id, since, items, bytes };
        *self.froze.lock() = Some(self.link.now());
        Ok(self.link.depart(step).await?.state == DepartureState::Frozen)
    }

    /// Runs the final round, verifies the copy and commits the switch in the directory.
    async fn switch(&self, mut carrier: Carrier<'_>) -> Result<Standing, Halt> {
        self.link.note(|progress| progress.phase = Phase::Switching);
        carrier.frozen = true;
        carrier.round().await?;
        carrier.verify().await?;
        self.compared.store(true, Ordering::SeqCst);
        match self.link.mark(Mark::Moved).await? {
            // Another driver has reset the move to running.
            Standing::Wanted => {
                self.link.mark(Mark::Switching).await?;
                self.link.mark(Mark::Moved).await
            }
            other => Ok(other),
        }
    }

    /// Completes a move that the directory has committed: the source stops serving the mailbox, and
    /// then the target starts.
    async fn finish(&self) -> Result<Then, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let id = wish.id;
        if self.is_outdated().await? {
            return self.forget_source().await;
        }
        if !self.compared.load(Ordering::SeqCst) {
            self.catch_up().await?;
        }
        link.depart(MoveStep::Part { id }).await?;
        link.step(wish.to, MoveStep::Activate { id }).await?;
        self.note_frozen();
        link.note(|progress| progress.phase = Phase::Clearing);
        self.erase().await?;
        tracing::info!(target: "operation", mailbox = ?wish.mailbox, from = wish.from.0, to = wish.to.0,
            "a mailbox was moved");
        Ok(Then::End(MoveEnd::Moved))
    }

    /// Returns whether the source's copy is obsolete because, while the source was unavailable, the
    /// mailbox has left the target or its owner was deleted.
    async fn is_outdated(&self) -> Result<bool, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let home = link.ledger.home(wish.mailbox);
        if home == Some(wish.to) {
            return Ok(false);
        }
        if home == Some(wish.from) {
            return Err(Halt::Later(format!(
                "the directory names store {} again, which has only an old copy of the mailbox",
                wish.from.0
            )));
        }
        match link.export(wish.to, Export::Arrival { id: wish.id }).await {
            Ok(Exported::Arrival(there)) => {
                Ok(home.is_some() && there.state != ArrivalState::Active)
            }
            // The target prunes finished moves after a while.
            Err(Halt::Again) => Ok(true),
            Err(halt) => Err(halt),
            Ok(_) => Err(Halt::Again),
        }
    }

    /// Erases the remains of a mailbox that has since moved on from the target.
    async fn forget_source(&self) -> Result<Then, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let (mailbox, id) = (wish.mailbox, wish.id);
        if let Some(home) = link.ledger.home(mailbox)
            && let Err(halt) = link.export(home, Export::Mailbox { mailbox }).await
        {
            let old = || format!("store {} does not have the mailbox yet", home.0);
            return Err(if let Halt::Refused(_) = halt { Halt::Later(old()) } else { halt });
        }
        link.clear(wish.to, MoveStep::Drop { id }).await?;
        self.clear_source().await?;
        Ok(Then::End(MoveEnd::Moved))
    }

    /// Erases the source's entire copy.
    pub(super) async fn clear_source(&self) -> Result<(), Halt> {
        let (link, id) = (&self.link, self.link.wish.id);
        self.stop_source().await?;
        link.depart(MoveStep::Part { id }).await?;
        link.clear(link.wish.from, MoveStep::Erase { id }).await
    }

    /// Erases the source's copy, but only while the target responds. If the target is lost, this is
    /// the last copy.
    async fn erase(&self) -> Result<(), Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let id = wish.id;
        loop {
            let there = link.export(wish.to, Export::Arrival { id }).await;
            if !matches!(&there, Ok(Exported::Arrival(one)) if one.state == ArrivalState::Active) {
                self.compared.store(false, Ordering::SeqCst);
                return Err(there.err().unwrap_or(Halt::Again));
            }
            match link.step(wish.from, MoveStep::Erase { id }).await? {
                Response::More(true) => {}
                Response::More(false) => return Ok(()),
                other => return Err(unexpected(&other)),
            }
        }
    }

    /// Brings both stores to the state that they had when the directory committed the switch. This
    /// is needed only if an administrator has since recovered one of them from a replica that
    /// lacked the latest changes.
    async fn catch_up(&self) -> Result<(), Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let (mailbox, id, from) = (wish.mailbox, wish.id, wish.from);
        let source = match self.stop_source().await? {
            DepartureState::Frozen => mailbox,
            DepartureState::Parted => id.hidden(),
            _ => return Ok(()),
        };
        match link.step(wish.to, MoveStep::Arrive { mailbox, id, from }).await {
            Ok(_) => {}
            // The mailbox is already active in the target.
            Err(Halt::Again) => return Ok(()),
            Err(halt) => return Err(halt),
        }
        let link = Link { source, ..link.clone() };
        let mut carrier = Carrier::resume(&link, self.pace, self.next.clone()).await?;
        if carrier.is_behind().await? {
            carrier.frozen = true;
            carrier.erased = link.source != mailbox;
            carrier.round().await?;
            if !carrier.erased {
                carrier.verify().await?;
            }
        }
        Ok(())
    }

    /// Freezes the mailbox in the source if it is still writable there.
    async fn stop_source(&self) -> Result<DepartureState, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let (mailbox, id) = (wish.mailbox, wish.id);
        let state = link.depart(MoveStep::Leave { mailbox, id, to: wish.to }).await?.state;
        if state != DepartureState::Leaving {
            return Ok(state);
        }
        let all = u64::MAX;
        let freeze = MoveStep::Freeze { id, since: all, items: all, bytes: all };
        Ok(link.depart(freeze).await?.state)
    }

    fn note_frozen(&self) {
        // Another driver may have frozen the mailbox.
        let Some(since) = self.froze.lock().take() else { return };
        let frozen = self.link.now().saturating_sub(since);
        metrics::histogram!("posthouse_store_move_frozen_seconds").record(frozen);
        self.link.note(|progress| progress.frozen = Some(frozen));
    }

    /// Rolls back the move: the mailbox becomes writable at once, and then the target's copy is
    /// erased.
    async fn undo(&self, standing: Standing, reason: Option<&str>) -> Result<Then, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let id = wish.id;
        link.note(|progress| progress.phase = Phase::Undoing);
        let departure = link.depart(MoveStep::Abandon { id }).await?;
        link.clear(wish.to, MoveStep::Drop { id }).await?;
        if departure.state == DepartureState::Abandoned {
            link.depart(MoveStep::Close { id }).await?;
        }
        if standing == Standing::Ending {
            let mark = reason.map_or(Mark::Ended, |reason| Mark::Failed(reason.to_owned()));
            link.mark(mark).await?;
        }
        Ok(Then::End(MoveEnd::Stayed))
    }
}

/// The action that follows one phase of a move.
pub(super) enum Then {
    /// Continue with this new status from the directory.
    Look(Standing),
    /// The move has ended.
    End(MoveEnd),
}

/// Returns an error if the directory lists a move as pending although the source has finished it.
fn known_again(standing: Standing) -> Result<Standing, Halt> {
    match standing {
        Standing::Wanted => Err(Halt::Never("the source says that this move is over".into())),
        other => Ok(other),
    }
}

/// Returns the limits for the final round. They grow if the mailbox changes faster than it is
/// copied.
fn allowance(rounds: u32) -> (u64, u64) {
    let doublings = rounds.saturating_sub(PATIENT_ROUNDS).min(MAX_DOUBLINGS);
    (LAST_ITEMS << doublings, LAST_BYTES << doublings)
}
