//! Classifies attachments by content, including files inside archives, attached messages, Office
//! files and `winmail.dat`.
//!
//! The file name, the declared media type and the leading bytes are checked separately, and the
//! most dangerous result applies. All limits apply to the message as a whole. Content beyond a
//! limit is reported as [`AttachmentKind::Unchecked`].

mod archive;
mod content;
mod names;
mod office;
mod tnef;
mod uuencode;

use std::{
    borrow::Cow,
    time::{Duration, Instant},
};

use posthouse_mime::{Header, Part, Structure, quoted_printable};

/// Maximum nesting depth of archives.
const MAX_DEPTH: usize = 5;
/// Maximum number of files that are inspected in one message.
const MAX_FILES: usize = 1_000;
/// Maximum number of bytes that are unpacked from one message.
const MAX_BYTES: u64 = 200 << 20;
/// Maximum time spent on one message.
const MAX_TIME: Duration = Duration::from_secs(5);
/// Maximum length of a reported file name, in characters.
const MAX_NAME: usize = 255;
/// Maximum number of Content-Type and Content-Disposition fields that are read in one part.
const MAX_FIELDS: usize = 8;
/// The name under which skipped parts are reported, since their file names are unknown.
const SKIPPED: &str = "MIME parts";

/// The class of an attached file, in ascending order of risk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// None of the other classes.
    Other,
    /// An HTML page, which may be used for phishing.
    Page,
    /// A file that could not be inspected because it is damaged, uses an unsupported archive format
    /// or exceeds a limit.
    Unchecked,
    /// A password-protected archive or document.
    Encrypted,
    /// An Office file with macros.
    Macros,
    /// An executable, a script, or a file that launches one.
    Program,
}

impl Kind {
    /// The classes that rules can act on, with the names that rules use for them.
    pub const NAMED: &[(&str, Self)] = &[
        ("program", Self::Program),
        ("macros", Self::Macros),
        ("encrypted", Self::Encrypted),
        ("unchecked", Self::Unchecked),
        ("page", Self::Page),
    ];

    /// Returns the class with this name, ignoring case.
    pub fn named(name: &str) -> Option<Self> {
        let found = Self::NAMED.iter().find(|(one, _)| one.eq_ignore_ascii_case(name.trim()));
        found.map(|(_, kind)| *kind)
    }

    /// Returns the name that rules use for the class.
    pub fn word(self) -> &'static str {
        Self::NAMED.iter().find(|(_, kind)| *kind == self).map_or("other", |(name, _)| name)
    }
}

/// An attached file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// The decoded file name. For a file inside an archive, the archive's name precedes it.
    pub name: String,
    pub kind: Kind,
}

/// Returns every attachment whose class is not [`AttachmentKind::Other`]. Blocks for at most
/// [`MAX_TIME`].
pub fn look(message: &[u8]) -> Vec<File> {
    let mut look =
        Look { files: Vec::new(), seen: 0, bytes: MAX_BYTES, until: Instant::now() + MAX_TIME };
    look.message("", message, 0);
    look.files
}

struct Look {
    files: Vec<File>,
    seen: usize,
    /// The number of bytes that may still be unpacked.
    bytes: u64,
    until: Instant,
}

impl Look {
    /// Checks all parts of a message. `outer` is its file name if it is itself an attachment.
    fn message(&mut self, outer: &str, message: &[u8], depth: usize) {
        let (structure, is_complete) = Structure::parse_checked(message);
        self.part(outer, message, &structure.root, depth);
        if !is_complete {
            self.found(&within(outer, SKIPPED), Kind::Unchecked);
        }
    }

    fn part(&mut self, outer: &str, message: &[u8], part: &Part, depth: usize) {
        if let Some(inner) = &part.message {
            return self.part(outer, message, &inner.root, depth);
        }
        let header = message.get(part.header as usize..part.body as usize).unwrap_or_default();
        let header = Header::whole(header);
        if !part.children.is_empty() {
            if has_two_boundaries(&header) {
                self.found(&within(outer, SKIPPED), Kind::Unchecked);
            }
            return part.children.iter().for_each(|child| self.part(outer, message, child, depth));
        }
        // The parser keeps one field of each name, but a client may choose another.
        let fields = header.all("Content-Type").chain(header.all("Content-Disposition"));
        let alone = fields.take(MAX_FIELDS + 1).map(|field| Structure::parse(field.raw).root);
        let alone: Vec<Part> = alone.collect();
        let readings = || std::iter::once(part).chain(&alone);
        let is_text = |one: &Part| {
            let is_text = one.kind == "text" && matches!(one.subtype.as_str(), "plain" | "html");
            is_text && one.file_name().is_none()
        };
        let has_too_many = alone.len() > MAX_FIELDS;
        let body = message.get(part.body as usize..part.end as usize).unwrap_or_default();
        if readings().all(is_text) && !has_too_many {
            for (name, content) in uuencode::files(&decoded(body, &part.encoding)) {
                self.file(&within(outer, &name), &content, Kind::Other, depth);
            }
            return;
        }
        let mut known = readings().map(declared).max().unwrap_or(Kind::Other);
        let is_undecoded = part.encoding.contains("uue") || part.encoding.contains("binhex");
        if has_too_many || is_undecoded || differ(values(&header, "Content-Transfer-Encoding")) {
            known = known.max(Kind::Unchecked);
        }
        let name = readings().find_map(Part::file_name).unwrap_or_default();
        self.file(&within(outer, &name), &decoded(body, &part.encoding), known, depth);
    }

    /// Classifies a file and, if it is a container, the files inside it.
    fn file(&mut self, name: &str, bytes: &[u8], known: Kind, depth: usize) {
        self.seen += 1;
        if self.seen > MAX_FILES || Instant::now() > self.until {
            if self.seen == MAX_FILES + 1
                || self.files.last().is_none_or(|f| f.kind != Kind::Unchecked)
            {
                self.found(name, Kind::Unchecked);
            }
            return;
        }
        let kind = known.max(names::kind(name)).max(content::kind(bytes));
        let kind = kind.max(match content::holds(bytes) {
            None => Kind::Other,
            Some(_) if depth >= MAX_DEPTH => Kind::Unchecked,
            Some(content::Container::Zip) => archive::zip(self, name, bytes, depth),
            Some(content::Container::Gzip) => archive::gzip(self, name, bytes, depth),
            Some(content::Container::Tar) => archive::tar(self, name, bytes, depth),
            Some(content::Container::Compound) => office::compound(self, name, bytes, depth),
            Some(content::Container::Message) => {
                self.message(name, bytes, depth + 1);
                Kind::Other
            }
            Some(content::Container::Tnef) => tnef::open(self, name, bytes, depth),
            Some(content::Container::Unknown) => Kind::Unchecked,
        });
        self.found(name, kind);
    }

    fn found(&mut self, name: &str, kind: Kind) {
        if kind > Kind::Other {
            let name = name.chars().filter(|c| !c.is_control()).take(MAX_NAME).collect();
            self.files.push(File { name, kind });
        }
    }

    /// Deducts unpacked bytes from the budget. Returns `None` if they exceed it.
    fn afford(&mut self, bytes: usize) -> Option<()> {
        self.bytes = self.bytes.checked_sub(bytes as u64)?;
        Some(())
    }
}

/// The most harmful kind that a part's media type or any of its file names indicates.
fn declared(part: &Part) -> Kind {
    let disposition = part.disposition.iter().flat_map(|(_, params)| params);
    let params = part.params.iter().chain(disposition);
    let repeated = params.filter(|(key, _)| key == "name" || key == "filename");
    let all = repeated.map(|(_, name)| name.clone()).chain(part.param("name"));
    let kinds = all.chain(part.file_name()).map(|name| names::kind(&name));
    kinds.fold(names::of_type(&part.kind, &part.subtype), Kind::max)
}

/// Returns the values of all header fields with this name, in lower case.
fn values(header: &Header<'_>, name: &str) -> impl Iterator<Item = String> {
    header.all(name).map(|field| header.text(&field).to_ascii_lowercase())
}

fn differ(mut values: impl Iterator<Item = String>) -> bool {
    values.next().is_some_and(|first| values.any(|other| other != first))
}

/// Whether a client may split a multipart at another boundary than the parser did.
fn has_two_boundaries(header: &Header<'_>) -> bool {
    differ(values(header, "Content-Type").filter(|value| value.contains("boundary")))
}

/// Returns the reported name of a file inside the container `outer`.
fn within(outer: &str, name: &str) -> String {
    if outer.is_empty() { name.to_owned() } else { format!("{outer}: {name}") }
}

fn decoded<'a>(body: &'a [u8], encoding: &str) -> Cow<'a, [u8]> {
    match encoding {
        "base64" => Cow::Owned(base64(body)),
        "quoted-printable" => Cow::Owned(quoted_printable(body)),
        _ => Cow::Borrowed(body),
    }
}

/// Decodes base64 as mail clients do: characters outside the alphabet are skipped, and data may
/// continue after `=`.
fn base64(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() / 4 * 3);
    let (mut bits, mut count) = (0_u32, 0);
    for byte in text {
        let value = match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'+' | b'-' => 62,
            b'/' | b'_' => 63,
            b'=' => {
                (bits, count) = (0, 0);
                continue;
            }
            _ => continue,
        };
        bits = (bits << 6) | u32::from(value);
        count += 6;
        if count >= 8 {
            count -= 8;
            out.push((bits >> count) as u8);
        }
    }
    out
}

#[cfg(test)]
mod tests;
