//! Folder names as programs write them, and as they are stored.
//!
//! The same letter can be written in several ways: a Mac sends `é` as `e` and an accent, others as one letter. Names are compared in
//! the composed form (NFC), new ones are stored in it, and old ones keep theirs. All of that is done by whoever proposes a change,
//! never while it is applied: what Unicode says about letters changes from release to release.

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

/// The folder of this name. Of two that differ only in how their letters are composed, the one that is written just so.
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

/// How a new folder is stored: below one that is there in its spelling, else composed.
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

/// Whether [`settle`] can change anything about a request.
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

/// Writes the names in a request as they are stored, and gives a new folder the use that its name tells.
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
            // a folder may be given the composed form of its own name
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
            // what is left of a removed folder is called as that was
            if *name == before && FolderRow::left_of(db, mailbox, name)?.is_none() {
                *name = composed(name);
            }
            Ok(())
        }
        _ => Ok(()),
    }
}
