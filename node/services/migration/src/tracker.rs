//! Collects the progress and the report of a run while it is in progress.

use parking_lot::Mutex;
use posthouse_import::{ImportProblem, SourceFolder, SourceItem};

use crate::{
    MigrationAmount, MigrationFolder, MigrationProgress, MigrationRemark, MigrationReport,
};

const MAX_REMARKS: usize = 5000;
/// Maximum length of a name or reason, in characters.
const MAX_TEXT: usize = 500;

#[derive(Default)]
pub(crate) struct ProgressTracker {
    pub progress: Mutex<MigrationProgress>,
    pub report: Mutex<MigrationReport>,
    /// The time needed to fetch all new items, extrapolated from the samples of a dry run.
    pub estimated_seconds: Mutex<f64>,
}

fn sanitize(text: &str) -> String {
    text.chars().take(MAX_TEXT).map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect()
}

/// Returns the name of a folder as users see it in the source.
pub(crate) fn display_name(folder: &SourceFolder) -> String {
    sanitize(&folder.path.join("/"))
}

/// Describes an item whose content has not been read, so that an administrator can find it.
pub(crate) fn describe_item(folder: &SourceFolder, entry: &SourceItem) -> String {
    let at = entry.received.and_then(|at| u64::try_from(at).ok());
    let at =
        at.map(|at| format!(", received {}", posthouse_mime::format_date(at))).unwrap_or_default();
    let kind = if folder.role.is_mail() { "message" } else { "entry" };
    format!("{kind} {}{at}, {} bytes", entry.key, entry.size)
}

impl MigrationAmount {
    pub(crate) fn from_items<'a>(
        folder: &SourceFolder,
        entries: impl IntoIterator<Item = &'a SourceItem>,
    ) -> Self {
        let add = |(count, bytes): (u64, u64), it: &SourceItem| {
            (count + 1, bytes.saturating_add(it.size))
        };
        let (count, bytes) = entries.into_iter().fold((0, 0), add);
        match folder.role.is_mail() {
            true => Self { messages: count, bytes, objects: 0 },
            false => Self { objects: count, ..Self::default() },
        }
    }

    pub fn add(&mut self, more: Self) {
        self.messages += more.messages;
        self.bytes = self.bytes.saturating_add(more.bytes);
        self.objects += more.objects;
    }
}

impl ProgressTracker {
    pub(crate) fn add_folder(
        &self,
        folder: &SourceFolder,
        local_name: &str,
        found: MigrationAmount,
        new: MigrationAmount,
    ) {
        let mut progress = self.progress.lock();
        progress.folders += 1;
        progress.found.add(found);
        progress.new.add(new);
        let line = MigrationFolder {
            there: display_name(folder),
            here: local_name.to_owned(),
            found,
            new,
        };
        self.report.lock().folders.push(line);
    }

    pub(crate) fn add_processed(&self, folder: &SourceFolder, entries: &[SourceItem]) {
        self.progress.lock().done.add(MigrationAmount::from_items(folder, entries));
    }

    pub(crate) fn add_synced(&self, count: usize) {
        self.progress.lock().followed += count as u64;
    }

    /// Reports an item that was not imported.
    pub(crate) fn report_missing(&self, folder: &str, what: &str, reason: &str) {
        self.progress.lock().problems += 1;
        self.push_remark(folder, what, reason, true);
    }

    pub(crate) fn report_problems(&self, folder: &str, problems: &[ImportProblem]) {
        problems
            .iter()
            .for_each(|problem| self.report_missing(folder, &problem.subject, &problem.reason));
    }

    /// Reports an item that differs from its original in the source.
    pub(crate) fn report_warning(&self, folder: &str, what: &str, reason: &str) {
        self.push_remark(folder, what, reason, false);
    }

    fn push_remark(&self, folder: &str, what: &str, reason: &str, is_missing: bool) {
        let mut report = self.report.lock();
        if report.remarks.len() == MAX_REMARKS {
            report.more += 1;
            return;
        }
        let [folder, what, reason] = [folder, what, reason].map(sanitize);
        report.remarks.push(MigrationRemark { folder, what, why: reason, is_missing });
    }
}
