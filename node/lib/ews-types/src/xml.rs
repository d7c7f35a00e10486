//! Builds and reads the elements of requests and responses.
//!
//! Elements are read by local names in any order, because clients put elements into the wrong
//! namespace.

use std::{borrow::Cow, str::FromStr};

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::Timestamp;
pub use posthouse_net::xml::Element;
use posthouse_net::xml::{write_attribute, write_text};

use crate::error::{ParseError, Result};

pub const MESSAGES_NAMESPACE: &str = "http://schemas.microsoft.com/exchange/services/2006/messages";
pub const TYPES_NAMESPACE: &str = "http://schemas.microsoft.com/exchange/services/2006/types";

/// An element that is to be sent. It has either text or children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Xml {
    prefix: &'static str,
    pub name: Cow<'static, str>,
    pub attributes: Vec<(&'static str, String)>,
    pub text: String,
    pub children: Vec<Xml>,
}

/// Returns an empty element in the namespace of types.
pub fn t(name: impl Into<Cow<'static, str>>) -> Xml {
    Xml::new("t:", name)
}

/// Returns an empty element in the namespace of messages.
pub fn m(name: impl Into<Cow<'static, str>>) -> Xml {
    Xml::new("m:", name)
}

impl Xml {
    /// `prefix` is empty or ends with a colon.
    pub fn new(prefix: &'static str, name: impl Into<Cow<'static, str>>) -> Self {
        let (attributes, text, children) = Default::default();
        Self { prefix, name: name.into(), attributes, text, children }
    }

    pub fn text(self, text: impl ToString) -> Self {
        Self { text: text.to_string(), ..self }
    }

    /// Sets the text, or returns `None` if it is empty. Some clients refuse empty elements.
    pub fn non_empty(self, text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| self.text(text))
    }

    /// Sets the text to a time in UTC, which is given in seconds since the Unix epoch.
    pub fn time(self, seconds: i64) -> Self {
        Self { text: format_time(seconds), ..self }
    }

    pub fn base64(self, bytes: &[u8]) -> Self {
        Self { text: STANDARD.encode(bytes), ..self }
    }

    pub fn attribute(mut self, name: &'static str, value: impl ToString) -> Self {
        self.attributes.push((name, value.to_string()));
        self
    }

    pub fn with(mut self, child: Self) -> Self {
        self.children.push(child);
        self
    }

    pub fn with_all(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.children.extend(children);
        self
    }

    /// Adds the children, or returns `None` if there are none.
    pub fn list(self, children: impl IntoIterator<Item = Self>) -> Option<Self> {
        Some(self.with_all(children)).filter(|list| !list.children.is_empty())
    }

    /// Declares default namespaces in place of all prefixes. The EWS Managed API finds some elements
    /// only in this form, in which Exchange writes them.
    pub fn without_prefixes(mut self) -> Self {
        self.remove_prefixes("");
        self
    }

    fn remove_prefixes(&mut self, inherited: &str) {
        let prefix = std::mem::take(&mut self.prefix);
        if prefix != inherited {
            let namespace = if prefix == "m:" { MESSAGES_NAMESPACE } else { TYPES_NAMESPACE };
            self.attributes.push(("xmlns", namespace.to_owned()));
        }
        self.children.iter_mut().for_each(|child| child.remove_prefixes(prefix));
    }

    pub fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.name == name)
    }

    pub fn attribute_value(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(one, _)| *one == name).map(|(_, value)| value.as_str())
    }

    /// Returns the texts of the children, or the element's own text if it has none.
    pub fn texts(&self) -> Vec<&str> {
        let own = self.children.is_empty().then_some(self);
        own.into_iter().chain(&self.children).map(|one| one.text.as_str()).collect()
    }

    /// Returns the approximate size of the serialised element.
    pub fn size(&self) -> usize {
        let tags = 2 * (self.prefix.len() + self.name.len()) + "<></>".len();
        let attributes = self.attributes.iter().map(|(name, value)| name.len() + value.len() + 4);
        tags + self.text.len()
            + attributes.chain(self.children.iter().map(Self::size)).sum::<usize>()
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let name = [self.prefix, &self.name];
        out.push(b'<');
        name.iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
        self.attributes.iter().for_each(|(name, value)| write_attribute(out, name, value));
        if self.text.is_empty() && self.children.is_empty() {
            return out.extend_from_slice(b"/>");
        }
        out.push(b'>');
        match is_plain(&self.text) {
            true => out.extend_from_slice(self.text.as_bytes()),
            false => write_text(out, &self.text),
        }
        self.children.iter().for_each(|child| child.write(out));
        out.extend_from_slice(b"</");
        name.iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
        out.push(b'>');
    }
}

/// Returns whether a text is printable ASCII without markup, as base64 is. The loop has no early
/// exit, so that the compiler vectorises it.
fn is_plain(text: &str) -> bool {
    let mut all = true;
    for &byte in text.as_bytes() {
        all &= matches!(byte, b' '..=b'~') & (byte != b'&') & (byte != b'<') & (byte != b'>');
    }
    all
}

/// Formats a time as `2026-03-29T01:30:00Z`. Clients accept only the years 1 to 9999.
pub fn format_time(seconds: i64) -> String {
    const FIRST_TIME: i64 = -62_135_596_800;
    let time = Timestamp::from_second(seconds.max(FIRST_TIME)).unwrap_or(Timestamp::MAX);
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Parses an `xs:dateTime`. A time without an offset is in UTC.
pub fn parse_time(text: &str) -> Option<i64> {
    let text = text.trim();
    let without_offset = || format!("{text}Z").parse().ok();
    text.parse::<Timestamp>().ok().or_else(without_offset).map(Timestamp::as_second)
}

/// Parses an `xs:boolean`, in any letter case.
pub fn parse_bool(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "1" => Some(true),
        "false" | "0" => Some(false),
        _ => None,
    }
}

/// Reads an element that has been received.
pub trait ElementExt {
    fn local_name(&self) -> &str;
    /// Returns the child with this name, or an error that names it.
    fn required(&self, name: &str) -> Result<&Element>;
    /// Returns the children of the child with this name.
    fn list(&self, name: &str) -> impl Iterator<Item = &Element>;
    /// Returns the trimmed text of the child with this name.
    fn text_of(&self, name: &str) -> Option<String>;
    /// Returns the value of an attribute in any namespace.
    fn attribute_named(&self, name: &str) -> Option<&str>;
    /// Parses the element's own text.
    fn value<T: FromStr>(&self) -> Result<T>;
    fn bool_value(&self) -> Result<bool>;
    fn time_value(&self) -> Result<i64>;
    fn base64_value(&self) -> Result<Vec<u8>>;
    /// Returns the error for an invalid value of this element.
    fn invalid(&self) -> ParseError;
}

impl ElementExt for Element {
    fn local_name(&self) -> &str {
        self.name.parts().1
    }

    fn required(&self, name: &str) -> Result<&Element> {
        let missing = || format!("The element {} lacks {name}.", self.local_name());
        self.child_named(name).ok_or_else(|| ParseError::invalid_request(missing()))
    }

    fn list(&self, name: &str) -> impl Iterator<Item = &Element> {
        self.child_named(name).into_iter().flat_map(Element::children)
    }

    fn text_of(&self, name: &str) -> Option<String> {
        self.child_named(name).map(|child| child.text().trim().to_owned())
    }

    fn attribute_named(&self, name: &str) -> Option<&str> {
        let found = self.attributes.iter().find(|(one, _)| one.parts().1 == name);
        found.map(|(_, value)| value.as_str())
    }

    fn value<T: FromStr>(&self) -> Result<T> {
        self.text().trim().parse().map_err(|_| self.invalid())
    }

    fn bool_value(&self) -> Result<bool> {
        parse_bool(&self.text()).ok_or_else(|| self.invalid())
    }

    fn time_value(&self) -> Result<i64> {
        parse_time(&self.text()).ok_or_else(|| self.invalid())
    }

    fn base64_value(&self) -> Result<Vec<u8>> {
        let text = self.text();
        let without_spaces = || STANDARD.decode(text.split_ascii_whitespace().collect::<String>());
        STANDARD.decode(&*text).or_else(|_| without_spaces()).map_err(|_| self.invalid())
    }

    fn invalid(&self) -> ParseError {
        ParseError::invalid_request(format!("The value of {} is not valid.", self.local_name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_needs_no_escaping_and_its_size_is_exact() {
        for text in ('\0'..='\u{ff}').chain(['\u{fffe}']).map(String::from) {
            let (mut written, mut expected) = (Vec::new(), b"<t:a b=\"c\">".to_vec());
            let element = t("a").attribute("b", "c").text(&text);
            element.write(&mut written);
            write_text(&mut expected, &text);
            expected.extend_from_slice(b"</t:a>");
            assert_eq!(written, expected);
            assert!(!is_plain(&text) || element.size() == written.len());
        }
    }
}
