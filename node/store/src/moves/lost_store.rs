//! Finishes a move after one of its stores is permanently lost, which means that an administrator
//! has removed its last replica. The mailbox continues with the data of the surviving store, in the
//! store that the directory assigns.

use posthouse_cluster::GroupId;

use super::{
    Arrival, ArrivalState, DepartureState, ExportRequest, ExportResponse, FolderState, MoveDriver,
    MoveOutcome, MovePhase, MoveStatus, MoveStep, MoveTransition, context::MoveInterruption,
    driver::NextAction,
};

/// The maximum number of incomplete folders that a notification lists.
const MAX_LISTED_FOLDERS: usize = 10;

/// The state of the mailbox data that survived.
enum SurvivingCopy {
    /// The mailbox is complete and active.
    Complete,
    /// The mailbox is incomplete. The text describes the loss.
    Partial(String),
    /// The mailbox is incomplete and has not been activated yet.
    Inactive(String),
}

impl MoveDriver {
    /// Returns whether a store of the move is lost.
    pub(super) fn has_lost_store(&self) -> bool {
        let (registry, request) = (&self.context.registry, &self.context.request);
        registry.is_lost(request.from) || registry.is_lost(request.to)
    }

    /// Finishes the move with the surviving data.
    pub(super) async fn finish_after_store_loss(
        &self,
        status: MoveStatus,
    ) -> Result<NextAction, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        context.update_progress(|progress| progress.phase = MovePhase::RollingBack);
        let (from, to) =
            (context.registry.is_lost(request.from), context.registry.is_lost(request.to));
        if context.registry.home(request.mailbox).is_none() {
            return self.clean_up_ownerless(from, to).await;
        }
        let surviving = match (from, to) {
            (true, true) => SurvivingCopy::Partial(format!(
                "store {} was also lost, so the mailbox is recreated empty",
                request.to.0
            )),
            (true, false) => self.handle_lost_source(status).await?,
            (false, _) => self.handle_lost_target(status).await?,
        };
        let (survivor, lost) =
            if from { (request.to, request.from) } else { (request.from, request.to) };
        let (text, is_inactive) = match surviving {
            SurvivingCopy::Complete => {
                self.mark_failed(
                    status,
                    format!("store {} was lost; the mailbox is intact", lost.0),
                )
                .await?;
                return Ok(NextAction::End(MoveOutcome::NotMoved));
            }
            SurvivingCopy::Partial(text) => (text, false),
            SurvivingCopy::Inactive(text) => (text, true),
        };
        let text = format!("store {} was lost during the mailbox move: {text}", lost.0);
        // The administrators are notified before `Salvage` activates the surviving copy, because the
        // lost data cannot be determined afterwards.
        context.registry.notify_admins(request.mailbox, text.clone()).await;
        self.mark_failed(status, text).await?;
        if is_inactive {
            let mailbox = request.mailbox;
            context.step(survivor, MoveStep::Salvage { mailbox, lost }).await?;
        }
        Ok(NextAction::End(MoveOutcome::NotMoved))
    }

    /// Cleans up after the owner was deleted. Inactive copies are erased, and an active mailbox is
    /// left unchanged.
    async fn clean_up_ownerless(
        &self,
        from: bool,
        to: bool,
    ) -> Result<NextAction, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let id = request.id;
        if !to {
            match context.repeat_until_done(request.to, MoveStep::Drop { id }).await {
                // The mailbox was already active in the target.
                Ok(()) | Err(MoveInterruption::StatusChanged) => {}
                Err(interruption) => return Err(interruption),
            }
        } else if !from {
            match context.source_step(MoveStep::Abort { id }).await?.state {
                DepartureState::Aborted => drop(context.source_step(MoveStep::Close { id }).await?),
                DepartureState::Detached => {
                    context.repeat_until_done(request.from, MoveStep::Erase { id }).await?
                }
                _ => {}
            }
        }
        Ok(NextAction::End(MoveOutcome::NotMoved))
    }

    async fn mark_failed(&self, status: MoveStatus, text: String) -> Result<(), MoveInterruption> {
        if matches!(status, MoveStatus::Pending | MoveStatus::Aborting) {
            self.context.transition(MoveTransition::Failed(text)).await?;
        }
        Ok(())
    }

    /// Continues with the mailbox in the source store.
    async fn handle_lost_target(
        &self,
        status: MoveStatus,
    ) -> Result<SurvivingCopy, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let id = request.id;
        if let Some(home) = self.other_home(request.from) {
            return self.erase_old(status, home).await;
        }
        match context.source_step(MoveStep::Abort { id }).await?.state {
            DepartureState::Aborted => {
                context.source_step(MoveStep::Close { id }).await.map(|_| SurvivingCopy::Complete)
            }
            DepartureState::Detached => {
                let (items, _) = self.contents(request.from).await?;
                Ok(SurvivingCopy::Inactive(format!(
                    "store {} still had {items} messages, which are available again; later \
                     messages and changes are missing",
                    request.from.0
                )))
            }
            _ => Ok(SurvivingCopy::Complete),
        }
    }

    /// Erases the source's copy of a mailbox that is now in a third store. If the mailbox was moved
    /// there, the copy is obsolete. If it was re-created there, this may be the last copy, so it is
    /// erased only when the move is cancelled.
    async fn erase_old(
        &self,
        status: MoveStatus,
        home: GroupId,
    ) -> Result<SurvivingCopy, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let last = context.registry.last_move(request.mailbox);
        if last.is_some_and(|last| last.id != request.id && last.to == home) {
            self.clear_source().await?;
            return Ok(SurvivingCopy::Complete);
        }
        if status != MoveStatus::Aborted {
            return Err(MoveInterruption::Transient(format!(
                "store {} is lost, and the mailbox has been recreated in store {}; store {} \
                 keeps the contents from before the move until the move is cancelled",
                request.to.0, home.0, request.from.0
            )));
        }
        context.repeat_until_done(request.from, MoveStep::Erase { id: request.id }).await?;
        Ok(SurvivingCopy::Partial(format!(
            "the old copy in store {} was discarded",
            request.from.0
        )))
    }

    /// Continues with the data that the target store has imported.
    async fn handle_lost_source(
        &self,
        status: MoveStatus,
    ) -> Result<SurvivingCopy, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        let nothing = || {
            SurvivingCopy::Partial(
                "nothing had been copied yet, so the mailbox is recreated empty".into(),
            )
        };
        let arrival =
            match context.export(request.to, ExportRequest::Arrival { id: request.id }).await {
                Ok(ExportResponse::Arrival(arrival)) => arrival,
                Err(MoveInterruption::StatusChanged) => return Ok(nothing()),
                Ok(_) => return Err(MoveInterruption::StatusChanged),
                Err(interruption) => return Err(interruption),
            };
        match arrival.state {
            ArrivalState::Active => return Ok(SurvivingCopy::Complete),
            ArrivalState::Dropped => return Ok(nothing()),
            ArrivalState::Importing | ArrivalState::Dropping => {}
        }
        let (items, folders) = self.contents(request.to).await?;
        if let Some(home) = self.other_home(request.to) {
            return self.drop_if_cancelled(status, items, home).await;
        }
        if status == MoveStatus::Moved && arrival.state == ArrivalState::Importing {
            // The copy was verified before the directory committed the switch.
            context.step(request.to, MoveStep::Activate { id: request.id }).await?;
            return Ok(SurvivingCopy::Complete);
        }
        if arrival.state == ArrivalState::Dropping && self.was_recreated().await? {
            context.repeat_until_done(request.to, MoveStep::Drop { id: request.id }).await?;
            return Ok(SurvivingCopy::Partial(format!(
                "the mailbox was recreated in store {}, which discarded the {items} messages \
                 that it had",
                request.to.0
            )));
        }
        let missing = describe_missing(&arrival, &folders);
        Ok(SurvivingCopy::Inactive(format!(
            "store {} had {items} messages, which are now available; {missing}",
            request.to.0
        )))
    }

    /// Handles a mailbox that was re-created in another store. The imported data may be the last
    /// copy, so it is erased only when the move is cancelled.
    async fn drop_if_cancelled(
        &self,
        status: MoveStatus,
        items: u64,
        home: GroupId,
    ) -> Result<SurvivingCopy, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        if status != MoveStatus::Aborting {
            return Err(MoveInterruption::Transient(format!(
                "store {} is lost, and the mailbox has been recreated in store {}; store {} \
                 keeps {items} messages of the old mailbox until the move is cancelled",
                request.from.0, home.0, request.to.0
            )));
        }
        context.repeat_until_done(request.to, MoveStep::Drop { id: request.id }).await?;
        Ok(SurvivingCopy::Partial(format!(
            "{items} messages of the mailbox in store {} were discarded",
            request.to.0
        )))
    }

    /// Returns whether the target has another mailbox of the same owner. Older releases could
    /// create one while a copy was being erased.
    async fn was_recreated(&self) -> Result<bool, MoveInterruption> {
        let (context, request) = (&self.context, &self.context.request);
        match context.export(request.to, ExportRequest::Mailbox { mailbox: request.mailbox }).await
        {
            Ok(_) => Ok(true),
            Err(MoveInterruption::Refused(_)) => Ok(false),
            Err(interruption) => Err(interruption),
        }
    }

    /// Returns the store that the directory assigns to the mailbox, unless it is the given one.
    fn other_home(&self, survivor: GroupId) -> Option<GroupId> {
        self.context.registry.home(self.context.request.mailbox).filter(|home| *home != survivor)
    }

    /// Returns the item count and the folders of the hidden mailbox.
    async fn contents(&self, store: GroupId) -> Result<(u64, Vec<FolderState>), MoveInterruption> {
        let mailbox = self.context.request.id.hidden();
        match self.context.export(store, ExportRequest::Mailbox { mailbox }).await? {
            ExportResponse::Mailbox { state, folders } => Ok((state.usage.items, folders)),
            _ => Err(MoveInterruption::StatusChanged),
        }
    }
}

/// Describes the data that a copy lacks.
fn describe_missing(arrival: &Arrival, folders: &[FolderState]) -> String {
    let copied_modseq = |folder: &FolderState| {
        let positions = arrival.folders.iter().find(|(id, _, _)| *id == folder.folder.id);
        positions.map_or(0, |(_, items, tombstones)| items.modseq.max(tombstones.modseq))
    };
    let is_incomplete = |folder: &&FolderState| {
        folder.folder.uid_next > 1 && copied_modseq(folder) < folder.folder.highest_modseq
    };
    let names: Vec<&str> =
        folders.iter().filter(is_incomplete).map(|folder| folder.folder.name.as_str()).collect();
    let last = "the most recent messages and changes are missing";
    match names.split_at_checked(MAX_LISTED_FOLDERS) {
        _ if folders.is_empty() => "no folder had been copied".into(),
        _ if names.is_empty() => last.into(),
        Some((first, rest)) if !rest.is_empty() => {
            format!(
                "incompletely copied: {} and {} other folders; {last}",
                first.join(", "),
                rest.len()
            )
        }
        _ => format!("incompletely copied: {}; {last}", names.join(", ")),
    }
}
