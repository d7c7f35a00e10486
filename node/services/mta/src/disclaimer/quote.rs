//! Finds the end of the author's own text, so that a disclaimer precedes the quoted thread.
//!
//! A quote counts only if the author has written something above it and nothing below it. In all
//! other cases the disclaimer belongs at the end.

mod markers;

use posthouse_mime::html::{
    to_single_line, to_visible_text,
    tokenizer::{HtmlToken, HtmlTokenizer},
};

use markers::{
    MAX_ATTRIBUTION_LINES, attribution_lines, has_from_label, is_separator, starts_quoted_header,
};

/// The classes of the elements that introduce a quote in Thunderbird, Gmail and Yahoo Mail.
const QUOTE_CLASSES: [&str; 4] =
    ["moz-cite-prefix", "moz-forward-container", "gmail_quote", "yahoo_quoted"];
/// The elements before and after which a disclaimer can be inserted as a line of its own.
const BLOCK_ELEMENTS: [&str; 4] = ["p", "div", "table", "blockquote"];
/// The size of the HTML in which the fields of a quoted header are expected.
const MAX_HEADER_BYTES: usize = 16 << 10;
/// The maximum number of places in one document that are examined for a quoted header.
const MAX_HEADER_CANDIDATES: usize = 100;

/// Returns the index of the part in which the author's text ends. Apple Mail splits a body into
/// several parts, and puts the attachments between them.
pub(super) fn part_with_end_of_text(parts: &[String], is_html: bool) -> usize {
    let mut chosen = parts.len().saturating_sub(1);
    if chosen == 0 {
        return 0;
    }
    let whole = parts.join("\n");
    let end =
        if is_html { insertion_point_in_html(&whole) } else { insertion_point_in_text(&whole) };
    let mut start = 0;
    for (index, part) in parts.iter().enumerate() {
        let Some(length) = end.checked_sub(start) else { break };
        let own = part.get(..length).unwrap_or(part);
        let text = if is_html { to_visible_text(own) } else { own.to_owned() };
        // U+FFFC marks the place of an attachment.
        if text.contains(|c: char| !c.is_whitespace() && !matches!(c, '\u{fffc}' | '\u{feff}')) {
            chosen = index;
        }
        start += part.len() + 1;
    }
    chosen
}

/// Returns the offset at which a disclaimer belongs in plain text. It is the start of a line, or the
/// end of the text.
pub(super) fn insertion_point_in_text(text: &str) -> usize {
    let lines = text.split_inclusive('\n').scan(0, |next, line| {
        let start = std::mem::replace(next, *next + line.len());
        Some((start, line.trim()))
    });
    let mut lines = lines.filter(|(_, line)| !line.is_empty());
    let Some((first, _)) = lines.clone().next() else { return text.len() };
    let mut quote = None;
    while let Some((start, line)) = lines.next() {
        if starts_quoted_header(line, lines.clone().map(|(_, line)| line)) {
            quote = quote.or(Some(start));
            break;
        }
        quote = match line.starts_with('>') {
            true => quote.or_else(|| Some(attribution_start(&text[..start]).unwrap_or(start))),
            false => None,
        };
    }
    quote.filter(|start| *start > first).unwrap_or(text.len())
}

/// Returns the lines of a reply that its author has written, without the signature and blank lines.
pub(crate) fn own_lines(text: &str) -> Vec<&str> {
    let mut lines = text.lines().map(str::trim);
    let (mut own, mut paragraph) = (Vec::new(), Vec::new());
    let mut follows_blank_line = false;
    while let Some(line) = lines.next() {
        if line == "--" || starts_quoted_header(line, lines.clone().filter(|one| !one.is_empty())) {
            break;
        }
        if line.starts_with('>') {
            paragraph.truncate(paragraph.len() - attribution_lines(&paragraph));
            own.append(&mut paragraph);
        } else if !line.is_empty() {
            if follows_blank_line {
                own.append(&mut paragraph);
            }
            paragraph.push(line);
        }
        follows_blank_line = line.is_empty();
    }
    [own, paragraph].concat()
}

/// Returns the offset of the attribution with which a text ends.
fn attribution_start(text: &str) -> Option<usize> {
    let text = text.trim_end();
    let is_own = |line: &&str| !line.trim().is_empty() && !line.starts_with('>');
    let last: Vec<_> = text.rsplit('\n').take(MAX_ATTRIBUTION_LINES).take_while(is_own).collect();
    let paragraph: Vec<_> = last.iter().rev().map(|line| line.trim()).collect();
    let lines = last.iter().take(attribution_lines(&paragraph));
    let length = lines.map(|line| line.len() + 1).sum::<usize>().checked_sub(1)?;
    Some(text.len() - length)
}

/// A position in an HTML document.
#[derive(Clone, Copy, Default)]
struct Position {
    offset: usize,
    follows_text: bool,
}

/// Returns the offset at which a disclaimer belongs in an HTML document.
pub(super) fn insertion_point_in_html(html: &str) -> usize {
    let lower = html.to_ascii_lowercase();
    let mut tokens = HtmlTokenizer::new(html, &lower);
    let mut finder = QuoteFinder { html, ..QuoteFinder::default() };
    while let Some(token) = tokens.next() {
        if let Some(header) = finder.read(token, tokens.position()) {
            finder.quote = finder.quote.or(Some(header));
            finder.body_end = lower.rfind("</body");
            break;
        }
    }
    let quote = finder.quote.filter(|quote| quote.follows_text).map(|quote| quote.offset);
    quote.or(finder.body_end).unwrap_or(html.len())
}

/// Follows the tokens of an HTML document.
#[derive(Default)]
struct QuoteFinder<'h> {
    html: &'h str,
    /// The start of the current token.
    here: Position,
    /// The start of a quote after which the author has written nothing so far.
    quote: Option<Position>,
    /// The number of open block quotes.
    depth: usize,
    body_end: Option<usize>,
    /// The element that holds the attribution of the next block quote.
    container: Option<Position>,
    /// An element with which a client introduces a quoted header, and which has no text yet.
    header_element: Option<Position>,
    /// A horizontal rule with no text after it yet.
    rule: Option<Position>,
    /// The start of the next line, if a line has ended since the last text.
    next_line: Option<Position>,
    /// The start and the text of the last line.
    line: (Position, String),
    header_candidates: usize,
}

impl QuoteFinder<'_> {
    /// Reads a token that ends at `end`. Returns the position of a quoted header, after which the
    /// rest of the document is quoted.
    fn read(&mut self, token: HtmlToken<'_>, end: usize) -> Option<Position> {
        let after = Position { offset: end, ..self.here };
        let mut header = None;
        match token {
            HtmlToken::Start("blockquote", attributes)
                if self.depth > 0 || is_citation(&attributes) =>
            {
                self.open_quote();
            }
            HtmlToken::End("blockquote") => {
                self.depth = self.depth.saturating_sub(1);
                self.next_line = Some(after);
            }
            _ if self.depth > 0 => {}
            HtmlToken::End("body" | "html") => {
                self.body_end = self.body_end.or(Some(self.here.offset));
            }
            HtmlToken::Start("br", _) => self.next_line = Some(after),
            HtmlToken::End(name) if BLOCK_ELEMENTS.contains(&name) => self.next_line = Some(after),
            HtmlToken::Start(name, attributes) => self.open_element(name, &attributes),
            HtmlToken::Text(encoded) => header = self.read_text(to_single_line(encoded).trim()),
            _ => {}
        }
        self.here.offset = end;
        header
    }

    fn open_quote(&mut self) {
        let (line_start, line) = std::mem::take(&mut self.line);
        let attribution = (attribution_lines(&[&line]) > 0).then_some(line_start);
        self.quote = self.quote.or(self.container.take()).or(attribution).or(Some(self.here));
        self.depth += 1;
    }

    fn open_element(&mut self, name: &str, attributes: &Attributes<'_>) {
        if is_quote_container(attributes) {
            self.container = Some(self.here);
            self.header_element = Some(self.here);
        } else if is_outlook_header(attributes) {
            self.header_element = Some(self.rule.unwrap_or(self.here));
        } else if name == "hr" || has_attribute(attributes, "style", "border-top") {
            self.rule = Some(self.here);
        }
        if name == "hr" || BLOCK_ELEMENTS.contains(&name) {
            self.next_line = self.next_line.or(Some(self.here));
        }
    }

    /// Reads text outside of block quotes. Returns the position of the header that it begins.
    fn read_text(&mut self, text: &str) -> Option<Position> {
        if text.is_empty() {
            return None;
        }
        let (element, rule) = (self.header_element.take(), self.rule.take());
        let line_start = self.next_line.take();
        if has_from_label(text) || is_separator(text) {
            let header = element.or_else(|| rule.or(line_start).filter(|_| self.is_at_header()));
            if header.is_some() {
                return header;
            }
        }
        match line_start {
            Some(start) => self.line = (start, text.to_owned()),
            None => self.line.1.extend([" ", text]),
        }
        self.quote = None;
        self.body_end = None;
        self.here.follows_text = true;
        None
    }

    fn is_at_header(&mut self) -> bool {
        self.header_candidates += 1;
        if self.header_candidates > MAX_HEADER_CANDIDATES {
            return false;
        }
        let rest = &self.html[self.here.offset..];
        let text = to_visible_text(&rest[..rest.floor_char_boundary(MAX_HEADER_BYTES)]);
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        lines.next().is_some_and(|first| starts_quoted_header(first, lines))
    }
}

type Attributes<'a> = [(&'a str, String)];

fn has_attribute(attributes: &Attributes<'_>, name: &str, part: &str) -> bool {
    attributes.iter().any(|(key, value)| *key == name && value.contains(part))
}

fn is_citation(attributes: &Attributes<'_>) -> bool {
    has_attribute(attributes, "type", "cite") || has_attribute(attributes, "class", "gmail_quote")
}

/// Posthouse's webmail marks the container with `data-quoted`.
fn is_quote_container(attributes: &Attributes<'_>) -> bool {
    has_attribute(attributes, "data-quoted", "")
        || QUOTE_CLASSES.iter().any(|class| has_attribute(attributes, "class", class))
}

/// Outlook gives a quoted header an id, or draws the rule above it as its only border.
fn is_outlook_header(attributes: &Attributes<'_>) -> bool {
    let has_style = |part| has_attribute(attributes, "style", part);
    has_attribute(attributes, "id", "divRplyFwdMsg")
        || (has_style("border-top") && has_style("border:none"))
}
