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

pub(crate) async fn create_attachment(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn delete_attachment(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}
