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

pub(crate) struct Exchange<'a> {
    pub(crate) user_agent: &'a str,
    pub(crate) request: &'a Element,
    /// The response, unless it is a stream.
    pub(crate) response: Option<&'a Xml>,
    pub(crate) duration: std::time::Duration,
}

pub(crate) fn record(session: &Session, exchange: &Exchange<'_>) {}
