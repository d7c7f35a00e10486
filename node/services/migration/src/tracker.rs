//! Collects the progress and the report of a run while it is in progress.

use std::{
    collections::HashMap,
    sync::atomic::{AtomicBool, Ordering},
};

use parking_lot::Mutex;
use posthouse_import::{ImportProblem, SourceFolder, SourceItem};

use crate::{
    MigrationAmount, MigrationCount, MigrationFolder, MigrationKind, MigrationProgress,
    MigrationRemark, MigrationReport,
};

const MAX_REMARKS: usize = 5000;
/// The number of remarks per folder that displace those of other folders in a full report.
const GUARANTEED_REMARKS: usize = 100;
/// Maximum length of a name or reason, in characters.
const MAX_TEXT: usize = 500;

#[derive(Default)]
pub(crate) struct ProgressTracker {
    pub progress: Mutex<MigrationProgress>,
    pub report: Mutex<MigrationReport>,
    /// The time needed to fetch the new messages that a dry run has not sampled.
    pub estimated_seconds: Mutex<f64>,
    pub remark_counts: Mutex<RemarkCounts>,
    /// Whether the remarks that arrive now concern permissions or settings.
    pub is_in_settings: AtomicBool,
}

/// Keeps one folder with very many remarks from displacing those of all others.
#[derive(Default)]
pub(crate) struct RemarkCounts {
    by_folder: HashMap<String, usize>,
    /// The positions of the remarks that exceed [`GUARANTEED_REMARKS`] for their folder.
    replaceable: Vec<usize>,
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
    match folder.role.is_mail() {
        true => format!("message {}{at}, {} bytes", entry.key, entry.size),
        // The size of an object is often a guess.
        false => format!("entry {}", entry.key),
    }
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

    pub(crate) fn count(&self, kind: MigrationKind, found: usize, arrived: usize) {
        let count = MigrationCount { kind, found: found as u64, arrived: arrived as u64 };
        count.add_to(&mut self.progress.lock().counts);
    }

    pub(crate) fn add_synced(&self, count: usize) {
        self.progress.lock().followed += count as u64;
    }

    /// Does work whose remarks concern permissions or settings.
    pub(crate) async fn for_settings<T>(&self, work: impl Future<Output = T>) -> T {
        self.is_in_settings.store(true, Ordering::Relaxed);
        let result = work.await;
        self.is_in_settings.store(false, Ordering::Relaxed);
        result
    }

    /// Takes over what an earlier report says about permissions and settings.
    pub(crate) async fn repeat_settings(&self, earlier: &MigrationReport) {
        for count in earlier.counts.iter().filter(|count| count.kind.is_setting()) {
            count.add_to(&mut self.progress.lock().counts);
        }
        let repeat = |it: &MigrationRemark| match it.is_missing {
            true => self.report_missing(&it.folder, &it.what, &it.why),
            false => self.report_warning(&it.folder, &it.what, &it.why),
        };
        let remarks = earlier.remarks.iter().filter(|remark| remark.is_setting);
        self.for_settings(async { remarks.for_each(repeat) }).await;
    }

    /// Reports an item that was not imported.
    pub(crate) fn report_missing(&self, folder: &str, what: &str, reason: &str) {
        self.progress.lock().problems += 1;
        self.push_remark(folder, what, reason, true);
    }

    pub(crate) fn report_problems(&self, folder: &str, problems: &[ImportProblem]) {
        for same in problems.chunk_by(|one, next| one == next) {
            let ImportProblem { subject, reason } = &same[0];
            match same.len() {
                1 => self.report_missing(folder, subject, reason),
                count => self.report_missing(folder, &format!("{subject} ({count} times)"), reason),
            }
        }
    }

    pub(crate) fn report_notes(&self, folder: &str, notes: &[ImportProblem]) {
        notes.iter().for_each(|note| self.report_warning(folder, &note.subject, &note.reason));
    }

    /// Reports an item that differs from its original in the source.
    pub(crate) fn report_warning(&self, folder: &str, what: &str, reason: &str) {
        self.push_remark(folder, what, reason, false);
    }

    fn push_remark(&self, folder: &str, what: &str, reason: &str, is_missing: bool) {
        let (mut report, mut counts) = (self.report.lock(), self.remark_counts.lock());
        let count = counts.by_folder.entry(folder.to_owned()).or_default();
        *count += 1;
        let is_guaranteed = *count <= GUARANTEED_REMARKS;
        let [folder, what, reason] = [folder, what, reason].map(sanitize);
        let is_setting = self.is_in_settings.load(Ordering::Relaxed);
        let remark = MigrationRemark { folder, what, why: reason, is_missing, is_setting };
        if report.remarks.len() < MAX_REMARKS {
            counts.replaceable.extend((!is_guaranteed).then_some(report.remarks.len()));
            report.remarks.push(remark);
            return;
        }
        report.more += 1;
        if is_guaranteed && let Some(position) = counts.replaceable.pop() {
            report.remarks[position] = remark;
        }
    }
}
