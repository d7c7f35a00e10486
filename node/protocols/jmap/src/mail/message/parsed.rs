//! A parsed message, and the classification of its parts into body and attachments
//! (RFC 8621 §4.1.4).

use axum::body::Bytes;
use posthouse_mime::{BodyPart, Header, MessageStructure};

pub(crate) struct ParsedMessage {
    pub(crate) bytes: Bytes,
    pub(crate) structure: MessageStructure,
}

/// A MIME part that is not a multipart.
#[derive(Clone, Copy)]
pub(crate) struct LeafPart<'a> {
    /// The position among the leaf parts, starting at 1.
    pub(crate) number: usize,
    pub(crate) part: &'a BodyPart,
}

/// The parts for `textBody`, `htmlBody` and `attachments`.
#[derive(Default)]
pub(crate) struct PartLists<'a> {
    pub(crate) text: Vec<LeafPart<'a>>,
    pub(crate) html: Vec<LeafPart<'a>>,
    pub(crate) attachments: Vec<LeafPart<'a>>,
    /// All leaf parts, in message order.
    pub(crate) all: Vec<LeafPart<'a>>,
}

/// Tracks which of the two body lists a branch of the MIME tree contributes to.
#[derive(Clone, Copy)]
struct BranchState {
    is_alternative: bool,
    text: bool,
    html: bool,
}

impl ParsedMessage {
    /// Parses a message. This is CPU-intensive and must not run on the async runtime.
    pub(crate) fn parse(bytes: Bytes) -> Self {
        Self { structure: MessageStructure::parse(&bytes), bytes }
    }

    pub(crate) fn header(&self, part: &BodyPart) -> Header<'_> {
        Header::from_bytes(
            self.bytes.get(part.header as usize..part.body as usize).unwrap_or_default(),
        )
    }

    /// Returns the content of a part with its transfer encoding removed.
    pub(crate) fn content(&self, part: &BodyPart) -> Bytes {
        match part.content(&self.bytes) {
            std::borrow::Cow::Borrowed(bytes) => self.bytes.slice_ref(bytes),
            std::borrow::Cow::Owned(bytes) => bytes.into(),
        }
    }

    /// Returns the decoded text of a part with LF line endings.
    pub(crate) fn text(&self, part: &BodyPart) -> String {
        part.text(&self.bytes).replace("\r\n", "\n")
    }

    /// Returns the media type of a part if its first bytes identify an image that browsers can
    /// display.
    pub(crate) fn image_type(&self, part: &BodyPart) -> Option<&'static str> {
        let end = part.end.min(part.body.saturating_add(120));
        let beginning = BodyPart {
            body: part.body,
            end,
            encoding: part.encoding.clone(),
            ..BodyPart::default()
        };
        sniff_inline_type(&beginning.content(&self.bytes)).filter(|kind| kind.starts_with("image/"))
    }

    pub(crate) fn part_lists(&self) -> PartLists<'_> {
        let mut lists = PartLists::default();
        let branch = BranchState { is_alternative: false, text: true, html: true };
        lists.classify(std::slice::from_ref(&self.structure.root), "mixed", branch);
        lists
    }
}

impl<'a> PartLists<'a> {
    /// Adds the leaf parts to the lists. The recursion depth is bounded by
    /// [`MessageStructure::MAX_DEPTH`].
    fn classify(&mut self, parts: &'a [BodyPart], parent_subtype: &str, mut branch: BranchState) {
        let before = (self.text.len(), self.html.len());
        for (index, part) in parts.iter().enumerate() {
            if !part.children.is_empty() {
                let is_alternative = branch.is_alternative || part.subtype == "alternative";
                self.classify(
                    &part.children,
                    &part.subtype,
                    BranchState { is_alternative, ..branch },
                );
                continue;
            }
            let leaf = LeafPart { number: self.all.len() + 1, part };
            self.all.push(leaf);
            let is = |subtype: &str| part.kind == "text" && part.subtype == subtype;
            let is_media = matches!(part.kind.as_str(), "image" | "audio" | "video");
            let is_inline = part
                .disposition
                .as_ref()
                .is_none_or(|(disposition, _)| disposition != "attachment")
                && (is("plain") || is("html") || is_media)
                && (index == 0
                    || parent_subtype != "related" && (is_media || part.file_name().is_none()));
            match parent_subtype {
                "alternative" if is_inline && is("plain") && branch.text => self.text.push(leaf),
                "alternative" if is_inline && is("html") && branch.html => self.html.push(leaf),
                "alternative" => self.attachments.push(leaf),
                _ if !is_inline => self.attachments.push(leaf),
                _ => {
                    branch.html &= !(branch.is_alternative && is("plain"));
                    branch.text &= !(branch.is_alternative && is("html"));
                    self.text.extend(branch.text.then_some(leaf));
                    self.html.extend(branch.html.then_some(leaf));
                    let is_omitted = match is_media {
                        true => !branch.text || !branch.html,
                        false => !branch.text && !branch.html,
                    };
                    self.attachments.extend(is_omitted.then_some(leaf));
                }
            }
        }
        // If only one alternative is present, it is used for both lists.
        if parent_subtype == "alternative" && branch.text && branch.html {
            if self.text.len() == before.0 {
                self.text.extend_from_slice(&self.html[before.1..]);
            } else if self.html.len() == before.1 {
                self.html.extend_from_slice(&self.text[before.0..]);
            }
        }
    }
}

pub(crate) fn media_type(part: &BodyPart) -> String {
    format!("{}/{}", part.kind, part.subtype)
}

/// Returns the Content-ID of a part without its angle brackets.
pub(crate) fn content_id(part: &BodyPart) -> Option<&str> {
    let id = part.id.as_deref()?.trim();
    let within = id.split_once('<').and_then(|(_, rest)| rest.split_once('>'));
    Some(within.map_or(id, |(id, _)| id.trim())).filter(|id| !id.is_empty())
}

/// Detects a media type that may be displayed inline. None of these types can run scripts in the
/// server's origin.
pub(crate) fn sniff_inline_type(bytes: &[u8]) -> Option<&'static str> {
    let at = |offset: usize, magic: &[u8]| {
        bytes.get(offset..).is_some_and(|rest| rest.starts_with(magic))
    };
    Some(match () {
        () if at(0, b"\x89PNG\r\n\x1a\n") => "image/png",
        () if at(0, b"\xff\xd8\xff") => "image/jpeg",
        () if at(0, b"GIF87a") || at(0, b"GIF89a") => "image/gif",
        () if at(0, b"RIFF") && at(8, b"WEBP") => "image/webp",
        () if at(4, b"ftypavi") => "image/avif",
        () if at(0, b"%PDF-") => "application/pdf",
        () => return None,
    })
}
