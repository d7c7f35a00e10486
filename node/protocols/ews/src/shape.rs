//! The properties that a client requests, and the paths by which it names them.

use std::{collections::BTreeSet, sync::Arc};

use posthouse_exchange::message::BodyFormat;

use crate::{
    extended::ExtendedUri,
    fields,
    version::Version,
    xml::{Element, ElementExt, Xml, parse_bool, t},
};

/// The maximum number of additional properties that are returned.
const MAX_PROPERTIES: usize = 400;

/// Names a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PropertyPath {
    Field {
        /// The name of the element, such as `Subject` for `item:Subject`.
        name: String,
        /// The key of an entry, such as `EmailAddress1`, or the name of a header field.
        index: Option<String>,
        /// The part of an entry, such as `Street` for `contacts:PhysicalAddress:Street`.
        part: Option<String>,
    },
    Extended(ExtendedUri),
}

impl PropertyPath {
    /// Reads a `FieldURI`, `IndexedFieldURI` or `ExtendedFieldURI`.
    pub(crate) fn parse(element: &Element) -> Option<Self> {
        if element.local_name() == "ExtendedFieldURI" {
            return ExtendedUri::parse(element).map(Self::Extended);
        }
        let mut segments = element.attribute_named("FieldURI")?.split(':').skip(1);
        let name = match segments.next()? {
            "EmailAddress" => "EmailAddresses",
            "ImAddress" => "ImAddresses",
            "InternetMessageHeader" => "InternetMessageHeaders",
            "Member" => "Members",
            "PhoneNumber" => "PhoneNumbers",
            "PhysicalAddress" => "PhysicalAddresses",
            name => name,
        };
        let index = element.attribute_named("FieldIndex").map(str::to_owned);
        Some(Self::Field { name: name.to_owned(), index, part: segments.next().map(str::to_owned) })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum BaseShape {
    #[default]
    IdOnly,
    /// The properties that a list shows.
    Summary,
    /// `Default` and `AllProperties`. Clients tolerate more than the former promises.
    All,
}

/// An `ItemShape`, `FolderShape` or `AttachmentShape`. The default has only the id.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shape {
    base: BaseShape,
    /// The additional properties by element name. An indexed one is returned with all its entries.
    /// The set is shared, because the shape is cloned for each item.
    fields: Arc<BTreeSet<String>>,
    pub(crate) extended: Vec<ExtendedUri>,
    /// The format of the body, or `None` for the one in which it is stored.
    pub(crate) body_format: Option<BodyFormat>,
    /// The maximum size of the body in bytes.
    max_body_size: Option<usize>,
}

impl Shape {
    /// Reads a shape. Properties that the server does not have are left out and counted.
    pub(crate) fn parse(element: Option<&Element>) -> Self {
        let Some(element) = element else { return Self::all() };
        let text = |name| element.text_of(name).unwrap_or_default();
        let mut shape = if text("BaseShape") == "IdOnly" { Self::default() } else { Self::all() };
        shape.body_format = match text("BodyType").as_str() {
            "HTML" => Some(BodyFormat::Html),
            "Text" => Some(BodyFormat::Text),
            _ => None,
        };
        shape.max_body_size = text("MaximumBodySize").parse().ok().filter(|size| *size > 0);
        if parse_bool(&text("IncludeMimeContent")) == Some(true) {
            shape.add_field("MimeContent");
        }
        for path in element.list("AdditionalProperties").take(MAX_PROPERTIES) {
            match PropertyPath::parse(path) {
                Some(PropertyPath::Field { name, .. }) if !fields::is_supported(&name) => {
                    fields::count_unsupported(&name);
                }
                Some(path) => shape.add(path),
                None => fields::count_unsupported(path.local_name()),
            }
        }
        shape
    }

    /// Returns a shape with only the properties that an element names one by one.
    pub(crate) fn named_in(element: Option<&Element>) -> Self {
        let paths = element.into_iter().flat_map(|element| element.list("AdditionalProperties"));
        let mut shape = Self::default();
        paths.take(MAX_PROPERTIES).filter_map(PropertyPath::parse).for_each(|one| shape.add(one));
        shape
    }

    /// Adds the body if the client states its format. Apple Notes does not also name it.
    pub(crate) fn with_implied_body(mut self) -> Self {
        if self.body_format.is_some() && !self.wants("MimeContent") {
            self.add_field("Body");
        }
        self
    }

    /// Exchange 2007 has `MeetingTimeZone` in the place of `StartTimeZone`.
    pub(crate) fn for_version(mut self, version: Version) -> Self {
        if version == Version::Exchange2007 && self.base != BaseShape::IdOnly {
            self.add_field("MeetingTimeZone");
        }
        self
    }

    pub(crate) fn all() -> Self {
        Self { base: BaseShape::All, ..Self::default() }
    }

    /// Returns the shape for FindItem and SyncFolderItems, whose base shapes have no large properties.
    pub(crate) fn for_listing(self) -> Self {
        let base = if self.base == BaseShape::All { BaseShape::Summary } else { self.base };
        Self { base, ..self }
    }

    pub(crate) fn add(&mut self, path: PropertyPath) {
        match path {
            PropertyPath::Field { name, .. } => self.add_field(&name),
            PropertyPath::Extended(uri) if self.extended.contains(&uri) => {}
            PropertyPath::Extended(uri) => self.extended.push(uri),
        }
    }

    pub(crate) fn add_field(&mut self, name: &str) {
        Arc::make_mut(&mut self.fields).insert(name.to_owned());
    }

    /// Returns whether the response has the element with this name.
    pub(crate) fn wants(&self, name: &str) -> bool {
        let is_in_base = match self.base {
            BaseShape::IdOnly => matches!(name, "ItemId" | "FolderId"),
            _ if fields::ON_REQUEST.contains(&name) => false,
            BaseShape::Summary => !fields::LARGE.contains(&name),
            BaseShape::All => true,
        };
        is_in_base || self.fields.contains(name)
    }

    /// Returns a body element, truncated to the requested size.
    pub(crate) fn body(&self, name: &'static str, format: BodyFormat, mut text: String) -> Xml {
        let body_type = if format == BodyFormat::Html { "HTML" } else { "Text" };
        let mut element = t(name).attribute("BodyType", body_type);
        if let Some(max) = self.max_body_size {
            element = element.attribute("IsTruncated", text.len() > max);
            text.truncate(text.floor_char_boundary(max));
        }
        element.text = text;
        element
    }

    pub(crate) fn wants_any(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.wants(name))
    }

    /// Returns whether `accepts` holds for every property other than the id.
    pub(crate) fn wants_only(&self, accepts: impl Fn(&str) -> bool) -> bool {
        self.base == BaseShape::IdOnly && self.fields.iter().all(|name| accepts(name))
    }
}
