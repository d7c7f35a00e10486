//! Executes a restore job step by step. A preview follows the same steps but only counts.
//!
//! All items are restored to a mailbox before any are removed from it, so an interrupted job leaves
//! extra items, never missing ones.

mod removed;
mod settings;
pub(super) mod write;

use std::{collections::HashSet, time::Duration};

use posthouse_retention::removal::RemovedMail;
use posthouse_store::{FolderId, ModSeq};

use super::{
    PreviewLine, RestoreCounts, RestoreError, RestoreMode, RestoreReport, browse,
    compare::{ItemAction, LiveItem, Whereabouts},
    jobs::{JobRecord, RestoreJob, RestoreProgress, RestoreStep},
    live::LiveMailbox,
    saved_directory::SavedDirectory,
    settings::SettingsScope,
    target::{self, FolderPair, RestoreTarget},
    worker::RestoreWorker,
};
use crate::{Repository, RestorePoint, SavedItem, SavedMailbox};

/// The maximum number of items and bytes in a batch. A larger message forms its own batch.
const BATCH_LIMITS: (usize, u64) = (200, 4 << 20);
/// The size of the UID range from which items are removed in one step.
const REMOVAL_UID_SPAN: u32 = 1024;
/// The maximum sizes in bytes of a report's lines and of its problems. The report must fit into one
/// ephemeral directory entry.
const REPORT_SIZE_LIMITS: (usize, usize) = (40_000, 20_000);
/// The minimum interval between progress updates for steps that change nothing.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

const MOVED_NOTE: &str =
    "items that are now in another folder, such as Trash, are not missing and stay where they are";

pub(super) struct JobExecution<'a> {
    worker: &'a RestoreWorker,
    job: &'a RestoreJob,
    pub(super) is_preview: bool,
    /// The approved preview, or `None` while the preview itself is being computed.
    preview: Option<RestoreReport>,
    progress: RestoreProgress,
    /// Whether the job was started by another node, or by this node before a restart.
    is_resumed: bool,
    last_saved: Duration,
    saved: Option<SavedDirectory>,
}

/// The mailbox that is being processed.
struct MailboxContext<'a> {
    number: u32,
    repository: &'a Repository,
    point: &'a RestorePoint,
    target: RestoreTarget<'a>,
    live: LiveMailbox<'a>,
    watermark: ModSeq,
    removed: RemovedMail,
    /// The UIDs of the objects that are private now. Their saved versions may not be.
    private: HashSet<String>,
    /// Empty unless only missing items are restored.
    whereabouts: Whereabouts,
}

fn json_len(value: &impl serde::Serialize) -> usize {
    serde_json::to_vec(value).map_or(usize::MAX, |bytes| bytes.len())
}

/// Splits items into batches. The result depends only on the restore point, so every node computes
/// the same batches.
fn batches(saved: &[SavedItem]) -> Vec<std::ops::Range<usize>> {
    let (mut all, mut from, mut bytes) = (Vec::new(), 0, 0);
    for (at, one) in saved.iter().enumerate() {
        bytes += u64::from(one.item.size);
        if at > from && (at - from == BATCH_LIMITS.0 || bytes > BATCH_LIMITS.1) {
            all.push(from..at);
            (from, bytes) = (at, u64::from(one.item.size));
        }
    }
    all.extend((from < saved.len()).then_some(from..saved.len()));
    all
}

impl<'a> JobExecution<'a> {
    pub(super) fn new(worker: &'a RestoreWorker, job: &'a RestoreJob) -> Self {
        let jobs = worker.restores.jobs();
        let (is_preview, progress) =
            (!jobs.has(job.id, JobRecord::Started), jobs.get(job.id, JobRecord::RestoreProgress));
        let (is_resumed, last_saved) = (progress.is_some(), Duration::ZERO);
        let (progress, saved) = (progress.unwrap_or_default(), None);
        let preview = jobs.get(job.id, JobRecord::Preview).filter(|_| !is_preview);
        let mut execution =
            Self { worker, job, is_preview, preview, progress, is_resumed, last_saved, saved };
        execution.last_saved = execution.now();
        execution
    }

    fn now(&self) -> Duration {
        self.worker.restores.directory.environment().clock.monotonic()
    }

    pub(super) fn report(&self) -> RestoreReport {
        RestoreReport { waiting: None, ..self.progress.report.clone() }
    }

    async fn save_progress(&mut self) -> Result<(), RestoreError> {
        let part =
            if self.is_preview { JobRecord::PreviewProgress } else { JobRecord::RestoreProgress };
        self.worker.restores.jobs().put(self.job.id, part, &self.progress).await?;
        self.last_saved = self.now();
        Ok(())
    }

    /// Records why the job is stalled, if the directory is writable.
    pub(super) async fn report_stall(&mut self, reason: String) {
        self.progress.report.waiting = Some(reason.chars().take(400).collect());
        let _ = self.save_progress().await;
    }

    fn report_problem(&mut self, text: &str) {
        let text: String = text.chars().take(600).collect();
        let report = &mut self.progress.report;
        if report.problems.contains(&text) {
            return;
        }
        if report.more_problems == 0
            && json_len(&report.problems) + json_len(&text) <= REPORT_SIZE_LIMITS.1
        {
            return report.problems.push(text);
        }
        report.more_problems += 1;
        tracing::warn!(target: "warning", restore = %self.job.id, problem = text, "restore problem");
    }

    /// Returns whether the step was completed before the job was resumed.
    fn is_past(&self, step: RestoreStep) -> bool {
        self.progress.step.is_some_and(|last| step < last)
    }

    /// Adds a step's counts to the report unless they have already been added, and saves the
    /// progress before the step runs. Returns the step's counts.
    async fn begin_step(
        &mut self,
        step: RestoreStep,
        counts: RestoreCounts,
    ) -> Result<RestoreCounts, RestoreError> {
        self.worker.check_active(self.job.id)?;
        let progress = &mut self.progress;
        if progress.step != Some(step) {
            (progress.step, progress.last) = (Some(step), counts);
            progress.report.counts = progress.report.counts.plus(counts);
        }
        let has_waited = progress.report.waiting.take().is_some();
        if has_waited
            || counts.has_changes() && !self.is_preview
            || self.now() >= self.last_saved + PROGRESS_INTERVAL
        {
            self.save_progress().await?;
        }
        Ok(self.progress.last)
    }

    /// Corrects the counts of the current step after a permanent failure. `done` is the part that
    /// succeeded.
    fn adjust_counts(
        &mut self,
        outcome: Result<(), RestoreError>,
        done: RestoreCounts,
    ) -> Result<(), RestoreError> {
        if let Err(RestoreError::Folder(_) | RestoreError::Mailbox(_)) = outcome {
            let progress = &mut self.progress;
            let kept = RestoreCounts { same: progress.last.same, lost: progress.last.lost, ..done };
            progress.report.counts = progress.report.counts.minus(progress.last).plus(kept);
            progress.last = kept;
        }
        outcome
    }

    /// Corrects the planned counts of the current step to what the batch has done.
    fn finish_batch(
        &mut self,
        outcome: Result<(), RestoreError>,
        counts: &write::BatchCounts,
    ) -> Result<(), RestoreError> {
        let superseded = counts.superseded;
        let same = superseded.added + superseded.changed;
        let unchanged = RestoreCounts { same, ..RestoreCounts::default() };
        for planned in [&mut self.progress.last, &mut self.progress.report.counts] {
            *planned = planned.minus(superseded).plus(unchanged);
        }
        self.adjust_counts(outcome, counts.done)
    }

    /// Runs the job from its saved progress to the end.
    pub(super) async fn run(
        &mut self,
        repository: &Repository,
        point: &RestorePoint,
    ) -> Result<RestoreReport, RestoreError> {
        if self.is_preview {
            (self.progress, self.saved) = (RestoreProgress::default(), None);
            if !point.info.complete && self.job.order.way == RestoreMode::Replace {
                self.report_problem(
                    "this restore point is incomplete: a mailbox that could not \
                    be read during the backup is included in an earlier state",
                );
            }
        }
        let mailboxes = target::mailboxes(point, &self.job.order);
        let watermarks = self.watermarks(&mailboxes).await?;
        self.progress.report.mailboxes = mailboxes.len() as u32;
        for (number, (saved, watermark)) in (0..).zip(mailboxes.into_iter().zip(watermarks)) {
            if number < self.progress.report.done {
                continue;
            }
            match self.restore_mailbox(repository, point, (number, saved), watermark).await {
                Err(RestoreError::Folder(reason) | RestoreError::Mailbox(reason)) => {
                    self.report_problem(&format!("{}: {reason}", browse::mailbox_label(saved)));
                }
                other => other?,
            }
            self.progress.report.done = number + 1;
        }
        Ok(self.report())
    }

    /// Returns the watermark of each mailbox, which is its highest modseq before the first mailbox
    /// was previewed. The restore reuses these values and leaves later changes alone.
    async fn watermarks(
        &self,
        mailboxes: &[&SavedMailbox],
    ) -> Result<Vec<Option<ModSeq>>, RestoreError> {
        let (restores, id) = (&self.worker.restores, self.job.id);
        let mut watermarks = restores.jobs().watermarks(id);
        if watermarks.len() < mailboxes.len() {
            for saved in mailboxes.iter().skip(watermarks.len()) {
                self.worker.check_active(id)?;
                let live =
                    LiveMailbox::new(&restores.stores, self.job.order.to.unwrap_or(saved.id.0));
                watermarks.push(match live.watermark().await {
                    Err(RestoreError::Mailbox(_)) => None,
                    watermark => Some(watermark?),
                });
            }
            restores.jobs().save_watermarks(id, &watermarks).await?;
        }
        Ok(watermarks)
    }

    async fn restore_mailbox(
        &mut self,
        repository: &Repository,
        point: &RestorePoint,
        (number, saved): (u32, &SavedMailbox),
        watermark: Option<ModSeq>,
    ) -> Result<(), RestoreError> {
        let (worker, job) = (self.worker, self.job);
        let target = RestoreTarget::new(&worker.restores.directory, &job.order, job.at, saved);
        let target = target.map_err(RestoreError::Mailbox)?;
        let absent = || {
            RestoreError::Mailbox(
                "the mailbox did not exist when the preview was created: request a new preview"
                    .into(),
            )
        };
        let watermark = watermark.ok_or_else(absent)?;
        let _guard = match worker.mailbox_lock(target.mailbox).filter(|_| !self.is_preview) {
            Some(lock) => Some(lock.lock().await),
            None => None,
        };
        let live = LiveMailbox::new(&worker.restores.stores, target.mailbox);
        let removed = RemovedMail::load(&worker.restores.directory);
        let private = if self.is_preview { HashSet::new() } else { live.private_objects().await? };
        let whereabouts = match job.order.way {
            RestoreMode::Missing => live.whereabouts().await?,
            _ => Whereabouts::default(),
        };
        let context = MailboxContext {
            number,
            repository,
            point,
            target,
            live,
            watermark,
            removed,
            private,
            whereabouts,
        };
        let before = self.progress.report.counts;
        if saved.fingerprint.is_none() {
            let owner = browse::mailbox_label(saved);
            self.report_problem(&format!(
                "{owner}: part of the mailbox could not be read for this backup"
            ));
        }
        let pairs = context.target.pairs(repository, &context.live).await?;
        for (folder, pair) in (0..).zip(pairs.iter().filter(|pair| pair.saved.is_some())) {
            if !self.is_past((number, false, folder, u32::MAX)) {
                let before = self.progress.report.counts;
                let restored = self.restore_folder(&context, pair, folder).await;
                if matches!(restored, Err(RestoreError::Folder(_))) {
                    self.progress.spared = Some(number);
                }
                self.finish_folder(&context, pair, before, restored)?;
            }
        }
        if context.target.owner.is_none() {
            let text = "shares and settings are not restored to a separate folder or another user";
            self.report_note(text.into());
        } else if context.target.is_recreated() && job.order.folder.is_none() {
            let label = &context.target.address;
            self.restore_settings(&context, SettingsScope::Account, label).await?;
        }
        if context.target.removes_extra() {
            self.remove_extra_from_folders(&context, pairs).await?;
        }
        if self.is_preview {
            let incoming = self.progress.report.counts.minus(before);
            return context
                .live
                .check_quota(&incoming)
                .await?
                .map(RestoreError::Mailbox)
                .map_or(Ok(()), Err);
        }
        Ok(())
    }

    /// Performs the removal phase for a mailbox, unless some of its items could not be restored.
    async fn remove_extra_from_folders(
        &mut self,
        context: &MailboxContext<'_>,
        mut pairs: Vec<FolderPair>,
    ) -> Result<(), RestoreError> {
        let (number, saved) = (context.number, context.target.saved);
        // Nothing is removed if the backup or the restore of this mailbox is incomplete. A user may
        // have moved an item that was not restored to another folder, where it would look like an
        // item added after the backup and would be removed.
        let skips_removal = saved.fingerprint.is_none() || self.progress.spared == Some(number);
        if skips_removal {
            let owner = browse::mailbox_label(saved);
            self.report_problem(&format!(
                "{owner}: no items are moved to recoverable items, because not everything can be \
                 restored. Try another restore point"
            ));
            return Ok(());
        }
        let id = |pair: &FolderPair| pair.current.as_ref().map(|current| current.id.0);
        pairs.sort_by_key(id);
        for pair in &pairs {
            let Some(folder) = id(pair) else { continue };
            if !self.is_past((number, true, folder, u32::MAX)) {
                let before = self.progress.report.counts;
                let cleared = self.remove_extra(context, pair, folder).await;
                self.finish_folder(context, pair, before, cleared)?;
            }
        }
        Ok(())
    }

    fn report_damaged_item(
        &mut self,
        context: &MailboxContext<'_>,
        pair: &FolderPair,
        lost: &SavedItem,
    ) {
        let SavedItem { subject, from, item, .. } = lost;
        let from = if from.is_empty() { String::new() } else { format!(" from {from}") };
        self.report_problem(&format!(
            "{}, {}: item {} (\"{subject}\"{from}) is damaged in this backup. Try another \
             restore point",
            context.target.address, pair.name, item.uid
        ));
    }

    /// Finishes a folder. An error in it does not stop the other folders, and a preview gets a line
    /// for it.
    fn finish_folder(
        &mut self,
        context: &MailboxContext<'_>,
        pair: &FolderPair,
        before: RestoreCounts,
        outcome: Result<(), RestoreError>,
    ) -> Result<(), RestoreError> {
        let (mailbox, address) = (context.target.saved.id.0, &context.target.address);
        match outcome {
            Err(RestoreError::Folder(reason)) => {
                self.report_problem(&format!("{address}, {}: {reason}", pair.name))
            }
            other => other?,
        }
        let report = &mut self.progress.report;
        let counts = report.counts.minus(before);
        if !self.is_preview || !counts.has_changes() {
            return Ok(());
        }
        let is_same_folder =
            |line: &&mut PreviewLine| line.mailbox == mailbox && line.path == pair.path;
        if let Some(line) = report.lines.iter_mut().find(is_same_folder) {
            line.counts = line.counts.plus(counts);
            return Ok(());
        }
        let (path, name) = (pair.path.clone(), pair.name.clone());
        let line =
            PreviewLine { mailbox, address: address.clone(), path, name, kind: pair.kind, counts };
        match report.more_lines == 0
            && json_len(&report.lines) + json_len(&line) <= REPORT_SIZE_LIMITS.0
        {
            true => report.lines.push(line),
            false => report.more_lines += 1,
        }
        Ok(())
    }

    /// Creates a folder if necessary and restores its items.
    async fn restore_folder(
        &mut self,
        context: &MailboxContext<'_>,
        pair: &FolderPair,
        folder: u64,
    ) -> Result<(), RestoreError> {
        let diff = context
            .target
            .compare(context.repository, &context.live, pair, context.watermark)
            .await?;
        let (first, mut id) =
            ((context.number, false, folder, 0), pair.current.as_ref().map(|one| one.id));
        if !self.is_past(first) {
            let counts =
                RestoreCounts { folders: u64::from(id.is_none()), ..RestoreCounts::default() };
            // A resumed job repeats the folder creation even if the folder exists by now, because
            // the previous node may have crashed before subscribing to the folder.
            let is_new = self.begin_step(first, counts).await?.folders > 0;
            if is_new && !self.is_preview {
                let made = write::create_folder(context, pair, self.job.order.way).await;
                self.adjust_counts(made.map(|made| id = Some(made)), RestoreCounts::default())?;
            }
            self.report_shares(context, pair, id, is_new).await?;
        }
        let names = write::object_names(&diff.live);
        for (batch, range) in (1..).zip(batches(&diff.saved)) {
            let step = (context.number, false, folder, batch);
            if self.is_past(step) {
                continue;
            }
            let items = diff.saved.iter().zip(&diff.actions).skip(range.start).take(range.len());
            let mut pending: Vec<_> = items
                .filter_map(|(saved, action)| match action {
                    ItemAction::Same => None,
                    ItemAction::Add => Some((saved, None)),
                    ItemAction::Change(at) => Some((saved, diff.live.get(*at))),
                })
                .map(|(saved, current)| write::PendingItem { saved, current, bytes: None })
                .collect();
            let is_moved =
                |one: &mut write::PendingItem<'_>| context.whereabouts.is_elsewhere(one.saved, id);
            if pending.extract_if(.., is_moved).count() > 0 {
                self.report_note(MOVED_NOTE.into());
            }
            let mut counts = RestoreCounts::default();
            if self.is_preview {
                removed::fetch_suspects(context, &mut pending).await?;
            } else {
                for lost in write::fetch_bodies(context, &mut pending).await? {
                    counts.lost += 1;
                    self.report_damaged_item(context, pair, lost);
                }
            }
            if removed::leave_out(context, &mut pending) {
                self.report_note(removed::NOTE.into());
            }
            counts.same = (range.len() - pending.len()) as u64 - counts.lost;
            self.begin_step(
                step,
                pending.iter().map(write::PendingItem::counts).fold(counts, RestoreCounts::plus),
            )
            .await?;
            if self.is_preview || pending.is_empty() {
                continue;
            }
            let id = id.ok_or_else(|| {
                RestoreError::Folder("the folder was deleted during the restore".into())
            })?;
            let started = self.now();
            let mut actual = write::BatchCounts::default();
            let put = write::FolderWriter { context, pair, folder: id, names: &names };
            let outcome =
                put.write_batch(self.job.id, step, pending, self.worker, &mut actual).await;
            self.finish_batch(outcome, &actual)?;
            if !self.is_resumed {
                posthouse_cluster::failpoint::hit("restore-portion");
            }
            // Pausing leaves store capacity for interactive users.
            let clock = &self.worker.restores.directory.environment().clock;
            clock.sleep(self.now().saturating_sub(started) / 4).await;
        }
        Ok(())
    }

    /// Moves the items that are absent from the saved folder to recoverable items. The folder
    /// itself is kept because mail may be on its way into it.
    async fn remove_extra(
        &mut self,
        context: &MailboxContext<'_>,
        pair: &FolderPair,
        folder: u64,
    ) -> Result<(), RestoreError> {
        let diff = context
            .target
            .compare(context.repository, &context.live, pair, context.watermark)
            .await?;
        let extra: Vec<&LiveItem> = diff.extra().collect();
        // Nothing is removed if the folder has more extra items than the preview showed. This
        // happens after a folder is renamed, because a rename does not change the modseqs of the
        // items, so the watermark does not protect them.
        let line = (context.target.saved.id.0, pair.path.as_str());
        if self.preview.as_ref().is_some_and(|preview| !preview.allows_removal(line, extra.len())) {
            let reason = "more items would be moved to recoverable items than the preview \
                showed, so none were moved. Request a new preview";
            return Err(RestoreError::Folder(reason.into()));
        }
        let spans: Vec<_> = extra
            .chunk_by(|one, other| one.uid / REMOVAL_UID_SPAN == other.uid / REMOVAL_UID_SPAN)
            .collect();
        for items in spans {
            let step = (
                context.number,
                true,
                folder,
                items.first().map_or(0, |one| one.uid / REMOVAL_UID_SPAN),
            );
            if self.is_past(step) {
                continue;
            }
            self.begin_step(
                step,
                RestoreCounts { removed: items.len() as u64, ..RestoreCounts::default() },
            )
            .await?;
            if !self.is_preview {
                let mut actual = write::BatchCounts::default();
                let outcome =
                    write::remove_items(context, FolderId(folder), items, &mut actual).await;
                self.finish_batch(outcome, &actual)?;
            }
        }
        Ok(())
    }
}
