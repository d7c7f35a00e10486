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

/// Identifies a MAPI property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExtendedUri {}

impl ExtendedUri {
    /// Reads an `ExtendedFieldURI`.
    pub(crate) fn parse(element: &Element) -> Option<Self> {
        Some(Self {})
    }
}

/// What has extended properties.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    Item(&'a Item),
    Folder(&'a Folder),
}

/// Adds the fields from which the requested extended properties are derived.
pub(crate) fn with_sources(shape: &Shape) -> std::borrow::Cow<'_, Shape> {
    std::borrow::Cow::Borrowed(shape)
}

/// Returns the requested `ExtendedProperty` elements that have a value. `fields` is the subject's
/// element, rendered with [`with_sources`].
pub(crate) fn render(
    session: &Session,
    subject: Subject<'_>,
    fields: &Xml,
    shape: &Shape,
) -> Vec<Xml> {
    Vec::new()
}

/// Stores the extended properties of an edit that are not derived from fields. `previous` is the
/// subject before the edit, move or copy, whose properties it keeps.
pub(crate) async fn store(
    session: &Session,
    previous: Option<Subject<'_>>,
    subject: Subject<'_>,
    edit: &Edit<'_>,
) -> Result<()> {
    Ok(())
}
