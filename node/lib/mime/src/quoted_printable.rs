//! Decodes quoted-printable (RFC 2045 §6.7) and its variant for header fields. An equals sign that
//! starts no valid escape is kept.

/// Decodes a quoted-printable body. White space at the end of a line is transport padding and is
/// removed, also after the equals sign of a soft line break.
pub fn decode_quoted_printable(encoded: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(encoded.len());
    for line in encoded.split_inclusive(|byte| *byte == b'\n') {
        let mut text = line.strip_suffix(b"\r\n").or(line.strip_suffix(b"\n")).unwrap_or(line);
        let line_ending = &line[text.len()..];
        while let [before @ .., b' ' | b'\t'] = text {
            text = before;
        }
        match text.strip_suffix(b"=") {
            Some(continued) => unescape(continued, &mut decoded),
            None => {
                unescape(text, &mut decoded);
                decoded.extend_from_slice(line_ending);
            }
        }
    }
    decoded
}

/// Decodes the Q encoding (RFC 2047 §4.2), which has no lines and writes a space as an underscore.
pub fn decode_q_encoding(encoded: &str) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(encoded.len());
    unescape(encoded.replace('_', " ").as_bytes(), &mut decoded);
    decoded
}

fn unescape(mut text: &[u8], decoded: &mut Vec<u8>) {
    while let Some(at) = memchr::memchr(b'=', text) {
        decoded.extend_from_slice(&text[..at]);
        text = &text[at + 1..];
        match leading_hex_pair(text) {
            Some(byte) => {
                decoded.push(byte);
                text = &text[2..];
            }
            None => decoded.push(b'='),
        }
    }
    decoded.extend_from_slice(text);
}

fn leading_hex_pair(text: &[u8]) -> Option<u8> {
    let digit = |at: usize| char::from(*text.get(at)?).to_digit(16);
    u8::try_from(digit(0)? * 16 + digit(1)?).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn transport_padding_is_removed_and_encoded_white_space_is_kept() {
        for (encoded, decoded) in [
            ("ab= \r\ncd", "abcd"),
            ("ab=\t \ncd", "abcd"),
            ("ab \t\r\ncd ", "ab\r\ncd"),
            ("ab =\r\ncd", "ab cd"),
            ("-- =20\r\n", "--  \r\n"),
            ("ab=3D\r\ncd=", "ab=\r\ncd"),
            ("=+1 ==41\u{c}\n", "=+1 =A\u{c}\n"),
        ] {
            assert_eq!(
                decode_quoted_printable(encoded.as_bytes()),
                decoded.as_bytes(),
                "{encoded:?}"
            );
        }
    }

    #[test]
    fn q_encoding_keeps_a_final_space_or_equals_sign() {
        assert_eq!(decode_q_encoding("a=5Fb_"), b"a_b ");
        assert_eq!(decode_q_encoding("a="), b"a=");
    }

    proptest! {
        #[test]
        fn padded_soft_line_breaks_change_no_byte(bytes in any::<Vec<u8>>(), width in 1..25_usize) {
            let mut encoded = String::new();
            for line in bytes.chunks(width) {
                encoded.extend(line.iter().map(|byte| format!("={byte:02X}")));
                encoded.push_str("= \t\r\n");
            }
            prop_assert_eq!(decode_quoted_printable(encoded.as_bytes()), bytes);
        }
    }
}
