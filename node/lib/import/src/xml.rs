//! Parses XML from other servers into a tree. Namespaces are ignored, because the element names of
//! interest mean the same in all of them.

use quick_xml::{Reader, XmlVersion, escape::resolve_predefined_entity, events::*};

const MAX_DEPTH: usize = 32;
/// Maximum number of elements. The listing of a calendar with 200,000 events has fewer.
const MAX_ELEMENTS: usize = 2_000_000;

/// An XML element with its content.
#[derive(Debug, Default)]
pub(crate) struct Element {
    /// The local name, without a prefix.
    pub(crate) tag: String,
    /// The value of the `name` attribute. No other attribute is kept.
    pub(crate) name: String,
    /// The text directly inside the element.
    pub(crate) text: String,
    children: Vec<Element>,
}

impl Element {
    /// Parses a document and returns its root element.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut reader = Reader::from_str(text.trim_start_matches('\u{feff}'));
        let (mut open, mut current, mut count) = (Vec::new(), Self::default(), 0);
        loop {
            match reader.read_event().map_err(|error| format!("this is no XML: {error}"))? {
                Event::Start(start) => {
                    open.push(std::mem::replace(&mut current, Self::from_start(&start)))
                }
                Event::Empty(start) => {
                    count += 1;
                    current.children.push(Self::from_start(&start));
                }
                Event::End(_) => {
                    count += 1;
                    let parent = open.pop().ok_or("an element ends that never began")?;
                    let closed = std::mem::replace(&mut current, parent);
                    current.children.push(closed);
                }
                Event::Text(text) => current.text.push_str(&text.xml10_content()),
                Event::CData(text) => current.text.push_str(&text.xml10_content()),
                Event::GeneralRef(reference) => match reference.resolve_char_ref() {
                    Ok(Some(letter)) => current.text.push(letter),
                    _ => current.text.extend(resolve_predefined_entity(&reference)),
                },
                Event::Eof => break,
                _ => {}
            }
            if open.len() > MAX_DEPTH || count > MAX_ELEMENTS {
                return Err("the XML has too many elements".into());
            }
        }
        let root = current.children.pop().filter(|_| open.is_empty());
        root.ok_or_else(|| "the XML ends too early".into())
    }

    fn from_start(start: &BytesStart<'_>) -> Self {
        let name = start.try_get_attribute("name").ok().flatten();
        let name = name.and_then(|name| name.normalized_value(XmlVersion::Implicit1_0).ok());
        let tag: &str = start.local_name().into_inner();
        Self { tag: tag.to_owned(), name: name.unwrap_or_default().into_owned(), ..Self::default() }
    }

    /// Returns the child elements with this tag.
    pub(crate) fn children_named<'a>(&'a self, tag: &'a str) -> impl Iterator<Item = &'a Self> {
        self.children.iter().filter(move |child| child.tag == tag)
    }

    /// Returns the first child element with this tag.
    pub(crate) fn child(&self, tag: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.tag == tag)
    }
}
