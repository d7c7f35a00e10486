//! The parameters and resources that the mail and object importers of a run share.

use std::{collections::HashSet, sync::Arc, time::Duration};

use posthouse_cluster::env::Clock;

use crate::{
    MigrationJob,
    ledger::{LedgerStore, ShortHash},
    target::TargetMailbox,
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
