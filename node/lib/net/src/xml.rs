//! Reads XML into an element tree, with limits on its size.
//!
//! [`Element::parse`] requires well-formed XML with namespaces, and is meant for client requests.
//! [`Element::parse_lenient`] reads what other software has produced. Neither expands entities that
//! a document type declares.

mod escape;
mod name;
mod parse;

use std::borrow::Cow;

pub use escape::{write_attribute, write_text};
pub use name::{NameRef, XML, XmlName, is_valid_name};
pub use parse::{MAX_BODY_SIZE, XmlError};

/// An XML element with its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Element {
    pub name: XmlName,
    /// The attributes, without namespace declarations.
    pub attributes: Vec<(XmlName, String)>,
    /// The child nodes, in document order.
    pub nodes: Vec<Node>,
}

/// A child node of an element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Node {
    Text(String),
    Element(Element),
}

impl Element {
    /// Returns the child elements.
    pub fn children(&self) -> impl Iterator<Item = &Self> {
        self.nodes.iter().filter_map(|node| match node {
            Node::Element(element) => Some(element),
            Node::Text(_) => None,
        })
    }

    /// Returns the first child element called `name`.
    pub fn child(&self, name: NameRef<'_>) -> Option<&Self> {
        self.children().find(|child| child.name == name)
    }

    /// Returns the child elements with this local name, in any namespace.
    pub fn children_named<'a>(&'a self, local: &'a str) -> impl Iterator<Item = &'a Self> {
        self.children().filter(move |child| child.name.parts().1 == local)
    }

    /// Returns the first child element with this local name, in any namespace.
    pub fn child_named(&self, local: &str) -> Option<&Self> {
        self.children().find(|child| child.name.parts().1 == local)
    }

    /// Returns the element's own text, without that of its descendants.
    pub fn text(&self) -> Cow<'_, str> {
        let mut texts = self.nodes.iter().filter_map(|node| match node {
            Node::Text(text) => Some(text.as_str()),
            Node::Element(_) => None,
        });
        match (texts.next(), texts.next()) {
            (None, _) => Cow::Borrowed(""),
            (Some(text), None) => Cow::Borrowed(text),
            (Some(first), Some(second)) => {
                Cow::Owned([first, second].into_iter().chain(texts).collect())
            }
        }
    }

    /// Returns the value of an attribute that has no namespace.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        let found = self.attributes.iter().find(|(one, _)| *one == ("", name));
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the trimmed text of each child element called `name`.
    pub fn child_texts(&self, name: NameRef<'_>) -> Vec<String> {
        let children = self.children().filter(|child| child.name == name);
        children.map(|child| child.text().trim().to_owned()).collect()
    }

    /// Serialises the element with its own namespace declarations, so that it can be embedded in
    /// any document.
    pub fn to_xml(&self) -> String {
        let mut out = Vec::new();
        self.write(&mut out, "");
        String::from_utf8(out).unwrap_or_default()
    }

    fn write(&self, out: &mut Vec<u8>, outer: &str) {
        let (namespace, local) = self.name.parts();
        out.push(b'<');
        out.extend_from_slice(local.as_bytes());
        if namespace != outer {
            write_attribute(out, "xmlns", namespace);
        }
        for (number, (name, value)) in self.attributes.iter().enumerate() {
            let (namespace, local) = name.parts();
            let name = match namespace {
                "" => local.to_owned(),
                XML => format!("xml:{local}"),
                _ => {
                    write_attribute(out, &format!("xmlns:a{number}"), namespace);
                    format!("a{number}:{local}")
                }
            };
            write_attribute(out, &name, value);
        }
        if self.nodes.is_empty() {
            return out.extend_from_slice(b"/>");
        }
        out.push(b'>');
        for node in &self.nodes {
            match node {
                Node::Text(text) => write_text(out, text),
                Node::Element(element) => element.write(out, namespace),
            }
        }
        out.extend_from_slice(b"</");
        out.extend_from_slice(local.as_bytes());
        out.push(b'>');
    }
}
