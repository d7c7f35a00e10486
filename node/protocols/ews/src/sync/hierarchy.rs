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

pub(crate) async fn sync_folder_hierarchy(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}
