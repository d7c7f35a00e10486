//! The steps of a restore that write settings and report shares.

use posthouse_directory::{AccountId, Change, Share};
use posthouse_documents::MailboxDocuments;
use posthouse_store::FolderId;

use super::{JobExecution, MailboxContext, REPORT_SIZE_LIMITS, json_len};
use crate::restore::{
    RestoreError,
    jobs::{self, JobRecord},
    saved_directory::SavedDirectory,
    settings::{LiveSettings, SettingsPlanner, SettingsScope},
    target::FolderPair,
};

/// With notes of the maximum length, this many stay below 2 MB.
const RECORDS_PER_CHANGE: usize = 100;

impl JobExecution<'_> {
    pub(super) fn report_note(&mut self, mut text: String) {
        // A preview must leave room for its lines in the ephemeral directory entry.
        let limit = if self.is_preview { 3_000 } else { REPORT_SIZE_LIMITS.0 };
        let notes = &mut self.progress.report.notes;
        if json_len(notes) + json_len(&text) > limit && !notes.contains(&text) {
            tracing::warn!(target: "warning", restore = %self.job.id, note = text, "restore note");
            text = "further shares and settings are listed in the warning log".into();
        }
        notes.extend((!notes.contains(&text)).then_some(text));
    }

    /// Reports the saved shares of a folder that the restore has created, or that a recreated
    /// account already has, such as INBOX.
    pub(super) async fn report_shares(
        &mut self,
        context: &MailboxContext<'_>,
        pair: &FolderPair,
        id: Option<FolderId>,
        is_new: bool,
    ) -> Result<(), RestoreError> {
        let saved = pair.saved.as_ref().map(|folder| folder.saved.state.folder.id);
        let slug = pair.path.rsplit('/').next().and_then(|slug| slug.parse().ok());
        let scope = match (saved, id) {
            (Some(saved), _) if is_new => {
                SettingsScope::Folder { saved, current: None, created: id, slug }
            }
            (Some(saved), Some(current)) if context.target.is_recreated() => {
                SettingsScope::Folder { saved, current: Some(current), created: None, slug }
            }
            _ => return Ok(()),
        };
        let label = format!("{}, {}", context.target.address, pair.name);
        self.restore_settings(context, scope, &label).await
    }

    /// Restores the settings of `scope` once per job. `label` names the scope in the
    /// report.
    pub(super) async fn restore_settings(
        &mut self,
        context: &MailboxContext<'_>,
        scope: SettingsScope,
        label: &str,
    ) -> Result<(), RestoreError> {
        let (worker, job, saved_owner) = (self.worker, self.job, context.target.saved.id.0);
        let (directory, jobs) = (&worker.restores.directory, worker.restores.jobs());
        let folder = match scope {
            SettingsScope::Folder { saved, .. } => saved.0,
            SettingsScope::Account => Share::ALL,
        };
        let record = JobRecord::SettingsApplied(saved_owner, folder);
        let Some(owner) = context.target.owner.as_deref().filter(|_| !jobs.has(job.id, record))
        else {
            return Ok(());
        };
        let documents = MailboxDocuments::new(directory, &worker.restores.stores, owner.id);
        let live = &match scope {
            SettingsScope::Account => LiveSettings::read(documents).await?,
            SettingsScope::Folder { current: None, .. } => LiveSettings::default(),
            SettingsScope::Folder { .. } => LiveSettings::read_for_folder(documents).await?,
        };
        let saved = self.saved_directory(context).await?;
        let saved_owner = AccountId(saved_owner);
        let mut plan = SettingsPlanner { directory, saved, saved_owner, owner, live }.plan(scope);
        for text in plan.restored.iter().chain(&plan.skipped) {
            self.report_note(format!("{label}: {text}"));
        }
        if self.is_preview || (plan.changes.is_empty() && plan.records.is_empty()) {
            return Ok(());
        }
        // The notes are saved first, because a resumed job skips a scope that has been applied.
        worker.check_active(job.id)?;
        self.save_progress().await?;
        let audit = plan.restored.iter().map(|text| Change::Audit(format!("{label}: {text}")));
        plan.changes.extend(audit);
        let in_mailbox = plan.take_mailbox_changes();
        let by = jobs.get(job.id, JobRecord::Started).unwrap_or_else(jobs::system_actor);
        for records in plan.records.chunks(RECORDS_PER_CHANGE) {
            documents.change(by.clone(), Change::All(records.to_vec())).await?;
        }
        // A job that resumes after this write finds that the account has its own settings.
        if !in_mailbox.is_empty() {
            documents.change(by.clone(), Change::All(in_mailbox)).await?;
        }
        Ok(jobs.apply_once(job.id, record, by, plan.changes).await?)
    }

    /// Loads the saved directory on first use. If it is damaged, the problem is reported and the
    /// restore continues with the contents only.
    async fn saved_directory(
        &mut self,
        context: &MailboxContext<'_>,
    ) -> Result<&SavedDirectory, RestoreError> {
        if self.saved.is_none() {
            let scratch = self.worker.scratch.join(self.job.id.to_string());
            let mailbox = self.job.order.mailbox;
            let loaded = SavedDirectory::load(context.repository, context.point, mailbox, &scratch);
            match loaded.await.map_err(RestoreError::from) {
                Err(RestoreError::Folder(reason)) => {
                    self.report_problem(&format!("shares and settings cannot be read: {reason}"));
                }
                other => self.saved = Some(other?),
            }
        }
        Ok(self.saved.get_or_insert_default())
    }
}
