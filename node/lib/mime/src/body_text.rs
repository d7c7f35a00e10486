//! Reads the body of a message for views that show only plain text.

use mail_parser::{Message, PartType};

use crate::html;

/// Returns the text of all body parts. HTML without a plain text alternative is converted.
pub fn body_text(message: &Message<'_>) -> String {
    let texts = message.text_bodies().filter_map(|part| match &part.body {
        PartType::Text(text) => Some(text.to_string()),
        PartType::Html(source) => Some(html::to_text(source)),
        _ => None,
    });
    texts.collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use mail_parser::MessageParser;

    use super::*;

    #[test]
    fn html_body_keeps_its_links() {
        let message = "Content-Type: text/html\r\n\r\n<a href=\"https://x.test\">Offer</a>";
        let parsed = MessageParser::new().parse(message.as_bytes()).unwrap();
        assert_eq!(body_text(&parsed), "Offer <https://x.test>");
    }
}
