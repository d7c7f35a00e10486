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
pub(crate) async fn render(session: &Session, event: &ObjectItem, shape: &Shape) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn create(
    session: &Session,
    request: &Element,
    folder: &posthouse_items::ObjectFolder,
    edit: &Edit<'_>,
) -> Result<ObjectItem> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn update(
    session: &Session,
    request: &Element,
    event: &ObjectItem,
    edit: &Edit<'_>,
) -> Result<ObjectItem> {
    Err(Error::invalid_request("STUB"))
}

/// Deletes an event or one occurrence.
pub(crate) async fn delete(session: &Session, request: &Element, event: &ObjectItem) -> Result<()> {
    Err(Error::invalid_request("STUB"))
}

/// Executes `AcceptItem`, `TentativelyAcceptItem`, `DeclineItem`, `CancelCalendarItem` or `RemoveItem`.
pub(crate) async fn respond(
    session: &Session,
    request: &Element,
    item: &Element,
) -> Result<Option<Item>> {
    Err(Error::invalid_request("STUB"))
}

/// Returns the original start of an occurrence. The first one has the index 1.
pub(crate) async fn occurrence_at(
    session: &Session,
    series: &ObjectItem,
    index: usize,
) -> Result<i64> {
    Err(Error::invalid_request("STUB"))
}

/// Returns the first `limit` single events and occurrences that overlap a range, sorted by start.
pub(crate) async fn view(
    session: &Session,
    folder: &posthouse_items::ObjectFolder,
    range: (i64, i64),
    limit: usize,
) -> Result<Vec<ObjectItem>> {
    Err(Error::invalid_request("STUB"))
}

/// Turns the element of a message that carries an iTIP message into a `MeetingRequest`,
/// `MeetingResponse` or `MeetingCancellation`, with its `ItemClass`. Any other is returned unchanged.
pub(crate) async fn describe_meeting(
    session: &Session,
    message: &MessageItem,
    itip: String,
    shape: &Shape,
    element: Xml,
) -> Result<Xml> {
    Ok(element)
}
