//! Collects the progress and the report of a run while it is in progress.

use parking_lot::Mutex;
use posthouse_import::{Entry, Folder, Problem};

use crate::{Amount, FolderLine, Progress, Remark, Report};

const MAX_REMARKS: usize = 5000;
/// Maximum length of a name or reason, in characters.
const MAX_TEXT: usize = 500;

#[derive(Default)]
pub(crate) struct Tally {
    pub progress: Mutex<Progress>,
    pub report: Mutex<Report>,
    /// The time needed to fetch all new items, extrapolated from the samples of a dry run.
    pub seconds: Mutex<f64>,
}

fn shown(text: &str) -> String {
    text.chars().take(MAX_TEXT).map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect()
}

/// Returns the name of a folder as users see it in the source.
pub(crate) fn called(folder: &Folder) -> String {
    shown(&folder.path.join("/"))
}

/// Describes an item whose content has not been read, so that an administrator can find it.
pub(crate) fn described(folder: &Folder, entry: &Entry) -> String {
    let at = entry.received.and_then(|at| u64::try_from(at).ok());
    let at = at.map(|at| format!(", of {}", posthouse_mime::date_time(at))).unwrap_or_default();
    let kind = if folder.role.is_mail() { "message" } else { "entry" };
    format!("{kind} {}{at}, {} bytes", entry.key, entry.size)
}

impl Amount {
    pub(crate) fn of<'a>(folder: &Folder, entries: impl IntoIterator<Item = &'a Entry>) -> Self {
        let add =
            |(count, bytes): (u64, u64), it: &Entry| (count + 1, bytes.saturating_add(it.size));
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

impl Tally {
    pub(crate) fn found(&self, folder: &Folder, here: &str, found: Amount, new: Amount) {
        let mut progress = self.progress.lock();
        progress.folders += 1;
        progress.found.add(found);
        progress.new.add(new);
        let line = FolderLine { there: called(folder), here: here.to_owned(), found, new };
        self.report.lock().folders.push(line);
    }

    pub(crate) fn done(&self, folder: &Folder, entries: &[Entry]) {
        self.progress.lock().done.add(Amount::of(folder, entries));
    }

    pub(crate) fn followed(&self, count: usize) {
        self.progress.lock().followed += count as u64;
    }

    /// Reports an item that was not imported.
    pub(crate) fn missing(&self, folder: &str, what: &str, why: &str) {
        self.progress.lock().problems += 1;
        self.add(folder, what, why, true);
    }

    pub(crate) fn problems(&self, folder: &str, problems: &[Problem]) {
        problems.iter().for_each(|problem| self.missing(folder, &problem.what, &problem.why));
    }

    /// Reports an item that differs from its original in the source.
    pub(crate) fn remark(&self, folder: &str, what: &str, why: &str) {
        self.add(folder, what, why, false);
    }

    fn add(&self, folder: &str, what: &str, why: &str, is_missing: bool) {
        let mut report = self.report.lock();
        if report.remarks.len() == MAX_REMARKS {
            report.more += 1;
            return;
        }
        let [folder, what, why] = [folder, what, why].map(shown);
        report.remarks.push(Remark { folder, what, why, is_missing });
    }
}
