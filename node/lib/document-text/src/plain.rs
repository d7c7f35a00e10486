//! Extracts the text of CSV, XML, HTML and other text files. Senders often declare them as
//! `application/octet-stream` or with the type of the program that opens them.

use encoding_rs::{Encoding, UTF_8};
use posthouse_mime::html;
use quick_xml::{
    Reader,
    escape::{resolve_xml_entity, unescape},
    events::{BytesStart, Event},
};

use crate::Text;

/// The beginnings of files that consist of text but have no words: keys, signatures and PostScript.
const MACHINE_READABLE: [&[u8]; 2] = [b"-----BEGIN ", b"%!"];
/// The length from which a run of base64 characters is data. Encoders wrap at 64 or 76 characters.
const MIN_BASE64_RUN: usize = 60;

pub(crate) fn is_utf16(file: &[u8]) -> bool {
    Encoding::for_bom(file).is_some_and(|(encoding, _)| encoding != UTF_8)
}

/// Returns whether a file that begins with these bytes is text.
pub(crate) fn is_text(start: &[u8]) -> bool {
    // Programs for MS-DOS end a file with Ctrl-Z.
    let is_binary = |byte: &u8| byte.is_ascii_control() && !b"\t\n\x0c\r\x1a".contains(byte);
    let content = start.trim_ascii_start();
    let has_no_words =
        content.is_empty() || MACHINE_READABLE.iter().any(|m| content.starts_with(m));
    is_utf16(start) || !(has_no_words || start.iter().any(is_binary))
}

pub(crate) fn extract(file: &[u8], text: &mut Text) {
    let decoded = posthouse_text::decode(file, declared_encoding(file), "").text;
    let content = decoded.trim_start();
    let start = content[..content.floor_char_boundary(1024)].to_ascii_lowercase();
    match content.starts_with('<') {
        // Many applications export an HTML table as an `.xls` file.
        true if ["<html", "<!doctype html"].iter().any(|tag| start.contains(tag))
            || start.starts_with("<table") =>
        {
            push_words(&html::to_visible_text(content), text);
        }
        true => extract_xml(content, text),
        false => push_words(content, text),
    }
}

fn declared_encoding(file: &[u8]) -> Option<&'static Encoding> {
    let declaration = file.strip_prefix(b"<?xml")?.split(|byte| *byte == b'>').next()?;
    let value = &declaration[memchr::memmem::find(declaration, b"encoding")?..];
    let label = value.split(|byte| matches!(byte, b'"' | b'\'')).nth(1)?;
    // A declaration that can be read as ASCII is not in UTF-16, and UTF-8 needs no declaration.
    Encoding::for_label(label).filter(|encoding| encoding.output_encoding() != UTF_8)
}

/// Extracts character data and attribute values, up to the end or the first syntax error.
pub(crate) fn extract_xml(xml: &str, text: &mut Text) {
    let mut reader = Reader::from_str(xml);
    let config = reader.config_mut();
    config.allow_dangling_amp = true;
    config.allow_unmatched_ends = true;
    config.check_end_names = false;
    // References split the character data of an element into several events.
    let mut data = String::new();
    while !text.is_full() {
        match reader.read_event() {
            Ok(Event::Text(content)) => data.push_str(&content),
            Ok(Event::CData(content)) => data.push_str(&content),
            Ok(Event::GeneralRef(reference)) => match reference.resolve_char_ref() {
                Ok(Some(c)) => data.push(c),
                _ => data.push_str(resolve_xml_entity(&reference).unwrap_or(" ")),
            },
            Ok(Event::Eof) | Err(_) => break,
            Ok(markup) => {
                push_words(&std::mem::take(&mut data), text);
                if let Event::Start(element) | Event::Empty(element) = markup {
                    push_attributes(&element, text);
                }
            }
        }
    }
    push_words(&data, text);
}

fn push_attributes(element: &BytesStart<'_>, text: &mut Text) {
    for attribute in element.attributes().with_checks(false).map_while(Result::ok) {
        if !["xmlns", "xsi:"].iter().any(|prefix| attribute.key.0.starts_with(prefix)) {
            push_words(&unescape(&attribute.value).unwrap_or_default(), text);
        }
    }
}

/// Adds text without its base64 data. An electronic invoice embeds whole files, which would
/// otherwise displace the items that follow them.
fn push_words(content: &str, text: &mut Text) {
    for word in content.split_whitespace().filter(|word| !is_base64(word)) {
        if text.is_full() {
            break;
        }
        text.push_line(word);
    }
}

fn is_base64(word: &str) -> bool {
    let is_in_alphabet = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
    word.len() >= MIN_BASE64_RUN && word.bytes().all(is_in_alphabet)
}
