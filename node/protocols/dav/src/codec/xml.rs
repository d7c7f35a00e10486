//! Parses an XML request body into an element tree, with size limits.

use std::borrow::Cow;

use quick_xml::XmlVersion;
use quick_xml::escape::{resolve_predefined_entity, unescape};
use quick_xml::events::{BytesStart, Event};
use quick_xml::name::{PrefixDeclaration, ResolveResult};
use quick_xml::reader::NsReader;

use super::error::RequestError;
use super::name::{DAV, NameRef, XML, XmlName};
use super::writer;

/// The maximum size of an XML body, in bytes. Clients request thousands of objects in one multiget.
pub const MAX_BODY_SIZE: usize = 4 << 20;
const MAX_ELEMENTS: usize = 50_000;
const MAX_DEPTH: usize = 32;
const MAX_ATTRIBUTES: usize = 32;
/// The maximum length of a local name or a namespace. Each element stores its own copy of the
/// namespace.
const MAX_NAME_LEN: usize = 255;
/// The namespaces that no element may have.
const RESERVED_NAMESPACES: [&str; 2] = [XML, "http://www.w3.org/2000/xmlns/"];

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
    /// Parses a document and returns its root element.
    pub fn parse(body: &[u8]) -> Result<Self, RequestError> {
        let text = decode(body)?;
        let mut reader = NsReader::from_str(&text);
        let (mut root, mut open, mut count) = (None, Vec::<Self>::new(), 0);
        loop {
            let event =
                reader.read_event().map_err(|_| RequestError::Malformed("This is not XML."))?;
            let closed = match event {
                Event::Start(start) => {
                    open.push(parse_element(&reader, &start, &mut count)?);
                    if open.len() > MAX_DEPTH {
                        return Err(RequestError::TooLarge("The elements are nested too deeply."));
                    }
                    continue;
                }
                Event::Empty(start) => parse_element(&reader, &start, &mut count)?,
                Event::End(_) => open
                    .pop()
                    .ok_or(RequestError::Malformed("An element ends that never began."))?,
                Event::Text(text) => {
                    add_text(open.last_mut(), &text.xml10_content())?;
                    continue;
                }
                Event::CData(text) => {
                    add_text(open.last_mut(), &text.xml10_content())?;
                    continue;
                }
                Event::GeneralRef(reference) => {
                    let unknown =
                        RequestError::Malformed("Only the entities of XML itself are known.");
                    let mut buffer = [0; 4];
                    let text = match reference.resolve_char_ref() {
                        Ok(Some(ch)) => &*ch.encode_utf8(&mut buffer),
                        Ok(None) => resolve_predefined_entity(&reference).ok_or(unknown)?,
                        Err(_) => return Err(unknown),
                    };
                    add_text(open.last_mut(), text)?;
                    continue;
                }
                Event::DocType(_) => {
                    return Err(RequestError::Malformed("Document types are not accepted."));
                }
                Event::Decl(_) | Event::PI(_) | Event::Comment(_) => continue,
                Event::Eof => break,
            };
            match open.last_mut() {
                Some(parent) => parent.nodes.push(Node::Element(closed)),
                None if root.is_none() => root = Some(closed),
                None => return Err(RequestError::Malformed("There is more than one root.")),
            }
        }
        match root {
            Some(root) if open.is_empty() => Ok(root),
            _ => Err(RequestError::Malformed("The document ends too early.")),
        }
    }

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

    /// Returns the text of the `DAV:href` children.
    pub fn hrefs(&self) -> Vec<String> {
        let hrefs = self.children().filter(|child| child.name == (DAV, "href"));
        hrefs.map(|href| href.text().trim().to_owned()).collect()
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
            writer::attribute(out, "xmlns", namespace);
        }
        for (number, (name, value)) in self.attributes.iter().enumerate() {
            let (namespace, local) = name.parts();
            let name = match namespace {
                "" => local.to_owned(),
                XML => format!("xml:{local}"),
                _ => {
                    writer::attribute(out, &format!("xmlns:a{number}"), namespace);
                    format!("a{number}:{local}")
                }
            };
            writer::attribute(out, &name, value);
        }
        if self.nodes.is_empty() {
            return out.extend_from_slice(b"/>");
        }
        out.push(b'>');
        for node in &self.nodes {
            match node {
                Node::Text(text) => writer::escape(out, text, false),
                Node::Element(element) => element.write(out, namespace),
            }
        }
        out.extend_from_slice(b"</");
        out.extend_from_slice(local.as_bytes());
        out.push(b'>');
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark.
fn decode(body: &[u8]) -> Result<Cow<'_, str>, RequestError> {
    if body.len() > MAX_BODY_SIZE {
        return Err(RequestError::TooLarge("The request is too long."));
    }
    let units = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, odd) = rest.as_chunks();
        let units: Vec<u16> = pairs.iter().map(|pair| unit(*pair)).collect();
        let text = String::from_utf16(&units).ok().filter(|_| odd.is_empty());
        text.map(Cow::Owned).ok_or(RequestError::Malformed("This is not UTF-16."))
    };
    let text = match body {
        [0xfe, 0xff, rest @ ..] => return units(rest, u16::from_be_bytes),
        [0xff, 0xfe, rest @ ..] => return units(rest, u16::from_le_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => rest,
        _ => body,
    };
    // A document in any other declared encoding fails here, unless it is pure ASCII.
    let text = std::str::from_utf8(text);
    text.map(Cow::Borrowed).map_err(|_| RequestError::Malformed("Only UTF-8 is accepted."))
}

fn add_text(to: Option<&mut Element>, text: &str) -> Result<(), RequestError> {
    let legal = text.replace(writer::is_illegal_char, "");
    match to {
        Some(_) if legal.is_empty() => {}
        Some(element) => match element.nodes.last_mut() {
            Some(Node::Text(last)) => last.push_str(&legal),
            _ => element.nodes.push(Node::Text(legal)),
        },
        None if text.trim().is_empty() => {}
        None => return Err(RequestError::Malformed("There is text outside of the root.")),
    }
    Ok(())
}

fn parse_element(
    reader: &NsReader<&[u8]>,
    start: &BytesStart<'_>,
    count: &mut usize,
) -> Result<Element, RequestError> {
    *count += 1;
    if *count > MAX_ELEMENTS {
        return Err(RequestError::TooLarge("There are too many elements."));
    }
    let (namespace, local) = reader.resolver().resolve_element(start.name());
    let name = name(&namespace, local.as_ref())?;
    if RESERVED_NAMESPACES.contains(&name.parts().0) {
        return Err(RequestError::Malformed("An element has a namespace of XML itself."));
    }
    let mut attributes = Vec::new();
    for (number, attribute) in start.attributes().enumerate() {
        // The duplicate check compares each attribute with all previous ones.
        if number >= MAX_ATTRIBUTES {
            return Err(RequestError::TooLarge("An element has too many attributes."));
        }
        let bad = |_| RequestError::Malformed("An attribute is not right.");
        let attribute = attribute.map_err(|_| bad(()))?;
        if matches!(
            attribute.key.as_namespace_binding(),
            Some(PrefixDeclaration::Default | PrefixDeclaration::Named(_))
        ) {
            continue;
        }
        let (namespace, local) = reader.resolver().resolve_attribute(attribute.key);
        let value = attribute.normalized_value(XmlVersion::Implicit1_0).map_err(|_| bad(()))?;
        let value = value.replace(writer::is_illegal_char, "");
        attributes.push((self::name(&namespace, local.as_ref())?, value));
    }
    Ok(Element { name, attributes, nodes: Vec::new() })
}

fn name(namespace: &ResolveResult<'_>, local: &str) -> Result<XmlName, RequestError> {
    let namespace = match namespace {
        ResolveResult::Unbound => Cow::Borrowed(""),
        ResolveResult::Bound(namespace) => unescape(namespace.as_ref())
            .map_err(|_| RequestError::Malformed("A namespace is not right."))?,
        ResolveResult::Unknown(_) => {
            return Err(RequestError::Malformed("A prefix is not declared."));
        }
    };
    if namespace.contains(writer::is_illegal_char) {
        return Err(RequestError::Malformed("A namespace is not right."));
    }
    if namespace.len() > MAX_NAME_LEN || local.len() > MAX_NAME_LEN {
        return Err(RequestError::TooLarge("A name is too long."));
    }
    match is_valid_name(local) {
        true => Ok(XmlName::new(&namespace, local)),
        false => Err(RequestError::Malformed("A name has letters that names cannot have.")),
    }
}

/// Returns whether `text` is a valid XML local name. Stored names are later written into responses.
pub(super) fn is_valid_name(text: &str) -> bool {
    let is_start_char = |ch| {
        matches!(ch, 'A'..='Z' | '_' | 'a'..='z' | '\u{c0}'..='\u{d6}' | '\u{d8}'..='\u{f6}' | '\u{f8}'..='\u{2ff}'
            | '\u{370}'..='\u{37d}' | '\u{37f}'..='\u{1fff}' | '\u{200c}'..='\u{200d}' | '\u{2070}'..='\u{218f}'
            | '\u{2c00}'..='\u{2fef}' | '\u{3001}'..='\u{d7ff}' | '\u{f900}'..='\u{fdcf}' | '\u{fdf0}'..='\u{fffd}'
            | '\u{10000}'..='\u{effff}')
    };
    let is_name_char = |ch| {
        is_start_char(ch)
            || matches!(ch, '-' | '.' | '0'..='9' | '\u{b7}' | '\u{300}'..='\u{36f}' | '\u{203f}'..='\u{2040}')
    };
    text.starts_with(is_start_char) && text.chars().all(is_name_char)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(body: &[u8]) -> &'static str {
        match Element::parse(body) {
            Err(RequestError::Malformed(reason) | RequestError::TooLarge(reason)) => reason,
            other => panic!("{other:?} for {:?}", String::from_utf8_lossy(body)),
        }
    }

    #[test]
    fn prefixes_and_encodings_do_not_affect_the_result() {
        let plain =
            r#"<a xmlns="DAV:"><b n="1 &amp; 2">ü&#x41;<![CDATA[<&]]></b><c xmlns=""/></a>"#;
        let expected = Element::parse(plain.as_bytes()).unwrap();
        assert_eq!(expected.child((DAV, "b")).unwrap().text(), "üA<&");
        assert_eq!(expected.child((DAV, "b")).unwrap().attribute("n"), Some("1 & 2"));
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
            assert_eq!(reason(&wide), "This is not UTF-16.");
        }
    }

    #[test]
    fn malformed_xml_reports_the_reason() {
        for (body, expected) in [
            ("<!DOCTYPE a [<!ENTITY b \"c\">]><a>&b;</a>", "Document types are not accepted."),
            ("<a>&b;</a>", "Only the entities of XML itself are known."),
            ("<a>&#0;</a>", "Only the entities of XML itself are known."),
            ("<a><b></b>", "The document ends too early."),
            ("<a><b></a>", "This is not XML."),
            ("", "The document ends too early."),
            ("<a/><b/>", "There is more than one root."),
            ("<a/>x", "There is text outside of the root."),
            ("<x:a/>", "A prefix is not declared."),
            ("<a x:b=''/>", "A prefix is not declared."),
            ("<a b='1' b='2'/>", "An attribute is not right."),
            ("<a b='<&x;'/>", "An attribute is not right."),
            ("<a(b/>", "A name has letters that names cannot have."),
        ] {
            assert_eq!(reason(body.as_bytes()), expected, "{body}");
        }
        assert_eq!(reason(b"<a>\xfc</a>"), "Only UTF-8 is accepted.");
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
