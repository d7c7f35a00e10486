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

pub(crate) async fn find_item(session: &Session, request: &Element) -> Result<Xml> {
    Err(Error::invalid_request("STUB"))
}

/// The restriction and the page of a FindFolder or FindItem request.
pub(crate) struct Query {}

impl Query {
    pub(crate) fn parse(request: &Element) -> Result<Self> {
        Ok(Self {})
    }
    /// Returns the properties that [`Self::matches`] needs.
    pub(crate) fn shape(&self) -> Shape {
        Shape::default()
    }
    /// Evaluates the restriction for an element that was rendered with [`Self::shape`].
    pub(crate) fn matches(&self, element: &Xml) -> bool {
        true
    }
    /// Returns the requested page of all matches, and `RootFolder` with its paging attributes.
    pub(crate) fn page<T>(&self, all: Vec<T>) -> (Vec<T>, Xml) {
        let root = crate::xml::m("RootFolder")
            .attribute("TotalItemsInView", all.len())
            .attribute("IncludesLastItemInRange", true);
        (all, root)
    }
}
