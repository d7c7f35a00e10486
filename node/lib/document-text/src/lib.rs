//! Extracts the text of PDF, Office Open XML, OpenDocument, RTF and TNEF files for searching.
//!
//! Formats are recognised by content, because senders mislabel media types. This crate does not
//! bound the time and memory that the PDF parser uses, so the server calls [`extract`] only in a
//! child process (`docs/decisions/0037-attachment-text.md`).
#![forbid(unsafe_code)]

mod office;
mod pdf;
#[doc(hidden)]
pub mod testing;
#[cfg(test)]
mod tests;

use posthouse_mime::{
    html, rtf,
    tnef::{Tnef, TnefBodyFormat},
};

/// The maximum size of a file from which text is extracted.
pub const MAX_FILE_BYTES: usize = 32 << 20;
/// The maximum size of the extracted text.
pub const MAX_TEXT_BYTES: usize = 200_000;

enum Format {
    Zip,
    Rtf,
    Tnef,
    Pdf,
}

impl Format {
    fn detect(file: &[u8]) -> Option<Self> {
        match file {
            _ if file.len() > MAX_FILE_BYTES => None,
            [b'P', b'K', 3, 4, ..] => Some(Self::Zip),
            [b'{', b'\\', b'r', b't', b'f', ..] => Some(Self::Rtf),
            [0x78, 0x9f, 0x3e, 0x22, ..] => Some(Self::Tnef),
            // PDF readers accept other data before the header.
            _ => {
                memchr::memmem::find(file.get(..1024).unwrap_or(file), b"%PDF-").map(|_| Self::Pdf)
            }
        }
    }
}

/// Returns whether [`extract`] may find text in a file. It checks only the size and the signature.
pub fn is_supported(file: &[u8]) -> bool {
    Format::detect(file).is_some()
}

/// Returns the text of a file, in which white space separates paragraphs and cells. A damaged file
/// yields the text that can be read, and an encrypted or unsupported file yields none.
pub fn extract(file: &[u8]) -> String {
    let mut text = Text::default();
    match Format::detect(file) {
        Some(Format::Tnef) => extract_tnef(file, &mut text),
        _ => extract_document(file, &mut text),
    }
    text.0
}

fn extract_document(file: &[u8], text: &mut Text) {
    match Format::detect(file) {
        Some(Format::Zip) => office::extract(file, text),
        Some(Format::Pdf) => pdf::extract(file, text),
        Some(Format::Rtf) => {
            let body = rtf::extract_body(file);
            text.push_body(&body.text, body.is_html);
        }
        // Nested TNEF is skipped, which bounds the recursion.
        Some(Format::Tnef) | None => {}
    }
}

fn extract_tnef(file: &[u8], text: &mut Text) {
    let Some(tnef) = Tnef::parse(file) else { return };
    if let Some(body) = tnef.body() {
        text.push_body(&body.text, body.format == TnefBodyFormat::Html);
    }
    for attachment in &tnef.attachments {
        text.separate();
        text.push(&attachment.name);
        text.separate();
        extract_document(attachment.content.unwrap_or_default(), text);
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
