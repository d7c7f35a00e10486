//! Folds text for comparison: ignores case, applies compatibility decomposition and collapses white
//! space.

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
    let mut space = false;
    let mut rest = text.as_bytes();
    while let Some((&byte, tail)) = rest.split_first() {
        if byte.is_ascii() {
            rest = tail;
            if byte <= b' ' || byte == 0x7f {
                space = true;
                continue;
            }
            if std::mem::take(&mut space) {
                folded.push(b' ');
            }
            folded.push(byte.to_ascii_lowercase());
            continue;
        }
        let at = text.len() - rest.len();
        let Some(c) = text.get(at..).and_then(|text| text.chars().next()) else { break };
        rest = rest.get(c.len_utf8()..).unwrap_or_default();
        decompose_compatible(c, |part| {
            let Some(part) = replace(part) else { return };
            if part.is_whitespace() {
                space = true;
                return;
            }
            if std::mem::take(&mut space) {
                folded.push(b' ');
            }
            // Converting to upper case first unifies the two sigmas and expands the sharp s to
            // "ss".
            for c in part.to_uppercase().flat_map(char::to_lowercase) {
                folded.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
            }
        });
    }
    if space {
        folded.push(b' ');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
