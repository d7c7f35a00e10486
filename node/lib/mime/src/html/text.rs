//! Converts HTML to plain text in linear time.

#[cfg(test)]
mod tests;

use ammonia::Url;

use super::{
    links::{parse_target, shows_target, target_as_text},
    tokenizer::{HtmlToken, HtmlTokenizer, decode_entities},
};

/// The maximum length of a base URL, which is repeated for every relative link.
const MAX_BASE_BYTES: usize = 256;
/// The elements that start and end a line.
#[rustfmt::skip]
const BLOCK_ELEMENTS: &[&str] = &[
    "address", "article", "aside", "blockquote", "body", "caption", "center", "dd", "details",
    "dialog", "dir", "div", "dl", "dt", "fieldset", "figcaption", "figure", "footer", "form", "h1",
    "h2", "h3", "h4", "h5", "h6", "header", "hgroup", "hr", "legend", "li", "main", "menu", "nav",
    "ol", "p", "pre", "section", "summary", "table", "tbody", "tfoot", "thead", "tr", "ul",
];
/// The elements that separate words within a line. Other elements may occur within a word.
#[rustfmt::skip]
const WORD_SEPARATORS: &[&str] = &[
    "br", "button", "img", "input", "option", "q", "td", "text", "textarea", "th",
];

/// Returns the text that replaces an HTML document for a reader, with CRLF line endings. A link
/// becomes `label <target>` unless its label already shows the target.
pub fn to_text(html: &str) -> String {
    Converter { keeps_links: true, ..Converter::default() }.convert(html).replace('\n', "\r\n")
}

/// Returns the text without link targets and with LF line endings, for previews and rules.
pub fn to_visible_text(html: &str) -> String {
    Converter::default().convert(html)
}

/// Returns the visible text as one line with a single space between words, for searching.
pub fn to_single_line(html: &str) -> String {
    to_visible_text(html).lines().filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
}

#[derive(Default)]
struct Converter {
    keeps_links: bool,
    text: String,
    /// White space has been read. It is written only if another word follows on the same line.
    has_pending_space: bool,
    is_preformatted: bool,
    link: Option<OpenLink>,
    base: Option<Url>,
}

struct OpenLink {
    target: String,
    /// The offset of the label in the converted text.
    start: usize,
}

impl Converter {
    fn convert(mut self, html: &str) -> String {
        let lower = html.to_ascii_lowercase();
        for token in HtmlTokenizer::new(html, &lower).with_embedded_content() {
            match token {
                HtmlToken::Text(encoded) => self.push_text(&decode_entities(encoded)),
                HtmlToken::Start("a", attributes) if self.keeps_links => {
                    self.open_link(&attributes)
                }
                HtmlToken::Start("base", attributes) if self.base.is_none() => {
                    let base = href_of(&attributes).and_then(parse_target);
                    self.base = base.filter(|url| url.as_str().len() <= MAX_BASE_BYTES);
                }
                HtmlToken::End("a") => self.close_link(),
                HtmlToken::Start("br", _) => self.text.push('\n'),
                HtmlToken::Start(name, _) => {
                    self.is_preformatted |= name == "pre";
                    self.separate(name);
                }
                HtmlToken::End(name) => {
                    self.is_preformatted &= name != "pre";
                    self.separate(name);
                }
                HtmlToken::Style(_) => {}
            }
        }
        self.close_link();
        self.text.truncate(self.text.trim_end().len());
        self.text
    }

    fn is_within_line(&self) -> bool {
        !self.text.is_empty() && !self.text.ends_with('\n')
    }

    fn separate(&mut self, element: &str) {
        if WORD_SEPARATORS.contains(&element) {
            self.has_pending_space = true;
        } else if self.is_within_line() && BLOCK_ELEMENTS.contains(&element) {
            self.text.push('\n');
        }
    }

    fn push_text(&mut self, text: &str) {
        for piece in text.split_inclusive(|c: char| c.is_ascii_whitespace()) {
            let word = piece.trim_ascii_end();
            if !word.is_empty() {
                self.push_word(word);
            }
            self.has_pending_space = word.len() < piece.len();
            if self.is_preformatted && piece.ends_with('\n') {
                self.text.push('\n');
            }
        }
    }

    fn push_word(&mut self, word: &str) {
        if self.has_pending_space && self.is_within_line() {
            self.text.push(' ');
        }
        self.text.push_str(word);
    }

    fn open_link(&mut self, attributes: &[(&str, String)]) {
        // Links cannot be nested, so a start tag ends the previous link.
        self.close_link();
        let Some(href) = href_of(attributes) else { return };
        let resolved = || target_as_text(self.base.as_ref()?.join(href).ok()?.as_str());
        let target = target_as_text(href).or_else(resolved);
        self.link = target.map(|target| OpenLink { target, start: self.text.len() });
    }

    fn close_link(&mut self) {
        if let Some(link) = self.link.take()
            && !shows_target(&self.text[link.start..], &link.target)
        {
            // A label that is a block has already ended its line.
            let label = self.text[link.start..].trim_end_matches('\n');
            let line_breaks = self.text.split_off(link.start + label.len());
            let opening = if self.is_within_line() { " <" } else { "<" };
            self.text.extend([opening, link.target.as_str(), ">", line_breaks.as_str()]);
        }
    }
}

fn href_of<'a>(attributes: &'a [(&str, String)]) -> Option<&'a str> {
    attributes.iter().find(|(name, _)| *name == "href").map(|(_, value)| value.as_str())
}
