//! XML names, which consist of a namespace and a local name.

use std::fmt;

/// The namespace of `xml:lang`.
pub const XML: &str = "http://www.w3.org/XML/1998/namespace";

/// A borrowed namespace and local name.
pub type NameRef<'a> = (&'a str, &'a str);

/// An owned XML name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct XmlName {
    namespace: Box<str>,
    local: Box<str>,
}

impl XmlName {
    /// Creates a name. `namespace` is empty for a name without a namespace.
    pub fn new(namespace: &str, local: &str) -> Self {
        Self { namespace: namespace.into(), local: local.into() }
    }

    /// Returns the namespace and local name, for comparison with constants.
    pub fn parts(&self) -> NameRef<'_> {
        (&self.namespace, &self.local)
    }

    /// Parses the output of [`fmt::Display`].
    pub fn parse(text: &str) -> Option<Self> {
        // A namespace can contain a brace, but a local name cannot.
        let (namespace, local) = text.strip_prefix('{')?.rsplit_once('}')?;
        is_valid_name(local).then(|| Self::new(namespace, local))
    }
}

/// Formats the name as `{DAV:}displayname`, which is its key in the store.
impl fmt::Display for XmlName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}{}", self.namespace, self.local)
    }
}

impl From<NameRef<'_>> for XmlName {
    fn from((namespace, local): NameRef<'_>) -> Self {
        Self::new(namespace, local)
    }
}

impl PartialEq<NameRef<'_>> for XmlName {
    fn eq(&self, other: &NameRef<'_>) -> bool {
        self.parts() == *other
    }
}

/// Returns whether `text` is a valid XML local name. Stored names are later written into responses.
pub fn is_valid_name(text: &str) -> bool {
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
