//! The options with which a client asks for items, and the bodies that result from them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::wbxml::{
    Content, Element,
    tags::{air_sync, base},
};

const MAX_PREFERENCES: usize = 4;
const MAX_PREVIEW_CHARS: usize = 255;

/// The values of `airsyncbase:Type`, except RTF, which the server never sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum BodyType {
    Text = 1,
    Html = 2,
    Mime = 4,
}

impl BodyType {
    /// Reads the `Type` child of a body or a preference.
    pub(crate) fn of(element: &Element) -> Option<Self> {
        let number: u8 = element.parse(base::Type)?;
        [Self::Text, Self::Html, Self::Mime].into_iter().find(|one| *one as u8 == number)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BodyPreference {
    pub(crate) kind: BodyType,
    /// The maximum number of bytes.
    pub(crate) truncation: Option<usize>,
    /// A body that exceeds `truncation` is omitted instead of cut.
    pub(crate) all_or_none: bool,
    /// The number of characters of the preview.
    pub(crate) preview: Option<usize>,
}

impl BodyPreference {
    /// Returns the preference for a complete body.
    pub(crate) fn whole(kind: BodyType) -> Self {
        Self { kind, truncation: None, all_or_none: false, preview: None }
    }

    fn parse(element: &Element) -> Option<Self> {
        Some(Self {
            kind: BodyType::of(element)?,
            truncation: element.parse(base::TruncationSize),
            all_or_none: element.flag_of(base::AllOrNone).unwrap_or(false),
            preview: element
                .parse::<usize>(base::Preview)
                .map(|chars| chars.min(MAX_PREVIEW_CHARS)),
        })
    }

    /// Returns a `Body` element for data of this type, without a preview. UTF-8 is cut only between
    /// characters.
    pub(crate) fn body(&self, data: &[u8]) -> Element {
        let limit = self.truncation.unwrap_or(usize::MAX);
        let is_truncated = data.len() > limit;
        let limit = if is_truncated && self.all_or_none { 0 } else { limit.min(data.len()) };
        let content = match std::str::from_utf8(data) {
            Ok(text) => Content::Text(text[..text.floor_char_boundary(limit)].to_owned()),
            Err(_) => Content::Raw(Bytes::copy_from_slice(&data[..limit])),
        };
        let fields = [
            base::Type.text(self.kind as u8),
            base::EstimatedDataSize.text(data.len()),
            base::Truncated.flag(is_truncated),
        ];
        base::Body.of(fields).with_all((limit > 0).then_some(Element { tag: base::Data, content }))
    }
}

/// The `Options` element of Sync, ItemOperations and Search.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Options {
    /// `FilterType`, which limits the age of items.
    pub(crate) filter: u8,
    /// Whether the client's version of an item replaces the server's in a conflict.
    pub(crate) client_wins: bool,
    /// `MIMESupport`: 0 never, 1 for S/MIME messages, 2 for all messages.
    pub(crate) mime_support: u8,
    /// `MIMETruncation`, from 0 (no content) to 8 (all).
    pub(crate) mime_truncation: Option<u8>,
    pub(crate) bodies: Vec<BodyPreference>,
    pub(crate) body_parts: Vec<BodyPreference>,
}

impl Options {
    pub(crate) fn parse(options: &Element) -> Self {
        let preferences = |tag| {
            options.all(tag).filter_map(BodyPreference::parse).take(MAX_PREFERENCES).collect()
        };
        Self {
            filter: options.parse(air_sync::FilterType).unwrap_or(0),
            client_wins: options.parse(air_sync::Conflict) == Some(0),
            mime_support: options.parse(air_sync::MIMESupport).unwrap_or(0),
            mime_truncation: options.parse(air_sync::MIMETruncation),
            bodies: preferences(base::BodyPreference),
            body_parts: preferences(base::BodyPartPreference),
        }
    }

    pub(crate) fn preference(&self, kind: BodyType) -> Option<BodyPreference> {
        self.bodies.iter().copied().find(|one| one.kind == kind)
    }

    /// Returns the `Body` for the notes of an event, a task or a contact. It is their formatted form if
    /// the client accepts all of it, because truncated HTML could not be completed after an edit.
    pub(crate) fn notes(&self, plain: &str, html: impl FnOnce() -> Option<String>) -> Element {
        let preference = self.preference(BodyType::Html);
        let formatted = preference.and_then(|preference| Some(preference.body(html()?.as_bytes())));
        formatted
            .filter(|body| body.flag_of(base::Truncated) == Some(false))
            .unwrap_or_else(|| self.text_preference().body(plain.as_bytes()))
    }

    /// Returns the preference for notes in plain text. The size limit of another type applies if the
    /// client has named only that.
    pub(crate) fn text_preference(&self) -> BodyPreference {
        let given = self.preference(BodyType::Text).or_else(|| self.bodies.first().copied());
        BodyPreference {
            kind: BodyType::Text,
            ..given.unwrap_or(BodyPreference::whole(BodyType::Text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_cut_between_characters_or_omitted() {
        let cut = BodyPreference { truncation: Some(2), ..BodyPreference::whole(BodyType::Text) };
        let seen = |preference: BodyPreference, text: &str| {
            let body = preference.body(text.as_bytes());
            (body.text_of(base::Data).map(str::to_owned), body.flag_of(base::Truncated))
        };
        assert_eq!(seen(cut, "aüb"), (Some("a".into()), Some(true)));
        assert_eq!(seen(cut, "ü"), (Some("ü".into()), Some(false)));
        assert_eq!(seen(BodyPreference { all_or_none: true, ..cut }, "abc"), (None, Some(true)));
    }
}
