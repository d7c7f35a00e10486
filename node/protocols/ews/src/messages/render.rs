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
pub(crate) async fn render(session: &Session, message: &MessageItem, shape: &Shape) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}
