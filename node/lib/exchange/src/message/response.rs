//! Builds a reply or forward from the client's own text and the original, which the client then
//! need not download and upload again.

use posthouse_mime::{
    html::{escape_html, plain::to_html},
    privacy::is_private,
};

use super::{
    BodyFormat, Mailbox, Message, NewAttachment,
    compose::{Content, HeaderEdit, copy_entity, multipart, text_entity},
};

/// The maximum number of ids in References. The first and the most recent ones are kept.
const MAX_REFERENCES: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResponseKind {
    Reply,
    Forward,
}

/// A reply to, or a forward of, `original`.
pub struct Response<'m> {
    pub kind: ResponseKind,
    /// The message that the client has written.
    pub own: &'m Message<'m>,
    pub original: &'m Message<'m>,
}

impl Response<'_> {
    /// Returns the client's message with only the inherited fields added. This serves a client that
    /// has included the original itself.
    pub fn without_original(&self) -> Vec<u8> {
        self.inherited_fields().apply(self.own, None)
    }

    /// Returns the client's message followed by the original's text and inline images. A forward
    /// also gets the original's attachments.
    pub fn with_original(&self) -> Vec<u8> {
        let (own, original) = (self.own, self.original);
        // Rebuilding the content would invalidate a signature or displace a meeting response.
        let is_opaque = is_protected(own) || own.attachments().iter().any(|one| one.is_calendar());
        let is_unreadable =
            is_protected(original) && original.body_parts(BodyFormat::Text).is_empty();
        let entity = match self.kind {
            ResponseKind::Reply if is_opaque => None,
            ResponseKind::Forward if is_opaque || is_unreadable => {
                let attached = NewAttachment {
                    name: "message.eml".to_owned(),
                    media_type: "message/rfc822".to_owned(),
                    content: original.bytes.to_vec(),
                    ..NewAttachment::default()
                };
                multipart(
                    "mixed",
                    vec![copy_entity(own, &own.structure.root), attached.to_entity()],
                )
            }
            _ => Some(self.merged_content().into_entity()),
        };
        self.inherited_fields().apply(own, entity)
    }

    fn merged_content(&self) -> Content {
        let (own, original) = (self.own, self.original);
        let (own_text, original_text) =
            (own.body(BodyFormat::Text), original.body(BodyFormat::Text));
        let summary = if introduces(&own_text, original) { String::new() } else { self.summary() };
        let text = format!(
            "{}\r\n\r\n{}\r\n{summary}\r\n{original_text}",
            own_text.trim_end(),
            "_".repeat(32)
        );
        let mut content =
            Content { text: Some(text_entity(BodyFormat::Text, &text)), ..Content::default() };
        if [own, original].iter().any(|one| one.native_format() == BodyFormat::Html) {
            let own_html = match own.native_format() {
                BodyFormat::Html => own.body(BodyFormat::Html),
                BodyFormat::Text => to_html(&own_text, None),
            };
            let summary = escape_html(&summary).replace("\r\n", "<br>\r\n");
            let original_html = original.body(BodyFormat::Html);
            let (original_head, original_body, _) = split_body(&original_html);
            let styles = style_elements(original_head);
            let quote = format!("<hr>\r\n<div>{summary}<br></div>\r\n{styles}{original_body}");
            let (head, body, tail) = split_body(&own_html);
            content.html =
                Some(text_entity(BodyFormat::Html, &[head, body, &quote, tail].concat()));
        }
        for attachment in own.attachments() {
            content.copy_attachment(own, &attachment);
        }
        for attachment in original.attachments() {
            if attachment.is_inline || self.kind == ResponseKind::Forward {
                content.copy_attachment(original, &attachment);
            }
        }
        content
    }

    /// Returns the lines that introduce the original. They never include Bcc.
    fn summary(&self) -> String {
        let original = self.original;
        let lines = [
            ("From", Mailbox::display_list(original.from.as_slice())),
            ("Sent", original.field("Date").unwrap_or_default()),
            ("To", Mailbox::display_list(&original.to)),
            ("Cc", Mailbox::display_list(&original.cc)),
            ("Subject", original.subject.clone()),
        ];
        let lines = lines.into_iter().filter(|(_, value)| !value.is_empty());
        lines.map(|(name, value)| format!("{name}: {value}\r\n")).collect()
    }

    /// Returns the sensitivity and the threading fields (RFC 5322 §3.6.4) that the client has not
    /// set.
    fn inherited_fields(&self) -> HeaderEdit {
        let mut edit = HeaderEdit::default();
        if self.own.field("Sensitivity").is_none() && is_private(self.original.bytes) {
            edit.set("Sensitivity", "Private");
        }
        let Some(parent) = self.original.message_id() else { return edit };
        if self.kind == ResponseKind::Reply && self.own.field("In-Reply-To").is_none() {
            edit.set("In-Reply-To", &format!("<{parent}>"));
        }
        if self.own.field("References").is_none() {
            let mut ids = self.original.ancestors();
            ids.push(parent.to_owned());
            if ids.len() > MAX_REFERENCES {
                ids.drain(1..=ids.len() - MAX_REFERENCES);
            }
            edit.set("References", &format!("<{}>", ids.join(">\r\n <")));
        }
        edit
    }
}

/// Returns whether the message is signed or encrypted, with S/MIME or OpenPGP.
fn is_protected(message: &Message<'_>) -> bool {
    message.class().is_smime()
        || matches!(message.structure.root.subtype.as_str(), "signed" | "encrypted")
}

/// Returns whether the client has written the lines that introduce the original, in any language.
fn introduces(text: &str, original: &Message<'_>) -> bool {
    let values = || text.lines().filter_map(|line| Some(line.split_once(':')?.1.trim()));
    let names_author = |author: &Mailbox| values().any(|value| value.contains(&author.address));
    original.from.as_ref().is_some_and(names_author)
        && values().any(|value| value == original.subject)
}

/// Returns the style elements in the head of a document. They can change what its body says.
fn style_elements(head: &str) -> String {
    const END: &str = "</style>";
    let lower = head.to_ascii_lowercase();
    let mut styles = String::new();
    let mut offset = 0;
    for piece in lower.split_inclusive(END) {
        let start = piece.find("<style").filter(|_| piece.ends_with(END));
        styles.extend(start.and_then(|start| head.get(offset + start..offset + piece.len())));
        offset += piece.len();
    }
    styles
}

/// Splits an HTML document into the content of its body element and the text around that.
fn split_body(html: &str) -> (&str, &str, &str) {
    let lower = html.to_ascii_lowercase();
    let start = lower.find("<body").and_then(|tag| Some(tag + lower.get(tag..)?.find('>')? + 1));
    let start = start.unwrap_or(0);
    let end = lower.rfind("</body").filter(|end| *end >= start).unwrap_or(html.len());
    let (rest, tail) = html.split_at(end);
    let (head, body) = rest.split_at(start);
    (head, body, tail)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn forward(own: &str, original: &str, format: BodyFormat) -> String {
        let own = Message::parse(own.as_bytes());
        let original = Message::parse(original.as_bytes());
        let response = Response { kind: ResponseKind::Forward, own: &own, original: &original };
        Message::parse(&response.with_original()).body(format)
    }

    #[test]
    fn style_sheets_of_the_original_are_kept() {
        for (head, expected) in [
            (
                "<title>Ü</title><STYLE media=all>.a{}</STYLE><style>.b{}</style>",
                "<STYLE media=all>.a{}</STYLE><style>.b{}</style>",
            ),
            ("<style>.unclosed{}", "</div>\r\n"),
        ] {
            let original = format!(
                "Content-Type: text/html; charset=utf-8\r\n\r\n<head>{head}</head><body><p>9</p></body>"
            );
            let html = forward("\r\nLook", &original, BodyFormat::Html);
            assert!(
                html.contains(&format!("{expected}<p>9</p>")) && !html.contains("title"),
                "{html}"
            );
        }
    }

    #[test]
    fn original_is_introduced_once() {
        let original = "From: Eva <eva@x.test>\r\nSubject: Re: Offer\r\n\r\nHello";
        for (own, is_added) in [
            ("\r\nVon: Eva <eva@x.test>\r\nBetreff: Re: Offer\r\n", false),
            ("\r\nAsk her: eva@x.test\r\n", true),
        ] {
            assert_eq!(
                forward(own, original, BodyFormat::Text).contains("From: "),
                is_added,
                "{own}"
            );
        }
    }

    #[test]
    fn response_to_a_private_message_is_private() {
        let own = Message::parse(b"Subject: Re\r\n\r\nYes\r\n");
        for (text, expected) in
            [("Sensitivity: Private\r\n\r\nx", true), ("Subject: s\r\n\r\nx", false)]
        {
            let original = Message::parse(text.as_bytes());
            for kind in [ResponseKind::Reply, ResponseKind::Forward] {
                let response = Response { kind, own: &own, original: &original };
                assert_eq!(is_private(&response.with_original()), expected);
                assert_eq!(is_private(&response.without_original()), expected);
            }
        }
    }
}
