//! HTML as a row of tags and text, in time that grows with its length only.

use mail_parser::decoders::html::add_html_token;

/// Elements of which nothing is shown, nor of what is in them.
const SKIPPED: [&str; 13] = [
    "script", "style", "title", "textarea", "iframe", "noembed", "noframes", "template", "svg",
    "math", "select", "xml", "object",
];
/// Most attributes of a tag that are read.
const MAX_ATTRIBUTES: usize = 40;

pub(super) enum Token<'a> {
    /// With its character references.
    Text(&'a str),
    /// Names are in lower case, values decoded.
    Start(&'a str, Vec<(&'a str, String)>),
    End(&'a str),
    Style(&'a str),
}

pub(super) struct Tokens<'a> {
    html: &'a str,
    /// The same in lower case.
    lower: &'a str,
    at: usize,
    /// Skipped elements that nothing ends from here on.
    endless: Vec<&'a str>,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(html: &'a str, lower: &'a str) -> Self {
        Self { html, lower, at: 0, endless: Vec::new() }
    }

    fn rest(&self) -> &'a str {
        &self.lower[self.at..]
    }

    /// Goes to the next byte that stops it, which is ASCII or follows such a one, and says where it was.
    fn until(&mut self, stops: impl Fn(u8) -> bool) -> std::ops::Range<usize> {
        let from = self.at;
        self.at += self.rest().bytes().position(stops).unwrap_or(self.rest().len());
        from..self.at
    }

    fn take(&mut self, text: &str) -> bool {
        let is_there = self.rest().starts_with(text);
        self.at += if is_there { text.len() } else { 0 };
        is_there
    }

    fn pass(&mut self, end: &str) {
        self.at += self.rest().find(end).map_or(self.rest().len(), |at| at + end.len());
    }

    /// Name and attributes, from the name on.
    fn tag(&mut self) -> (&'a str, Vec<(&'a str, String)>) {
        let ends = |byte: u8| byte.is_ascii_whitespace() || matches!(byte, b'/' | b'>');
        let (html, lower) = (self.html, self.lower);
        let (tag, mut attributes) = (&lower[self.until(ends)], Vec::new());
        loop {
            self.until(|byte| !byte.is_ascii_whitespace() && byte != b'/');
            if self.rest().is_empty() || self.take(">") {
                return (tag, attributes);
            }
            let name = &lower[self.until(|byte| ends(byte) || byte == b'=')];
            self.until(|byte| !byte.is_ascii_whitespace());
            let mut value = 0..0;
            if self.take("=") {
                self.until(|byte| !byte.is_ascii_whitespace());
                value = match ["\"", "'"].into_iter().find(|quote| self.take(quote)) {
                    Some(quote) => {
                        let within = self.until(|byte| [byte] == quote.as_bytes());
                        self.take(quote);
                        within
                    }
                    None => self.until(|byte| byte.is_ascii_whitespace() || byte == b'>'),
                };
            }
            if attributes.len() < MAX_ATTRIBUTES
                && attributes.iter().all(|(known, _)| *known != name)
            {
                attributes.push((name, decoded(&html[value])));
            }
        }
    }

    /// Goes over what is in an element.
    fn content(&mut self, name: &'a str) -> &'a str {
        let from = self.at;
        let end = (!self.endless.contains(&name)).then(|| self.rest().find(&format!("</{name}")));
        match end {
            Some(Some(length)) => self.at += length,
            Some(None) if name == "script" => self.at = self.html.len(),
            Some(None) => self.endless.push(name),
            None => {}
        }
        &self.html[from..self.at]
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        let html = self.html;
        loop {
            match self.rest().as_bytes() {
                [] => return None,
                [b'<', b'!', b'-', b'-', ..] => self.pass("-->"),
                [b'<', b'/', b'a'..=b'z', ..] => {
                    self.at += 2;
                    return Some(Token::End(self.tag().0));
                }
                [b'<', b'!' | b'?' | b'/', ..] => self.pass(">"),
                [b'<', b'a'..=b'z', ..] => {
                    self.at += 1;
                    match self.tag() {
                        ("style", _) => return Some(Token::Style(self.content("style"))),
                        (name, _) if SKIPPED.contains(&name) => _ = self.content(name),
                        (name, attributes) => return Some(Token::Start(name, attributes)),
                    }
                }
                [b'<', ..] => {
                    self.at += 1;
                    return Some(Token::Text("&lt;"));
                }
                _ => return Some(Token::Text(&html[self.until(|byte| byte == b'<')])),
            }
        }
    }
}

/// Without character references.
pub(super) fn decoded(text: &str) -> String {
    let mut pieces = text.split('&');
    let mut out = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let end = piece.bytes().take(32).position(|byte| byte == b';').map_or(0, |at| at + 1);
        add_html_token(&mut out, format!("&{}", &piece[..end]).as_bytes(), false);
        out += &piece[end..];
    }
    out
}

/// As text or as the value of an attribute in double quotes.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
