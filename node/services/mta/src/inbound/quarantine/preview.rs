//! Reduces a held message to plain text, so that viewing it loads and runs nothing.

use posthouse_mime::{BodyPart, MessageStructure, html};

/// Maximum length of the text in characters.
const MAX_TEXT: usize = 20_000;
/// Maximum number of attachments that are named.
const MAX_ATTACHMENTS: usize = 100;

/// The content of a held message that is safe to display.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct HeldPreview {
    /// The beginning of the first text part. HTML is converted to text.
    pub text: String,
    /// The file names of the attachments.
    pub attachments: Vec<String>,
}

impl HeldPreview {
    pub(in crate::inbound) fn new(message: &[u8]) -> Self {
        let mut preview = Self::default();
        preview.add(&MessageStructure::parse(message).root, message);
        preview
    }

    /// The recursion is bounded by [`MessageStructure::MAX_DEPTH`].
    fn add(&mut self, part: &BodyPart, message: &[u8]) {
        if !part.children.is_empty() {
            return part.children.iter().for_each(|child| self.add(child, message));
        }
        match part.file_name() {
            None if part.kind == "text" => {
                if self.text.is_empty() {
                    let text = part.text(message);
                    let text =
                        if part.subtype == "html" { html::to_single_line(&text) } else { text };
                    self.text = text.trim().chars().take(MAX_TEXT).collect();
                }
            }
            _ if self.attachments.len() == MAX_ATTACHMENTS => {}
            name => {
                let media_type = || format!("{}/{}", part.kind, part.subtype);
                self.attachments.push(name.unwrap_or_else(media_type));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preview_has_no_markup_and_no_attachment_content() {
        let message = b"Content-Type: multipart/mixed; boundary=b\r\n\r\n\
            --b\r\nContent-Type: text/html; name=page.html\r\n\r\n<p>attached</p>\r\n\
            --b\r\nContent-Type: text/html; charset=iso-8859-1\r\n\r\n\
            <script>run()</script><img src=\"https://x.test/p\"><p>Gr\xfc\xdfe</p>\r\n--b--\r\n";
        let expected =
            HeldPreview { text: "Grüße".into(), attachments: vec!["page.html".into()] };
        assert_eq!(HeldPreview::new(message), expected);
    }
}
