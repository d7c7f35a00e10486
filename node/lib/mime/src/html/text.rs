//! Extracts the text of an HTML body for searching.

use super::tokenizer::{HtmlToken, HtmlTokenizer, decode_entities};

/// The elements whose start and end separate words. Other elements may occur within a word.
#[rustfmt::skip]
const WORD_SEPARATORS: &[&str] = &[
    "address", "article", "aside", "blockquote", "body", "br", "button", "caption", "center", "dd",
    "details", "dialog", "dir", "div", "dl", "dt", "fieldset", "figcaption", "figure", "footer",
    "form", "h1", "h2", "h3", "h4", "h5", "h6", "header", "hgroup", "hr", "img", "input", "legend",
    "li", "main", "menu", "nav", "ol", "p", "pre", "q", "section", "summary", "table", "tbody", "td",
    "tfoot", "th", "thead", "tr", "ul",
];

/// Returns the text of an HTML document as one line, with a single space between words.
pub fn to_text(html: &str) -> String {
    let (lower, mut text) = (html.to_ascii_lowercase(), String::new());
    for token in HtmlTokenizer::new(html, &lower) {
        match token {
            HtmlToken::Text(encoded) => text += &decode_entities(encoded),
            HtmlToken::Start(name, _) | HtmlToken::End(name) if WORD_SEPARATORS.contains(&name) => {
                text.push(' ');
            }
            _ => {}
        }
    }
    let mut line: String = text.split_ascii_whitespace().flat_map(|word| [word, " "]).collect();
    line.pop();
    line
}
