//! Escapes text for XML output. Characters that XML cannot represent are dropped.

/// Writes ` name="value"`.
pub fn write_attribute(out: &mut Vec<u8>, name: &str, value: &str) {
    out.push(b' ');
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"=\"");
    escape(out, value, true);
    out.push(b'"');
}

/// Writes escaped character data.
pub fn write_text(out: &mut Vec<u8>, text: &str) {
    escape(out, text, false);
}

/// Escapes text. XML parsers normalise CRLF to LF, and line breaks in attributes to spaces, unless
/// they are written as character references.
fn escape(out: &mut Vec<u8>, text: &str, attribute: bool) {
    let bytes = text.as_bytes();
    let mut from = 0;
    for (at, byte) in bytes.iter().enumerate() {
        let (replacement, length): (&[u8], usize) = match byte {
            b'&' => (b"&amp;", 1),
            b'<' => (b"&lt;", 1),
            b'>' => (b"&gt;", 1),
            b'\r' => (b"&#13;", 1),
            b'"' if attribute => (b"&quot;", 1),
            b'\n' if attribute => (b"&#10;", 1),
            b'\t' if attribute => (b"&#9;", 1),
            b'\n' | b'\t' => continue,
            0..0x20 => (b"", 1),
            // These bytes encode U+FFFE and U+FFFF, which XML does not allow, so they are dropped.
            0xef if matches!(bytes.get(at + 1..at + 3), Some([0xbf, 0xbe | 0xbf])) => (b"", 3),
            _ => continue,
        };
        out.extend_from_slice(bytes.get(from..at).unwrap_or_default());
        out.extend_from_slice(replacement);
        from = at + length;
    }
    out.extend_from_slice(bytes.get(from..).unwrap_or_default());
}

/// Returns whether XML cannot represent a character, even as a character reference.
pub(super) fn is_illegal_char(ch: char) -> bool {
    matches!(ch, '\0'..='\u{8}' | '\u{b}' | '\u{c}' | '\u{e}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}')
}
