//! Divides the parts of a message into its body and its attachments, and converts between plain
//! text and HTML.

use std::collections::HashSet;

use posthouse_mime::{
    BodyPart, decode_words,
    html::{plain::to_html, to_text, to_visible_text},
};

use super::Message;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyFormat {
    Text,
    Html,
}

/// A part that is not the text of the message.
#[derive(Clone, Copy, Debug)]
pub struct Attachment<'m> {
    /// The position among all leaf parts, starting at 1. Clients keep this number, so it does not
    /// depend on which of the other parts count as attachments.
    pub number: usize,
    /// Whether the HTML body can refer to the part by its Content-ID or Content-Location.
    pub is_inline: bool,
    pub(super) part: &'m BodyPart,
}

impl Attachment<'_> {
    /// Returns the file name, or a substitute for a part that has none.
    pub fn name(&self) -> String {
        let subject = || Some(decode_words(self.part.message.as_ref()?.envelope.subject.as_ref()?));
        self.part.file_name().unwrap_or_else(|| match self.part.subtype.as_str() {
            _ if self.is_message() => format!("{}.eml", subject().as_deref().unwrap_or("message")),
            "calendar" => "invite.ics".to_owned(),
            _ if self.part.kind == "message" => format!("attachment-{}.txt", self.number),
            "plain" | "rfc822-headers" => format!("attachment-{}.txt", self.number),
            subtype => format!("attachment-{}.{subtype}", self.number),
        })
    }

    pub fn media_type(&self) -> String {
        format!("{}/{}", self.part.kind, self.part.subtype)
    }

    /// Returns the Content-ID without its angle brackets.
    pub fn content_id(&self) -> Option<&str> {
        Some(self.part.id.as_deref()?.trim().trim_matches(['<', '>'])).filter(|id| !id.is_empty())
    }

    pub fn content_location(&self) -> Option<&str> {
        self.part.location.as_deref()
    }

    /// Estimates the decoded size in bytes without decoding the part.
    pub fn estimated_size(&self) -> u32 {
        let stored = self.part.end.saturating_sub(self.part.body);
        match self.part.encoding.as_str() {
            "base64" => stored.saturating_sub(self.part.lines.saturating_mul(2)).div_ceil(4) * 3,
            _ => stored,
        }
    }

    pub fn is_message(&self) -> bool {
        self.part.message.is_some()
    }

    pub fn is_calendar(&self) -> bool {
        matches!(self.media_type().as_str(), "text/calendar" | "application/ics")
    }
}

impl Message<'_> {
    /// Returns the richest format in which the sender wrote the body.
    pub fn native_format(&self) -> BodyFormat {
        let has_html = self.body_parts(BodyFormat::Html).into_iter().any(is_html);
        if has_html { BodyFormat::Html } else { BodyFormat::Text }
    }

    /// Returns the body, and converts it if the message does not have it in this format.
    pub fn body(&self, format: BodyFormat) -> String {
        let convert = |part: &BodyPart| {
            let text = part.text(self.bytes);
            match (format, is_html(part)) {
                (BodyFormat::Text, true) => to_text(&text),
                (BodyFormat::Html, false) => {
                    let is = |name, value| {
                        part.param(name).is_some_and(|found| found.eq_ignore_ascii_case(value))
                    };
                    to_html(&text, is("format", "flowed").then(|| is("delsp", "yes")))
                }
                _ => text,
            }
        };
        self.body_parts(format).into_iter().map(convert).collect::<Vec<_>>().join("\r\n")
    }

    /// Returns the start of the text as one line, without quoted lines or the targets of HTML links.
    pub fn preview(&self, max_chars: usize) -> String {
        let convert = |part: &BodyPart| {
            let text = part.text(self.bytes);
            if is_html(part) { to_visible_text(&text) } else { text }
        };
        let texts: Vec<_> = self.body_parts(BodyFormat::Text).into_iter().map(convert).collect();
        let lines =
            texts.iter().flat_map(|text| text.lines()).filter(|line| !line.starts_with('>'));
        let words = lines.flat_map(str::split_whitespace);
        words
            .flat_map(|word| [' '].into_iter().chain(word.chars()))
            .skip(1)
            .take(max_chars)
            .collect()
    }

    /// Returns the attachments, including inline images but not a detached signature.
    pub fn attachments(&self) -> Vec<Attachment<'_>> {
        let body = [self.body_parts(BodyFormat::Text), self.body_parts(BodyFormat::Html)].concat();
        let has_html = body.iter().copied().any(is_html);
        let body: HashSet<_> = body.into_iter().map(std::ptr::from_ref).collect();
        let mut leaves = Vec::new();
        collect_leaves(&self.structure.root, "", &mut leaves);
        let attachments = leaves.into_iter().zip(1..).filter_map(|((part, parent), number)| {
            let is_body = body.contains(&std::ptr::from_ref(part))
                || (parent == "alternative" && is_text(part));
            let is_signature = parent == "signed" && part.subtype.ends_with("-signature");
            let is_inline = has_html
                && (part.id.is_some() || part.location.is_some())
                && (parent == "related" || (part.kind == "image" && !is_attached(part)));
            (!is_body && !is_signature).then_some(Attachment { number, is_inline, part })
        });
        attachments.collect()
    }

    /// Returns the parts that make up the body, with `format` chosen wherever there is a choice.
    pub(super) fn body_parts(&self, format: BodyFormat) -> Vec<&BodyPart> {
        select_body(&self.structure.root, format)
    }
}

pub(super) fn is_html(part: &BodyPart) -> bool {
    part.subtype == "html"
}

fn is_attached(part: &BodyPart) -> bool {
    part.disposition.as_ref().is_some_and(|(how, _)| how.eq_ignore_ascii_case("attachment"))
}

fn is_text(part: &BodyPart) -> bool {
    part.kind == "text"
        && matches!(part.subtype.as_str(), "plain" | "html")
        && !is_attached(part)
        && (part.header == 0 || part.file_name().is_none())
}

/// The recursion here and in [`collect_leaves`] is bounded by the nesting limit of the parser.
fn select_body(part: &BodyPart, format: BodyFormat) -> Vec<&BodyPart> {
    if part.children.is_empty() {
        return if is_text(part) { vec![part] } else { Vec::new() };
    }
    let mut children = part.children.iter().map(|child| select_body(child, format));
    match part.subtype.as_str() {
        "alternative" => {
            let has_format = |parts: &Vec<&BodyPart>| {
                parts.iter().any(|part| is_html(part)) == (format == BodyFormat::Html)
            };
            // Of equal alternatives, the last is the preferred one (RFC 2046 §5.1.4).
            children.filter(|parts| !parts.is_empty()).max_by_key(has_format).unwrap_or_default()
        }
        "related" => children.find(|parts| !parts.is_empty()).unwrap_or_default(),
        _ => children.flatten().collect(),
    }
}

/// Collects the leaf parts in order, each with the subtype of its parent.
pub(super) fn collect_leaves<'m>(
    part: &'m BodyPart,
    parent: &'m str,
    leaves: &mut Vec<(&'m BodyPart, &'m str)>,
) {
    if part.children.is_empty() {
        leaves.push((part, parent));
    }
    for child in &part.children {
        collect_leaves(child, &part.subtype, leaves);
    }
}
