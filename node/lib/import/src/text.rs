//! Text helpers that several formats share.

use bytes::Bytes;

/// Replaces each bare LF with CRLF.
pub(crate) fn to_crlf(bytes: Bytes) -> Bytes {
    let is_bare = |at: &usize| *at == 0 || bytes[at - 1] != b'\r';
    let (mut converted, mut from) = (Vec::new(), 0);
    for at in memchr::memchr_iter(b'\n', &bytes).filter(is_bare) {
        if converted.is_empty() {
            converted.reserve(bytes.len() + bytes.len() / 32);
        }
        converted.extend_from_slice(&bytes[from..at]);
        converted.push(b'\r');
        from = at;
    }
    if converted.is_empty() {
        return bytes;
    }
    converted.extend_from_slice(&bytes[from..]);
    converted.into()
}

/// Returns the lines, including their line endings.
pub(crate) fn lines(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = memchr::memchr(b'\n', bytes).map_or(bytes.len(), |at| at + 1);
        let (line, rest) = bytes.split_at(length);
        bytes = rest;
        (length > 0).then_some(line)
    })
}

/// Decodes `%XX` escapes.
pub(crate) fn percent_decode(text: &str) -> String {
    let (mut bytes, mut rest) = (Vec::with_capacity(text.len()), text.as_bytes());
    let digit = |byte: &u8| char::from(*byte).to_digit(16).and_then(|n| u8::try_from(n).ok());
    while let [first, after @ ..] = rest {
        rest = after;
        match (first, after.first().and_then(digit), after.get(1).and_then(digit)) {
            (b'%', Some(high), Some(low)) => {
                bytes.push(high << 4 | low);
                rest = &after[2..];
            }
            _ => bytes.push(*first),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
