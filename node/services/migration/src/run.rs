//! One run for one user. A run may be cancelled at any point, and the next run resumes from there.

use std::collections::HashSet;

use posthouse_import::{FolderRole, ImportSource, SourceError, SourceFolder};
use posthouse_store::{FolderUse, PUBLIC_FOLDERS};

use crate::{
    context::{MigrationRun, SourceRun},
    folder_names::is_excluded,
    ledger::{FolderMapping, Ledger, LedgerRecord, ShortHash},
    mail, objects,
    retry::RetryingSource,
    settings,
    target::{RunError, unexpected_response},
    tracker::display_name,
};

/// A source that has been opened for one user.
pub(crate) struct OpenedSource {
    /// The hash of the source's address and the user's name on it.
    pub id: ShortHash,
    pub address: String,
    pub is_server: bool,
    pub source: Result<Box<dyn ImportSource>, SourceError>,
}

impl MigrationRun {
    /// Imports from each source. A failing source does not prevent the others from being read, and
    /// the first error is returned.
    pub(crate) async fn execute(&self, origins: Vec<OpenedSource>) -> Result<(), RunError> {
        let mut ledger = self.ledger_store.open().await?;
        let folders = self.target.mail_folders().await?;
        let Some(inbox) = folders.iter().find(|it| it.purpose == FolderUse::Inbox) else {
            return unexpected_response();
        };
        if ledger.inbox != Some(inbox.id.0) {
            ledger.record(LedgerRecord::Mailbox(inbox.id.0));
        }
        mail::recover(self, &mut ledger).await?;
        let all: HashSet<ShortHash> = origins.iter().map(|origin| origin.id).collect();
        let mut prepared = Vec::new();
        for OpenedSource { id, address, is_server, source } in origins {
            let other_sources = all.iter().copied().filter(|other| *other != id).collect();
            let source_run =
                SourceRun { run: self, origin: id, is_server, other_sources, is_complete: true };
            let source = match source {
                Ok(source) => Ok(source_run.prepare(source, &ledger).await),
                Err(error) => Err(error),
            };
            prepared.push((source_run, address, source));
        }
        let mut failure = None;
        for (source_run, address, source) in prepared {
            let result = match source {
                Ok(source) => source_run.execute(source, &mut ledger).await,
                Err(error) => Err(error.into()),
            };
            if let Err(error @ RunError::Interrupted(_)) = result {
                return Err(error);
            }
            ledger.flush().await?;
            if let Err(error) = result {
                self.tracker.report_missing("", &address, &error.to_string());
                failure.get_or_insert(error);
            }
        }
        if !self.syncs_changes {
            let earlier = self.ledger_store.report().await.map_err(RunError::Interrupted)?;
            self.tracker.repeat_settings(&earlier).await;
        }
        let mut report = self.tracker.report.lock().clone();
        report.job = self.job;
        report.counts.clone_from(&self.tracker.progress.lock().counts);
        self.ledger_store.put_report(&report).await?;
        failure.map_or(Ok(()), Err)
    }
}

impl SourceRun<'_> {
    /// Does what must precede the import from any source.
    async fn prepare(&self, mut source: Box<dyn ImportSource>, ledger: &Ledger) -> RetryingSource {
        source.set_target(self.import_target(ledger));
        let is_listed_first = source.is_listed_first();
        let mut source = RetryingSource::new(source, self.run.time_unit);
        if is_listed_first {
            if self.run.owner().is_some_and(|owner| owner.is_public()) {
                source.select_public_folders();
            }
            source.list_in_advance().await;
        }
        source
    }

    /// Records whether folders that an earlier run has copied are now skipped.
    fn record_skipped(&self, ledger: &mut Ledger, folders: &[SourceFolder], is_skipped: bool) {
        for key in folders.iter().map(|folder| self.folder_key(folder)) {
            let mapping = ledger.folders.get(&key).map(|state| &state.mapping);
            if let Some(mapping) = mapping.filter(|it| it.is_skipped != is_skipped) {
                let mapping = FolderMapping { is_skipped, ..mapping.clone() };
                ledger.record(LedgerRecord::Folder(key, Some(mapping)));
            }
        }
    }

    async fn execute(
        mut self,
        mut source: RetryingSource,
        ledger: &mut Ledger,
    ) -> Result<(), RunError> {
        let is_public_account = self.run.owner().is_some_and(|owner| owner.is_public());
        let is_public = is_public_account && source.select_public_folders();
        // The account borrows a user's name to read the public namespace. The migration's other
        // servers would return that user's private calendars and contacts.
        if is_public_account && !is_public && self.is_server && !self.other_sources.is_empty() {
            let reason = "they were skipped, because CalDAV and CardDAV have no public namespace";
            self.run.tracker.report_warning("", "calendars and address books", reason);
            return Ok(());
        }
        let mut listing = source.folders().await?;
        self.run.tracker.report_problems("", &listing.problems);
        self.run.tracker.report_notes("", &source.notes());
        self.run.tracker.report_notes("", source.omissions().as_slice());
        let (patterns, mut skipped) = (&self.run.excluded_folders, source.skipped_folders());
        for folder in
            listing.items.extract_if(.., |it| patterns.iter().any(|one| is_excluded(it, one)))
        {
            let reason = "it is excluded in the migration's settings";
            self.run.tracker.report_warning(&display_name(&folder), "the folder", reason);
            skipped.push(folder);
        }
        self.record_skipped(ledger, &skipped, true);
        self.record_skipped(ledger, &listing.items, false);
        for folder in listing.items.iter_mut().filter(|it| is_public_account && it.role.is_mail()) {
            // Clients see only the folders below this one. An export already has it in its paths.
            if is_public || folder.path.first().is_none_or(|top| top != PUBLIC_FOLDERS) {
                folder.path.insert(0, PUBLIC_FOLDERS.to_owned());
            }
            folder.role = FolderRole::Mail;
        }
        self.is_complete = listing.problems.is_empty();
        listing.items.sort_by(|a, b| (&a.path, &a.key).cmp(&(&b.path, &b.key)));
        let (mail_folders, other_sources): (Vec<_>, Vec<_>) =
            listing.items.into_iter().partition(|folder| folder.role.is_mail());
        mail::import(&self, &mut source, ledger, &mail_folders).await?;
        objects::import(&self, &mut source, ledger, &other_sources).await?;
        self.run.tracker.for_settings(settings::import(&self, &mut source, ledger)).await?;
        source.close().await;
        Ok(())
    }
}
