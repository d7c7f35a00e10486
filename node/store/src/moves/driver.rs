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
    ArrivalState, DepartureState, ExportRequest, ExportResponse, MovePhase, MoveProgress,
    MoveRegistry, MoveRequest, MoveStatus, MoveStep, MoveTransition, MoveTransport,
    context::{MoveContext, MoveInterruption, OwnershipCheck, unexpected},
    copy::{MailboxCopier, RoundStats},
    rate_limit::{MoveRateLimit, RateSchedule},
};
use crate::Response;

/// The number of remaining items at which the mailbox is frozen for the final round.
const FINAL_ROUND_ITEMS: u64 = 200;
/// The corresponding limit on the size of these items.
const FINAL_ROUND_BYTES: u64 = 4 << 20;
/// After this many rounds without convergence, each further round doubles the limits for the final
/// round.
const ROUNDS_BEFORE_DOUBLING: u32 = 10;
const MAX_DOUBLINGS: u32 = 8;
/// The number of times that a driver rereads the status of the move before it backs off.
const MAX_STATUS_CHECKS: u32 = 8;

/// How a move ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveOutcome {
    /// The mailbox is in the target store.
    Moved,
    /// The move ended without a switch.
    NotMoved,
}

/// An error that stops a driver before the move ends. The move can be resumed on this or another
/// node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MoveError {
    /// A store or the directory is unreachable, or another driver is running the move.
    #[error("{0}")]
    Transient(String),
}

/// Drives one move.
pub struct MoveDriver {
    pub(super) context: MoveContext,
    rate_limit: MoveRateLimit,
    schedule: RateSchedule,
    /// The time at which this driver froze the mailbox.
    frozen_at: Mutex<Option<Duration>>,
    /// This driver has verified that both copies match since the mailbox was frozen.
    compared: AtomicBool,
}

impl MoveDriver {
    /// Creates a driver, which runs as long as `is_owner` reports that this node leads the source
    /// store.
    pub fn new(
        env: Environment,
        stores: Arc<dyn MoveTransport>,
        registry: Arc<dyn MoveRegistry>,
        request: MoveRequest,
        rate_limit: MoveRateLimit,
        is_owner: OwnershipCheck,
    ) -> Self {
        let progress = MoveProgress { id: Some(request.id), ..MoveProgress::default() };
        let progress = Arc::new(Mutex::new(progress));
        let context = MoveContext {
            stores,
            registry,
            env,
            request,
            source: request.mailbox,
            is_owner,
            progress,
        };
        let compared = AtomicBool::new(false);
        Self {
            context,
            rate_limit,
            schedule: RateSchedule::default(),
            frozen_at: Mutex::new(None),
            compared,
        }
    }

    /// Makes the driver share its rate limit with other drivers.
    pub(super) fn with_schedule(mut self, schedule: RateSchedule) -> Self {
        self.schedule = schedule;
        self
    }

    /// Returns the progress, which is updated while the driver runs.
    pub fn progress(&self) -> Arc<Mutex<MoveProgress>> {
        self.context.progress.clone()
    }

    /// Drives the move to its end. The future may be dropped at any point.
    pub async fn drive(&self) -> Result<MoveOutcome, MoveError> {
        let mut status = self.context.registry.status(self.context.request.id);
        let mut reason = None;
        for _ in 0..MAX_STATUS_CHECKS {
            let has_lost_store = self.has_lost_store();
            let advanced = match has_lost_store {
                true => self.finish_after_store_loss(status).await,
                false => self.advance(status, reason.as_deref()).await,
            };
            let interruption = match advanced {
                Ok(NextAction::End(end)) => {
                    self.context.update_progress(|progress| progress.phase = MovePhase::Finished);
                    return Ok(end);
                }
                Ok(NextAction::Continue(now)) => {
                    status = now;
                    continue;
                }
                Err(interruption) => interruption,
            };
            status = match interruption {
                MoveInterruption::Transient(cause) => return self.fail_transiently(cause),
                MoveInterruption::StatusChanged => {
                    self.context.registry.status(self.context.request.id)
                }
                // With a lost store the move must not be aborted, because that would discard the
                // remaining copy.
                MoveInterruption::Permanent(cause) if has_lost_store => {
                    return self.fail_transiently(cause);
                }
                MoveInterruption::Refused(refusal) if has_lost_store => {
                    return self.fail_transiently(refusal.to_string());
                }
                MoveInterruption::Permanent(cause) => self.abort(&mut reason, cause).await?,
                MoveInterruption::Refused(refusal) => {
                    self.abort(&mut reason, refusal.to_string()).await?
                }
            };
        }
        self.fail_transiently("the move is already running elsewhere".into())
    }

    fn fail_transiently<T>(&self, cause: String) -> Result<T, MoveError> {
        self.context.update_progress(|progress| progress.error = Some(cause.clone()));
        Err(MoveError::Transient(cause))
    }

    async fn abort(
        &self,
        reason: &mut Option<String>,
        cause: String,
    ) -> Result<MoveStatus, MoveError> {
        let request = &self.context.request;
        tracing::error!(target: "error", mailbox = %request.mailbox.0, from = request.from.0, to = request.to.0,
            reason = ?cause, "mailbox move failed");
        if reason.is_some() {
            return self.fail_transiently(cause);
        }
        self.context.update_progress(|progress| progress.error = Some(cause.clone()));
        *reason = Some(cause);
        match self.context.registry.transition(request.id, MoveTransition::Aborting).await {
            Ok(status) => Ok(status),
            Err(error) => self.fail_transiently(error.to_string()),
        }
    }

    async fn advance(
        &self,
        status: MoveStatus,
        reason: Option<&str>,
    ) -> Result<NextAction, MoveInterruption> {
        match status {
            MoveStatus::Unknown => Err(MoveInterruption::Transient(
                "the move is not in the configuration database".into(),
            )),
            MoveStatus::Pending => self.copy_and_switch().await.map(NextAction::Continue),
            MoveStatus::Moved => self.finish().await,
            MoveStatus::Aborting | MoveStatus::Aborted => self.roll_back(status, reason).await,
        }
    }

    /// Runs a requested move up to the point at which the mailbox switches stores.
    async fn copy_and_switch(&self) -> Result<MoveStatus, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let leave =
            MoveStep::BeginExport { mailbox: request.mailbox, id: request.id, to: request.to };
        let mut frozen = match context.source_step(leave).await?.state {
            DepartureState::Copying => false,
            DepartureState::Frozen => true,
            DepartureState::Detached | DepartureState::Erased => {
                return self.replay_transitions().await;
            }
            // The move has finished, but this node's view of the directory is stale. Requesting a
            // transition returns the current status.
            _ => {
                return context
                    .transition(MoveTransition::Running)
                    .await
                    .and_then(reject_if_pending);
            }
        };
        if !frozen {
            let status = context.transition(MoveTransition::Running).await?;
            if status != MoveStatus::Pending {
                return Ok(status);
            }
        }
        context.update_progress(|progress| progress.phase = MovePhase::Copying);
        let (mailbox, id, from) = (request.mailbox, request.id, request.from);
        context.step(request.to, MoveStep::BeginImport { mailbox, id, from }).await?;
        let mut copier =
            MailboxCopier::resume(context, self.rate_limit, self.schedule.clone()).await?;
        let mut rounds = 0;
        while !frozen {
            let stats = copier.round().await?;
            context.update_progress(|progress| progress.phase = MovePhase::CatchingUp);
            rounds += 1;
            let (items, bytes) = final_round_limits(rounds);
            if stats.items > items || stats.bytes > bytes {
                continue;
            }
            // Folders that match now need not be compared while the mailbox is frozen.
            copier.verify().await?;
            let status = context.transition(MoveTransition::Switching).await?;
            if status != MoveStatus::Pending {
                return Ok(status);
            }
            let stats = copier.round().await?;
            frozen = self.freeze(stats, rounds).await?;
        }
        self.switch(copier).await
    }

    /// Records a move's transitions in the directory again, when the source has already detached
    /// the mailbox. A mailbox is detached only after the directory names the target, so the
    /// directory must have lost those transitions in a recovery.
    async fn replay_transitions(&self) -> Result<MoveStatus, MoveInterruption> {
        for transition in [MoveTransition::Running, MoveTransition::Switching] {
            let status = self.context.transition(transition).await?;
            if status != MoveStatus::Pending {
                return Ok(status);
            }
        }
        self.context.transition(MoveTransition::Moved).await
    }

    async fn freeze(&self, stats: RoundStats, rounds: u32) -> Result<bool, MoveInterruption> {
        let (items, bytes) = final_round_limits(rounds);
        let (id, since) = (self.context.request.id, stats.modseq);
        let step = MoveStep::Freeze { id, since, items, bytes };
        *self.frozen_at.lock() = Some(self.context.now());
        Ok(self.context.source_step(step).await?.state == DepartureState::Frozen)
    }

    /// Runs the final round, verifies the copy and commits the switch in the directory.
    async fn switch(&self, mut copier: MailboxCopier<'_>) -> Result<MoveStatus, MoveInterruption> {
        self.context.update_progress(|progress| progress.phase = MovePhase::Switching);
        copier.frozen = true;
        copier.round().await?;
        copier.verify().await?;
        self.compared.store(true, Ordering::SeqCst);
        match self.context.transition(MoveTransition::Moved).await? {
            // Another driver has reset the move to `Running`, so `Switching` must be recorded again
            // before `Moved` is valid.
            MoveStatus::Pending => {
                self.context.transition(MoveTransition::Switching).await?;
                self.context.transition(MoveTransition::Moved).await
            }
            other => Ok(other),
        }
    }

    /// Completes a move that the directory has committed: the source stops serving the mailbox, and
    /// then the target starts.
    async fn finish(&self) -> Result<NextAction, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let id = request.id;
        if self.is_outdated().await? {
            return self.erase_stale_source().await;
        }
        if !self.compared.load(Ordering::SeqCst) {
            self.catch_up().await?;
        }
        context.source_step(MoveStep::Detach { id }).await?;
        context.step(request.to, MoveStep::Activate { id }).await?;
        self.record_frozen_time();
        context.update_progress(|progress| progress.phase = MovePhase::CleaningUp);
        self.erase().await?;
        tracing::info!(target: "operation", mailbox = %request.mailbox.0, from = request.from.0, to = request.to.0,
            "mailbox moved");
        Ok(NextAction::End(MoveOutcome::Moved))
    }

    /// Returns whether the source's copy is obsolete because, while the source was unavailable, the
    /// mailbox has left the target or its owner was deleted.
    async fn is_outdated(&self) -> Result<bool, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let home = context.registry.home(request.mailbox);
        if home == Some(request.to) {
            return Ok(false);
        }
        if home == Some(request.from) {
            return Err(MoveInterruption::Transient(format!(
                "the configuration database points to store {} again, which has only an outdated \
                 copy of the mailbox",
                request.from.0
            )));
        }
        match context.export(request.to, ExportRequest::Arrival { id: request.id }).await {
            Ok(ExportResponse::Arrival(arrival)) => {
                Ok(home.is_some() && arrival.state != ArrivalState::Active)
            }
            // The target has no record of the move. It prunes finished moves after a while, so the
            // source's copy is obsolete.
            Err(MoveInterruption::StatusChanged) => Ok(true),
            Err(interruption) => Err(interruption),
            Ok(_) => Err(MoveInterruption::StatusChanged),
        }
    }

    /// Erases the remains of a mailbox that has since moved on from the target.
    async fn erase_stale_source(&self) -> Result<NextAction, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let (mailbox, id) = (request.mailbox, request.id);
        if let Some(home) = context.registry.home(mailbox)
            && let Err(interruption) =
                context.export(home, ExportRequest::Mailbox { mailbox }).await
        {
            let old = || format!("store {} does not have the mailbox yet", home.0);
            return Err(if let MoveInterruption::Refused(_) = interruption {
                MoveInterruption::Transient(old())
            } else {
                interruption
            });
        }
        context.repeat_until_done(request.to, MoveStep::Drop { id }).await?;
        self.clear_source().await?;
        Ok(NextAction::End(MoveOutcome::Moved))
    }

    /// Erases the source's entire copy.
    pub(super) async fn clear_source(&self) -> Result<(), MoveInterruption> {
        let (context, id) = (&self.context, self.context.request.id);
        self.stop_source().await?;
        context.source_step(MoveStep::Detach { id }).await?;
        context.repeat_until_done(context.request.from, MoveStep::Erase { id }).await
    }

    /// Erases the source's copy, but only while the target responds. If the target is lost, this is
    /// the last copy.
    async fn erase(&self) -> Result<(), MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let id = request.id;
        loop {
            let arrival = context.export(request.to, ExportRequest::Arrival { id }).await;
            if !matches!(&arrival, Ok(ExportResponse::Arrival(one)) if one.state == ArrivalState::Active)
            {
                self.compared.store(false, Ordering::SeqCst);
                return Err(arrival.err().unwrap_or(MoveInterruption::StatusChanged));
            }
            match context.step(request.from, MoveStep::Erase { id }).await? {
                Response::More(true) => {}
                Response::More(false) => return Ok(()),
                other => return Err(unexpected(&other)),
            }
        }
    }

    /// Brings both stores to the state that they had when the directory committed the switch. This
    /// is needed only if an administrator has since recovered one of them from a replica that
    /// lacked the latest changes.
    async fn catch_up(&self) -> Result<(), MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let (mailbox, id, from) = (request.mailbox, request.id, request.from);
        let source = match self.stop_source().await? {
            DepartureState::Frozen => mailbox,
            DepartureState::Detached => id.hidden(),
            _ => return Ok(()),
        };
        match context.step(request.to, MoveStep::BeginImport { mailbox, id, from }).await {
            Ok(_) => {}
            // The mailbox is already active in the target.
            Err(MoveInterruption::StatusChanged) => return Ok(()),
            Err(interruption) => return Err(interruption),
        }
        let context = MoveContext { source, ..context.clone() };
        let mut copier =
            MailboxCopier::resume(&context, self.rate_limit, self.schedule.clone()).await?;
        if copier.is_behind().await? {
            copier.frozen = true;
            copier.source_erasing = context.source != mailbox;
            copier.round().await?;
            if !copier.source_erasing {
                copier.verify().await?;
            }
        }
        Ok(())
    }

    /// Freezes the mailbox in the source if it is still writable there.
    async fn stop_source(&self) -> Result<DepartureState, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let (mailbox, id) = (request.mailbox, request.id);
        let state =
            context.source_step(MoveStep::BeginExport { mailbox, id, to: request.to }).await?.state;
        if state != DepartureState::Copying {
            return Ok(state);
        }
        let all = u64::MAX;
        let freeze = MoveStep::Freeze { id, since: all, items: all, bytes: all };
        Ok(context.source_step(freeze).await?.state)
    }

    fn record_frozen_time(&self) {
        // The start time is unknown if another driver froze the mailbox, so nothing is recorded.
        let Some(since) = self.frozen_at.lock().take() else { return };
        let frozen = self.context.now().saturating_sub(since);
        metrics::histogram!("posthouse_store_move_frozen_seconds").record(frozen);
        self.context.update_progress(|progress| progress.frozen = Some(frozen));
    }

    /// Rolls back the move: the mailbox becomes writable at once, and then the target's copy is
    /// erased.
    async fn roll_back(
        &self,
        status: MoveStatus,
        reason: Option<&str>,
    ) -> Result<NextAction, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let id = request.id;
        context.update_progress(|progress| progress.phase = MovePhase::RollingBack);
        let departure = context.source_step(MoveStep::Abort { id }).await?;
        context.repeat_until_done(request.to, MoveStep::Drop { id }).await?;
        if departure.state == DepartureState::Aborted {
            context.source_step(MoveStep::Close { id }).await?;
        }
        if status == MoveStatus::Aborting {
            let transition = reason.map_or(MoveTransition::Aborted, |reason| {
                MoveTransition::Failed(reason.to_owned())
            });
            context.transition(transition).await?;
        }
        Ok(NextAction::End(MoveOutcome::NotMoved))
    }
}

/// The action that follows one phase of a move.
pub(super) enum NextAction {
    /// Continue with this new status from the directory.
    Continue(MoveStatus),
    /// The move has ended.
    End(MoveOutcome),
}

/// Returns an error if the directory lists a move as pending although the source has finished it.
fn reject_if_pending(status: MoveStatus) -> Result<MoveStatus, MoveInterruption> {
    match status {
        MoveStatus::Pending => Err(MoveInterruption::Permanent(
            "the source store reports that this move has already ended".into(),
        )),
        other => Ok(other),
    }
}

/// Returns the limits for the final round. They grow if the mailbox changes faster than it is
/// copied.
fn final_round_limits(rounds: u32) -> (u64, u64) {
    let doublings = rounds.saturating_sub(ROUNDS_BEFORE_DOUBLING).min(MAX_DOUBLINGS);
    (FINAL_ROUND_ITEMS << doublings, FINAL_ROUND_BYTES << doublings)
}
