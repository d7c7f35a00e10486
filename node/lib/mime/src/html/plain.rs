//! Converts plain text to HTML, with automatic text direction per line, block quotes and links.

use super::tokenizer::escape_html;

/// The maximum quote depth that is rendered as nested block quotes.
const MAX_QUOTE_DEPTH: usize = 12;

/// Converts plain text to HTML. `flowed` is `Some` for `format=flowed` (RFC 3676) and holds the
/// value of `delsp`.
pub fn to_html(text: &str, flowed: Option<bool>) -> String {
    let mut out = String::from("<div style=\"white-space:pre-wrap;overflow-wrap:anywhere\">");
    let (mut level, mut lines) = (0, text.trim_end().lines().map(split_quote_prefix).peekable());
    while let Some((depth, first)) = lines.next() {
        let mut line = first.to_owned();
        while let Some(drops_space) = flowed.filter(|_| line.ends_with(' ') && line != "-- ")
            && let Some((_, next)) = lines.next_if(|(next, _)| *next == depth)
        {
            line.truncate(line.len() - usize::from(drops_space));
            line += next;
            if next.is_empty() {
                break;
            }
        }
        out += &"<blockquote type=\"cite\">".repeat(depth.saturating_sub(level));
        out += &"</blockquote>".repeat(level.saturating_sub(depth));
        level = depth;
        out.extend([
            "<div dir=\"auto\">",
            &if line.is_empty() { "<br>".into() } else { linkify(&line) },
            "</div>",
        ]);
    }
    out + &"</blockquote>".repeat(level) + "</div>"
}

/// Returns the quote depth of a line and the text after the quote markers.
fn split_quote_prefix(mut line: &str) -> (usize, &str) {
    let mut depth = 0;
    while let Some(rest) = line.strip_prefix('>').filter(|_| depth < MAX_QUOTE_DEPTH) {
        (depth, line) = (depth + 1, rest.strip_prefix(' ').unwrap_or(rest));
    }
    (depth, line)
}

fn linkify(line: &str) -> String {
    let is_delimiter = |c: char| c.is_whitespace() || "<>\"".contains(c);
    let mut out = String::new();
    for piece in line.split_inclusive(is_delimiter) {
        let from = piece.len() - piece.trim_start_matches(['(', '[', '\'']).len();
        let mut word =
            piece[from..].trim_end_matches(|c: char| is_delimiter(c) || ".,;:!?]'".contains(c));
        if !word.contains('(') {
            word = word.trim_end_matches([')', '.', ',']);
        }
        match link_target(word) {
            Some(target) => {
                let (before, after) =
                    (escape_html(&piece[..from]), escape_html(&piece[from + word.len()..]));
                out += &format!(
                    "{before}<a href=\"{}\">{}</a>{after}",
                    escape_html(&target),
                    escape_html(word)
                );
            }
            None => out += &escape_html(piece),
        }
    }
    out
}

fn link_target(word: &str) -> Option<String> {
    let is_address = |(local, host): (&str, &str)| {
        let is_plain = |text: &str| text.chars().all(|c| c.is_alphanumeric() || "._+-".contains(c));
        !local.is_empty() && host.contains('.') && is_plain(local) && is_plain(host)
    };
    match word {
        _ if ["https://", "http://", "mailto:"].iter().any(|start| word.starts_with(start)) => {
            Some(word.into())
        }
        _ if word.starts_with("www.") => Some(format!("https://{word}")),
        _ => word.split_once('@').is_some_and(is_address).then(|| format!("mailto:{word}")),
    }
}
