//! A parsed message, and the classification of its parts into body and attachments
//! (RFC 8621 §4.1.4).

use axum::body::Bytes;
use posthouse_mime::{Header, Part, Structure};

pub(crate) struct Letter {
    pub(crate) bytes: Bytes,
    pub(crate) structure: Structure,
}

/// A MIME part that is not a multipart.
#[derive(Clone, Copy)]
pub(crate) struct Leaf<'a> {
    /// The position among the leaf parts, starting at 1.
    pub(crate) number: usize,
    pub(crate) part: &'a Part,
}

/// The parts for `textBody`, `htmlBody` and `attachments`.
#[derive(Default)]
pub(crate) struct Lists<'a> {
    pub(crate) text: Vec<Leaf<'a>>,
    pub(crate) html: Vec<Leaf<'a>>,
    pub(crate) attachments: Vec<Leaf<'a>>,
    /// All leaf parts, in message order.
    pub(crate) all: Vec<Leaf<'a>>,
}

/// Tracks which of the two body lists a branch of the MIME tree contributes to.
#[derive(Clone, Copy)]
struct Branch {
    is_alternative: bool,
    text: bool,
    html: bool,
}

impl Letter {
    /// Parses a message. This is CPU-intensive and must not run on the async runtime.
    pub(crate) fn read(bytes: Bytes) -> Self {
        Self { structure: Structure::parse(&bytes), bytes }
    }

    pub(crate) fn header(&self, part: &Part) -> Header<'_> {
        Header::whole(self.bytes.get(part.header as usize..part.body as usize).unwrap_or_default())
    }

    /// Returns the content of a part with its transfer encoding removed.
    pub(crate) fn content(&self, part: &Part) -> Bytes {
        match part.content(&self.bytes) {
            std::borrow::Cow::Borrowed(bytes) => self.bytes.slice_ref(bytes),
            std::borrow::Cow::Owned(bytes) => bytes.into(),
        }
    }

    /// Returns the decoded text of a part with LF line endings.
    pub(crate) fn text(&self, part: &Part) -> String {
        part.text(&self.bytes).replace("\r\n", "\n")
    }

    /// Returns the media type of a part if its first bytes identify an image that browsers can
    /// display.
    pub(crate) fn picture_type(&self, part: &Part) -> Option<&'static str> {
        let end = part.end.min(part.body.saturating_add(120));
        let beginning =
            Part { body: part.body, end, encoding: part.encoding.clone(), ..Part::default() };
        shown_type(&beginning.content(&self.bytes)).filter(|kind| kind.starts_with("image/"))
    }

    pub(crate) fn lists(&self) -> Lists<'_> {
        let mut lists = Lists::default();
        let branch = Branch { is_alternative: false, text: true, html: true };
        lists.sort(std::slice::from_ref(&self.structure.root), "mixed", branch);
        lists
    }
}

impl<'a> Lists<'a> {
    /// Adds the leaf parts to the lists. The recursion depth is bounded by
    /// [`MessageStructure::MAX_DEPTH`].
    fn sort(&mut self, parts: &'a [Part], within: &str, mut branch: Branch) {
        let before = (self.text.len(), self.html.len());
        for (place, part) in parts.iter().enumerate() {
            if !part.children.is_empty() {
                let is_alternative = branch.is_alternative || part.subtype == "alternative";
                self.sort(&part.children, &part.subtype, Branch { is_alternative, ..branch });
                continue;
            }
            let leaf = Leaf { number: self.all.len() + 1, part };
            self.all.push(leaf);
            let is = |subtype: &str| part.kind == "text" && part.subtype == subtype;
            let is_media = matches!(part.kind.as_str(), "image" | "audio" | "video");
            let is_shown = part.disposition.as_ref().is_none_or(|(how, _)| how != "attachment")
                && (is("plain") || is("html") || is_media)
                && (place == 0 || within != "related" && (is_media || part.file_name().is_none()));
            match within {
                "alternative" if is_shown && is("plain") && branch.text => self.text.push(leaf),
                "alternative" if is_shown && is("html") && branch.html => self.html.push(leaf),
                "alternative" => self.attachments.push(leaf),
                _ if !is_shown => self.attachments.push(leaf),
                _ => {
                    branch.html &= !(branch.is_alternative && is("plain"));
                    branch.text &= !(branch.is_alternative && is("html"));
                    self.text.extend(branch.text.then_some(leaf));
                    self.html.extend(branch.html.then_some(leaf));
                    let is_missed = match is_media {
                        true => !branch.text || !branch.html,
                        false => !branch.text && !branch.html,
                    };
                    self.attachments.extend(is_missed.then_some(leaf));
                }
            }
        }
        // If only one alternative is present, it is used for both lists.
        if within == "alternative" && branch.text && branch.html {
            if self.text.len() == before.0 {
                self.text.extend_from_slice(&self.html[before.1..]);
            } else if self.html.len() == before.1 {
                self.html.extend_from_slice(&self.text[before.0..]);
            }
        }
    }
}

pub(crate) fn media_type(part: &Part) -> String {
    format!("{}/{}", part.kind, part.subtype)
}

/// Returns the Content-ID of a part without its angle brackets.
pub(crate) fn content_id(part: &Part) -> Option<&str> {
    let id = part.id.as_deref()?.trim();
    let within = id.split_once('<').and_then(|(_, rest)| rest.split_once('>'));
    Some(within.map_or(id, |(id, _)| id.trim())).filter(|id| !id.is_empty())
}

/// Detects a media type that may be displayed inline. None of these types can run scripts in the
/// server's origin.
pub(crate) fn shown_type(bytes: &[u8]) -> Option<&'static str> {
    let at =
        |place: usize, mark: &[u8]| bytes.get(place..).is_some_and(|rest| rest.starts_with(mark));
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
