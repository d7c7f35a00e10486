//! Splits HTML into tags and text in linear time.

use mail_parser::decoders::html::add_html_token;

/// The elements that are skipped together with their content.
const SKIPPED_ELEMENTS: [&str; 8] =
    ["script", "style", "title", "iframe", "noembed", "noframes", "template", "xml"];
/// The elements that are also skipped by default, although some clients display their text.
const EMBEDDED_ELEMENTS: [&str; 5] = ["textarea", "svg", "math", "select", "object"];
/// The maximum number of attributes that are read from one tag.
const MAX_ATTRIBUTES: usize = 40;

pub enum HtmlToken<'a> {
    /// Text with its character references still encoded.
    Text(&'a str),
    /// A start tag. Names are in lower case and attribute values are decoded.
    Start(&'a str, Vec<(&'a str, String)>),
    End(&'a str),
    Style(&'a str),
}

pub struct HtmlTokenizer<'a> {
    html: &'a str,
    /// A lower-case copy of `html`.
    lower: &'a str,
    at: usize,
    /// The skipped elements for which the rest of the input has no end tag.
    unclosed: Vec<&'a str>,
    skips_embedded: bool,
}

impl<'a> HtmlTokenizer<'a> {
    pub fn new(html: &'a str, lower: &'a str) -> Self {
        Self { html, lower, at: 0, unclosed: Vec::new(), skips_embedded: true }
    }

    /// Also reads the [`EMBEDDED_ELEMENTS`], so that they cannot hide text from mail rules.
    pub(super) fn with_embedded_content(self) -> Self {
        Self { skips_embedded: false, ..self }
    }

    fn skips(&self, name: &str) -> bool {
        SKIPPED_ELEMENTS.contains(&name)
            || (self.skips_embedded && EMBEDDED_ELEMENTS.contains(&name))
    }

    /// Returns the offset of the first byte that has not been read yet.
    pub fn position(&self) -> usize {
        self.at
    }

    fn rest(&self) -> &'a str {
        &self.lower[self.at..]
    }

    /// Advances to the next byte for which `is_stop` is true and returns the range that it passed.
    /// That byte must be ASCII or follow an ASCII byte, so that it is on a character boundary.
    fn scan_until(&mut self, is_stop: impl Fn(u8) -> bool) -> std::ops::Range<usize> {
        let from = self.at;
        self.at += self.rest().bytes().position(is_stop).unwrap_or(self.rest().len());
        from..self.at
    }

    fn consume(&mut self, text: &str) -> bool {
        let matches = self.rest().starts_with(text);
        self.at += if matches { text.len() } else { 0 };
        matches
    }

    fn skip_past(&mut self, end: &str) {
        self.at += self.rest().find(end).map_or(self.rest().len(), |at| at + end.len());
    }

    /// Parses the name and attributes of a tag, starting at the name.
    fn parse_tag(&mut self) -> (&'a str, Vec<(&'a str, String)>) {
        let ends = |byte: u8| byte.is_ascii_whitespace() || matches!(byte, b'/' | b'>');
        let (html, lower) = (self.html, self.lower);
        let (tag, mut attributes) = (&lower[self.scan_until(ends)], Vec::new());
        loop {
            self.scan_until(|byte| !byte.is_ascii_whitespace() && byte != b'/');
            if self.rest().is_empty() || self.consume(">") {
                return (tag, attributes);
            }
            let name = &lower[self.scan_until(|byte| ends(byte) || byte == b'=')];
            self.scan_until(|byte| !byte.is_ascii_whitespace());
            let mut value = 0..0;
            if self.consume("=") {
                self.scan_until(|byte| !byte.is_ascii_whitespace());
                value = match ["\"", "'"].into_iter().find(|quote| self.consume(quote)) {
                    Some(quote) => {
                        let within = self.scan_until(|byte| [byte] == quote.as_bytes());
                        self.consume(quote);
                        within
                    }
                    None => self.scan_until(|byte| byte.is_ascii_whitespace() || byte == b'>'),
                };
            }
            if attributes.len() < MAX_ATTRIBUTES
                && attributes.iter().all(|(known, _)| *known != name)
            {
                attributes.push((name, decode_entities(&html[value])));
            }
        }
    }

    /// Advances past the content of an element and returns that content.
    fn skip_content(&mut self, name: &'a str) -> &'a str {
        let from = self.at;
        let end = (!self.unclosed.contains(&name)).then(|| self.rest().find(&format!("</{name}")));
        match end {
            Some(Some(length)) => self.at += length,
            Some(None) if name == "script" => self.at = self.html.len(),
            Some(None) => self.unclosed.push(name),
            None => {}
        }
        &self.html[from..self.at]
    }
}

impl<'a> Iterator for HtmlTokenizer<'a> {
    type Item = HtmlToken<'a>;

    fn next(&mut self) -> Option<HtmlToken<'a>> {
        let html = self.html;
        loop {
            match self.rest().as_bytes() {
                [] => return None,
                [b'<', b'!', b'-', b'-', ..] => self.skip_past("-->"),
                [b'<', b'/', b'a'..=b'z', ..] => {
                    self.at += 2;
                    return Some(HtmlToken::End(self.parse_tag().0));
                }
                [b'<', b'!' | b'?' | b'/', ..] => self.skip_past(">"),
                [b'<', b'a'..=b'z', ..] => {
                    self.at += 1;
                    match self.parse_tag() {
                        ("style", _) => return Some(HtmlToken::Style(self.skip_content("style"))),
                        (name, _) if self.skips(name) => _ = self.skip_content(name),
                        (name, attributes) => return Some(HtmlToken::Start(name, attributes)),
                    }
                }
                [b'<', ..] => {
                    self.at += 1;
                    return Some(HtmlToken::Text("&lt;"));
                }
                _ => return Some(HtmlToken::Text(&html[self.scan_until(|byte| byte == b'<')])),
            }
        }
    }
}

/// Decodes character references.
pub(super) fn decode_entities(text: &str) -> String {
    let mut pieces = text.split('&');
    let mut out = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let end = piece.bytes().take(32).position(|byte| byte == b';').map_or(0, |at| at + 1);
        add_html_token(&mut out, format!("&{}", &piece[..end]).as_bytes(), false);
        out += &piece[end..];
    }
    out
}

/// Escapes `text` for use as HTML text or as a double-quoted attribute value.
pub fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
