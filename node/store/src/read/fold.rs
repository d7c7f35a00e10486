//! Folds text for comparison: ignores case, applies compatibility decomposition and collapses white
//! space.

use unicode_normalization::char::decompose_compatible;

/// Folds a text for searching or sorting, in time proportional to its length.
///
/// `GRÜSSE`, `Grüße` and a decomposed `Grüße` fold to the same string. Accents remain significant.
pub(crate) fn fold(text: &str) -> String {
    let mut folded = Vec::with_capacity(text.len());
    fold_into(text, &mut folded);
    String::from_utf8(folded).unwrap_or_default()
}

/// Like [`fold`], but appends the result as UTF-8.
pub(crate) fn fold_into(text: &str, folded: &mut Vec<u8>) {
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
