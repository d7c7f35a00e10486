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

pub(crate) async fn subscribe(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn get_events(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn unsubscribe(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

#[derive(Default)]
pub(crate) struct Subscriptions {}

pub(crate) fn get_streaming_events(
    session: &Session,
    request: &Element,
) -> Result<axum::body::Body> {
    Err(Error::invalid_request("STUB"))
}
