//! Fits text into the lines of a terminal. Control characters are replaced, so the text may be
//! untrusted.

use std::{io::IsTerminal, mem::take};

use crate::output::sanitized;

/// The width of a standard terminal.
pub(crate) const COLUMNS: usize = 80;

/// Returns the number of columns that `text` occupies at most.
pub(crate) fn width(text: &str) -> usize {
    text.chars().map(char_width).sum()
}

/// The ranges contain all wide characters. They also contain narrow ones, which only makes a line
/// end early.
fn char_width(character: char) -> usize {
    if matches!(character, '\u{1100}'..='\u{115f}' | '\u{231a}'..) { 2 } else { 1 }
}

/// Breaks `text` into lines of at most `columns` columns, between words where that is possible.
pub(crate) fn wrap(text: &str, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in text.split_whitespace().map(sanitized) {
        if !line.is_empty() {
            if width(&line) + 1 + width(&word) > columns {
                lines.push(take(&mut line));
            } else {
                line.push(' ');
            }
        }
        for character in word.chars() {
            if width(&line) + char_width(character) > columns {
                lines.push(take(&mut line));
            }
            line.push(character);
        }
    }
    if !line.is_empty() {
        lines.push(line);
    }
    lines
}

/// Like [`wrap`], but an ellipsis replaces what does not fit into `max_lines` lines.
pub(crate) fn wrap_within(text: &str, columns: usize, max_lines: usize) -> Vec<String> {
    let mut lines = wrap(text, columns);
    if lines.len() > max_lines {
        lines.truncate(max_lines);
        if let Some(last) = lines.last_mut() {
            if width(last) >= columns {
                last.pop();
            }
            last.push('…');
        }
    }
    lines
}

/// Indents `lines` by `margin` columns, and writes `label` into the margin of the first one.
pub(crate) fn labelled(label: &str, margin: usize, lines: Vec<String>) -> Vec<String> {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| format!("{label:margin$}{line}")).collect()
}

/// Wraps `text` to the terminal, with `prefix` before the first line and the others aligned to it.
pub(crate) fn hanging(prefix: &str, text: &str) -> Vec<String> {
    let margin = width(prefix);
    labelled(prefix, margin, wrap(text, COLUMNS.saturating_sub(margin)))
}

/// Like [`hanging`], but only on a terminal, and only for prose. Anything else stays on one line, so
/// that it can be searched for and copied.
pub(crate) fn fitted(prefix: &str, text: &str) -> Vec<String> {
    if std::io::stdout().is_terminal() && needs_wrapping(width(prefix), text) {
        return hanging(prefix, text);
    }
    vec![format!("{prefix}{}", sanitized(text))]
}

/// Distinguished names and filters contain spaces too, and are recognised by their `=`.
fn needs_wrapping(margin: usize, text: &str) -> bool {
    let fits = |text: &str| margin + width(text) <= COLUMNS;
    !fits(text) && !text.contains('=') && text.split_whitespace().all(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_prose_is_wrapped() {
        for (text, expected) in [
            ("some words ".repeat(8), true),
            ("some  words".to_owned(), false),
            (format!("see https://example.test/{}", "x".repeat(60)), false),
            ("OU=Sales Team,".repeat(8), false),
        ] {
            assert_eq!(needs_wrapping(10, &text), expected, "{text}");
        }
    }

    #[test]
    fn text_is_wrapped_escaped_and_cut() {
        for (text, expected) in [
            ("", ""),
            ("one two three", "one two|three"),
            ("abcdefghij", "abcdefgh|ij"),
            ("one two three four five", "one two|three…"),
            ("abcdefghijklmnopq", "abcdefgh|ijklmno…"),
            ("東京東京東京", "東京東京|東京"),
            ("a\r\nb\u{1b}[2J", "a b\u{fffd}[2J"),
        ] {
            assert_eq!(wrap_within(text, 8, 2).join("|"), expected, "{text:?}");
        }
    }
}
