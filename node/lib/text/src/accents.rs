//! The form in which names are compared when users search for people.

use unicode_normalization::{UnicodeNormalization, char::canonical_combining_class};

/// Returns a text in lower case, decomposed (NFKD) and without accents.
pub fn fold_accents(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut plain = String::with_capacity(text.len());
    for c in text.nfkd().flat_map(char::to_lowercase).filter(|c| !is_accent(*c)) {
        match c {
            'ß' => plain.push_str("ss"),
            'æ' => plain.push_str("ae"),
            'œ' => plain.push_str("oe"),
            'þ' => plain.push_str("th"),
            'ø' => plain.push('o'),
            'ł' => plain.push('l'),
            'đ' | 'ð' => plain.push('d'),
            'ı' => plain.push('i'),
            c => plain.push(c),
        }
    }
    plain
}

/// Returns whether `c` is a mark that users commonly omit: an accent, or a Hebrew or Arabic vowel
/// point. Marks that form a different letter, as in Japanese and Indic scripts, do not count.
fn is_accent(c: char) -> bool {
    matches!(canonical_combining_class(c), 10..=35 | 200..=240)
}
