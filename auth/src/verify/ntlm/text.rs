//! Text in NTLM messages, which is UTF-16LE, or ASCII for clients without Unicode support.

/// The maximum length of a user, domain or workstation name in a message, in bytes.
const MAX_NAME_LEN: usize = 1024;

pub(crate) fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Decodes UTF-16LE. Returns `None` for lone surrogates, an odd length, NUL or excessive length.
pub(crate) fn from_utf16(bytes: &[u8]) -> Option<String> {
    let (units, rest) = bytes.as_chunks::<2>();
    if !rest.is_empty() || bytes.len() > MAX_NAME_LEN {
        return None;
    }
    let units = units.iter().map(|unit| u16::from_le_bytes(*unit));
    let text: String = char::decode_utf16(units).collect::<Result<_, _>>().ok()?;
    (!text.contains('\0')).then_some(text)
}

/// Decodes OEM text. The message does not identify the character set, so only ASCII is accepted.
pub(crate) fn from_oem(bytes: &[u8]) -> Option<String> {
    let plain =
        bytes.len() <= MAX_NAME_LEN && bytes.iter().all(|byte| byte.is_ascii() && *byte != 0);
    plain.then(|| bytes.iter().map(|byte| char::from(*byte)).collect())
}

/// Converts to upper case for NTOWFv2. As on Windows, the mapping is one to one, so `ß` is
/// unchanged.
pub(crate) fn upper(text: &str) -> String {
    text.chars()
        .map(|c| {
            let mut upper = c.to_uppercase();
            match (upper.next(), upper.next()) {
                (Some(one), None) => one,
                _ => c,
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_decoded_and_upper_cased() {
        assert_eq!(from_utf16(&utf16("Zoë🙂")).unwrap(), "Zoë🙂");
        for bytes in [&b"a"[..], b"\x00\xd8", b"a\0\0\0", &[b'a'; MAX_NAME_LEN + 2]] {
            assert_eq!(from_utf16(bytes), None, "{}", bytes.escape_ascii());
        }
        assert_eq!(from_oem(b"alice").unwrap(), "alice");
        assert_eq!(from_oem(b"zo\xeb"), None);
        assert_eq!(from_oem(b"a\0"), None);
        assert_eq!(upper("straße zoë"), "STRAßE ZOË");
    }
}
