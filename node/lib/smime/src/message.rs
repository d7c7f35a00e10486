//! Recognises the two formats of a signed message (RFC 8551 §3.5).

use std::borrow::Cow;

use posthouse_mime::{BodyPart, Field, Header, MessageStructure};

use crate::signed_data::SignedData;

/// A message whose entire body is signed. A signed part inside other content does not count.
pub struct SignedMessage<'a> {
    header: &'a [u8],
    pub(crate) structure: &'a MessageStructure,
    /// The encoded `ContentInfo`.
    pub(crate) signature: Cow<'a, [u8]>,
    /// The MIME entity that is signed, or `None` if the message is malformed.
    pub(crate) content: Option<Cow<'a, [u8]>>,
}

impl<'a> SignedMessage<'a> {
    /// Returns `None` if the message has no S/MIME signature at its top level. `structure` must
    /// belong to `message`.
    pub fn detect(message: &'a [u8], structure: &'a MessageStructure) -> Option<Self> {
        let root = &structure.root;
        let header = message.get(..root.body as usize)?;
        if is_clear_signed(root) {
            // A third part would be displayed although the signature does not cover it.
            let [signed, signature] = root.children.as_slice() else {
                return Some(Self { header, structure, signature: Cow::default(), content: None });
            };
            let signature = signature.content(message);
            let content = message.get(signed.header as usize..signed.end as usize);
            return Some(Self {
                header,
                structure,
                signature,
                content: content.map(Cow::Borrowed),
            });
        }
        // Some clients omit `smime-type`, and some gateways replace the media type (§3.10).
        let is_declared =
            root.param("smime-type").is_some_and(|kind| kind.eq_ignore_ascii_case("signed-data"));
        let is_named = root.file_name().is_some_and(|name| name.eq_ignore_ascii_case("smime.p7m"));
        if root.kind != "application" || !(is_declared || is_named) {
            return None;
        }
        let signature = root.content(message);
        let content = SignedData::parse(&signature).and_then(|data| data.content()).ok();
        let content: Option<Cow<'a, [u8]>> = content.map(Cow::Owned);
        (is_declared || content.is_some()).then_some(Self { header, structure, signature, content })
    }

    /// Returns the message with the signed content as its body and without the signature, whether
    /// or not the signature is valid. Returns `None` if the message is malformed.
    pub fn without_signature(&self) -> Option<Vec<u8>> {
        let content = self.content.as_deref()?;
        let (outer, inner) = (Header::from_bytes(self.header), Header::parse(content));
        let outer_fields = outer.fields().filter(|field| !is_content_field(field));
        let mut message = Vec::with_capacity(self.header.len() + content.len());
        for field in outer_fields.chain(inner.fields().filter(is_content_field)) {
            message.extend_from_slice(field.raw);
        }
        message.extend_from_slice(b"\r\n");
        message.extend_from_slice(content.get(inner.bytes().len()..)?);
        Some(message)
    }
}

/// Returns an opaque-signed message without its signature, or `None` for any other message, whose
/// text can be read as it is.
pub fn open_opaque(message: &[u8], structure: &MessageStructure) -> Option<Vec<u8>> {
    if structure.root.kind != "application" {
        return None;
    }
    SignedMessage::detect(message, structure)?.without_signature()
}

fn is_clear_signed(root: &BodyPart) -> bool {
    let is_signature = |kind: &str| kind.to_ascii_lowercase().ends_with("pkcs7-signature");
    root.kind == "multipart"
        && root.subtype == "signed"
        && (root.param("protocol").is_some_and(|protocol| is_signature(&protocol))
            || root.children.get(1).is_some_and(|part| is_signature(&part.subtype)))
}

fn is_content_field(field: &Field<'_>) -> bool {
    field.name.to_ascii_lowercase().starts_with("content-")
}
