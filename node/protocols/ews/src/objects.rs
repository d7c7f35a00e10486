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

/// Returns the item's element with at least the properties of the shape, in any order. The caller adds
/// `ItemId`, `ParentFolderId`, `EffectiveRights` and the extended properties.
pub(crate) async fn render(session: &Session, item: &ObjectItem, shape: &Shape) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

/// Stores a new contact, contact group, task or note.
pub(crate) async fn create(
    session: &Session,
    folder: &posthouse_items::ObjectFolder,
    item: &Element,
    edit: &Edit<'_>,
) -> Result<ObjectItem> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn update(
    session: &Session,
    item: &ObjectItem,
    edit: &Edit<'_>,
) -> Result<ObjectItem> {
    Err(Error::invalid_request("STUB"))
}

/// Returns the photo of a contact, which is its only attachment.
pub(crate) async fn photo(session: &Session, contact: &ObjectItem) -> Result<Option<Vec<u8>>> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn set_photo(
    session: &Session,
    contact: &ObjectItem,
    photo: Option<Vec<u8>>,
) -> Result<ObjectItem> {
    Err(Error::invalid_request("STUB"))
}
