//! Decodes the content of a part from its transfer encoding and its charset.

use std::borrow::Cow;

use mail_parser::decoders::base64::base64_decode;

use crate::{BodyPart, charset, decode_quoted_printable};

impl BodyPart {
    /// Returns the decoded bytes of the part, which must belong to `message`. An unknown transfer
    /// encoding is treated as the identity encoding.
    pub fn content<'a>(&self, message: &'a [u8]) -> Cow<'a, [u8]> {
        let raw = message.get(self.body as usize..self.end as usize).unwrap_or_default();
        match self.encoding.as_str() {
            "base64" => base64_decode(raw).unwrap_or_else(|| base64(raw)).into(),
            "quoted-printable" => decode_quoted_printable(raw).into(),
            _ => raw.into(),
        }
    }

    /// Returns the content as text. If the declared charset is unknown or does not fit, UTF-8 or
    /// Windows-1252 is used.
    pub fn text(&self, message: &[u8]) -> String {
        let bytes = self.content(message);
        // Many clients declare ASCII but send UTF-8.
        let name = self.param("charset").filter(|name| !name.eq_ignore_ascii_case("us-ascii"));
        let decoded = name.as_ref().and_then(|name| charset::decode(name.as_bytes(), &bytes));
        match (decoded, std::str::from_utf8(&bytes)) {
            (Some(text), _) if !text.contains(char::REPLACEMENT_CHARACTER) => text,
            (_, Ok(text)) => text.to_owned(),
            // One invalid character does not justify decoding the rest with another charset.
            (Some(text), _) if charset::is_mostly_valid(&text) => text,
            _ => charset::HeaderDecoder::new(&[]).decode(&bytes).into_owned(),
        }
    }

    /// Returns the content as text only if it is UTF-8 or valid in the declared charset. Unlike
    /// [`Self::text`], this never guesses, so the result may replace the content.
    pub fn exact_text(&self, message: &[u8]) -> Option<String> {
        let bytes = self.content(message);
        let is_utf8 = |name: &String| {
            ["us-ascii", "utf-8", "utf8"].iter().any(|known| name.eq_ignore_ascii_case(known))
        };
        match self.param("charset").filter(|name| !is_utf8(name)) {
            Some(name) => charset::decode(name.as_bytes(), &bytes)
                .filter(|text| !text.contains(char::REPLACEMENT_CHARACTER)),
            None => String::from_utf8(bytes.into_owned()).ok(),
        }
    }
}

/// Decodes base64 (RFC 2045 §6.8), skipping characters outside the alphabet.
pub fn base64(raw: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(raw.len() / 4 * 3);
    let (mut bits, mut count) = (0u32, 0);
    for byte in raw {
        let value = match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'+' => 62,
            b'/' => 63,
            b'=' => {
                (bits, count) = (0, 0);
                continue;
            }
            _ => continue,
        };
        bits = bits << 6 | u32::from(value);
        count += 6;
        if count >= 8 {
            count -= 8;
            out.push((bits >> count) as u8);
        }
    }
    out
}
