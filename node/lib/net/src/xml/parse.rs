//! Parses an XML document into an element tree, with size limits.

use std::borrow::Cow;

use quick_xml::XmlVersion;
use quick_xml::escape::{resolve_predefined_entity, unescape};
use quick_xml::events::{BytesRef, BytesStart, Event};
use quick_xml::name::{NamespaceResolver, PrefixDeclaration, ResolveResult};
use quick_xml::reader::Reader;

use super::escape::is_illegal_char;
use super::{Element, Node, XML, XmlName, is_valid_name};

/// The maximum size of an XML body, in bytes. Clients request thousands of objects in one multiget.
pub const MAX_BODY_SIZE: usize = 4 << 20;
const MAX_ELEMENTS: usize = 50_000;
/// The element limit of lenient parsing. The listing of a calendar with 200,000 events has fewer.
const MAX_LENIENT_ELEMENTS: usize = 2_000_000;
const MAX_DEPTH: usize = 32;
const MAX_ATTRIBUTES: usize = 32;
/// The maximum length of a local name or a namespace. Each element stores its own copy of the
/// namespace.
const MAX_NAME_LEN: usize = 255;
/// The namespaces that no element may have.
const RESERVED_NAMESPACES: [&str; 2] = [XML, "http://www.w3.org/2000/xmlns/"];

/// The reason why a document is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum XmlError {
    /// The markup is invalid. The tokenizer's message may quote the document.
    Syntax(String),
    /// The document is incomplete or violates another rule.
    Malformed(&'static str),
    /// The document exceeds a limit.
    TooLarge(&'static str),
}

impl XmlError {
    /// Returns a description that contains nothing from the document.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Syntax(_) => "The document is not well-formed XML.",
            Self::Malformed(reason) | Self::TooLarge(reason) => reason,
        }
    }

    fn syntax(error: impl ToString) -> Self {
        Self::Syntax(error.to_string())
    }
}

impl Element {
    /// Parses a document and returns its root element.
    pub fn parse(body: &[u8]) -> Result<Self, XmlError> {
        Self::parse_up_to(body, MAX_BODY_SIZE)
    }

    /// Works like [`Self::parse`] for a document of at most `max_bytes`. The other limits are the
    /// same.
    pub fn parse_up_to(body: &[u8], max_bytes: usize) -> Result<Self, XmlError> {
        if body.len() > max_bytes {
            return Err(XmlError::TooLarge("The request is too long."));
        }
        TreeBuilder::default().build(&decode(body)?)
    }

    /// Parses a document whose size the caller has limited, and returns its last root element.
    ///
    /// Tags must be balanced. Namespaces, the document type, unknown entities and text outside the
    /// root are ignored. To bound memory use, `name` is the only attribute that is kept.
    pub fn parse_lenient(text: &str) -> Result<Self, XmlError> {
        let builder = TreeBuilder { is_lenient: true, ..TreeBuilder::default() };
        builder.build(text.trim_start_matches('\u{feff}'))
    }
}

#[derive(Default)]
struct TreeBuilder {
    is_lenient: bool,
    namespaces: NamespaceResolver,
    /// The elements whose end tags are pending, outermost first.
    open: Vec<Element>,
    root: Option<Element>,
    element_count: usize,
}

impl TreeBuilder {
    fn build(mut self, text: &str) -> Result<Element, XmlError> {
        let mut reader = Reader::from_str(text);
        loop {
            match reader.read_event().map_err(XmlError::syntax)? {
                Event::Start(start) => {
                    self.start_element(&start)?;
                    if self.open.len() > MAX_DEPTH {
                        return Err(XmlError::TooLarge("The elements are nested too deeply."));
                    }
                }
                Event::Empty(start) => {
                    self.start_element(&start)?;
                    self.end_element()?;
                }
                Event::End(_) => self.end_element()?,
                Event::Text(text) => self.add_text(&text.xml10_content())?,
                Event::CData(text) => self.add_text(&text.xml10_content())?,
                Event::GeneralRef(reference) => self.add_reference(&reference)?,
                Event::DocType(_) => {
                    self.reject_if_strict("Document type declarations are not accepted.")?
                }
                Event::Decl(_) | Event::PI(_) | Event::Comment(_) => {}
                Event::Eof => break,
            }
        }
        let root = self.root.filter(|_| self.open.is_empty());
        root.ok_or(XmlError::Malformed("The document is truncated."))
    }

    fn reject_if_strict(&self, reason: &'static str) -> Result<(), XmlError> {
        if self.is_lenient { Ok(()) } else { Err(XmlError::Malformed(reason)) }
    }

    fn start_element(&mut self, start: &BytesStart<'_>) -> Result<(), XmlError> {
        if !self.is_lenient {
            self.namespaces.push(start).map_err(XmlError::syntax)?;
        }
        self.element_count += 1;
        if self.element_count > if self.is_lenient { MAX_LENIENT_ELEMENTS } else { MAX_ELEMENTS } {
            return Err(XmlError::TooLarge("There are too many elements."));
        }
        self.open.push(match self.is_lenient {
            true => lenient_element(start),
            false => strict_element(&self.namespaces, start)?,
        });
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), XmlError> {
        self.namespaces.pop();
        let mut closed =
            self.open.pop().ok_or(XmlError::Malformed("An end tag has no matching start tag."))?;
        // Shrinking saves memory, because most elements have one child node but a vector reserves
        // space for four.
        closed.nodes.shrink_to_fit();
        if let Some(parent) = self.open.last_mut() {
            parent.nodes.push(Node::Element(closed));
        } else if self.root.replace(closed).is_some() {
            self.reject_if_strict("The document has more than one root element.")?;
        }
        Ok(())
    }

    fn add_reference(&mut self, reference: &BytesRef<'_>) -> Result<(), XmlError> {
        if let Ok(Some(ch)) = reference.resolve_char_ref() {
            return self.add_text(ch.encode_utf8(&mut [0; 4]));
        }
        match resolve_predefined_entity(reference) {
            Some(text) => self.add_text(text),
            None => self.reject_if_strict("Only the predefined XML entities are supported."),
        }
    }

    fn add_text(&mut self, text: &str) -> Result<(), XmlError> {
        let kept =
            if self.is_lenient { text.to_owned() } else { text.replace(is_illegal_char, "") };
        match self.open.last_mut() {
            Some(_) if kept.is_empty() => {}
            Some(element) => match element.nodes.last_mut() {
                Some(Node::Text(last)) => last.push_str(&kept),
                _ => element.nodes.push(Node::Text(kept)),
            },
            None if text.trim().is_empty() => {}
            None => self.reject_if_strict("There is text outside the root element.")?,
        }
        Ok(())
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark.
fn decode(body: &[u8]) -> Result<Cow<'_, str>, XmlError> {
    let decoded = posthouse_text::decode(body, Some(posthouse_text::UTF_8), "");
    // A document in any other declared encoding fails here, unless it is pure ASCII.
    match decoded.is_malformed {
        true => Err(XmlError::Malformed("The document is not valid UTF-8 or UTF-16.")),
        false => Ok(decoded.text),
    }
}

fn lenient_element(start: &BytesStart<'_>) -> Element {
    let value = start.try_get_attribute("name").ok().flatten();
    let value = value.and_then(|value| value.normalized_value(XmlVersion::Implicit1_0).ok());
    let attribute = value.map(|value| (XmlName::new("", "name"), value.into_owned()));
    Element {
        name: XmlName::new("", start.local_name().into_inner()),
        attributes: attribute.into_iter().collect(),
        nodes: Vec::new(),
    }
}

fn strict_element(
    namespaces: &NamespaceResolver,
    start: &BytesStart<'_>,
) -> Result<Element, XmlError> {
    let (namespace, local) = namespaces.resolve_element(start.name());
    let name = name(&namespace, local.as_ref())?;
    if RESERVED_NAMESPACES.contains(&name.parts().0) {
        return Err(XmlError::Malformed("An element uses a reserved XML namespace."));
    }
    let mut attributes = Vec::new();
    for (number, attribute) in start.attributes().enumerate() {
        // The number of attributes is limited because the check for duplicates takes quadratic
        // time.
        if number >= MAX_ATTRIBUTES {
            return Err(XmlError::TooLarge("An element has too many attributes."));
        }
        let bad = |_| XmlError::Malformed("An attribute is malformed.");
        let attribute = attribute.map_err(|_| bad(()))?;
        if matches!(
            attribute.key.as_namespace_binding(),
            Some(PrefixDeclaration::Default | PrefixDeclaration::Named(_))
        ) {
            continue;
        }
        let (namespace, local) = namespaces.resolve_attribute(attribute.key);
        let value = attribute.normalized_value(XmlVersion::Implicit1_0).map_err(|_| bad(()))?;
        let value = value.replace(is_illegal_char, "");
        attributes.push((self::name(&namespace, local.as_ref())?, value));
    }
    Ok(Element { name, attributes, nodes: Vec::new() })
}

fn name(namespace: &ResolveResult<'_>, local: &str) -> Result<XmlName, XmlError> {
    let namespace = match namespace {
        ResolveResult::Unbound => Cow::Borrowed(""),
        ResolveResult::Bound(namespace) => unescape(namespace.as_ref())
            .map_err(|_| XmlError::Malformed("A namespace is invalid."))?,
        ResolveResult::Unknown(_) => {
            return Err(XmlError::Malformed("A namespace prefix is not declared."));
        }
    };
    if namespace.contains(is_illegal_char) {
        return Err(XmlError::Malformed("A namespace is invalid."));
    }
    if namespace.len() > MAX_NAME_LEN || local.len() > MAX_NAME_LEN {
        return Err(XmlError::TooLarge("A name is too long."));
    }
    match is_valid_name(local) {
        true => Ok(XmlName::new(&namespace, local)),
        false => Err(XmlError::Malformed("A name contains invalid characters.")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(body: &[u8]) -> &'static str {
        Element::parse(body).expect_err(&String::from_utf8_lossy(body)).reason()
    }

    #[test]
    fn prefixes_and_encodings_do_not_affect_the_result() {
        let plain =
            r#"<a xmlns="DAV:"><b n="1 &amp; 2">ü&#x41;<![CDATA[<&]]></b><c xmlns=""/></a>"#;
        let expected = Element::parse(plain.as_bytes()).unwrap();
        assert_eq!(expected.child(("DAV:", "b")).unwrap().text(), "üA<&");
        assert_eq!(expected.child(("DAV:", "b")).unwrap().attribute("n"), Some("1 & 2"));
        assert!(expected.child(("", "c")).is_some());
        let prefixed = r#"<?xml version="1.0"?> <!-- x -->
            <x:a xmlns:x="DAV:"><y:b xmlns:y="DAV:" n='1 &#38; 2'>ü&#65;&lt;<!-- x -->&amp;</y:b><c></c></x:a>
"#;
        assert_eq!(Element::parse(prefixed.as_bytes()), Ok(expected.clone()));
        let with_bom = [b"\xef\xbb\xbf", plain.as_bytes()].concat();
        assert_eq!(Element::parse(&with_bom), Ok(expected.clone()));
        for (bom, unit) in [
            (0xfeffu16.to_be_bytes(), u16::to_be_bytes as fn(u16) -> [u8; 2]),
            (0xfeffu16.to_le_bytes(), u16::to_le_bytes),
        ] {
            let mut wide = bom.to_vec();
            wide.extend(plain.encode_utf16().flat_map(unit));
            assert_eq!(Element::parse(&wide), Ok(expected.clone()));
            wide.push(0);
            assert_eq!(reason(&wide), "The document is not valid UTF-8 or UTF-16.");
        }
    }

    #[test]
    fn malformed_xml_reports_the_reason() {
        for (body, expected) in [
            (
                "<!DOCTYPE a [<!ENTITY b \"c\">]><a>&b;</a>",
                "Document type declarations are not accepted.",
            ),
            ("<a>&b;</a>", "Only the predefined XML entities are supported."),
            ("<a>&#0;</a>", "Only the predefined XML entities are supported."),
            ("<a><b></b>", "The document is truncated."),
            ("<a><b></a>", "The document is not well-formed XML."),
            ("", "The document is truncated."),
            ("<a/><b/>", "The document has more than one root element."),
            ("<a/>x", "There is text outside the root element."),
            ("<x:a/>", "A namespace prefix is not declared."),
            ("<a x:b=''/>", "A namespace prefix is not declared."),
            ("<a b='1' b='2'/>", "An attribute is malformed."),
            ("<a b='<&x;'/>", "An attribute is malformed."),
            ("<a(b/>", "A name contains invalid characters."),
        ] {
            assert_eq!(reason(body.as_bytes()), expected, "{body}");
        }
        assert_eq!(reason(b"<a>\xfc</a>"), "The document is not valid UTF-8 or UTF-16.");
    }

    #[test]
    fn size_limits_are_enforced() {
        let repeated = |begin: &str, text: &str, times: usize, end: &str| {
            format!("{begin}{}{end}", text.repeat(times)).into_bytes()
        };
        assert!(Element::parse(&repeated("<a>", "<b/>", MAX_ELEMENTS - 1, "</a>")).is_ok());
        let many = repeated("<a>", "<b/>", MAX_ELEMENTS, "</a>");
        assert_eq!(reason(&many), "There are too many elements.");
        assert_eq!(
            reason(&repeated("", "<a>", 100_000, "")),
            "The elements are nested too deeply."
        );
        let attributes: String = (0..100).map(|number| format!(" a{number}='1'")).collect();
        assert_eq!(
            reason(format!("<a{attributes}/>").as_bytes()),
            "An element has too many attributes."
        );
        assert_eq!(reason(&repeated("<a xmlns='", "x", 300, "'/>")), "A name is too long.");
        assert_eq!(reason(&repeated("<", "x", 300, "/>")), "A name is too long.");
        assert_eq!(reason(&vec![b' '; MAX_BODY_SIZE + 1]), "The request is too long.");
        let large = repeated("<a>", "x", MAX_BODY_SIZE, "</a>");
        assert!(Element::parse_up_to(&large, large.len()).is_ok());
        assert!(Element::parse_up_to(&large, large.len() - 1).is_err());
    }

    #[test]
    fn lenient_parsing_accepts_what_strict_parsing_rejects() {
        let text = "\u{feff}<!DOCTYPE a [<!ENTITY e 'x'>]><first/>text\
                    <x:a><y:b id='1' name='n&amp;m'>1&e;&lt;\u{1}<c/>2</y:b></x:a>";
        assert!(Element::parse(text.as_bytes()).is_err());
        let root = Element::parse_lenient(text).unwrap();
        let child = root.child_named("b").unwrap();
        assert_eq!(child.text(), "1<\u{1}2");
        assert_eq!((child.attribute("name"), child.attribute("id")), (Some("n&m"), None));
    }

    #[test]
    fn lenient_parsing_has_its_own_limits() {
        let listing = format!("<a>{}</a>", "<b/>".repeat(MAX_ELEMENTS));
        assert!(Element::parse_lenient(&listing).is_ok());
        let nested = "<a>".repeat(MAX_DEPTH + 1);
        assert!(matches!(Element::parse_lenient(&nested), Err(XmlError::TooLarge(_))));
        assert!(matches!(Element::parse_lenient("<a/><a>"), Err(XmlError::Malformed(_))));
    }

    #[test]
    fn serialised_element_is_self_contained() {
        let body = r#"<D:prop xmlns:D="DAV:" xmlns:o="urn:o&amp;p"><o:x o:a="&#10;1" D:b="2" xml:lang="de"> a&#13;
            <D:y/><z>&lt;</z><o:w/> </o:x></D:prop>"#;
        let property = Element::parse(body.as_bytes()).unwrap();
        let property = property.children().next().unwrap();
        let xml = property.to_xml();
        assert_eq!(Element::parse(xml.as_bytes()).as_ref(), Ok(property), "{xml}");
        assert!(xml.contains("xml:lang=\"de\"") && xml.contains("a&#13;\n"));
    }
}
