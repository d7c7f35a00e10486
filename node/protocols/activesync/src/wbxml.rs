//! WBXML as ActiveSync uses it (MS-ASWBXML): a tree of elements without attributes.

mod codec;
pub mod tags;

use std::{fmt, str::FromStr};

use bytes::Bytes;
pub use codec::{DecodeError, decode, encode};

/// The name of an element: a code page, and a token on that page.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tag {
    pub page: u8,
    pub token: u8,
}

impl Tag {
    /// Returns an element with this tag and no content.
    pub fn empty(self) -> Element {
        Element { tag: self, content: Content::Children(Vec::new()) }
    }

    /// Returns an element with this tag and a text or a number.
    pub fn text(self, value: impl ToString) -> Element {
        let text = value.to_string();
        if text.is_empty() {
            self.empty()
        } else {
            Element { tag: self, content: Content::Text(text) }
        }
    }

    /// Returns an element with this tag and the text `0` or `1`.
    pub fn flag(self, value: bool) -> Element {
        self.text(u8::from(value))
    }

    pub fn opaque(self, data: impl Into<Bytes>) -> Element {
        Element { tag: self, content: Content::Opaque(data.into()) }
    }

    /// Returns an element with this tag and these children.
    pub fn of(self, children: impl IntoIterator<Item = Element>) -> Element {
        Element { tag: self, content: Content::Children(children.into_iter().collect()) }
    }
}

impl fmt::Debug for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match tags::name(*self) {
            Some((namespace, name)) => write!(f, "{namespace}:{name}"),
            None => write!(f, "Page{}:Token{}", self.page, self.token),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// Child elements. An empty element has none.
    Children(Vec<Element>),
    Text(String),
    /// An inline string that is not UTF-8. A MIME message is sent as such a string in any charset.
    Raw(Bytes),
    Opaque(Bytes),
}

#[derive(Clone, PartialEq, Eq)]
pub struct Element {
    pub tag: Tag,
    pub content: Content,
}

impl Element {
    /// Appends a child.
    pub fn with(self, child: Element) -> Self {
        self.with_all([child])
    }

    /// Appends children. An `Option` appends none or one.
    pub fn with_all(mut self, more: impl IntoIterator<Item = Element>) -> Self {
        if let Content::Children(children) = &mut self.content {
            children.extend(more);
        }
        self
    }

    pub fn children(&self) -> &[Element] {
        match &self.content {
            Content::Children(children) => children,
            _ => &[],
        }
    }

    /// Iterates over the children that have this tag.
    pub fn all(&self, tag: Tag) -> impl Iterator<Item = &Element> {
        self.children().iter().filter(move |child| child.tag == tag)
    }

    pub fn child(&self, tag: Tag) -> Option<&Element> {
        self.all(tag).next()
    }

    /// Follows a path of tags downward.
    pub fn at(&self, path: &[Tag]) -> Option<&Element> {
        path.iter().try_fold(self, |element, tag| element.child(*tag))
    }

    pub fn has(&self, tag: Tag) -> bool {
        self.child(tag).is_some()
    }

    /// Returns the content as bytes, whether it was sent as a string or as opaque data.
    pub fn as_bytes(&self) -> &[u8] {
        match &self.content {
            Content::Children(_) => &[],
            Content::Text(text) => text.as_bytes(),
            Content::Raw(data) | Content::Opaque(data) => data,
        }
    }

    /// Returns the content as text. It is empty if the content is not UTF-8.
    pub fn as_text(&self) -> &str {
        match &self.content {
            Content::Text(text) => text,
            _ => std::str::from_utf8(self.as_bytes()).unwrap_or_default(),
        }
    }

    /// Returns the text of a child. An empty child gives an empty text.
    pub fn text_of(&self, tag: Tag) -> Option<&str> {
        self.child(tag).map(Element::as_text)
    }

    /// Parses the text of a child. Returns `None` if the child is missing or invalid.
    pub fn parse<T: FromStr>(&self, tag: Tag) -> Option<T> {
        self.text_of(tag)?.trim().parse().ok()
    }

    /// Reads a boolean child. An empty element means true.
    pub fn flag_of(&self, tag: Tag) -> Option<bool> {
        self.text_of(tag).map(|text| text.trim() != "0")
    }

    /// Returns the approximate size of the encoded element in bytes.
    pub fn size(&self) -> usize {
        4 + self.as_bytes().len() + self.children().iter().map(Element::size).sum::<usize>()
    }
}

impl fmt::Debug for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.content {
            Content::Children(children) => write!(f, "{:?}{children:?}", self.tag),
            Content::Text(text) => write!(f, "{:?}={text:?}", self.tag),
            Content::Raw(data) | Content::Opaque(data) => {
                write!(f, "{:?}=({} bytes)", self.tag, data.len())
            }
        }
    }
}
