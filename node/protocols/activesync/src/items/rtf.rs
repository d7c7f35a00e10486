//! Converts the bodies that a client sends in RTF. The server stores their text, or the HTML that
//! they encapsulate, and never sends RTF.

use std::borrow::Cow;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_mime::{rtf, tnef::compressed_rtf};

use crate::{
    error::{Error, Result},
    options::BodyType,
    wbxml::{Element, tags::base},
};

/// The value of `airsyncbase:Type`.
const RTF: u8 = 3;

/// Returns an element in which every RTF body, at any depth, is replaced with text or HTML.
pub(crate) fn convert_bodies(element: &Element) -> Result<Cow<'_, Element>> {
    if !has_rtf(element) {
        return Ok(Cow::Borrowed(element));
    }
    if element.tag == base::Body {
        return convert(element).map(Cow::Owned);
    }
    let children = element.children().iter().map(|child| Ok(convert_bodies(child)?.into_owned()));
    Ok(Cow::Owned(element.tag.of(children.collect::<Result<Vec<_>>>()?)))
}

fn has_rtf(element: &Element) -> bool {
    match element.tag {
        base::Body => element.parse(base::Type) == Some(RTF),
        _ => element.children().iter().any(has_rtf),
    }
}

fn convert(body: &Element) -> Result<Element> {
    let Some(data) = body.text_of(base::Data) else {
        return Ok(base::Body.of([base::Type.text(BodyType::Text as u8)]));
    };
    let bytes = STANDARD.decode(data.split_whitespace().collect::<String>());
    let extracted = bytes.ok().and_then(|bytes| extract(&bytes));
    let extracted = extracted.ok_or_else(|| Error::conversion("the body is not valid RTF"))?;
    let kind = if extracted.is_html { BodyType::Html } else { BodyType::Text };
    Ok(base::Body.of([base::Type.text(kind as u8), base::Data.text(extracted.text.trim_end())]))
}

/// Reads a document, which may be empty or compressed (MS-OXRTFCP).
fn extract(bytes: &[u8]) -> Option<rtf::Body> {
    if bytes.is_empty() || bytes.starts_with(br"{\rtf") {
        return Some(rtf::extract_body(bytes));
    }
    // A truncated document would silently replace the stored body with a part of the new one.
    let (size, rest) = bytes.split_first_chunk()?;
    let is_whole = u32::from_le_bytes(*size) as usize <= rest.len();
    let document = compressed_rtf::decompress(bytes).filter(|_| is_whole)?;
    Some(rtf::extract_body(&document))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        collection::Class,
        items::{
            self,
            text_fields::tests::{context, edit},
        },
        wbxml::tags::air_sync::ApplicationData,
    };

    /// The document `{\rtf1\ansi Milk}`, whose first 11 bytes refer to the initial dictionary.
    const COMPRESSED: &[u8] = b"\x17\0\0\0\x11\0\0\0LZFu\0\0\0\0\x81\x00\x09 Milk}\x0e\x00";

    fn add(class: Class, document: &[u8]) -> Result<String> {
        let body =
            base::Body.of([base::Type.text(RTF), base::Data.text(STANDARD.encode(document))]);
        let content = items::apply(class, &context(), &edit(None, &ApplicationData.of([body])))?;
        Ok(String::from_utf8(content).unwrap())
    }

    #[test]
    fn the_text_of_an_rtf_body_is_stored_in_every_class() {
        for class in [Class::Calendar, Class::Contacts, Class::Tasks, Class::Notes] {
            for document in [COMPRESSED, br"{\rtf1\ansi {\b Milk}\par}"] {
                let stored = add(class, document).unwrap();
                assert!(stored.contains(":Milk\r\n"), "{stored}");
            }
        }
    }

    #[test]
    fn a_damaged_rtf_body_is_refused() {
        for document in [&COMPRESSED[..20], b"Milk"] {
            assert!(matches!(add(Class::Tasks, document), Err(Error::Conversion(_))));
        }
    }
}
