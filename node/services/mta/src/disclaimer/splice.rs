//! Splices a disclaimer into the text parts that form the body of a message. All bytes outside those
//! parts stay as they are, and a message that cannot be changed safely is not changed at all.

use std::fmt::Write;

use memchr::memmem;
use posthouse_mime::{
    BodyPart, Fields, Header, MessageStructure,
    compose::{MimeWriter, TransferEncoding},
    html::{to_single_line, to_text},
};

use super::{RenderedDisclaimer, SkipReason, quote};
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
        check_header(&Header::parse(message))?;
        body.visit(&structure.root, true)?;
        if !is_complete || !body.multiparts.iter().all(|part| has_blank_line(message, part)) {
            return Err(SkipReason::Malformed);
        }
        if body.parts.is_empty() {
            return Err(SkipReason::NoText);
        }
        let (mut out, mut copied) = (Vec::with_capacity(message.len() + 4096), 0);
        for part in body.parts {
            let header = editable_header(message, part)?;
            let Some(content) = self.new_content(message, part)? else { continue };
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

    /// Returns the new content of a part, or `None` if the part already contains the disclaimer.
    fn new_content(
        &self,
        message: &[u8],
        part: &BodyPart,
    ) -> Result<Option<NewContent>, SkipReason> {
        let is_html = part.subtype == "html";
        let text = if is_html { to_single_line(&part.text(message)) } else { part.text(message) };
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
        let content = match is_html {
            _ if has_param(part, "charset", "utf-7") => None,
            true => self.insert_into_html(&part.content(message)),
            false => self.insert_into_text(message, part),
        };
        content.map(Some).ok_or(SkipReason::Charset)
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
    fn insert_into_html(&self, content: &[u8]) -> Option<NewContent> {
        // These bytes indicate UTF-16 or ISO 2022, in which inserted ASCII would be misread.
        if memchr::memchr2(0, 0x1b, content).is_some() {
            return None;
        }
        let masked =
            content.iter().map(|byte| if byte.is_ascii() { char::from(*byte) } else { '?' });
        let offset = quote::insertion_point_in_html(&masked.collect::<String>());
        let (before, after) = content.split_at_checked(offset)?;
        let mut block = String::from("<div style=\"margin:1em 0\">");
        for character in self.html.chars() {
            let _ = match character.is_ascii() {
                true => write!(block, "{character}"),
                false => write!(block, "&#{};", u32::from(character)),
            };
        }
        block.push_str("</div>");
        let bytes = [before, block.as_bytes(), after].concat();
        Some(NewContent { bytes, needs_utf8_label: false })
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

fn check_header(header: &Header<'_>) -> Result<(), SkipReason> {
    let has = |name| header.all(name).next().is_some();
    if has("Resent-From") {
        return Err(SkipReason::Resent);
    }
    if has("DKIM-Signature") { Err(SkipReason::Protected) } else { Ok(()) }
}

fn has_param(part: &BodyPart, name: &str, value: &str) -> bool {
    part.param(name).is_some_and(|found| found.eq_ignore_ascii_case(value))
}

/// The parts that a client displays as the text of a message.
#[derive(Default)]
struct Body<'m> {
    parts: Vec<&'m BodyPart>,
    /// The multiparts that enclose these parts.
    multiparts: Vec<&'m BodyPart>,
    /// The delimiters of the message's multiparts.
    delimiters: Vec<String>,
}

impl<'m> Body<'m> {
    /// Visits a part and its children, but never an attached message. `may_be_body` is false for a
    /// part whose position makes it an attachment.
    fn visit(&mut self, part: &'m BodyPart, may_be_body: bool) -> Result<(), SkipReason> {
        let is_attached = part
            .disposition
            .as_ref()
            .is_some_and(|(kind, _)| kind.eq_ignore_ascii_case("attachment"));
        let is_body = may_be_body && !is_attached && part.file_name().is_none();
        match (part.kind.as_str(), part.subtype.as_str()) {
            ("multipart", "signed" | "encrypted") if may_be_body => Err(SkipReason::Protected),
            // S/MIME declares the whole message as an attachment named smime.p7m.
            ("application", "pkcs7-mime" | "x-pkcs7-mime") if may_be_body => {
                Err(SkipReason::Protected)
            }
            ("multipart", "report") if may_be_body => Err(SkipReason::Report),
            ("application", "ms-tnef" | "vnd.ms-tnef") => Err(SkipReason::Tnef),
            ("text", "calendar") if part.param("method").is_some() && !is_attached => {
                Err(SkipReason::Meeting)
            }
            ("multipart", _) => self.visit_children(part, is_body),
            ("text", "plain" | "html") if is_body => {
                self.parts.push(part);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn visit_children(&mut self, part: &'m BodyPart, is_body: bool) -> Result<(), SkipReason> {
        let boundary = part.param("boundary").unwrap_or_default();
        self.delimiters.push(format!("\n--{}", boundary.trim_end()));
        let (found_before, start) = (self.parts.len(), part.param("start"));
        for (index, child) in part.children.iter().enumerate() {
            let may_be_body = match part.subtype.as_str() {
                "alternative" => true,
                // RFC 2387 §3.2 defines the root part.
                "related" if start.is_some() => child.id == start,
                "related" => index == 0,
                _ => self.parts.len() == found_before,
            };
            self.visit(child, is_body && may_be_body)?;
        }
        if self.parts.len() > found_before {
            self.multiparts.push(part);
        }
        Ok(())
    }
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
    writer.parameter_field("Content-Type", "text/plain", &parameters)
}
