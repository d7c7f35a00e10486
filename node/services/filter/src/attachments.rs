//! Classifies attachments by content, including files inside archives, attached messages, Office
//! files and `winmail.dat`.
//!
//! The file name, the declared media type and the leading bytes are checked separately, and the
//! most dangerous result applies. All limits apply to the message as a whole. Content beyond a
//! limit is reported as [`AttachmentKind::Unchecked`].

mod archive;
mod file_names;
mod hidden_parts;
mod magic;
mod markup;
mod media_type;
mod office;
mod pdf;
mod removal;
mod tnef;
mod unpack;
mod uuencode;

use std::{
    borrow::Cow,
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

use posthouse_mime::{BodyPart, Header, MessageStructure, decode_quoted_printable, decode_words};

pub use removal::{Removal, remove};
pub use unpack::{Unpacked, Unpacker, without_repeated_text};
pub use uuencode::may_be_present as may_have_uuencoded_files;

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
/// The text between the name of a container and the name of a file inside it.
const NESTING_SEPARATOR: &str = ": ";

/// The class of an attached file, in ascending order of risk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum AttachmentKind {
    /// None of the other classes.
    #[default]
    Other,
    /// An HTML page or SVG image with a script, a form or a link, which may be used for phishing.
    Html,
    /// A file that could not be inspected because it is damaged, uses an unsupported archive format
    /// or exceeds a limit.
    Unchecked,
    /// A password-protected archive or document.
    Encrypted,
    /// An Office file with macros.
    Macros,
    /// An executable, a script, or a file that launches one.
    Executable,
}

impl AttachmentKind {
    /// The classes that rules can act on, with the names that rules use for them.
    pub const NAMES: &[(&str, Self)] = &[
        ("program", Self::Executable),
        ("macros", Self::Macros),
        ("encrypted", Self::Encrypted),
        ("unchecked", Self::Unchecked),
        ("page", Self::Html),
    ];

    /// Returns the class with this name, ignoring case.
    pub fn from_name(name: &str) -> Option<Self> {
        let found = Self::NAMES.iter().find(|(one, _)| one.eq_ignore_ascii_case(name.trim()));
        found.map(|(_, kind)| *kind)
    }

    /// Returns the name that rules use for the class.
    pub fn as_str(self) -> &'static str {
        Self::NAMES.iter().find(|(_, kind)| *kind == self).map_or("other", |(name, _)| name)
    }
}

/// An attached file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    /// The decoded file name. For a file inside an archive, the archive's name precedes it.
    pub name: String,
    pub kind: AttachmentKind,
    /// The offsets of the MIME part that contains the file. It is `None` if removing a part cannot
    /// dispose of the file, as for a file that is embedded in the message text.
    pub part: Option<Range<usize>>,
    /// The normalised names that a client may use for the file. Only [`inspect_all`] lists them.
    pub file_names: Vec<String>,
    /// The media types that the MIME part declares. Only [`inspect_all`] lists them, and a file in
    /// an archive has none.
    pub media_types: Vec<String>,
}

/// Returns every attachment whose class is not [`AttachmentKind::Other`]. Blocks for at most
/// [`MAX_TIME`].
pub fn inspect(message: &[u8]) -> Vec<Attachment> {
    run_inspector(message, false)
}

/// Like [`inspect`], but returns files of every class, with their names and media types.
pub fn inspect_all(message: &[u8]) -> Vec<Attachment> {
    run_inspector(message, true)
}

fn run_inspector(message: &[u8], lists_all: bool) -> Vec<Attachment> {
    let mut inspector = Inspector {
        lists_all,
        part: None,
        files: Vec::new(),
        file_count: 0,
        bytes_left: MAX_BYTES,
        deadline: Instant::now() + MAX_TIME,
    };
    inspector.inspect_message("", message, 0);
    FILES_INSPECTED.fetch_add(inspector.file_count.min(MAX_FILES) as u64, Ordering::Relaxed);
    inspector.files
}

static FILES_INSPECTED: AtomicU64 = AtomicU64::new(0);

/// Returns the number of files that this process has inspected, including those in archives.
pub fn files_inspected() -> u64 {
    FILES_INSPECTED.load(Ordering::Relaxed)
}

struct Inspector {
    lists_all: bool,
    /// The part of the outermost message whose content is being inspected.
    part: Option<Range<usize>>,
    files: Vec<Attachment>,
    file_count: usize,
    /// The number of bytes that may still be unpacked.
    bytes_left: u64,
    deadline: Instant,
}

impl Inspector {
    /// Checks all parts of a message. `outer` is its file name if it is itself an attachment.
    fn inspect_message(&mut self, outer: &str, message: &[u8], depth: usize) {
        let (structure, is_complete) = MessageStructure::parse_checked(message);
        self.inspect_part(outer, message, &structure.root, depth);
        let hidden = hidden_parts::find(message, &structure.root, MAX_FILES);
        if !is_complete || hidden.may_hold_file {
            self.record(&nested_name(outer, SKIPPED), AttachmentKind::Unchecked);
        }
        for part in hidden.parts {
            if depth >= MAX_DEPTH || Instant::now() > self.deadline {
                return;
            }
            self.inspect_message(outer, part, depth + 1);
        }
    }

    fn inspect_part(&mut self, outer: &str, message: &[u8], part: &BodyPart, depth: usize) {
        if let Some(inner) = &part.message {
            let name = nested_name(outer, &part.file_name().unwrap_or_default());
            self.in_part(&[part], depth, |inspector| {
                inspector.record(&name, AttachmentKind::Other)
            });
            return self.inspect_part(outer, message, &inner.root, depth);
        }
        let header = message.get(part.header as usize..part.body as usize).unwrap_or_default();
        let header = Header::from_bytes(header);
        if !part.children.is_empty() {
            if has_two_boundaries(&header) {
                self.record(&nested_name(outer, SKIPPED), AttachmentKind::Unchecked);
            }
            return part
                .children
                .iter()
                .for_each(|child| self.inspect_part(outer, message, child, depth));
        }
        // The parser uses only one Content-Type and one Content-Disposition field, but a mail
        // client may use a duplicate instead. Each field is therefore also interpreted separately.
        let fields = header.all("Content-Type").chain(header.all("Content-Disposition"));
        let per_field =
            fields.take(MAX_FIELDS + 1).map(|field| MessageStructure::parse(field.raw).root);
        let per_field: Vec<BodyPart> = per_field.collect();
        let interpretations = || std::iter::once(part).chain(&per_field);
        let is_text = |one: &BodyPart| {
            let is_text = one.kind == "text" && matches!(one.subtype.as_str(), "plain" | "html");
            is_text && one.file_name().is_none()
        };
        let has_too_many = per_field.len() > MAX_FIELDS;
        let body = message.get(part.body as usize..part.end as usize).unwrap_or_default();
        if interpretations().all(is_text) && !has_too_many {
            for file in uuencode::files(&decode_body(body, &part.encoding)) {
                self.inspect_file(
                    &nested_name(outer, &file.name),
                    &file.content,
                    AttachmentKind::Other,
                    depth,
                );
            }
            return;
        }
        let content = decode_body(body, &part.encoding);
        let declared = interpretations().map(|one| declared_kind(one, &content));
        let mut declared = declared.max().unwrap_or(AttachmentKind::Other);
        let is_undecoded = part.encoding.contains("uue") || part.encoding.contains("binhex");
        if has_too_many
            || is_undecoded
            || values_differ(values(&header, "Content-Transfer-Encoding"))
        {
            declared = declared.max(AttachmentKind::Unchecked);
        }
        let name = interpretations().find_map(BodyPart::file_name).unwrap_or_default();
        self.in_part(&interpretations().collect::<Vec<_>>(), depth, |inspector| {
            inspector.inspect_file(&nested_name(outer, &name), &content, declared, depth);
        });
    }

    /// Runs `inspect` for the content of a MIME part, and adds the names and types that the part
    /// declares to its record. The first interpretation is that of the parser.
    fn in_part(
        &mut self,
        interpretations: &[&BodyPart],
        depth: usize,
        inspect: impl FnOnce(&mut Self),
    ) {
        let (enclosing, recorded) = (self.part.clone(), self.files.len());
        if depth == 0 {
            self.part = interpretations.first().map(|part| part.header as usize..part.end as usize);
        }
        inspect(self);
        self.part = enclosing;
        // A container is recorded after the files in it.
        let own = self.files.iter_mut().skip(recorded).next_back();
        let Some(file) = own.filter(|_| self.lists_all) else { return };
        for (index, part) in interpretations.iter().enumerate() {
            let names = declared_names(part).take(MAX_FIELDS);
            file.file_names.extend(names.map(|name| rule_name(&decode_words(&name))));
            // The interpretation of a lone Content-Disposition field has only the default type.
            if index == 0 || part.disposition.is_none() {
                file.media_types.push(format!("{}/{}", part.kind, part.subtype));
            }
        }
    }

    /// Classifies a file and, if it is a container, the files inside it.
    fn inspect_file(&mut self, name: &str, bytes: &[u8], declared: AttachmentKind, depth: usize) {
        if !self.count_file() {
            return self.record_limit(name);
        }
        // The names of the enclosing containers have been classified already.
        let own_name = name.rsplit(NESTING_SEPARATOR).next().unwrap_or(name);
        let by_name = file_names::classify_with_content(own_name, bytes);
        let kind = match declared.max(by_name).max(magic::classify(bytes)) {
            AttachmentKind::Html if markup::is_static(bytes) => AttachmentKind::Other,
            kind => kind,
        };
        let kind = kind.max(match magic::detect_container(bytes) {
            None => AttachmentKind::Other,
            Some(_) if depth >= MAX_DEPTH => AttachmentKind::Unchecked,
            Some(magic::Container::Zip) => archive::inspect_zip(self, name, bytes, depth),
            Some(magic::Container::Gzip) => archive::inspect_gzip(self, name, bytes, depth),
            Some(magic::Container::Tar) => archive::inspect_tar(self, name, bytes, depth),
            Some(magic::Container::Compound) => office::inspect_compound(self, name, bytes, depth),
            Some(magic::Container::Message) => {
                self.inspect_message(name, bytes, depth + 1);
                AttachmentKind::Other
            }
            Some(magic::Container::Tnef) => tnef::inspect(self, name, bytes, depth),
            Some(magic::Container::Unsupported) => AttachmentKind::Unchecked,
        });
        self.record(name, kind);
    }

    /// Counts a file, and returns whether the limits allow it to be inspected.
    fn count_file(&mut self) -> bool {
        self.file_count += 1;
        self.file_count <= MAX_FILES && Instant::now() <= self.deadline
    }

    fn record(&mut self, name: &str, kind: AttachmentKind) {
        match kind {
            AttachmentKind::Other if !self.lists_all => {}
            AttachmentKind::Other if self.files.len() > MAX_FILES => self.record_limit(name),
            _ => self.push(name, kind, self.part.clone()),
        }
    }

    /// Records that this file and the following ones are skipped, in whichever part they are.
    fn record_limit(&mut self, name: &str) {
        let is_limit =
            |file: &Attachment| file.kind == AttachmentKind::Unchecked && file.part.is_none();
        if !self.files.last().is_some_and(is_limit) {
            self.push(name, AttachmentKind::Unchecked, None);
        }
    }

    fn push(&mut self, name: &str, kind: AttachmentKind, part: Option<Range<usize>>) {
        let own_name = name.rsplit(NESTING_SEPARATOR).next().filter(|_| self.lists_all);
        let file_names = own_name.map(rule_name).into_iter().collect();
        let name = name.chars().filter(|c| !c.is_control()).take(MAX_NAME).collect();
        self.files.push(Attachment { name, kind, part, file_names, media_types: Vec::new() });
    }

    /// Deducts unpacked bytes from the budget. Returns `None` if they exceed it.
    fn charge(&mut self, bytes: usize) -> Option<()> {
        self.bytes_left = self.bytes_left.checked_sub(bytes as u64)?;
        Some(())
    }
}

/// Returns a file name as rules see it. An overlong name is shortened in the middle, so that it
/// keeps its extension.
fn rule_name(name: &str) -> String {
    let name = file_names::normalize(name);
    let excess = name.chars().count().saturating_sub(MAX_NAME);
    name.chars().take(MAX_NAME / 2).chain(name.chars().skip(MAX_NAME / 2 + excess)).collect()
}

/// Returns every file name in the parameters of a part.
fn declared_names(part: &BodyPart) -> impl Iterator<Item = String> {
    let disposition = part.disposition.iter().flat_map(|(_, params)| params);
    let params = part.params.iter().chain(disposition);
    let repeated = params.filter(|(key, _)| key == "name" || key == "filename");
    let decoded = part.file_name().into_iter().chain(part.param("name"));
    decoded.chain(repeated.map(|(_, name)| name.clone()))
}

/// The most harmful kind that a part's media type or any of its file names indicates.
fn declared_kind(part: &BodyPart, content: &[u8]) -> AttachmentKind {
    let kinds = declared_names(part).map(|name| file_names::classify_with_content(&name, content));
    kinds.fold(file_names::classify_media_type(&part.kind, &part.subtype), AttachmentKind::max)
}

/// Returns the values of all header fields with this name, in lower case.
fn values(header: &Header<'_>, name: &str) -> impl Iterator<Item = String> {
    header.all(name).map(|field| header.text(&field).to_ascii_lowercase())
}

fn values_differ(mut values: impl Iterator<Item = String>) -> bool {
    values.next().is_some_and(|first| values.any(|other| other != first))
}

/// Whether a client may split a multipart at another boundary than the parser did.
fn has_two_boundaries(header: &Header<'_>) -> bool {
    values_differ(values(header, "Content-Type").filter(|value| value.contains("boundary")))
}

/// Returns the reported name of a file inside the container `outer`.
fn nested_name(outer: &str, name: &str) -> String {
    if outer.is_empty() { name.to_owned() } else { format!("{outer}{NESTING_SEPARATOR}{name}") }
}

fn decode_body<'a>(body: &'a [u8], encoding: &str) -> Cow<'a, [u8]> {
    match encoding {
        "base64" => Cow::Owned(base64(body)),
        "quoted-printable" => Cow::Owned(decode_quoted_printable(body)),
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
mod false_positive_tests;
#[cfg(test)]
mod tests;
