//! Extracts the text of PDF, Office Open XML, OpenDocument, RTF, TNEF, message and text files for
//! searching.
//!
//! Formats are recognised by content, because senders mislabel media types. This crate does not
//! bound the time and memory that the PDF parser uses, so the server calls [`extract`] only in a
//! child process (`docs/decisions/0037-attachment-text.md`).
#![forbid(unsafe_code)]

mod office;
mod pdf;
mod plain;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

use posthouse_mime::{
    BodyPart, Header, MessageStructure, decode_words, html, rtf,
    tnef::{MAX_ITEM_DEPTH, Tnef, TnefBodyFormat, TnefObject},
};

/// The maximum size of a file from which text is extracted.
pub const MAX_FILE_BYTES: usize = 32 << 20;
/// The maximum size of the extracted text.
pub const MAX_TEXT_BYTES: usize = 200_000;
/// Increment this number when [`extract`] finds text that it did not find before. The server then
/// examines the attachments of indexed mail again.
pub const VERSION: u32 = 1;

enum Format {
    Zip,
    Rtf,
    Tnef,
    Pdf,
    /// A MIME message that is not declared as one.
    Message,
    /// Plain text, XML or HTML.
    Text,
}

impl Format {
    fn detect(file: &[u8]) -> Option<Self> {
        let start = file.get(..1024).unwrap_or(file);
        match file {
            _ if file.len() > MAX_FILE_BYTES => None,
            [b'P', b'K', 3, 4, ..] => Some(Self::Zip),
            [b'{', b'\\', b'r', b't', b'f', ..] => Some(Self::Rtf),
            [0x78, 0x9f, 0x3e, 0x22, ..] => Some(Self::Tnef),
            // PDF readers accept other data before the header.
            _ if memchr::memmem::find(start, b"%PDF-").is_some() => Some(Self::Pdf),
            _ if !plain::is_text(start) => None,
            _ if is_message(file) => Some(Self::Message),
            _ => Some(Self::Text),
        }
    }
}

fn is_message(file: &[u8]) -> bool {
    let header = Header::parse(file);
    let has = |name: &str| header.all(name).next().is_some();
    has("From") && ["MIME-Version", "Message-ID", "Received"].into_iter().any(has)
}

/// Returns whether [`extract`] may find text in a MIME part that indexing the message does not.
/// `kind` is the part's top-level media type, such as `text`. This check is fast.
pub fn is_supported(kind: &str, file: &[u8]) -> bool {
    match (Format::detect(file), kind) {
        // Text parts are indexed with the message, but UTF-16 is rarely declared.
        (Some(Format::Text | Format::Message), "text") => plain::is_utf16(file),
        // These are delivery reports and vector graphics.
        (Some(Format::Text), "message" | "image") => false,
        (format, _) => format.is_some(),
    }
}

/// Returns the text of a file, in which white space separates paragraphs and cells. A damaged file
/// yields the text that can be read, and one that needs a password or is unsupported yields none.
pub fn extract(file: &[u8]) -> String {
    let mut text = Text::default();
    extract_file(file, &mut text, 0);
    text.0
}

/// `depth` is the number of messages and TNEF streams that enclose the file.
fn extract_file(file: &[u8], text: &mut Text, depth: usize) {
    match Format::detect(file).filter(|_| !text.is_full()) {
        Some(Format::Zip) => office::extract(file, text),
        Some(Format::Pdf) => pdf::extract(file, text),
        Some(Format::Text) => plain::extract(file, text),
        Some(Format::Rtf) => {
            let body = rtf::extract_body(file);
            text.push_body(&body.text, body.is_html);
        }
        Some(Format::Tnef) if depth <= MAX_ITEM_DEPTH => {
            Tnef::parse(file).inspect(|tnef| extract_tnef(tnef, text, depth));
        }
        Some(Format::Message) if depth <= MAX_ITEM_DEPTH => {
            extract_message(file, &MessageStructure::parse(file), text, depth);
        }
        _ => {}
    }
}

fn extract_tnef(tnef: &Tnef<'_>, text: &mut Text, depth: usize) {
    // The subject of the outermost stream is that of the message.
    if depth > 0 {
        text.push_line(&tnef.envelope().subject);
    }
    if let Some(body) = tnef.body() {
        text.push_body(&body.text, body.format == TnefBodyFormat::Html);
    }
    for attachment in &tnef.attachments {
        text.push_line(&attachment.name);
        let content = match attachment.object {
            Some(TnefObject::Item(stream)) => stream,
            _ => attachment.content.unwrap_or_default(),
        };
        extract_file(content, text, depth + 1);
    }
}

fn extract_message(file: &[u8], message: &MessageStructure, text: &mut Text, depth: usize) {
    text.push_line(&decode_words(message.envelope.subject.as_deref().unwrap_or_default()));
    extract_part(file, &message.root, text, depth);
}

/// The recursion over parts is bounded by [`MessageStructure::MAX_DEPTH`].
fn extract_part(file: &[u8], part: &BodyPart, text: &mut Text, depth: usize) {
    text.push_line(&part.file_name().unwrap_or_default());
    match &part.message {
        Some(attached) => extract_message(file, attached, text, depth),
        None if !part.children.is_empty() => {
            part.children.iter().for_each(|child| extract_part(file, child, text, depth));
        }
        None if part.kind == "text" => text.push_body(&part.text(file), part.subtype == "html"),
        None => extract_file(&part.content(file), text, depth + 1),
    }
}

/// The extracted text, which is truncated at [`MAX_TEXT_BYTES`].
#[derive(Default)]
struct Text(String);

impl Text {
    fn push(&mut self, text: &str) {
        let end = text.floor_char_boundary(MAX_TEXT_BYTES - self.0.len());
        self.0.push_str(&text[..end]);
    }

    fn push_body(&mut self, body: &str, is_html: bool) {
        if is_html { self.push(&html::to_single_line(body)) } else { self.push(body) }
    }

    /// Adds text that is not part of the words before and after it.
    fn push_line(&mut self, line: &str) {
        self.separate();
        self.push(line);
        self.separate();
    }

    /// Ends the current word.
    fn separate(&mut self) {
        if self.0.ends_with(|c: char| !c.is_whitespace()) {
            self.push("\n");
        }
    }

    /// Returns whether another character, which takes up to four bytes, may not fit.
    fn is_full(&self) -> bool {
        self.0.len() + 4 > MAX_TEXT_BYTES
    }
}
