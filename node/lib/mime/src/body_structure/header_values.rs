//! Extracts the description of a part, and the envelope of a message, from header fields.

use std::borrow::Cow;

use crate::{
    BodyPart, Date, MailAddress, MailEnvelope, MessageStructure,
    charset::HeaderDecoder,
    fields::{Field, Fields, unfold},
    media_type, params, parse_addresses,
};

/// Maximum number of bytes of header text that are kept per message. Further text is dropped.
const MAX_TEXT: usize = 1 << 20;
/// Maximum number of bytes that are kept of one field value.
const MAX_VALUE: usize = 64 << 10;

/// The number of bytes of header text that may still be kept for a message.
pub(super) struct TextBudget(usize);

impl Default for TextBudget {
    fn default() -> Self {
        Self(MAX_TEXT)
    }
}

impl TextBudget {
    fn charge(&mut self, bytes: usize) -> bool {
        let left = self.0.checked_sub(bytes);
        self.0 = left.unwrap_or(0);
        left.is_some()
    }
}

/// Returns the boundary if these header lines declare a multipart.
pub(crate) fn declared_boundary(header: &[u8]) -> Option<String> {
    let mut part = BodyPart::default();
    HeaderValues::new(header, &[], &mut TextBudget::default()).fill_part(&mut part);
    let boundary = part.param("boundary").filter(|boundary| !boundary.is_empty())?;
    (part.kind == "multipart").then(|| boundary.trim_ascii_end().to_owned())
}

/// Reads the values of one header.
pub(super) struct HeaderValues<'a> {
    header: &'a [u8],
    charset: HeaderDecoder<'a>,
    budget: &'a mut TextBudget,
    /// Whether the media type, the disposition and the transfer encoding were read without being
    /// truncated by a limit.
    is_complete: bool,
}

impl<'a> HeaderValues<'a> {
    /// `outer` is the top-level header, whose charset is used if this header declares none.
    pub(super) fn new(header: &'a [u8], outer: &'a [u8], budget: &'a mut TextBudget) -> Self {
        Self {
            header,
            charset: HeaderDecoder::with_fallback(header, outer),
            budget,
            is_complete: true,
        }
    }

    /// Fills in the part from the Content fields. Returns false if a limit cut short the type, the
    /// disposition or the transfer encoding.
    pub(super) fn fill_part(mut self, part: &mut BodyPart) -> bool {
        let mut is_typed = false;
        for field in Fields::new(self.header).filter(is_content_field) {
            if field.is("Content-Type") {
                self.content_type(part, &field, &mut is_typed);
            } else {
                self.content_field(part, &field);
            }
        }
        if part.kind.is_empty() {
            // The type is a single unrecognised word, so the part is treated as text unless it has
            // a file name.
            let is_file = part.file_name().is_some();
            (part.kind, part.subtype) = media_type::default_type(is_file);
        }
        self.is_complete
    }

    /// Applies a Content-Type field. If there are several, the first one applies, unless only a
    /// later one declares a multipart boundary.
    fn content_type(&mut self, part: &mut BodyPart, field: &Field<'_>, is_typed: &mut bool) {
        let (media, params) = self.params(field);
        let has_parts =
            |kind: &str, list| kind == "multipart" && params::find(list, "boundary").is_some();
        let Some((kind, subtype)) = media_type::media_type(&media, &params) else { return };
        if *is_typed && (has_parts(&part.kind, &part.params) || !has_parts(&kind, &params)) {
            return;
        }
        *is_typed = true;
        (part.kind, part.subtype, part.params) = (kind, subtype, params);
    }

    fn content_field(&mut self, part: &mut BodyPart, field: &Field<'_>) {
        match field.name.to_ascii_lowercase().as_str() {
            "content-disposition" => {
                let (kind, params) = self.params(field);
                let kind =
                    if kind.is_empty() && !params.is_empty() { "attachment".into() } else { kind };
                part.disposition = (!kind.is_empty()).then_some((kind, params));
            }
            "content-transfer-encoding" => {
                self.is_complete &= field.value.len() <= MAX_VALUE;
                part.encoding = media_type::transfer_encoding(&self.value(field));
            }
            "content-id" => part.id = self.text(field),
            "content-description" => part.description = self.text(field),
            "content-md5" => part.md5 = self.text(field),
            "content-location" => part.location = self.text(field),
            "content-language" => {
                let text = self.text(field).unwrap_or_default();
                let tags = text.split(',').map(|tag| tag.trim().to_owned());
                part.language = tags.filter(|tag| !tag.is_empty()).collect();
            }
            _ => {}
        }
    }

    fn params(&mut self, field: &Field<'_>) -> (String, params::Params) {
        let value = self.value(field).into_owned();
        let params::ParsedValue { main, params, is_complete } = params::parse_checked(&value);
        let fits = self.budget.charge(value.len());
        self.is_complete &= is_complete && fits && field.value.len() <= MAX_VALUE;
        if fits { (main, params) } else { (main, Vec::new()) }
    }

    /// Builds the IMAP ENVELOPE.
    pub(super) fn envelope(mut self) -> MailEnvelope {
        let mut envelope = MailEnvelope::default();
        for field in Fields::new(self.header) {
            self.envelope_field(&mut envelope, &field);
        }
        for missing in [&mut envelope.sender, &mut envelope.reply_to] {
            if missing.is_empty() {
                missing.clone_from(&envelope.from);
            }
        }
        envelope
    }

    /// Applies one field to the envelope. Repeated address fields are combined, and for other
    /// fields the first one applies.
    fn envelope_field(&mut self, envelope: &mut MailEnvelope, field: &Field<'_>) {
        // Names are compared in place to avoid allocation, because most fields are not envelope
        // fields.
        let list = match () {
            () if field.is("from") => &mut envelope.from,
            () if field.is("sender") => &mut envelope.sender,
            () if field.is("reply-to") => &mut envelope.reply_to,
            () if field.is("to") => &mut envelope.to,
            () if field.is("cc") => &mut envelope.cc,
            () if field.is("bcc") => &mut envelope.bcc,
            () if field.is("date") && envelope.date.is_none() => {
                envelope.date = self.text(field);
                envelope.sent = envelope.date.as_deref().and_then(Date::parse).map(Date::seconds);
                return;
            }
            () if field.is("subject") && envelope.subject.is_none() => {
                envelope.subject = self.text(field);
                return;
            }
            () if field.is("in-reply-to") && envelope.in_reply_to.is_none() => {
                envelope.in_reply_to = self.text(field);
                return;
            }
            () if field.is("message-id") && envelope.message_id.is_none() => {
                envelope.message_id = self.text(field);
                return;
            }
            () => return,
        };
        let remaining = MessageStructure::MAX_ADDRESSES.saturating_sub(list.len());
        let found = parse_addresses(&self.charset.decode(&unfold(field.value)), remaining);
        list.extend(found.into_iter().take_while(|one| self.budget.charge(length(one))));
    }

    fn text(&mut self, field: &Field<'_>) -> Option<String> {
        let value = self.value(field).into_owned();
        self.budget.charge(value.len()).then_some(value)
    }

    fn value<'f>(&self, field: &Field<'f>) -> Cow<'f, str> {
        match unfold(field.value.get(..MAX_VALUE).unwrap_or(field.value)) {
            Cow::Borrowed(value) => self.charset.decode(value),
            Cow::Owned(value) => Cow::Owned(self.charset.decode(&value).into_owned()),
        }
    }
}

fn is_content_field(field: &Field<'_>) -> bool {
    field.name.get(..8).is_some_and(|start| start.eq_ignore_ascii_case("content-"))
}

fn length(address: &MailAddress) -> usize {
    let length = |part: &Option<String>| part.as_ref().map_or(0, String::len);
    8 + length(&address.name) + length(&address.mailbox) + length(&address.host)
}
