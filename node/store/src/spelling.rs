//! Maps the folder names that clients send to the stored names.
//!
//! The same character can be encoded in several ways: macOS sends `é` as `e` with a combining
//! accent, while other systems send one code point. Names are compared in NFC and new names are
//! stored in NFC, but existing names keep their form. The proposer performs this mapping, never the
//! state machine, because Unicode data changes between releases.

use rusqlite::Connection;
use unicode_normalization::UnicodeNormalization as _;

use crate::{
    BinChange, FolderChange, FolderUse, Request,
    machine::names,
    rows::{FolderRow, MailboxRow},
    uses,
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
    let Some(name) = names::normal(name) else { return Ok(None) };
    let found = FolderRow::by_name(db, mailbox, &name)?;
    if found.is_some() || name.is_ascii() {
        return Ok(found);
    }
    let wanted = composed(&name);
    let all = FolderRow::all(db, mailbox)?.into_iter();
    Ok(all
        .filter(|row| row.folder.is_there() && !row.folder.name.is_ascii())
        .find(|row| composed(&row.folder.name) == wanted))
}

/// Returns the name under which a new folder is stored. An existing ancestor keeps its stored form,
/// and the rest is in NFC.
fn place(db: &Connection, mailbox: &MailboxRow, name: &str) -> rusqlite::Result<String> {
    if name.is_ascii() {
        return Ok(name.to_owned());
    }
    for above in names::parents(name).rev() {
        if let Some(row) = find(db, mailbox, above)? {
            let rest = name.get(above.len()..).unwrap_or_default();
            return Ok(format!("{}{}", row.folder.name, composed(rest)));
        }
    }
    Ok(composed(name))
}

/// Returns whether [`normalise_request`] may modify the request.
pub(crate) fn matters(request: &Request) -> bool {
    let is_foreign = |name: &String| !name.is_ascii();
    match request {
        Request::CreateFolder { name, purpose, .. }
        | Request::ChangeFolder { change: FolderChange::Create { name, purpose }, .. } => {
            is_foreign(name) || *purpose == FolderUse::None && uses::of_name(name).is_some()
        }
        Request::RenameFolder { from, to, .. }
        | Request::ChangeFolder { change: FolderChange::Rename { from, to }, .. } => {
            is_foreign(from) || is_foreign(to)
        }
        Request::RemoveFolder { name, .. }
        | Request::DiscardFolder { name, .. }
        | Request::ChangeFolder { change: FolderChange::Discard { name }, .. }
        | Request::Subscribe { name, .. }
        | Request::Append { folder: name, .. }
        | Request::Copy { to: name, .. }
        | Request::CopyWithin { to: name, .. }
        | Request::ChangeBin { change: BinChange::Recover { to: Some(name), .. }, .. }
        | Request::Move { to: name, .. } => is_foreign(name),
        _ => false,
    }
}

/// Replaces the names in a request with their stored forms, and gives a new folder the special use
/// that its name implies.
pub(crate) fn settle(
    db: &Connection,
    mailbox: &MailboxRow,
    request: &mut Request,
) -> rusqlite::Result<()> {
    let known = |name: &mut String| -> rusqlite::Result<()> {
        if let Some(row) = find(db, mailbox, name)? {
            *name = row.folder.name;
        }
        Ok(())
    };
    match request {
        Request::CreateFolder { name, purpose, .. }
        | Request::ChangeFolder { change: FolderChange::Create { name, purpose }, .. } => {
            *name = match find(db, mailbox, name)? {
                Some(there) => there.folder.name,
                None => place(db, mailbox, name)?,
            };
            if *purpose == FolderUse::None
                && let Some(told) = uses::of_name(name)
            {
                let all = FolderRow::all(db, mailbox)?;
                let has_it = |row: &FolderRow| row.folder.is_there() && row.folder.purpose == told;
                *purpose = if all.iter().any(has_it) { FolderUse::None } else { told };
            }
            Ok(())
        }
        Request::RenameFolder { from, to, .. }
        | Request::ChangeFolder { change: FolderChange::Rename { from, to }, .. } => {
            known(from)?;
            // A folder may be renamed to the NFC form of its own name.
            *to = match find(db, mailbox, to)? {
                Some(there) if there.folder.name != *from => there.folder.name,
                _ => place(db, mailbox, to)?,
            };
            Ok(())
        }
        Request::RemoveFolder { name, .. }
        | Request::DiscardFolder { name, .. }
        | Request::ChangeFolder { change: FolderChange::Discard { name }, .. }
        | Request::Append { folder: name, .. }
        | Request::Copy { to: name, .. }
        | Request::CopyWithin { to: name, .. }
        | Request::Move { to: name, .. } => known(name),
        Request::ChangeBin { change: BinChange::Recover { to: Some(name), .. }, .. } => {
            *name = place(db, mailbox, name)?;
            known(name)
        }
        Request::Subscribe { name, .. } => {
            let before = name.clone();
            known(name)?;
            // A placeholder has the same stored name as its deleted folder.
            if *name == before && FolderRow::left_of(db, mailbox, name)?.is_none() {
                *name = composed(name);
            }
            Ok(())
        }
        _ => Ok(()),
    }
}
