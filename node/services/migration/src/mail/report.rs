//! Reports how many messages have arrived, and which of them differ from their originals.

use posthouse_import::SourceItem;

use super::{FolderSync, MailImporter};
use crate::{
    MigrationKind,
    ledger::{MessageChange, ShortHash},
    tracker::{describe_item, display_name},
};

impl MessageChange {
    fn reason(self) -> &'static str {
        match self {
            Self::KeywordsOmitted => {
                "some keywords were omitted, because they are too long or too many"
            }
            Self::Undated => {
                "the message has no date, so the time of the import is its arrival time"
            }
            Self::Reencoded => "a part with NUL bytes was encoded in base64",
        }
    }
}

impl MailImporter<'_> {
    pub(super) fn report_changes(
        &self,
        sync: &FolderSync<'_>,
        entry: &SourceItem,
        changes: &[MessageChange],
    ) {
        for change in changes {
            let what = describe_item(sync.folder, entry);
            let tracker = &self.source_run.run.tracker;
            tracker.report_warning(&display_name(sync.folder), &what, change.reason());
        }
    }

    /// Reports the changes to the listed messages that earlier runs have copied.
    pub(super) fn repeat_changes(&self, sync: &FolderSync<'_>, listed: &[SourceItem]) {
        for entry in listed {
            if let Some(imported) = self.imported_message(sync.folder_key, entry) {
                self.report_changes(sync, entry, &imported.changes);
            }
        }
    }

    /// Counts the messages in each folder's last listing, and those of them that the ledger has.
    pub(super) fn report_counts(&self) {
        for (folder_key, found) in &self.listed_counts {
            let arrived = self.arrived(*folder_key);
            self.source_run.run.tracker.count(MigrationKind::Messages, *found, arrived);
        }
    }

    fn arrived(&self, folder_key: ShortHash) -> usize {
        let Some(state) = self.ledger.folders.get(&folder_key) else { return 0 };
        let is_gone =
            |key: &String| self.missed.get(&folder_key).is_some_and(|it| it.contains(key));
        state.messages.keys().filter(|key| !is_gone(key)).count()
    }
}
