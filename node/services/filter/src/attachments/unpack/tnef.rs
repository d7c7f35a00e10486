//! Converts the body, the files and the embedded items of a TNEF stream into MIME parts.

use posthouse_mime::{
    compose::{MimeWriter, TransferEncoding},
    tnef::{MAX_ITEM_DEPTH, Tnef, TnefAttachment, TnefBody, TnefBodyFormat},
};

use super::{MAX_FILES, PGP_ARMOUR, boundary, essence, file_part, item_header, named_part};

/// The maximum length of the part of a file name that is taken from a subject, in characters.
const MAX_SUBJECT_IN_NAME: usize = 100;

pub(super) struct TnefParts {
    pub(super) parts: Vec<Vec<u8>>,
    /// Whether the parts contain everything that a reader would find in the stream.
    pub(super) is_lossless: bool,
}

/// Converts a stream, unless it is signed or encrypted. `text` is the body text that the message
/// has outside of the stream.
pub(super) fn convert(tnef: &Tnef<'_>, text: &str) -> Option<TnefParts> {
    let mut converter = Converter { files_left: MAX_FILES, is_lossless: true };
    let parts = converter.convert(tnef, text, 0)?;
    Some(TnefParts { parts, is_lossless: converter.is_lossless })
}

/// The state that the stream shares with its embedded items.
struct Converter {
    files_left: usize,
    is_lossless: bool,
}

impl Converter {
    fn convert(&mut self, tnef: &Tnef<'_>, text: &str, depth: usize) -> Option<Vec<Vec<u8>>> {
        let body = tnef.body();
        let is_armoured = body.as_ref().is_some_and(|body| body.text.contains(PGP_ARMOUR));
        if tnef.is_signed_or_encrypted() || is_armoured {
            return None;
        }
        self.files_left = self.files_left.checked_sub(tnef.attachments.len())?;
        let adds_body = text.trim().is_empty();
        self.is_lossless &= tnef.has_only_attachments_and_body()
            && body.as_ref().is_none_or(|body| match body.format {
                TnefBodyFormat::Plain => adds_body || essence(text).contains(&essence(&body.text)),
                TnefBodyFormat::Html => adds_body,
                TnefBodyFormat::Rtf => false,
            });
        let mut files: Vec<_> = tnef.attachments.iter().collect();
        let body = body.filter(|body| adds_body && !body.text.trim().is_empty());
        let body = body.map(|body| body_part(&body, &mut files));
        let files = files.into_iter().filter_map(|file| self.attachment_part(file, depth));
        Some(body.into_iter().chain(files).collect())
    }

    fn attachment_part(&mut self, file: &TnefAttachment<'_>, depth: usize) -> Option<Vec<u8>> {
        if file.object.is_none() {
            return file_part(file, "attachment");
        }
        let item = file.item().filter(|_| depth < MAX_ITEM_DEPTH);
        let part = item.and_then(|item| self.item_part(&item, depth + 1));
        self.is_lossless &= part.is_some();
        part
    }

    /// Writes an embedded item as an attached message.
    fn item_part(&mut self, item: &Tnef<'_>, depth: usize) -> Option<Vec<u8>> {
        let parts = self.convert(item, "", depth)?;
        // A contact, for example, would become an empty message.
        if parts.is_empty() && !item.is_ordinary_message() {
            return None;
        }
        let envelope = item.envelope();
        let header = item_header::write(&envelope, item.is_private);
        let message = match parts.is_empty() {
            true => header.verbatim_body(b""),
            false => header.multipart("multipart/mixed", &boundary(&parts), parts),
        };
        let writer = named_part("message/rfc822", "attachment", &file_name(&envelope.subject));
        Some(writer.body(TransferEncoding::identity(&message), &message))
    }
}

fn file_name(subject: &str) -> String {
    let stem: String = subject.trim().chars().take(MAX_SUBJECT_IN_NAME).collect();
    let stem = if stem.is_empty() { "message" } else { &stem };
    format!("{}.eml", stem.replace(['/', '\\'], "_"))
}

/// Writes the body. An HTML body takes the files that it displays out of `files`.
fn body_part(body: &TnefBody, files: &mut Vec<&TnefAttachment<'_>>) -> Vec<u8> {
    let is_html = body.format == TnefBodyFormat::Html;
    let media_type = if is_html { "text/html" } else { "text/plain" };
    let lines: Vec<&str> = body.text.lines().collect();
    let text = MimeWriter::new()
        .parameter_field("Content-Type", media_type, &[("charset", "utf-8")])
        .body(TransferEncoding::Base64, lines.join("\r\n").as_bytes());
    let is_id = |c: char| c.is_ascii_graphic() && !"\"')>".contains(c);
    let references = body.text.split("cid:").skip(1).filter(|_| is_html).take(MAX_FILES);
    let ids: Vec<_> = references.filter_map(|rest| rest.split(|c| !is_id(c)).next()).collect();
    let is_displayed = |file: &mut &TnefAttachment<'_>| {
        file.object.is_none() && file.content_id.as_deref().is_some_and(|id| ids.contains(&id))
    };
    let displayed = files.extract_if(.., is_displayed).filter_map(|file| file_part(file, "inline"));
    let mut parts: Vec<_> = displayed.collect();
    if parts.is_empty() {
        return text;
    }
    parts.insert(0, text);
    MimeWriter::new().multipart("multipart/related; type=\"text/html\"", &boundary(&parts), parts)
}
