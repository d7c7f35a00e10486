//! Extracts the searchable text of a message: decoded, folded and bounded in size. The full-text
//! indexes are built from this text, so any change to it requires a new index format version.

use std::{cell::OnceCell, ops::Range};

use mail_parser::decoders::{base64::base64_decode, charsets::map::charset_decoder};
use memchr::memmem;
use posthouse_mime::{Header, decode_quoted_printable, decode_words, html};

use super::fold::fold;
use crate::{BodyPart, MessageStructure};

/// The maximum size of the decoded text that is searched per message.
const MAX_TEXT_BYTES: usize = 16 << 20;

/// A message that is decoded lazily for searching. All search strings must be folded.
pub(super) struct MessageText<'a> {
    message: &'a [u8],
    headers: OnceCell<Vec<(String, String)>>,
    body: OnceCell<BodyText>,
}

impl<'a> MessageText<'a> {
    pub(super) fn new(message: &'a [u8]) -> Self {
        Self { message, headers: OnceCell::new(), body: OnceCell::new() }
    }

    pub(super) fn header_contains(&self, name: &str, needle: &str) -> bool {
        let has = |(field, text): &(String, String)| {
            field.eq_ignore_ascii_case(name) && text.contains(needle)
        };
        self.headers().iter().any(has)
    }

    pub(super) fn body_contains(&self, needle: &str) -> bool {
        self.body.get_or_init(|| BodyText::parse(self.message)).contains(needle)
    }

    pub(super) fn any_header_contains(&self, needle: &str) -> bool {
        header_text(self.headers()).contains(needle)
    }

    /// Returns the undecoded text of the first header field with this name.
    pub(super) fn field(&self, name: &str) -> Option<String> {
        let header = Header::parse(self.message);
        let field = header.all(name).next()?;
        Some(header.text(&field))
    }

    fn headers(&self) -> &[(String, String)] {
        self.headers.get_or_init(|| fields(&Header::parse(self.message)).collect())
    }
}

/// The text of a message that goes into the full-text index.
pub(crate) struct SearchableText {
    /// The whole header. See [`header_text`].
    pub header: String,
    /// The folded Subject, From, To, Cc and Bcc fields.
    pub fields: [String; 5],
    /// The body text, not folded. Together with `names`, it is everything that a body search
    /// examines.
    pub body: String,
    /// The names of the attachments.
    pub names: String,
}

impl SearchableText {
    pub(crate) fn parse(message: &[u8]) -> Self {
        let header = Header::parse(message);
        let whole_header = header_text(&fields(&header).collect::<Vec<_>>());
        let fields = ["Subject", "From", "To", "Cc", "Bcc"].map(|name| {
            let all = header.all(name).map(|field| fold(&decode_words(&header.text(&field))));
            all.collect::<Vec<_>>().join(" ")
        });
        let (mut text, mut name_ranges) = (String::new(), Vec::new());
        collect_text(message, &MessageStructure::parse(message).root, &mut text, &mut name_ranges);
        let (mut body, mut names, mut from) = (String::new(), String::new(), 0);
        for range in name_ranges {
            body.push_str(text.get(from..range.start).unwrap_or_default());
            from = range.end;
            names.push_str(text.get(range).unwrap_or_default());
        }
        body.push_str(text.get(from..).unwrap_or_default());
        Self { header: whole_header, fields, body, names }
    }
}

/// Returns the header fields with lower-case names and folded values.
fn fields(header: &Header<'_>) -> impl Iterator<Item = (String, String)> {
    header
        .fields()
        .map(|field| (field.name.to_ascii_lowercase(), fold(&decode_words(&header.text(&field)))))
}

/// Returns the text that a search of the whole header examines, with one field per line. A match
/// cannot span fields, because a folded search string contains no line feed.
fn header_text(fields: &[(String, String)]) -> String {
    fields.iter().flat_map(|(name, value)| [name, ": ", value, "\n"]).collect()
}

/// The text of all parts, with the names of attachments.
struct BodyText {
    text: String,
    /// The lower-case text, if it is all ASCII. A word that is missing from it cannot be in the
    /// folded text, which saves folding.
    lower: Option<String>,
    folded: OnceCell<String>,
}

impl BodyText {
    fn parse(message: &[u8]) -> Self {
        let mut text = String::new();
        collect_text(message, &MessageStructure::parse(message).root, &mut text, &mut Vec::new());
        let lower = text.is_ascii().then(|| text.to_ascii_lowercase());
        Self { text, lower, folded: OnceCell::new() }
    }

    fn contains(&self, needle: &str) -> bool {
        let has =
            |text: &str, needle: &str| memmem::find(text.as_bytes(), needle.as_bytes()).is_some();
        let word = needle.split(' ').max_by_key(|word| word.len()).unwrap_or_default();
        if self.lower.as_ref().is_some_and(|lower| !has(lower, word)) {
            return false;
        }
        has(self.folded.get_or_init(|| fold(&self.text)), needle)
    }
}

/// Appends the text of a part and its descendants, and records the ranges of their names. The
/// recursion depth is bounded by [`MessageStructure::MAX_DEPTH`].
fn collect_text(
    message: &[u8],
    part: &BodyPart,
    text: &mut String,
    name_ranges: &mut Vec<Range<usize>>,
) {
    if text.len() > MAX_TEXT_BYTES {
        return;
    }
    let start = text.len();
    for name in names(part) {
        text.push_str(&decode_words(&name));
        text.push('\n');
    }
    name_ranges.push(start..text.len());
    if let Some(inner) = &part.message {
        let header = message.get(part.body as usize..inner.root.body as usize);
        for (name, value) in fields(&Header::from_bytes(header.unwrap_or_default())) {
            text.extend([&name, ": ", &value, "\n"]);
        }
        collect_text(message, &inner.root, text, name_ranges);
    }
    for child in &part.children {
        collect_text(message, child, text, name_ranges);
    }
    if part.kind == "text" && part.children.is_empty() {
        text.push_str(&decode_part(message, part));
        text.push('\n');
    }
}

/// Returns the file name, the legacy `name` parameter and the description of a part.
fn names(part: &BodyPart) -> impl Iterator<Item = String> {
    [part.file_name(), part.param("name"), part.description.clone()].into_iter().flatten()
}

fn decode_part(message: &[u8], part: &BodyPart) -> String {
    let text = part_text(message, part);
    if part.subtype == "html" { html::to_single_line(&text) } else { text }
}

/// Returns the decoded text of a part, including any markup.
pub(super) fn part_text(message: &[u8], part: &BodyPart) -> String {
    let raw = message.get(part.body as usize..part.end as usize).unwrap_or_default();
    let raw = raw.get(..MAX_TEXT_BYTES).unwrap_or(raw);
    let bytes = match part.encoding.as_str() {
        "base64" => base64_decode(raw),
        "quoted-printable" => Some(decode_quoted_printable(raw)),
        _ => None,
    };
    decode_charset(bytes.as_deref().unwrap_or(raw), part.param("charset").as_deref())
}

/// Decodes bytes in their declared charset. If the charset is unknown or does not fit, UTF-8 and
/// then Windows-1252 are used.
fn decode_charset(bytes: &[u8], charset: Option<&str>) -> String {
    let decoder = charset.and_then(|charset| charset_decoder(charset.as_bytes()));
    let text = decoder.map(|decode| decode(bytes));
    if let Some(text) = text.filter(|text| !text.contains(char::REPLACEMENT_CHARACTER)) {
        return text;
    }
    match (std::str::from_utf8(bytes), charset_decoder(b"windows-1252")) {
        (Ok(text), _) => text.to_owned(),
        (Err(_), Some(decode)) => decode(bytes),
        (Err(_), None) => String::from_utf8_lossy(bytes).into_owned(),
    }
}
