//! One run for one user. A run may be cancelled at any point, and the next run resumes from there.

use std::{collections::HashSet, sync::Arc, time::Duration};

use posthouse_cluster::env::Clock;
use posthouse_import::{ImportSource, SourceError};
use posthouse_store::FolderUse;

use crate::{
    MigrationJob,
    ledger::{Ledger, LedgerRecord, LedgerStore, ShortHash},
    mail, objects,
    retry::RetryingSource,
    target::{RunError, TargetMailbox, unexpected_response},
    throttle::Throttle,
    tracker::ProgressTracker,
};

/// Up to this many items may all disappear from the source and still be treated as deleted on
/// purpose.
pub(crate) const SMALL_DELETION_LIMIT: usize = 10;

/// The parameters and resources of a run.
pub(crate) struct MigrationRun {
    pub target: TargetMailbox,
    pub ledger_store: LedgerStore,
    pub job: MigrationJob,
    /// Whether changes, moves and deletions in the source are also applied locally.
    pub syncs_changes: bool,
    /// No further run will start automatically.
    pub is_final: bool,
    /// Maximum message size, in bytes.
    pub max_message_size: u64,
    /// The unit of the retry delays.
    pub time_unit: Duration,
    pub throttle: Arc<Throttle>,
    pub clock: Arc<dyn Clock>,
    pub tracker: ProgressTracker,
}

/// A source that has been opened for one user.
pub(crate) struct OpenedSource {
    /// The hash of the source's address and the user's name on it.
    pub id: ShortHash,
    pub address: String,
    pub is_server: bool,
    pub source: Result<Box<dyn ImportSource>, SourceError>,
}

/// The part of a run that handles one source.
pub(crate) struct SourceRun<'a> {
    pub run: &'a MigrationRun,
    pub origin: ShortHash,
    pub is_server: bool,
    /// The other sources of the migration. Ledger records that belong to none of them came from
    /// this source under an earlier name.
    pub other_sources: HashSet<ShortHash>,
    /// Whether all folders were listed.
    pub is_complete: bool,
}

impl SourceRun<'_> {
    /// Returns the key under which the ledger records a source folder.
    pub(crate) fn folder_key(&self, folder: &posthouse_import::SourceFolder) -> ShortHash {
        let kind = [u8::from(folder.role.is_mail())];
        crate::ledger::hash(
            &[self.origin.as_bytes().as_slice(), &kind, folder.key.as_bytes()].concat(),
        )
    }

    /// Returns whether so much is missing from the source that an accident is more likely than
    /// deliberate deletion. If so, a remark is added to the report.
    pub(crate) fn is_mass_deletion(&self, gone: usize, total: usize, what: &str) -> bool {
        let is_too_much =
            (gone > 100 && gone * 2 > total) || (gone > SMALL_DELETION_LIMIT && gone == total);
        if is_too_much {
            let reason = "they are gone there, but stay here: so many are not deleted by a move";
            self.run.tracker.report_warning("", &format!("{gone} of {total} {what}"), reason);
        }
        is_too_much
    }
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
        let mut failure = None;
        for OpenedSource { id, address, is_server, source } in origins {
            let other_sources = all.iter().copied().filter(|other| *other != id).collect();
            let source_run =
                SourceRun { run: self, origin: id, is_server, other_sources, is_complete: true };
            let result = match source {
                Ok(source) => {
                    source_run
                        .execute(RetryingSource::new(source, self.time_unit), &mut ledger)
                        .await
                }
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
        let mut report = self.tracker.report.lock().clone();
        report.job = self.job;
        self.ledger_store.put_report(&report).await?;
        failure.map_or(Ok(()), Err)
    }
}

impl SourceRun<'_> {
    async fn execute(
        mut self,
        mut source: RetryingSource,
        ledger: &mut Ledger,
    ) -> Result<(), RunError> {
        let mut listing = source.folders().await?;
        self.run.tracker.report_problems("", &listing.problems);
        self.is_complete = listing.problems.is_empty();
        listing.items.sort_by(|a, b| (&a.path, &a.key).cmp(&(&b.path, &b.key)));
        let (mail_folders, other_sources): (Vec<_>, Vec<_>) =
            listing.items.into_iter().partition(|folder| folder.role.is_mail());
        mail::import(&self, &mut source, ledger, &mail_folders).await?;
        objects::import(&self, &mut source, ledger, &other_sources).await?;
        source.close().await;
        Ok(())
    }
}
