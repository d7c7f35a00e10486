//! Maps the folder names that clients send to the stored names.
//!
//! The same character can be encoded in several ways: macOS sends `é` as `e` with a combining
//! accent, while other systems send one code point. Names are compared in NFC and new names are
//! stored in NFC, but existing names keep their form. The proposer performs this mapping, never the
//! state machine, because Unicode data changes between releases.

use rusqlite::Connection;
use unicode_normalization::UnicodeNormalization as _;

use crate::{
    FolderChange, FolderUse, RecoverableChange, Request, folder_names,
    rows::{FolderRow, MailboxRow},
    special_use,
};

fn composed(name: &str) -> String {
    name.nfc().collect()
}

/// Returns the folder with this name. If two names differ only in normalisation, the exact match is
/// preferred.
pub(crate) fn find(
    db: &Connection,
    mailbox: &MailboxRow,
    name: &str,
) -> rusqlite::Result<Option<FolderRow>> {
    let Some(name) = folder_names::normalise(name) else { return Ok(None) };
    let found = FolderRow::by_name(db, mailbox, &name)?;
    if found.is_some() || name.is_ascii() {
        return Ok(found);
    }
    let wanted = composed(&name);
    let all = FolderRow::all(db, mailbox)?.into_iter();
    Ok(all
        .filter(|row| row.folder.is_present() && !row.folder.name.is_ascii())
        .find(|row| composed(&row.folder.name) == wanted))
}

/// Returns the name under which a new folder is stored. An existing ancestor keeps its stored form,
/// and the rest is in NFC.
fn name_for_new_folder(
    db: &Connection,
    mailbox: &MailboxRow,
    name: &str,
) -> rusqlite::Result<String> {
    if name.is_ascii() {
        return Ok(name.to_owned());
    }
    for above in folder_names::parents(name).rev() {
        if let Some(row) = find(db, mailbox, above)? {
            let rest = name.get(above.len()..).unwrap_or_default();
            return Ok(format!("{}{}", row.folder.name, composed(rest)));
        }
    }
    Ok(composed(name))
}

/// Returns whether [`normalise_request`] may modify the request.
pub(crate) fn needs_normalising(request: &Request) -> bool {
    let is_non_ascii = |name: &String| !name.is_ascii();
    match request {
        Request::ChangeFolder { change: FolderChange::Create { name, purpose }, .. } => {
            is_non_ascii(name)
                || *purpose == FolderUse::None && special_use::from_nfc_name(name).is_some()
        }
        Request::ChangeFolder { change: FolderChange::Rename { from, to }, .. } => {
            is_non_ascii(from) || is_non_ascii(to)
        }
        Request::ChangeFolder { change: FolderChange::Discard { name }, .. }
        | Request::Subscribe { name, .. }
        | Request::Append { folder: name, .. }
        | Request::CopyWithin { to: name, .. }
        | Request::ChangeRecoverable {
            change: RecoverableChange::Recover { to: Some(name), .. },
            ..
        }
        | Request::Move { to: name, .. } => is_non_ascii(name),
        _ => false,
    }
}

/// Replaces the names in a request with their stored forms, and gives a new folder the special use
/// that its name implies.
pub(crate) fn normalise_request(
    db: &Connection,
    mailbox: &MailboxRow,
    request: &mut Request,
) -> rusqlite::Result<()> {
    let resolve = |name: &mut String| -> rusqlite::Result<()> {
        if let Some(row) = find(db, mailbox, name)? {
            *name = row.folder.name;
        }
        Ok(())
    };
    match request {
        Request::ChangeFolder { change: FolderChange::Create { name, purpose }, .. } => {
            *name = match find(db, mailbox, name)? {
                Some(existing) => existing.folder.name,
                None => name_for_new_folder(db, mailbox, name)?,
            };
            if *purpose == FolderUse::None
                && let Some(implied_use) = special_use::from_nfc_name(name)
            {
                let all = FolderRow::all(db, mailbox)?;
                let has_it =
                    |row: &FolderRow| row.folder.is_present() && row.folder.purpose == implied_use;
                *purpose = if all.iter().any(has_it) { FolderUse::None } else { implied_use };
            }
            Ok(())
        }
        Request::ChangeFolder { change: FolderChange::Rename { from, to }, .. } => {
            resolve(from)?;
            // A folder may be renamed to the NFC form of its own name.
            *to = match find(db, mailbox, to)? {
                Some(existing) if existing.folder.name != *from => existing.folder.name,
                _ => name_for_new_folder(db, mailbox, to)?,
            };
            Ok(())
        }
        Request::ChangeFolder { change: FolderChange::Discard { name }, .. }
        | Request::Append { folder: name, .. }
        | Request::CopyWithin { to: name, .. }
        | Request::Move { to: name, .. } => resolve(name),
        Request::ChangeRecoverable {
            change: RecoverableChange::Recover { to: Some(name), .. },
            ..
        } => {
            *name = name_for_new_folder(db, mailbox, name)?;
            resolve(name)
        }
        Request::Subscribe { name, .. } => {
            let before = name.clone();
            resolve(name)?;
            // A placeholder has the same stored name as its deleted folder.
            if *name == before && FolderRow::placeholder(db, mailbox, name)?.is_none() {
                *name = composed(name);
            }
            Ok(())
        }
        _ => Ok(()),
    }
}
