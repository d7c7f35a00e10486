//! Finds the text and the HTML of an item, which may exist only within its RTF.

use encoding_rs::{UTF_8, WINDOWS_1252};
use posthouse_exchange::{mapi::ItemField, message::html_to_text};
use posthouse_mime::{rtf, tnef::compressed_rtf};

use super::{Converter, Loss};
use crate::{
    properties::{Properties, Value},
    tags,
};

#[derive(Default)]
pub(super) struct Body {
    pub text: Option<String>,
    pub html: Option<String>,
    /// The original, if RTF is the only form of the body.
    pub rtf: Option<Vec<u8>>,
}

impl Body {
    /// Returns the text for a calendar or contact item. The item model keeps HTML only beside the
    /// text that it derives from it.
    pub(super) fn notes(&self) -> String {
        let text = self.html.as_deref().map(html_to_text).or_else(|| self.text.clone());
        text.unwrap_or_default().trim_end().to_owned()
    }
}

fn html(properties: &Properties) -> Option<String> {
    let html = match properties.get(tags::HTML)? {
        Value::Text(html) => html.clone(),
        Value::Binary(bytes) => {
            let stated = properties.integer(tags::INTERNET_CODE_PAGE).and_then(rtf::code_page);
            let likely = || if str::from_utf8(bytes).is_ok() { UTF_8 } else { WINDOWS_1252 };
            stated.unwrap_or_else(likely).decode(bytes).0.trim_end_matches('\0').to_owned()
        }
        _ => return None,
    };
    Some(html).filter(|html| !html.trim().is_empty())
}

impl Converter<'_> {
    pub(super) fn body(&mut self, properties: &Properties) -> Body {
        let text = properties.texts(ItemField::Body).next().map(str::to_owned);
        let mut body = Body { text, html: html(properties), rtf: None };
        let Some(compressed) = properties.binary(tags::RTF).filter(|_| body.html.is_none()) else {
            return body;
        };
        let Some(document) = compressed_rtf::decompress(compressed) else {
            self.losses.extend(body.text.is_none().then_some(Loss::RtfBody));
            return body;
        };
        let extracted = rtf::extract_body(&document);
        if extracted.is_html {
            body.html = Some(extracted.text);
        } else if body.text.is_none() {
            body.text = Some(extracted.text);
            body.rtf = Some(document);
        }
        body
    }
}
