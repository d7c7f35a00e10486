//! STUB
#![allow(unused_imports, unused_variables)]
use crate::{
    edit::Edit,
    error::{Error, Result},
    lookup::{Folder, Item, MessageItem, ObjectItem},
    session::Session,
    shape::Shape,
    xml::{Element, Xml},
};

/// Returns the UID of the latest version of a draft, or else `uid`.
pub(crate) fn current_uid(
    session: &Session,
    folder: &posthouse_items::MailFolder,
    uid: u32,
) -> u32 {
    uid
}

/// Records that a draft has a new version.
pub(crate) async fn record_replacement(
    session: &Session,
    folder: &posthouse_items::MailFolder,
    old: u32,
    new: u32,
) -> Result<()> {
    Ok(())
}
