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

pub(crate) async fn get_folder(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn find_folder(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn create_folder(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn update_folder(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn delete_folder(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn move_folder(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn copy_folder(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

pub(crate) async fn empty_folder(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}
