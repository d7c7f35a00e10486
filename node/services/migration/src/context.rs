//! The parameters and resources that the mail and object importers of a run share.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use posthouse_cluster::env::Clock;
use posthouse_directory::{Account, AccountId, Directory};
use posthouse_import::ResolverLoader;
use uuid::Uuid;

use crate::{
    MigrationJob,
    ledger::{FolderMapping, LedgerStore, ShortHash},
    target::TargetMailbox,
    throttle::Throttle,
    tracker::ProgressTracker,
};

/// If all items disappear from the source, the deletion is treated as deliberate only if there were
/// at most this many.
pub(crate) const SMALL_DELETION_LIMIT: usize = 10;

/// The parameters and resources of a run.
pub(crate) struct MigrationRun {
    pub target: TargetMailbox,
    pub directory: Directory,
    /// The accounts of the migration's users, by their lower-case names in the source.
    pub source_logins: HashMap<String, Uuid>,
    /// Provides the email addresses for the X.500 addresses in PST files.
    pub load_resolver: ResolverLoader,
    /// The patterns of the source folders that are not imported.
    pub excluded_folders: Vec<String>,
    pub ledger_store: LedgerStore,
    pub job: MigrationJob,
    /// Whether changes, moves and deletions in the source are also applied locally.
    pub syncs_changes: bool,
    /// No further run will start automatically.
    pub is_final: bool,
    /// Maximum message size, in bytes.
    pub max_message_size: u64,
    /// The unit in which retry delays are counted: one second, or less in tests.
    pub time_unit: Duration,
    pub throttle: Arc<Throttle>,
    pub clock: Arc<dyn Clock>,
    pub tracker: ProgressTracker,
}

impl MigrationRun {
    /// Returns the account that owns the target mailbox.
    pub(crate) fn owner(&self) -> Option<Arc<Account>> {
        self.directory.account(AccountId(self.target.mailbox.0))
    }
}

/// The part of a run that handles one source.
pub(crate) struct SourceRun<'a> {
    pub run: &'a MigrationRun,
    pub origin: ShortHash,
    pub is_server: bool,
    /// The ids of the migration's other sources. A ledger record that belongs to none of them is
    /// attributed to this source, whose id may have changed since the record was written.
    pub other_sources: HashSet<ShortHash>,
    /// Whether all folders were listed.
    pub is_complete: bool,
}

/// Returns the key under which the ledger records a folder of the source with the id `origin`.
pub(crate) fn folder_key(origin: ShortHash, folder: &posthouse_import::SourceFolder) -> ShortHash {
    let kind = [u8::from(folder.role.is_mail())];
    crate::ledger::hash(&[origin.as_bytes().as_slice(), &kind, folder.key.as_bytes()].concat())
}

impl SourceRun<'_> {
    /// Returns the key under which the ledger records a source folder.
    pub(crate) fn folder_key(&self, folder: &posthouse_import::SourceFolder) -> ShortHash {
        folder_key(self.origin, folder)
    }

    /// Returns whether a mapping belongs to a folder of this source that is no longer synchronised.
    pub(crate) fn is_skipped(&self, mapping: &FolderMapping) -> bool {
        mapping.is_skipped && mapping.origin == self.origin
    }

    /// Returns whether so much is missing from the source that an accident is more likely than
    /// deliberate deletion. If so, a remark is added to the report.
    pub(crate) fn is_mass_deletion(&self, gone: usize, total: usize, what: &str) -> bool {
        let is_too_much =
            (gone > 100 && gone * 2 > total) || (gone > SMALL_DELETION_LIMIT && gone == total);
        if is_too_much {
            let reason = "they were deleted on the source server but are kept here: a migration \
                does not delete this many items";
            self.run.tracker.report_warning("", &format!("{gone} of {total} {what}"), reason);
        }
        is_too_much
    }
}
