//! Splits an iCalendar or vCard file into the objects that are stored.

use std::collections::HashMap;

use posthouse_migration::entries::{Entry, Found, Unfit, Unread, contacts, objects};
use posthouse_store::{FolderUse, ObjectFolder, ObjectKind};

use super::CalendarKind;
use crate::Problem;

/// The maximum number of events, tasks, notes or contacts in one file.
pub(super) const MAX_ENTRIES: usize = 20_000;

/// Parses a file for import into `folder`, which is slow for a large file. `tld` is a hint for
/// detecting the charset.
pub(super) fn entries(
    folder: &ObjectFolder,
    file: &[u8],
    tld: &str,
) -> Result<(Vec<Entry>, Vec<Unfit>), Problem> {
    let text = posthouse_import::saved::text(file, tld).map_err(|error| {
        let problem = Problem::invalid("file", error.why);
        match error.remedy {
            Some(remedy) => problem.remedy(remedy),
            None => problem,
        }
    })?;
    let file = text.as_bytes();
    let all = match folder.purpose {
        FolderUse::Contacts => contacts(file, MAX_ENTRIES),
        _ => objects(file, MAX_ENTRIES),
    };
    let mut unfit = Vec::new();
    // Deduplicate by UID, because some exports list the same contact in several groups.
    let mut places: HashMap<String, usize> = HashMap::new();
    let mut entries: Vec<Entry> = Vec::new();
    for one in all.map_err(unreadable)? {
        let entry = match one.and_then(|entry| taken(folder, entry)) {
            Ok(entry) => entry,
            Err(why) => {
                unfit.push(why);
                continue;
            }
        };
        match places.get(&entry.facts.ident).and_then(|place| entries.get(*place)) {
            None => {
                places.insert(entry.facts.ident.clone(), entries.len());
                entries.push(entry);
            }
            Some(same) if same.hash == entry.hash => {}
            Some(_) => {
                let why = "something else in the file has the same UID".to_owned();
                unfit.push((entry.label, why));
            }
        }
    }
    Ok((entries, unfit))
}

fn unreadable(error: Unread) -> Problem {
    let remedy = match error {
        Unread::TooMany(..) => "Divide it into several files.",
        Unread::Invalid(_) => {
            "Calendars, lists of tasks and notebooks take files in iCalendar (.ics), address books those in vCard (.vcf)."
        }
    };
    Problem::invalid("file", error.to_string()).remedy(remedy)
}

fn taken(folder: &ObjectFolder, entry: Entry) -> Found {
    if folder.takes(entry.facts.kind) {
        return Ok(entry);
    }
    let (what, fitting) = match entry.facts.kind {
        ObjectKind::Task => ("tasks", "a list of tasks"),
        ObjectKind::Note => ("notes", "a notebook"),
        _ => ("events", "a calendar"),
    };
    let word = CalendarKind::of(folder.purpose).word();
    Err((entry.label, format!("this {word} keeps no {what}: import the file into {fitting}")))
}
