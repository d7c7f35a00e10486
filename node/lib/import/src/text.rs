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

/// Converts the line endings of an iCalendar or vCard object to CRLF. A bare CR counts as one only
/// if it ends the first line, as it does in Kerio Connect's responses. Otherwise it is part of a value.
pub(crate) fn object_to_crlf(bytes: Bytes) -> Bytes {
    let text = bytes.trim_ascii();
    let first_line = lines(text).next().unwrap_or_default();
    if !first_line.trim_ascii_end().contains(&b'\r') {
        return to_crlf(bytes);
    }
    let mut converted = Vec::with_capacity(bytes.len() + bytes.len() / 16);
    for line in text.split(|byte| matches!(byte, b'\r' | b'\n')).filter(|line| !line.is_empty()) {
        converted.extend_from_slice(line);
        converted.extend_from_slice(b"\r\n");
    }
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
