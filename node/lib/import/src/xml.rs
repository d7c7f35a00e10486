//! Parses XML from other servers. Namespaces are ignored, because the element names of interest
//! mean the same in all of them.

use posthouse_net::xml::{Element, XmlError};

/// Parses a document and returns its root element, or the message for the import report.
pub(crate) fn parse(text: &str) -> Result<Element, String> {
    Element::parse_lenient(text).map_err(|error| match error {
        XmlError::Syntax(error) => format!("the document is not valid XML: {error}"),
        XmlError::Malformed(_) => "the XML document is incomplete".into(),
        XmlError::TooLarge(_) => "the XML document has too many elements".into(),
    })
}
