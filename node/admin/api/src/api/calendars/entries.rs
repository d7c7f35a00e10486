//! Splits an iCalendar or vCard file into the objects that are stored.

use std::collections::HashMap;

use posthouse_migration::entries::{
    ObjectFileError, ObjectResult, ParsedObject, RejectedObject, parse_calendar, parse_contacts,
};
use posthouse_store::{FolderUse, ObjectFolder, ObjectKind};

use super::naming::{kind_label, kind_of};
use crate::Problem;

/// The maximum number of events, tasks, notes or contacts in one file.
pub(super) const MAX_ENTRIES: usize = 20_000;

/// Parses a file for import into `folder`, which is slow for a large file. `tld` is a hint for
/// detecting the charset.
pub(super) fn parse_entries(
    folder: &ObjectFolder,
    file: &[u8],
    tld: &str,
) -> Result<(Vec<ParsedObject>, Vec<RejectedObject>), Problem> {
    let text = posthouse_import::text_file::text(file, tld).map_err(|error| {
        let problem = Problem::invalid("file", error.reason);
        match error.remedy {
            Some(remedy) => problem.remedy(remedy),
            None => problem,
        }
    })?;
    let file = text.as_bytes();
    let all = match folder.purpose {
        FolderUse::Contacts => parse_contacts(file, MAX_ENTRIES),
        _ => parse_calendar(file, MAX_ENTRIES),
    };
    let mut rejected = Vec::new();
    // Deduplicate by UID, because some exports list the same contact in several groups.
    let mut index_by_uid: HashMap<String, usize> = HashMap::new();
    let mut entries: Vec<ParsedObject> = Vec::new();
    for one in all.map_err(parse_error)? {
        let entry = match one.and_then(|entry| check_kind(folder, entry)) {
            Ok(entry) => entry,
            Err(reason) => {
                rejected.push(reason);
                continue;
            }
        };
        match index_by_uid.get(&entry.metadata.ident).and_then(|index| entries.get(*index)) {
            None => {
                index_by_uid.insert(entry.metadata.ident.clone(), entries.len());
                entries.push(entry);
            }
            Some(same) if same.hash == entry.hash => {}
            Some(_) => {
                let reason = "another entry in the file has the same UID".to_owned();
                rejected.push((entry.label, reason));
            }
        }
    }
    Ok((entries, rejected))
}

fn parse_error(error: ObjectFileError) -> Problem {
    let remedy = match error {
        ObjectFileError::TooMany(..) => "Split it into several files.",
        ObjectFileError::Invalid(_) => {
            "Use iCalendar files (.ics) for calendars, task lists and notebooks, and vCard files \
             (.vcf) for address books."
        }
    };
    Problem::invalid("file", error.to_string()).remedy(remedy)
}

fn check_kind(folder: &ObjectFolder, entry: ParsedObject) -> ObjectResult {
    if folder.accepts(entry.metadata.kind) {
        return Ok(entry);
    }
    let (what, fitting) = match entry.metadata.kind {
        ObjectKind::Task => ("tasks", "a task list"),
        ObjectKind::Note => ("notes", "a notebook"),
        _ => ("events", "a calendar"),
    };
    let word = kind_label(kind_of(folder.purpose));
    Err((entry.label, format!("this {word} cannot contain {what}: import the file into {fitting}")))
}
