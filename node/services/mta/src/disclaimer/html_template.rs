//! Fills in an HTML template. Editors put several displayed lines on one line of source, so the
//! rule about empty placeholders applies to the text between line breaks, blocks and table cells.

use std::ops::Range;

use posthouse_mime::html::{
    to_single_line,
    tokenizer::{HtmlToken, HtmlTokenizer},
};

use super::{SenderFields, source_lines};
use crate::template;

/// The elements that separate segments.
#[rustfmt::skip]
const SEPARATORS: &[&str] = &[
    "address", "blockquote", "br", "center", "dd", "div", "dl", "dt", "footer", "h1", "h2", "h3",
    "h4", "h5", "h6", "header", "hr", "li", "ol", "p", "pre", "section", "table", "tbody", "td",
    "tfoot", "th", "thead", "tr", "ul",
];
const VOID_ELEMENTS: [&str; 4] = ["br", "hr", "img", "wbr"];
const CELLS: [&str; 2] = ["td", "th"];

/// Fills in a template with fields that are already escaped.
pub(super) fn fill(fields: &SenderFields, html: &str) -> String {
    let is_only_line = source_lines(html.trim()).count() == 1;
    let lines = source_lines(html).filter_map(|source| {
        let lower = source.to_ascii_lowercase();
        let mut line = SourceLine::parse(source, &lower);
        line.omit_empty_segments(fields, is_only_line);
        let filled = line.fill(fields);
        (source.is_empty() || !filled.trim().is_empty()).then_some(filled)
    });
    lines.collect::<Vec<_>>().join("\r\n").trim().to_owned()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TokenKind<'t> {
    Text,
    Start(&'t str),
    End(&'t str),
    Void(&'t str),
}

struct Token<'t> {
    source: &'t str,
    kind: TokenKind<'t>,
    /// Whether the token belongs to an omitted segment or element.
    is_omitted: bool,
    /// Whether the token is written nevertheless, because the other tag of its element is.
    is_unpaired: bool,
}

impl Token<'_> {
    fn is_separator(&self) -> bool {
        match self.kind {
            TokenKind::Text => false,
            TokenKind::Start(name) | TokenKind::End(name) | TokenKind::Void(name) => {
                SEPARATORS.contains(&name)
            }
        }
    }

    /// Returns whether the token is displayed.
    fn is_content(&self) -> bool {
        !self.is_omitted
            && match self.kind {
                TokenKind::Text => !to_single_line(self.source).trim().is_empty(),
                kind => matches!(kind, TokenKind::Void("img" | "hr")),
            }
    }
}

/// The tokens between two separators, such as the content of a paragraph.
struct Segment {
    tokens: Range<usize>,
    source: String,
}

struct SourceLine<'t>(Vec<Token<'t>>);

impl<'t> SourceLine<'t> {
    fn parse(source: &'t str, lower: &'t str) -> Self {
        let token = |source, kind| Token { source, kind, is_omitted: false, is_unpaired: false };
        let mut tokenizer = HtmlTokenizer::new(source, lower);
        let mut tokens = Vec::new();
        let mut start = 0;
        while let Some(next) = tokenizer.next() {
            let kind = match next {
                HtmlToken::Start(name, _) if VOID_ELEMENTS.contains(&name) => TokenKind::Void(name),
                HtmlToken::Start(name, _) => TokenKind::Start(name),
                HtmlToken::End(name) => TokenKind::End(name),
                HtmlToken::Text(_) | HtmlToken::Style(_) => TokenKind::Text,
            };
            tokens.push(token(&source[start..tokenizer.position()], kind));
            start = tokenizer.position();
        }
        // The tokenizer skips a final comment.
        tokens.push(token(&source[start..], TokenKind::Text));
        Self(tokens)
    }

    /// Returns the segments that display something.
    fn segments(&self) -> Vec<Segment> {
        let mut segments = Vec::new();
        let mut start = 0;
        for run in self.0.split(Token::is_separator) {
            if run.iter().any(Token::is_content) {
                let source = run.iter().map(|token| token.source).collect();
                segments.push(Segment { tokens: start..start + run.len(), source });
            }
            start += run.len() + 1;
        }
        segments
    }

    fn omit_empty_segments(&mut self, fields: &SenderFields, is_only_line: bool) {
        let segments = self.segments();
        // An author who puts two segments on a line of their own wants them omitted together.
        let is_pair = !is_only_line && segments.len() == 2;
        let mut previous: Option<&Segment> = None;
        for segment in &segments {
            if fields.are_all_empty(&segment.source) {
                let is_bare = !to_single_line(&fields.fill_line(&segment.source))
                    .contains(char::is_alphanumeric);
                let label = previous.filter(|label| {
                    let is_fixed = template::placeholders(&label.source).next().is_none();
                    is_fixed && is_bare && (is_pair || self.is_label(label, segment))
                });
                label.into_iter().chain([segment]).for_each(|one| self.omit(one.tokens.clone()));
            }
            previous = Some(segment);
        }
        self.omit_emptied_elements();
    }

    /// Returns whether `label` ends with a colon, or forms a table row together with `value`.
    fn is_label(&self, label: &Segment, value: &Segment) -> bool {
        let is_within_row = |token: &&Token<'_>| {
            !matches!(token.kind, TokenKind::Start("tr") | TokenKind::End("tr"))
        };
        let before = self.0[..label.tokens.start].iter().rev().take_while(is_within_row);
        let after = self.0[value.tokens.end..].iter().take_while(is_within_row);
        let between = &self.0[label.tokens.end..value.tokens.start];
        let is_row = between.iter().all(|token| is_within_row(&token))
            && between.iter().any(|token| matches!(token.kind, TokenKind::Start("td")))
            && !before.chain(after).any(Token::is_content);
        is_row || to_single_line(&label.source).trim_end().ends_with(':')
    }

    /// Omits a segment with the line break after it, or else with the one before it.
    fn omit(&mut self, segment: Range<usize>) {
        let is_break = |index: &usize| {
            self.0.get(*index).is_some_and(|token| token.kind == TokenKind::Void("br"))
        };
        let line_break = [Some(segment.end), segment.start.checked_sub(1)];
        let line_break = line_break.into_iter().flatten().find(is_break);
        for index in segment.chain(line_break) {
            let token = &mut self.0[index];
            token.is_omitted = true;
            token.is_unpaired = matches!(token.kind, TokenKind::Start(_) | TokenKind::End(_));
        }
    }

    /// Omits the elements that have lost all their content.
    fn omit_emptied_elements(&mut self) {
        // An empty cell keeps the other cells of its row in their columns.
        let keeps_cells = self.0.iter().any(Token::is_content);
        let mut open: Vec<(usize, &str)> = Vec::new();
        for end in 0..self.0.len() {
            let name = match self.0[end].kind {
                TokenKind::End(name) => name,
                TokenKind::Start(name) => {
                    open.push((end, name));
                    continue;
                }
                _ => continue,
            };
            let Some(level) = open.iter().rposition(|(_, open)| *open == name) else { continue };
            let element = &mut self.0[open[level].0..=end];
            open.truncate(level);
            let is_emptied = element.iter().any(|token| token.is_omitted)
                && !element.iter().any(Token::is_content);
            if is_emptied && !(keeps_cells && CELLS.contains(&name)) {
                for token in element {
                    token.is_omitted = true;
                    token.is_unpaired = false;
                }
            }
        }
    }

    fn fill(&self, fields: &SenderFields) -> String {
        let written: Vec<_> =
            self.0.iter().filter(|token| !token.is_omitted || token.is_unpaired).collect();
        let runs = written.chunk_by(|a, b| !a.is_separator() && !b.is_separator());
        let sources = runs.map(|run| run.iter().map(|token| token.source).collect::<String>());
        sources.map(|source| fields.fill_line(&source)).collect()
    }
}
