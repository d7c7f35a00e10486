//! Composes a MIME message from the Email properties that a client submits (RFC 8621 §4.6).

use std::collections::{BTreeMap, BTreeSet};

use axum::body::Bytes;
use posthouse_mime::{
    MessageStructure,
    compose::{MimeWriter, TransferEncoding, single_line},
    format_date,
};
use serde_json::Value;

use super::{
    header_writer::{self, MAX_LINE_LEN},
    headers::HeaderProperty,
};
use crate::codec::{Object, SetError};

/// The maximum nesting depth of parts.
const MAX_DEPTH: usize = 16;
/// The metadata and body properties. All other properties are header fields.
const NON_HEADER_PROPERTIES: [&str; 8] = [
    "mailboxIds",
    "keywords",
    "receivedAt",
    "bodyStructure",
    "bodyValues",
    "textBody",
    "htmlBody",
    "attachments",
];

/// A validated message that needs only the content of its blobs to be written.
pub(crate) struct Draft {
    header: HeaderFields,
    root: DraftPart,
}

/// Inputs for the Date and Message-ID fields and the MIME boundaries that the server generates.
pub(crate) struct HeaderDefaults {
    pub(crate) seconds: u64,
    pub(crate) random: u128,
    /// The domain of the generated Message-ID.
    pub(crate) domain: String,
}

#[derive(Default)]
struct HeaderFields {
    text: String,
    /// The names of the fields, in lower case.
    names: BTreeSet<String>,
}

struct DraftPart {
    kind: String,
    charset: Option<String>,
    name: Option<String>,
    disposition: Option<String>,
    cid: Option<String>,
    fields: HeaderFields,
    content: PartContent,
}

enum PartContent {
    Text(String),
    Blob(String),
    Parts(Vec<DraftPart>),
}

impl HeaderFields {
    fn add(
        &mut self,
        header_property: HeaderProperty<'_>,
        value: &Value,
    ) -> Result<(), &'static str> {
        if !self.names.insert(header_property.field.to_ascii_lowercase()) {
            return Err("the header field is specified twice");
        }
        self.text += &header_writer::format_fields(header_property, value)
            .ok_or("the value is not valid in a header field")?;
        Ok(())
    }
}

/// Parses the body parts of one message.
struct PartParser<'a> {
    values: &'a Value,
    parts: usize,
    /// The number of text bytes that may still be used. The limit is needed because many parts can
    /// refer to the same body value.
    remaining_text: usize,
}

impl Draft {
    /// Parses and validates an Email object. `max` is the maximum message size in bytes.
    pub(crate) fn parse(email: &Object, max: usize) -> Result<Self, SetError> {
        let given = |name: &str| email.get(name).filter(|value| !value.is_null());
        let mut header = HeaderFields::default();
        for (name, value) in email.iter().filter(|(name, value)| {
            !NON_HEADER_PROPERTIES.contains(&name.as_str()) && !value.is_null()
        }) {
            let header_property =
                HeaderProperty::from_email_property(name).filter(|header_property| {
                    !header_property.field.to_ascii_lowercase().starts_with("content-")
                });
            let header_property = header_property
                .ok_or_else(|| SetError::invalid_property(name, "the property cannot be set"))?;
            header
                .add(header_property, value)
                .map_err(|reason| SetError::invalid_property(name, reason))?;
        }
        let mut parser = PartParser {
            values: given("bodyValues").unwrap_or(&Value::Null),
            parts: 0,
            remaining_text: max,
        };
        let root = match given("bodyStructure") {
            Some(_)
                if ["textBody", "htmlBody", "attachments"]
                    .iter()
                    .any(|name| given(name).is_some()) =>
            {
                return Err(SetError::invalid_property(
                    "bodyStructure",
                    "bodyStructure cannot be combined with textBody, htmlBody or attachments",
                ));
            }
            Some(part) => parser.parse_part(part, "bodyStructure", "text/plain", 0)?,
            None => parser.parse_body_lists(email)?,
        };
        if let Some(duplicate) = root.fields.names.intersection(&header.names).next() {
            return Err(SetError::invalid_property(
                "bodyStructure",
                format!("{duplicate} is specified twice"),
            ));
        }
        Ok(Self { header, root })
    }

    /// Returns the blob ids of the parts, once for each use.
    pub(crate) fn blob_ids(&self) -> Vec<String> {
        let (mut all, mut stack) = (Vec::new(), vec![&self.root]);
        while let Some(part) = stack.pop() {
            match &part.content {
                PartContent::Blob(id) => all.push(id.clone()),
                PartContent::Parts(parts) => stack.extend(parts),
                PartContent::Text(_) => {}
            }
        }
        all
    }

    pub(crate) fn write(
        &self,
        blobs: &BTreeMap<String, Bytes>,
        defaults: &HeaderDefaults,
    ) -> Vec<u8> {
        let mut writer = MimeWriter::new().formatted_fields(&self.header.text);
        for (name, value) in [
            ("Date", format_date(defaults.seconds)),
            ("Message-ID", format!("<{:032x}@{}>", defaults.random, defaults.domain)),
            ("MIME-Version", "1.0".to_owned()),
        ] {
            if [&self.header, &self.root.fields]
                .iter()
                .all(|fields| !fields.names.contains(&name.to_ascii_lowercase()))
            {
                writer = writer.field(name, &value);
            }
        }
        self.root.write(writer, blobs, &format!("=_{:016x}", defaults.random as u64), 0)
    }
}

impl PartParser<'_> {
    /// Builds the conventional structure from `textBody`, `htmlBody` and `attachments`: plain text,
    /// an HTML alternative with its inline images, and the attachments.
    fn parse_body_lists(&mut self, email: &Object) -> Result<DraftPart, SetError> {
        let mut list =
            |name: &str, default_type: &str| match email.get(name).unwrap_or(&Value::Null) {
                Value::Null => Ok(Vec::new()),
                Value::Array(all) => all
                    .iter()
                    .map(|part| self.parse_part(part, name, default_type, MAX_DEPTH))
                    .collect(),
                _ => Err(SetError::invalid_property(name, "the value must be an array")),
            };
        let (text, html) = (list("textBody", "text/plain")?, list("htmlBody", "text/html")?);
        let mut files = list("attachments", "application/octet-stream")?;
        for (name, parts, kind) in
            [("textBody", &text, "text/plain"), ("htmlBody", &html, "text/html")]
        {
            if parts.len() > 1 || parts.iter().any(|part| part.kind != kind) {
                return Err(SetError::invalid_property(
                    name,
                    format!("the value must be a single part of type {kind}"),
                ));
            }
        }
        let is_inline =
            |file: &mut DraftPart| match (&file.cid, html.first().map(|html| &html.content)) {
                (Some(cid), Some(PartContent::Text(html)))
                    if html.contains(&format!("cid:{cid}")) =>
                {
                    true
                }
                (Some(_), Some(_)) => file.disposition.as_deref() == Some("inline"),
                _ => false,
            };
        let mut images: Vec<_> = files.extract_if(.., is_inline).collect();
        for (parts, disposition) in [(&mut images, "inline"), (&mut files, "attachment")] {
            for part in parts {
                part.disposition.get_or_insert_with(|| disposition.to_owned());
            }
        }
        let html = DraftPart::multipart("related", html.into_iter().chain(images));
        let text = DraftPart::multipart("alternative", text.into_iter().chain(html));
        let text = text.unwrap_or_else(|| {
            DraftPart::new("text/plain".into(), PartContent::Text(String::new()))
        });
        Ok(match files.is_empty() {
            true => text,
            false => DraftPart::new(
                "multipart/mixed".into(),
                PartContent::Parts([text].into_iter().chain(files).collect()),
            ),
        })
    }

    fn parse_part(
        &mut self,
        part: &Value,
        property: &str,
        default_type: &str,
        depth: usize,
    ) -> Result<DraftPart, SetError> {
        let invalid = |reason: &str| SetError::invalid_property(property, reason);
        let part = part.as_object().ok_or_else(|| invalid("a part must be an object"))?;
        self.parts += 1;
        if self.parts >= MessageStructure::MAX_PARTS / 2 {
            return Err(SetError::new("tooLarge", "too many parts"));
        }
        let text =
            |name: &str, is_valid: fn(&str) -> bool| match part.get(name).unwrap_or(&Value::Null) {
                Value::Null => Ok(None),
                Value::String(text) if is_valid(text) => Ok(Some(text.clone())),
                _ => Err(invalid(&format!("{name} has an invalid value"))),
            };
        let is_type =
            |text: &str| text.split_once('/').is_some_and(|(a, b)| is_token(a) && is_token(b));
        let kind = text("type", is_type)?.map(|kind| kind.to_ascii_lowercase());
        let charset = text("charset", is_token)?;
        let children = part.get("subParts").and_then(Value::as_array);
        let has_parts =
            kind.as_ref().map_or(children.is_some(), |kind| kind.starts_with("multipart/"));
        let content = match (text("partId", |_| true)?, text("blobId", |_| true)?, children) {
            (None, None, Some(all)) if has_parts && depth < MAX_DEPTH && !all.is_empty() => {
                let all =
                    all.iter().map(|one| self.parse_part(one, property, "text/plain", depth + 1));
                PartContent::Parts(all.collect::<Result<_, _>>()?)
            }
            (Some(id), None, None) if !has_parts && charset.is_none() => {
                PartContent::Text(self.body_value(&id)?)
            }
            // A part that the client copied from another email still carries its `partId` from that
            // email, so a `partId` without a body value is ignored and the blob is used.
            (number, Some(id), None)
                if !has_parts
                    && number.as_ref().is_none_or(|number| self.values[number].is_null()) =>
            {
                PartContent::Blob(id)
            }
            _ => {
                return Err(invalid(
                    "a part must have exactly one of partId (without charset), blobId and subParts",
                ));
            }
        };
        let kind = kind
            .unwrap_or_else(|| if has_parts { "multipart/mixed" } else { default_type }.to_owned());
        let mut parsed = DraftPart { charset, ..DraftPart::new(kind, content) };
        parsed.name = text("name", |name| name.len() <= 1000)?.map(|name| single_line(&name));
        parsed.disposition =
            text("disposition", is_token)?.map(|disposition| disposition.to_ascii_lowercase());
        parsed.cid = text("cid", |cid| header_writer::is_bracket_safe(cid) && cid.len() < 900)?;
        for (name, value) in part.iter().filter(|(_, value)| !value.is_null()) {
            parsed
                .add_field(name, value)
                .map_err(|reason| invalid(&format!("{name}: {reason}")))?;
        }
        Ok(parsed)
    }

    fn body_value(&mut self, id: &str) -> Result<String, SetError> {
        let value = &self.values[id];
        let is_complete = value["isTruncated"] != true && value["isEncodingProblem"] != true;
        let text = value["value"].as_str().filter(|_| is_complete);
        let text = text.ok_or_else(|| {
            SetError::invalid_property("bodyValues", format!("{id} is missing or incomplete"))
        })?;
        self.remaining_text = self
            .remaining_text
            .checked_sub(text.len())
            .ok_or_else(|| SetError::new("tooLarge", "the message text is too long"))?;
        Ok(text.to_owned())
    }
}

fn is_token(text: &str) -> bool {
    (1..=127).contains(&text.len())
        && text.bytes().all(|c| c.is_ascii_alphanumeric() || b"!#$&^_.+-".contains(&c))
}

impl DraftPart {
    fn new(kind: String, content: PartContent) -> Self {
        Self {
            kind,
            charset: None,
            name: None,
            disposition: None,
            cid: None,
            fields: HeaderFields::default(),
            content,
        }
    }

    /// Wraps several parts in a multipart. A single part is returned unchanged.
    fn multipart(subtype: &str, parts: impl Iterator<Item = Self>) -> Option<Self> {
        let mut parts: Vec<_> = parts.collect();
        match parts.len() {
            0 | 1 => parts.pop(),
            _ => Some(Self::new(format!("multipart/{subtype}"), PartContent::Parts(parts))),
        }
    }

    fn add_field(&mut self, property: &str, value: &Value) -> Result<(), &'static str> {
        let raw =
            |field| HeaderProperty { field, form: super::headers::HeaderForm::Raw, all: false };
        match property {
            "partId" | "blobId" | "subParts" | "size" | "type" | "charset" | "name"
            | "disposition" => Ok(()),
            "cid" => {
                let id = format!(" <{}>", self.cid.as_deref().unwrap_or_default());
                self.fields.add(raw("Content-ID"), &id.into())
            }
            "language" => {
                let tags = value.as_array().ok_or("the value must be an array")?.iter();
                let tags: Option<Vec<_>> =
                    tags.map(|tag| tag.as_str().filter(|tag| is_token(tag))).collect();
                let tags =
                    format!(" {}", tags.ok_or("the value is not a valid language tag")?.join(", "));
                self.fields.add(raw("Content-Language"), &tags.into())
            }
            "location" => {
                let uri = value
                    .as_str()
                    .filter(|uri| header_writer::is_bracket_safe(uri))
                    .ok_or("the value is not a valid URI")?;
                self.fields.add(raw("Content-Location"), &format!(" {uri}").into())
            }
            _ => {
                let header_property =
                    HeaderProperty::parse(property).ok_or("the property cannot be set")?;
                match header_property.field.to_ascii_lowercase().as_str() {
                    "content-type" | "content-transfer-encoding" => {
                        Err("the header field is set by the server")
                    }
                    "content-disposition" if self.disposition.is_some() => {
                        Err("the header field is specified twice")
                    }
                    _ => self.fields.add(header_property, value),
                }
            }
        }
    }

    fn write(
        &self,
        writer: MimeWriter,
        blobs: &BTreeMap<String, Bytes>,
        boundary_prefix: &str,
        depth: usize,
    ) -> Vec<u8> {
        let boundary = format!("{boundary_prefix}_{depth:02}");
        let writer = self.write_fields(writer, &boundary);
        match &self.content {
            PartContent::Parts(parts) => {
                let write =
                    |part: &Self| part.write(MimeWriter::new(), blobs, boundary_prefix, depth + 1);
                writer.parts(&boundary, parts.iter().map(write))
            }
            PartContent::Text(text) => {
                let bytes = to_crlf(text.replace('\0', "").as_bytes());
                match bytes.is_ascii() && is_transport_safe(&bytes) {
                    true => writer.body(TransferEncoding::SevenBit, &bytes),
                    false => writer.body(TransferEncoding::QuotedPrintable, &bytes),
                }
            }
            PartContent::Blob(id) => {
                let bytes = blobs.get(id).map_or(&[][..], |bytes| bytes);
                // An attached message is not encoded (RFC 2046 §5.2.1), unless it contains NUL
                // bytes or overlong lines.
                match self.kind.starts_with("message/") && is_transport_safe(bytes) {
                    true => writer.body(TransferEncoding::identity(bytes), &to_crlf(bytes)),
                    false => writer.body(TransferEncoding::Base64, bytes),
                }
            }
        }
    }

    fn write_fields(&self, writer: MimeWriter, boundary: &str) -> MimeWriter {
        let mut parameters = Vec::new();
        match &self.content {
            PartContent::Parts(parts) => {
                parameters.push(("boundary", boundary));
                if let Some(first) = parts.first().filter(|_| self.kind == "multipart/related") {
                    parameters.push(("type", first.kind.as_str()));
                }
            }
            PartContent::Text(_) => parameters.push(("charset", "utf-8")),
            PartContent::Blob(_) => {}
        }
        for (name, value) in [("charset", &self.charset), ("name", &self.name)] {
            parameters.extend(value.as_deref().map(|value| (name, value)));
        }
        let mut writer = writer.parameter_field("Content-Type", &self.kind, &parameters);
        if let Some(disposition) = &self.disposition
            && !self.fields.names.contains("content-disposition")
        {
            let filename = self.name.as_deref().map(|name| ("filename", name));
            writer =
                writer.parameter_field("Content-Disposition", disposition, filename.as_slice());
        }
        writer.formatted_fields(&self.fields.text)
    }
}

fn is_transport_safe(bytes: &[u8]) -> bool {
    !bytes.contains(&0) && bytes.split(|byte| *byte == b'\n').all(|line| line.len() <= MAX_LINE_LEN)
}

/// Converts all line endings to CRLF.
pub(crate) fn to_crlf(bytes: &[u8]) -> Vec<u8> {
    let (mut out, mut last) = (Vec::with_capacity(bytes.len()), 0);
    for &byte in bytes {
        match byte {
            b'\n' if last == b'\r' => {}
            b'\r' | b'\n' => out.extend(b"\r\n"),
            _ => out.push(byte),
        }
        last = byte;
    }
    out
}
