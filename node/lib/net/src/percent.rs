//! Percent-encoding of URL components (RFC 3986 §2.1).

use std::borrow::Cow;

pub use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The characters that a component must encode: all but the unreserved ones (RFC 3986 §2.3).
pub const COMPONENT: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Encodes a path segment or a query value.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, COMPONENT).to_string()
}

/// Encodes a query or a form (`application/x-www-form-urlencoded`).
pub fn encode_pairs(pairs: &[(&str, &str)]) -> String {
    let pairs = pairs.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value)));
    pairs.collect::<Vec<_>>().join("&")
}

/// Decodes escapes. A `%` that starts no escape stays, and invalid UTF-8 becomes U+FFFD.
pub fn decode(text: &str) -> Cow<'_, str> {
    percent_decode_str(text).decode_utf8_lossy()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unreserved_characters_stay_unencoded() {
        assert_eq!(encode("a&b=ü */-._~"), "a%26b%3D%C3%BC%20%2A%2F-._~");
    }

    #[test]
    fn malformed_escapes_are_taken_literally() {
        assert_eq!(decode("%c3%BC 100% %+1 %FF"), "ü 100% %+1 \u{fffd}");
    }
}
