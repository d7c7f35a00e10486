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

/// Saves or sends a `Message`, `ReplyToItem`, `ReplyAllToItem` or `ForwardItem`. `folder` is the
/// `SavedItemFolderId`. A sent message has no item.
pub(crate) async fn create(
    session: &Session,
    request: &Element,
    folder: Option<&Folder>,
    item: &Element,
    edit: &Edit<'_>,
) -> Result<Option<Item>> {
    Err(Error::invalid_request("STUB"))
}

/// Changes a message, and returns its new state unless it has been sent.
pub(crate) async fn update(
    session: &Session,
    request: &Element,
    message: &MessageItem,
    edit: &Edit<'_>,
) -> Result<Option<Item>> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn send_item(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn mark_all_items_as_read(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn mark_as_junk(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}
