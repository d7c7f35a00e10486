//! An XML writer. Text is always escaped, and characters that XML cannot represent are dropped.

use posthouse_net::xml::{write_attribute, write_text};

use super::name::{APPLE, CALDAV, CARDDAV, CS, DAV, NameRef, StaticName};

/// The namespace prefixes that the root element declares.
const PREFIXES: [(&str, &str); 5] =
    [(DAV, "D"), (CALDAV, "C"), (CARDDAV, "CR"), (CS, "CS"), (APPLE, "A")];

/// An append-only XML document.
#[derive(Debug)]
pub struct XmlWriter {
    out: Vec<u8>,
    root: StaticName,
}

impl XmlWriter {
    /// Starts a document, which [`XmlWriter::finish`] completes.
    pub fn new(root: StaticName) -> Self {
        let mut writer =
            Self { out: b"<?xml version=\"1.0\" encoding=\"utf-8\"?>\n<".to_vec(), root };
        writer.write_name(root);
        for (namespace, prefix) in PREFIXES {
            writer.attribute(&format!("xmlns:{prefix}"), namespace);
        }
        writer.out.push(b'>');
        writer
    }

    /// Closes the root element and returns the document, or the part of it that [`XmlWriter::take`]
    /// has not returned.
    pub fn finish(mut self) -> Vec<u8> {
        self.out.extend_from_slice(b"</");
        self.write_name(self.root);
        self.out.extend_from_slice(b">\n");
        self.out
    }

    /// Takes the output so far, so that it can be sent before the document is complete.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }

    /// Returns the number of buffered bytes.
    pub fn len(&self) -> usize {
        self.out.len()
    }

    pub fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    /// Writes an element with attributes, whose content `write` produces.
    pub fn element(
        &mut self,
        name: NameRef<'_>,
        attributes: &[(&str, &str)],
        write: impl FnOnce(&mut Self),
    ) {
        self.start_tag(name, attributes);
        self.out.push(b'>');
        write(self);
        self.out.extend_from_slice(b"</");
        self.write_name(name);
        self.out.push(b'>');
    }

    /// Writes an element that contains text.
    pub fn text(&mut self, name: NameRef<'_>, text: &str) {
        self.text_with(name, &[], text);
    }

    /// Writes an element that has attributes and contains text.
    pub fn text_with(&mut self, name: NameRef<'_>, attributes: &[(&str, &str)], text: &str) {
        self.element(name, attributes, |writer| write_text(&mut writer.out, text));
    }

    /// Writes an empty element.
    pub fn empty(&mut self, name: NameRef<'_>) {
        self.empty_with(name, &[]);
    }

    /// Writes an empty element with attributes.
    pub fn empty_with(&mut self, name: NameRef<'_>, attributes: &[(&str, &str)]) {
        self.start_tag(name, attributes);
        self.out.extend_from_slice(b"/>");
    }

    /// Writes XML that [`super::Element::to_xml`] has produced.
    pub fn raw(&mut self, xml: &str) {
        self.out.extend_from_slice(xml.as_bytes());
    }

    fn start_tag(&mut self, name: NameRef<'_>, attributes: &[(&str, &str)]) {
        self.out.push(b'<');
        self.write_name(name);
        if !name.0.is_empty() && prefix(name.0).is_none() {
            self.attribute("xmlns:x", name.0);
        }
        for (name, value) in attributes {
            self.attribute(name, value);
        }
    }

    fn write_name(&mut self, (namespace, local): NameRef<'_>) {
        if !namespace.is_empty() {
            self.out.extend_from_slice(prefix(namespace).unwrap_or("x").as_bytes());
            self.out.push(b':');
        }
        self.out.extend_from_slice(local.as_bytes());
    }

    fn attribute(&mut self, name: &str, value: &str) {
        write_attribute(&mut self.out, name, value);
    }
}

fn prefix(namespace: &str) -> Option<&'static str> {
    PREFIXES.iter().find(|(known, _)| *known == namespace).map(|(_, prefix)| *prefix)
}

#[cfg(test)]
mod tests {
    use super::super::Element;
    use super::super::name::dav;
    use super::*;

    #[test]
    fn output_round_trips_through_the_parser() {
        let text = "BEGIN:VCALENDAR\r\nSUMMARY:a < b & \"c\" ]]> \u{1}\u{fffe}\u{ffff}é\u{fffd}\u{1f600}\tü\r\n";
        let clean = text.replace(['\u{1}', '\u{fffe}', '\u{ffff}'], "");
        let mut writer = XmlWriter::new((DAV, "error"));
        writer.text(dav::DISPLAY_NAME, text);
        writer.element(("urn:a&\"b", "odd"), &[("name", "a\r\n\t\"<b")], |writer| {
            writer.empty(("", "plain"));
            writer.empty_with(("urn:c", "other"), &[("z", "1")]);
        });
        let root = Element::parse(&writer.finish()).unwrap();
        assert_eq!(root.child(dav::DISPLAY_NAME).unwrap().text(), clean);
        let odd = root.child(("urn:a&\"b", "odd")).unwrap();
        assert_eq!(odd.attribute("name"), Some("a\r\n\t\"<b"));
        assert!(odd.child(("", "plain")).is_some());
        assert_eq!(odd.child(("urn:c", "other")).unwrap().attribute("z"), Some("1"));
    }
}
