//! Splices a disclaimer into the text parts that form the body of a message. All bytes outside those
//! parts stay as they are, and a message that cannot be changed safely is not changed at all.

use std::fmt::Write;

use memchr::memmem;
use posthouse_mime::{
    BodyPart, Fields, MessageStructure,
    compose::{MimeWriter, TransferEncoding},
    html::{
        to_single_line, to_text,
        tokenizer::{HtmlToken, HtmlTokenizer},
    },
};

use super::{RenderedDisclaimer, SkipReason, body::Body, quote};
use crate::message::{has_long_line, is_composite, quoted_printable};

/// The fields that describe the old bytes of a changed part.
const OUTDATED_FIELDS: [&str; 3] = ["Content-Transfer-Encoding", "Content-MD5", "Content-Length"];
/// The start of an ASCII armour header line (RFC 9580 §6.2.1).
const PGP_ARMOUR: &str = "-----BEGIN PGP ";

/// The decoded content of a part with the disclaimer in it.
struct NewContent {
    bytes: Vec<u8>,
    /// Whether the content is UTF-8 and the part declares something else.
    needs_utf8_label: bool,
}

impl RenderedDisclaimer {
    /// Returns the message with the disclaimer in each alternative of its body. This function is
    /// CPU-intensive and must not run on the async runtime.
    pub(crate) fn add_to(&self, message: &[u8]) -> Result<Vec<u8>, SkipReason> {
        if self.text.is_empty() {
            return Err(SkipReason::Empty);
        }
        let (structure, is_complete) = MessageStructure::parse_checked(message);
        let mut body = Body::default();
        body.visit(&structure.root, true)?;
        if !is_complete || !body.multiparts.iter().all(|part| has_blank_line(message, part)) {
            return Err(SkipReason::Malformed);
        }
        if body.versions.is_empty() {
            return Err(SkipReason::NoText);
        }
        let (mut out, mut copied) = (Vec::with_capacity(message.len() + 4096), 0);
        for version in &body.versions {
            let Some(part) = self.part_to_change(message, version)? else { continue };
            let header = editable_header(message, part)?;
            let content = self.new_content(message, part).ok_or(SkipReason::Charset)?;
            out.extend(message.get(copied..part.header as usize).ok_or(SkipReason::Malformed)?);
            out.extend(write_part(part, header, &content, &body.delimiters));
            copied = part.end as usize;
            // A line break must separate the content from a delimiter or from the end of data.
            if !matches!(message.get(copied), Some(b'\r' | b'\n')) && !out.ends_with(b"\n") {
                out.extend(b"\r\n");
            }
        }
        if out.is_empty() {
            return Err(SkipReason::AlreadyPresent);
        }
        out.extend(message.get(copied..).unwrap_or_default());
        Ok(out)
    }

    /// Returns the part of one version of the body that gets the disclaimer, or `None` if that
    /// version already contains it.
    fn part_to_change<'m>(
        &self,
        message: &[u8],
        version: &[&'m BodyPart],
    ) -> Result<Option<&'m BodyPart>, SkipReason> {
        let is_html = version.iter().any(|part| part.subtype == "html");
        let sources: Vec<_> = version.iter().map(|part| part.text(message)).collect();
        let whole = sources.join("\n");
        let text = if is_html { to_single_line(&whole) } else { whole };
        let is_armoured = match is_html {
            true => text.contains(PGP_ARMOUR),
            false => text.lines().any(|line| line.starts_with(PGP_ARMOUR)),
        };
        if is_armoured {
            return Err(SkipReason::Protected);
        }
        if self.is_in(&text) {
            return Ok(None);
        }
        Ok(version.get(quote::part_with_end_of_text(&sources, is_html)).copied())
    }

    /// Returns the new content of a part, or `None` if its charset does not allow a change.
    fn new_content(&self, message: &[u8], part: &BodyPart) -> Option<NewContent> {
        if part.subtype != "html" {
            return self.insert_into_text(message, part);
        }
        if has_param(part, "charset", "utf-7") {
            return None;
        }
        let content = part.content(message);
        let needs_utf8_label = !extends_ascii(&content);
        let bytes = match needs_utf8_label {
            true => self.insert_into_html(declare_utf8(&part.exact_text(message)?).as_bytes()),
            false => self.insert_into_html(&content),
        };
        Some(NewContent { bytes: bytes?, needs_utf8_label })
    }

    /// Compares only letters and digits, because clients rewrap and indent the text that they quote.
    fn is_in(&self, text: &str) -> bool {
        let essence = |text: &str| text.replace(|c: char| !c.is_alphanumeric(), "");
        let text = essence(text);
        // A client that quotes the HTML version as text may or may not keep the link targets.
        let forms = [
            essence(&self.text),
            essence(&to_text(&self.html)),
            essence(&to_single_line(&self.html)),
        ];
        forms.iter().any(|form| !form.is_empty() && text.contains(form.as_str()))
    }

    /// Inserts the disclaimer as ASCII with character references, so that the charset in the MIME
    /// header and in a `meta` element both stay valid.
    fn insert_into_html(&self, content: &[u8]) -> Option<Vec<u8>> {
        if !extends_ascii(content) {
            return None;
        }
        let offset = match std::str::from_utf8(content) {
            Ok(html) => quote::insertion_point_in_html(html),
            Err(_) => quote::insertion_point_in_html(&mask_non_ascii(content)),
        };
        let (before, after) = content.split_at_checked(offset)?;
        let mut block = String::from("<div style=\"margin:1em 0\">");
        for character in self.html.chars() {
            let _ = match character.is_ascii() {
                true => write!(block, "{character}"),
                false => write!(block, "&#{};", u32::from(character)),
            };
        }
        block.push_str("</div>");
        Some([before, block.as_bytes(), after].concat())
    }

    fn insert_into_text(&self, message: &[u8], part: &BodyPart) -> Option<NewContent> {
        let text = part.exact_text(message)?;
        let (own, quoted) = text.split_at_checked(quote::insertion_point_in_text(&text))?;
        let mut new = own.to_owned();
        while !(new.is_empty() || new.ends_with("\n\r\n") || new.ends_with("\n\n")) {
            new.push_str("\r\n");
        }
        let is_flowed = has_param(part, "format", "flowed");
        for line in self.text.lines() {
            // In flowed text, a trailing space would join lines, and some lines need space-stuffing
            // (RFC 3676 §4.4).
            let needs_stuffing = line.starts_with([' ', '>']) || line.starts_with("From ");
            new.extend([
                if is_flowed && needs_stuffing { " " } else { "" },
                line.trim_end(),
                "\r\n",
            ]);
        }
        new.extend([if quoted.is_empty() { "" } else { "\r\n" }, quoted]);
        let is_same_in_old_charset = new.is_ascii() && *part.content(message) == *text.as_bytes();
        let needs_utf8_label = !is_same_in_old_charset && !has_param(part, "charset", "utf-8");
        Some(NewContent { bytes: new.into_bytes(), needs_utf8_label })
    }
}

/// Returns false for UTF-16 and ISO 2022, in which ASCII bytes can be parts of other characters.
fn extends_ascii(content: &[u8]) -> bool {
    memchr::memchr2(0, 0x1b, content).is_none()
}

/// Returns text with the same offsets. A no-break space, as in the French `De :`, stays a space.
fn mask_non_ascii(content: &[u8]) -> String {
    let mask = |byte: &u8| match byte {
        0xa0 => ' ',
        0x80.. => '?',
        _ => char::from(*byte),
    };
    content.iter().map(mask).collect()
}

/// Replaces the `meta` elements that declare a charset, for a document that is converted to UTF-8.
pub(super) fn declare_utf8(html: &str) -> String {
    let lower = html.to_ascii_lowercase();
    let mut tokens = HtmlTokenizer::new(html, &lower);
    let mut out = String::with_capacity(html.len());
    let mut start = 0;
    while let Some(token) = tokens.next() {
        let source = start..tokens.position();
        // The range includes what the tokenizer has skipped before the tag.
        match lower[source.clone()].rfind("<meta").map(|offset| start + offset) {
            Some(tag)
                if matches!(token, HtmlToken::Start("meta", _))
                    && lower[tag..source.end].contains("charset") =>
            {
                out.extend([&html[start..tag], "<meta charset=\"utf-8\">"]);
            }
            _ => out.push_str(&html[source]),
        }
        start = tokens.position();
    }
    out + &html[start..]
}

fn has_param(part: &BodyPart, name: &str, value: &str) -> bool {
    part.param(name).is_some_and(|found| found.eq_ignore_ascii_case(value))
}

/// Returns whether a blank line ends the header of a multipart. Without one, a field that is added
/// to the first part can be read as a field of the multipart, which hides that part.
fn has_blank_line(message: &[u8], multipart: &BodyPart) -> bool {
    let header = message.get(..multipart.body as usize).unwrap_or_default();
    header.ends_with(b"\n\r\n") || header.ends_with(b"\n\n")
}

/// Returns the header of a text part, if the parser has read the part without any repair.
fn editable_header<'m>(message: &'m [u8], part: &BodyPart) -> Result<&'m [u8], SkipReason> {
    let header = message.get(part.header as usize..part.body as usize).unwrap_or_default();
    let is_terminated = header == b"\r\n" || header.ends_with(b"\r\n\r\n");
    let is_known_encoding =
        ["7bit", "8bit", "binary", "quoted-printable", "base64"].contains(&part.encoding.as_str());
    // The parser reports a multipart without parts as plain text.
    let is_editable = is_terminated
        && is_known_encoding
        && !is_composite(header)
        && Fields::new(header).lines().all(|line| line.is_ok());
    if is_editable { Ok(header) } else { Err(SkipReason::Malformed) }
}

/// Writes a part with its new content. The transfer encoding changes only if it no longer fits.
fn write_part(
    part: &BodyPart,
    header: &[u8],
    content: &NewContent,
    delimiters: &[String],
) -> Vec<u8> {
    let bytes = content.bytes.as_slice();
    let new_fields = || new_fields(part, header, content);
    let written = match part.encoding.as_str() {
        "base64" => new_fields().body(TransferEncoding::Base64, bytes),
        // 8-bit data is never introduced, because the envelope may already declare a 7-bit body.
        "7bit" | "8bit"
            if bytes.is_ascii() && !content.needs_utf8_label && !has_long_line(bytes) =>
        {
            new_fields().body(TransferEncoding::SevenBit, bytes)
        }
        _ => new_fields()
            .field("Content-Transfer-Encoding", "quoted-printable")
            .verbatim_body(&quoted_printable(bytes)),
    };
    // A line that looks like a delimiter would end the part. Base64 cannot produce one.
    let has_delimiter =
        delimiters.iter().any(|one| memmem::find(&written, one.as_bytes()).is_some());
    let written =
        if has_delimiter { new_fields().body(TransferEncoding::Base64, bytes) } else { written };
    let kept = Fields::new(header).filter(|field| {
        !(OUTDATED_FIELDS.iter().any(|name| field.is(name))
            || content.needs_utf8_label && field.is("Content-Type"))
    });
    kept.flat_map(|field| field.raw).copied().chain(written).collect()
}

/// Returns the fields that a changed part needs in addition to its transfer encoding.
fn new_fields(part: &BodyPart, header: &[u8], content: &NewContent) -> MimeWriter {
    let mut writer = MimeWriter::new();
    if part.header == 0 && !Fields::new(header).any(|field| field.is("MIME-Version")) {
        writer = writer.field("MIME-Version", "1.0");
    }
    if !content.needs_utf8_label {
        return writer;
    }
    let mut parameters = vec![("charset", "utf-8")];
    let flowed = [("format", "flowed"), ("delsp", "yes")];
    parameters.extend(flowed.into_iter().filter(|(name, value)| has_param(part, name, value)));
    writer.parameter_field("Content-Type", &format!("text/{}", part.subtype), &parameters)
}
