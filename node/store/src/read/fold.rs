//! Folds text for comparison: ignores case, applies compatibility decomposition and collapses white
//! space.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use unicode_normalization::char::decompose_compatible;

/// Folds a text for searching or sorting, in time proportional to its length.
///
/// `GRÜSSE`, `Grüße` and a decomposed `Grüße` fold to the same string. Accents remain significant.
/// Invisible characters are removed, and typographic punctuation is converted to ASCII.
pub(crate) fn fold(text: &str) -> String {
    let mut folded = Vec::with_capacity(text.len());
    fold_into(text, &mut folded);
    String::from_utf8(folded).unwrap_or_default()
}

/// Like [`fold`], but appends the result as UTF-8.
pub(crate) fn fold_into(text: &str, folded: &mut Vec<u8>) {
    fold_with(text, as_typed, folded);
}

/// Like [`fold`], but keeps punctuation and invisible characters. Stored thread links are hashes of
/// the result, so it must not change between releases.
pub(crate) fn fold_for_threading(text: &str) -> String {
    let mut folded = Vec::with_capacity(text.len());
    fold_with(text, Some, &mut folded);
    String::from_utf8(folded).unwrap_or_default()
}

/// Returns the character that a user types for `c`, or `None` if `c` is invisible.
fn as_typed(c: char) -> Option<char> {
    match c {
        // The soft hyphen, and the zero-width spaces and joiners.
        '\u{ad}' | '\u{34f}' | '\u{200b}'..='\u{200d}' | '\u{2060}' | '\u{feff}' => None,
        // The controls for bidirectional text.
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => None,
        '\u{2bc}' | '\u{2018}'..='\u{201b}' => Some('\''),
        '\u{201c}'..='\u{201f}' => Some('"'),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => Some('-'),
        _ => Some(c),
    }
}

/// Folds a text, and applies `replace` to the decomposition of each non-ASCII character.
fn fold_with(text: &str, replace: impl Fn(char) -> Option<char>, folded: &mut Vec<u8>) {
    let start = folded.len();
    let mut rest = text;
    while let Some((ascii, tail)) = rest.split_at_checked(ascii_prefix_len(rest.as_bytes())) {
        // Spaces are collapsed afterwards, so that the compiler can vectorise this conversion.
        folded.extend(ascii.as_bytes().iter().map(|byte| match byte {
            ..=b' ' | 0x7f => b' ',
            _ => byte.to_ascii_lowercase(),
        }));
        let mut chars = tail.chars();
        let Some(c) = chars.next() else { break };
        rest = chars.as_str();
        decompose_compatible(c, |part| {
            let Some(part) = replace(part) else { return };
            if part.is_whitespace() {
                return folded.push(b' ');
            }
            // Converting to upper case first unifies the two sigmas and expands the sharp s to
            // "ss".
            for c in part.to_uppercase().flat_map(char::to_lowercase) {
                folded.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
            }
        });
    }
    collapse_spaces(folded, start);
}

/// Returns the number of ASCII bytes with which `bytes` begins. Whole blocks are tested at once.
fn ascii_prefix_len(bytes: &[u8]) -> usize {
    const BLOCK: usize = 16;
    let blocks = bytes.as_chunks::<BLOCK>().0.iter().take_while(|block| block.is_ascii());
    let whole = blocks.count() * BLOCK;
    whole + bytes.iter().skip(whole).take_while(|byte| byte.is_ascii()).count()
}

/// Replaces each sequence of spaces after the first `start` bytes with one space.
fn collapse_spaces(text: &mut Vec<u8>, start: usize) {
    static PAIR: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(b"  "));
    let (mut read, mut written) = (start, start);
    while let Some(rest) = text.get(read..).filter(|rest| !rest.is_empty()) {
        let kept = PAIR.find(rest).map_or(rest.len(), |at| at + 1);
        let repeated = rest.iter().skip(kept).take_while(|byte| **byte == b' ').count();
        text.copy_within(read..read + kept, written);
        (read, written) = (read + kept + repeated, written + kept);
    }
    text.truncate(written);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn white_space_is_collapsed_around_every_kind_of_character() {
        let long = "Word".repeat(9);
        let pieces = [
            ("A", "a"),
            (long.as_str(), &long.to_lowercase()),
            ("ß", "ss"),
            ("\u{ad}", ""),
            ("\u{a0}", " "),
            ("\r\n", " "),
            ("\x7f", " "),
        ];
        for number in 0..pieces.len().pow(5) {
            let chosen =
                (0..5).map(|place| pieces[number / pieces.len().pow(place) % pieces.len()]);
            let (text, mut expected): (String, String) = chosen.unzip();
            while expected.contains("  ") {
                expected = expected.replace("  ", " ");
            }
            assert_eq!(fold(&text), expected, "{text:?}");
        }
    }

    #[test]
    fn equivalent_texts_fold_to_the_same_string() {
        for (one, other) in [
            ("GRÜSSE aus Köln", "Grüße  aus\r\n\tKo\u{308}ln"),
            ("ΟΔΟΣ", "οδος"),
            ("ＡＢＣ", "abc"),
            ("a\u{a0}b", "A B"),
            ("ПРИВЕТ", "привет"),
            ("", ""),
        ] {
            assert_eq!(fold(one), fold(other), "{one}");
            assert_eq!(fold(&fold(one)), fold(one), "{one}");
        }
        for (one, other) in [("café", "cafe"), ("a b", "ab"), ("a", "a ")] {
            assert_ne!(fold(one), fold(other), "{one}");
        }
    }
}
