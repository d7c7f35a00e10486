//! Formats text for header fields as encoded words (RFC 2047), atoms or quoted strings
//! (RFC 5322 §3.2).

use crate::decode_words;

/// Maximum length of the encoded text in one encoded word, which may have at most 75 characters in
/// total (RFC 2047 §2).
const MAX_WORD: usize = 60;

/// Encodes text as encoded words that are valid in both display names and subjects. Multiple words
/// are separated by a line fold.
pub fn encode(text: &str) -> String {
    let (mut out, mut length) = (String::from("=?utf-8?Q?"), 0);
    for c in text.chars() {
        let mut piece = String::new();
        match c {
            ' ' => piece.push('_'),
            c if c.is_ascii_alphanumeric() || "!*+-/".contains(c) => piece.push(c),
            c => {
                for byte in c.to_string().bytes() {
                    piece.push_str(&format!("={byte:02X}"));
                }
            }
        }
        if length + piece.len() > MAX_WORD {
            out.push_str("?=\r\n =?utf-8?Q?");
            length = 0;
        }
        length += piece.len();
        out.push_str(&piece);
    }
    out + "?="
}

/// Formats text as a phrase, such as a display name. Uses atoms if possible, then a quoted string,
/// and otherwise encoded words.
pub(crate) fn format_phrase(text: &str) -> String {
    let text = decode_words(text);
    let text = text.replace(char::is_control, " ");
    let text = text.trim();
    if !text.is_ascii() {
        encode(text)
    } else if text.split(' ').all(is_atom) {
        text.to_owned()
    } else if text.is_empty() {
        String::new()
    } else {
        quote(text)
    }
}

pub(crate) fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

pub(crate) fn is_atom(text: &str) -> bool {
    let is_atext =
        |c: char| c.is_ascii_alphanumeric() || "!#$%&'*+-/=?^_`{|}~".contains(c) || !c.is_ascii();
    !text.is_empty() && text.chars().all(is_atext) && !text.contains("=?")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_words_round_trip() {
        for text in [
            "Grüße",
            "Bär, Anna",
            "日本語のとても長い件名はどこかで分けられなければなりません",
            "a=?b",
        ] {
            let encoded = encode(text);
            assert!(
                encoded.is_ascii() && encoded.lines().all(|line| line.trim().len() <= 75),
                "{encoded}"
            );
            assert_eq!(decode_words(&encoded.replace("\r\n", "")), text);
        }
    }
}
