//! Splits an iCalendar, vCard or CSV file into the objects that are stored.

use std::collections::HashSet;

use posthouse_groupware::FileWarning;
use posthouse_import::{
    calendar_head::CalendarHead,
    text_file::{self, TextFile},
};
use posthouse_migration::entries::{
    ObjectFileError, ObjectResult, ParsedFile, ParsedObject, parse_calendar, parse_contacts,
};
use posthouse_store::{FolderUse, ObjectFolder, ObjectKind};
use posthouse_text::{Encoding, Guess};

use super::naming::{kind_label, kind_of};
use crate::Problem;

/// The maximum number of events, tasks, notes or contacts in one file.
pub(super) const MAX_ENTRIES: usize = 20_000;

/// Parses a file for import into `folder`, which is slow for a large file. The address `owner` is
/// a hint for guessing the charset.
pub(super) fn parse_entries(
    folder: &ObjectFolder,
    file: &[u8],
    charset: Option<&'static Encoding>,
    owner: &str,
) -> Result<(ParsedFile, Option<Guess>), Problem> {
    let TextFile { text, guess } = text_file::read(file, charset, owner).map_err(|error| {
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
    let mut parsed = all.map_err(parse_error)?;
    let head = text.split_once("BEGIN:VEVENT").map_or("", |(head, _)| head);
    if let Some(warning) = CalendarHead::parse(head).range_warning {
        parsed.warnings.insert(0, FileWarning::new("VCALENDAR", &warning));
    }
    // An event and a task may share a UID in a file, but not in a folder.
    let mut uids = HashSet::new();
    let check = |entry: ObjectResult| {
        let entry = check_kind(folder, entry?)?;
        if uids.insert(entry.metadata.ident.clone()) {
            return Ok(entry);
        }
        Err((entry.label, "another entry in the file has the same UID".to_owned()))
    };
    parsed.objects = parsed.objects.into_iter().map(check).collect();
    Ok((parsed, guess))
}

fn parse_error(error: ObjectFileError) -> Problem {
    let remedy = match error {
        ObjectFileError::TooMany(..) => "Split it into several files.",
        ObjectFileError::InvalidTable(_) => "Correct the file and import it again.",
        ObjectFileError::Invalid(_) | ObjectFileError::NotContacts => {
            "Use iCalendar files (.ics) for calendars, task lists and notebooks, and vCard files \
             (.vcf) or CSV files with English or German column titles for address books."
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
