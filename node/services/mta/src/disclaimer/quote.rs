//! Finds the end of the author's own text, so that a disclaimer precedes the quoted thread.
//!
//! A quote counts only if the author has written something above it and nothing below it. In all
//! other cases the disclaimer belongs at the end.

use posthouse_mime::html::{
    to_single_line,
    tokenizer::{HtmlToken, HtmlTokenizer},
};

/// The labels with which clients begin the header of a quoted or forwarded message.
const FROM_LABELS: [&str; 7] = ["From:", "Von:", "De:", "De :", "Van:", "Da:", "Od:"];
/// The classes of the elements that introduce a quote in Thunderbird, Gmail and Yahoo Mail.
const QUOTE_CLASSES: [&str; 4] =
    ["moz-cite-prefix", "moz-forward-container", "gmail_quote", "yahoo_quoted"];

fn has_from_label(text: &str) -> bool {
    FROM_LABELS.iter().any(|label| text.starts_with(label))
}

/// Returns whether the text is a line such as `-----Original Message-----` or a row of underscores.
fn is_separator(text: &str) -> bool {
    text.starts_with("-----") || text.starts_with("_____") || text == "Begin forwarded message:"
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
    let (mut previous, mut quote) = (None, None);
    while let Some((start, line)) = lines.next() {
        if starts_quoted_header(line, lines.clone().map(|(_, line)| line)) {
            quote = quote.or(Some(start));
            break;
        }
        if line.starts_with('>') {
            let attribution = previous.filter(|(_, line): &(usize, &str)| line.ends_with(':'));
            quote = quote.or(Some(attribution.map_or(start, |(start, _)| start)));
        } else {
            quote = None;
        }
        previous = Some((start, line));
    }
    quote.filter(|start| *start > first).unwrap_or(text.len())
}

/// Returns whether `line` begins the header of a message that is quoted without `>` markers.
fn starts_quoted_header<'t>(line: &str, following: impl Iterator<Item = &'t str>) -> bool {
    if has_from_label(line) {
        return following.take(2).filter(|line| line.contains(": ")).count() == 2;
    }
    is_separator(line)
        && following.take(3).take_while(|line| line.contains(':')).any(has_from_label)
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
    let (mut here, mut end, mut depth) = (Position::default(), None, 0_usize);
    // `rule` is a horizontal rule or a quote container with no text after it yet. `container` is the
    // element that holds the attribution of the next block quote.
    let (mut quote, mut rule, mut container) = (None, None, None);
    while let Some(token) = tokens.next() {
        match token {
            HtmlToken::Start("blockquote", attributes) if depth > 0 || is_citation(&attributes) => {
                quote = quote.or(container.take()).or(Some(here));
                depth += 1;
            }
            HtmlToken::End("blockquote") => depth = depth.saturating_sub(1),
            HtmlToken::End("body" | "html") if depth == 0 => end = end.or(Some(here.offset)),
            _ if depth > 0 => {}
            HtmlToken::Start(_, attributes) if is_quote_container(&attributes) => {
                (rule, container) = (Some(here), Some(here));
            }
            HtmlToken::Start(name, attributes) if name == "hr" || has_top_border(&attributes) => {
                rule = Some(here);
            }
            HtmlToken::Text(encoded) => match to_single_line(encoded).trim() {
                "" => {}
                text if rule.is_some() && (has_from_label(text) || is_separator(text)) => {
                    quote = quote.or(rule);
                    end = lower.rfind("</body");
                    break;
                }
                _ => (quote, rule, end, here.follows_text) = (None, None, None, true),
            },
            _ => {}
        }
        here.offset = tokens.position();
    }
    let quote = quote.filter(|quote| quote.follows_text).map(|quote| quote.offset);
    quote.or(end).unwrap_or(html.len())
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

/// Outlook draws the rule above a quoted header as a border.
fn has_top_border(attributes: &Attributes<'_>) -> bool {
    has_attribute(attributes, "style", "border-top")
}
