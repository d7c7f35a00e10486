//! Compares two conversions of a message, which differ in their encodings and in their structure.

use posthouse_mime::{BodyPart, MessageStructure, html, rtf};

/// Returns whether `copy` has the text and all attachments of `original`.
pub(super) fn is_complete_copy(copy: &[u8], original: &[u8]) -> bool {
    let contents = Contents::read(&MessageStructure::parse(copy).root, copy);
    contents.include(&MessageStructure::parse(original).root, original)
}

/// What a message has, in a form that no conversion changes.
#[derive(Default)]
struct Contents {
    /// The letters and digits of all forms of the body.
    text: String,
    parts: Vec<Vec<u8>>,
    has_calendar: bool,
    attached_messages: Vec<Self>,
}

impl Contents {
    fn read(root: &BodyPart, message: &[u8]) -> Self {
        let mut contents = Self::default();
        for part in leaves(root) {
            match &part.message {
                Some(inner) => contents.attached_messages.push(Self::read(&inner.root, message)),
                None => contents.parts.push(without_spaces(part, message)),
            }
            // readpst stores a body that exists only as RTF as an attachment.
            if is_body(part) || part.subtype == "rtf" {
                contents.text += &letters(part, message);
            }
            contents.has_calendar |= part.subtype == "calendar";
        }
        contents
    }

    fn include(&self, root: &BodyPart, message: &[u8]) -> bool {
        let (bodies, others): (Vec<_>, Vec<_>) =
            leaves(root).into_iter().partition(|part| is_body(part));
        let mut texts = Vec::from_iter(bodies.into_iter().map(|part| letters(part, message)));
        texts.retain(|text| !text.is_empty());
        // One form is enough, because Outlook derives the others from it.
        (texts.is_empty() || texts.iter().any(|text| self.text.contains(text.as_str())))
            && others.into_iter().all(|part| self.include_part(part, message))
    }

    fn include_part(&self, part: &BodyPart, message: &[u8]) -> bool {
        // Each conversion writes the calendar part of a meeting message in its own way.
        if part.subtype == "calendar" && part.disposition.is_none() {
            return self.has_calendar;
        }
        let is_attached = |inner: &MessageStructure| {
            self.attached_messages.iter().any(|one| one.include(&inner.root, message))
        };
        part.message.as_deref().is_some_and(is_attached) || {
            // readpst attaches signed content together with its header.
            let content = without_spaces(part, message);
            self.parts.iter().any(|one| one.ends_with(&content))
        }
    }
}

/// Returns the parts that have no others. Signed content counts as one, because it keeps its bytes.
fn leaves(part: &BodyPart) -> Vec<&BodyPart> {
    match part.children.is_empty() || part.subtype == "signed" {
        true => vec![part],
        false => part.children.iter().flat_map(leaves).collect(),
    }
}

fn is_body(part: &BodyPart) -> bool {
    let is_attached = part.disposition.as_ref().is_some_and(|(kind, _)| kind == "attachment");
    matches!(&*part.subtype, "plain" | "html") && !is_attached && part.file_name().is_none()
}

fn letters(part: &BodyPart, message: &[u8]) -> String {
    let rtf::Body { text, is_html } = match &*part.subtype {
        "rtf" => rtf::extract_body(&part.content(message)),
        other => rtf::Body { text: part.text(message), is_html: other == "html" },
    };
    let mut text = if is_html { html::to_visible_text(&text) } else { text };
    text.retain(char::is_alphanumeric);
    text
}

/// Returns the decoded content without white space, because conversions change line endings.
fn without_spaces(part: &BodyPart, message: &[u8]) -> Vec<u8> {
    let mut content = part.content(message).into_owned();
    content.retain(|byte| !byte.is_ascii_whitespace());
    content
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "Content-Type: text/plain; charset=utf-8\n\nGrüße\nFrom Ben";
    const HTML: &str = "Content-Type: text/html\n\n<p>Gr&uuml;&szlig;e</p><p>From Ben</p>";
    const FILE: &str = "Content-Disposition: attachment; filename=a.txt\n\nfigures";
    const SIGNED: &str = "Content-Type: multipart/signed; boundary=s\n\n--s\n\nHi\n--s--\n";

    fn mixed(parts: &[&str]) -> String {
        let boundary = format!("b{}x", parts.concat().len());
        let parts = String::from_iter(parts.iter().map(|part| format!("--{boundary}\n{part}\n")));
        format!("Content-Type: multipart/mixed; boundary={boundary}\n\n{parts}--{boundary}--\n")
    }

    fn encoded(media_type: &str, content: &str) -> String {
        use base64::{Engine, engine::general_purpose::STANDARD};
        format!(
            "Content-Type: {media_type}\nContent-Transfer-Encoding: base64\n\
             Content-Disposition: attachment; filename=b\n\n{}",
            STANDARD.encode(content)
        )
    }

    #[test]
    fn copy_is_complete_in_any_form_that_has_the_text_and_the_attachments() {
        let attached = |message: &str| format!("Content-Type: message/rfc822\n\n{message}");
        let meeting = |product: &str| format!("Content-Type: text/calendar\n\nPRODID:{product}");
        let file = |content| encoded("application/octet-stream", content);
        let full = mixed(&[TEXT, HTML, FILE]);
        let forward = mixed(&[TEXT, &attached(&full)]);
        let invitation = mixed(&[TEXT, &meeting("Posthouse")]);
        let quoted = TEXT.replace("\nFrom", "\n>From");
        let rtf = encoded("application/rtf", r"{\rtf1\ansi Gr\'fc\'dfe\par From Ben}");
        for (name, original, copy, expected) in [
            ("other encoding", &*full, mixed(&[&quoted, &file("figures")]), true),
            ("only HTML", &*full, mixed(&[HTML, FILE]), true),
            ("only RTF", HTML, mixed(&[&rtf]), true),
            ("stripped", &*full, mixed(&[TEXT, HTML]), false),
            ("replaced", &*full, mixed(&[TEXT, &file("The file was removed.")]), false),
            ("file cut short", &*full, mixed(&[TEXT, &file("figu")]), false),
            ("text cut short", TEXT, TEXT.replace(" Ben", ""), false),
            ("no text", &*full, mixed(&[FILE]), false),
            ("forward", &*forward, mixed(&[TEXT, &attached(&mixed(&[HTML, FILE]))]), true),
            ("forward as file", &*forward, mixed(&[TEXT, &encoded("message/rfc822", &full)]), true),
            ("forward stripped", &*forward, mixed(&[TEXT, &attached(TEXT)]), false),
            ("meeting", &*invitation, mixed(&[TEXT, &meeting("LibPST")]), true),
            ("meeting as text", &*invitation, TEXT.to_owned(), false),
            ("signed as file", SIGNED, mixed(&[&encoded("multipart/signed", SIGNED)]), true),
            ("signature removed", SIGNED, "\nHi".to_owned(), false),
        ] {
            let [copy, original] = [&*copy, original].map(|text| text.replace('\n', "\r\n"));
            assert_eq!(is_complete_copy(copy.as_bytes(), original.as_bytes()), expected, "{name}");
        }
    }
}
