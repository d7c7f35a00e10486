//! Finds files that are uuencoded within plain text. Outlook and Thunderbird show them as
//! attachments, although they are not MIME parts.

/// Returns the name and content of each file in the text.
///
/// Prose can contain a `begin` line followed by capitals, so a file needs its `end` line or one
/// complete data line.
pub(super) fn files(text: &[u8]) -> impl Iterator<Item = (String, Vec<u8>)> {
    let lines = text.split(|byte| *byte == b'\n');
    let mut lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line)).peekable();
    std::iter::from_fn(move || {
        loop {
            let name = lines.find_map(file_name)?;
            let (mut content, mut has_complete_line) = (Vec::new(), false);
            while let Some(line) = lines.next_if(|line| is_data(line)) {
                has_complete_line |= is_complete(line);
                content.extend(decode_line(line));
            }
            let has_end = lines.peek().is_some_and(|line| line.trim_ascii_end() == b"end");
            if !content.is_empty() && (has_end || has_complete_line) {
                return Some((name, content));
            }
        }
    })
}

/// Parses `begin MODE NAME`.
fn file_name(line: &[u8]) -> Option<String> {
    let rest = line.strip_prefix(b"begin ")?.trim_ascii_start();
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let name = rest[digits..].strip_prefix(b" ")?;
    Some(String::from_utf8_lossy(name.trim_ascii()).into_owned())
}

fn is_data(line: &[u8]) -> bool {
    line.iter().all(|byte| (b' '..=b'`').contains(byte))
}

/// Returns the value of a character of a data line. Trailing spaces, which stand for zero, may have
/// been removed in transit.
fn sextet(line: &[u8], at: usize) -> u32 {
    line.get(at).map_or(0, |byte| u32::from(byte - b' ') & 63)
}

/// Returns whether the line has room for the number of bytes that its first character announces.
fn is_complete(line: &[u8]) -> bool {
    let length = sextet(line, 0) as usize;
    length > 0 && line.len() > (length * 4).div_ceil(3)
}

fn decode_line(line: &[u8]) -> impl Iterator<Item = u8> {
    // The output is never longer than the input, whatever length a line claims.
    let length = (sextet(line, 0) as usize).min(line.len());
    let group =
        |index: usize| (1..=4).fold(0, |bits, at| (bits << 6) | sextet(line, index * 4 + at));
    (0..length).map(move |at| group(at / 3).to_be_bytes()[1 + at % 3])
}
