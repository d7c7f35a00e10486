//! Files that are uuencoded within plain text. Outlook and Thunderbird show them as attachments, although MIME has no part for them.

/// The name and content of each file in the text. A `begin` line without data is ordinary prose.
pub(super) fn files(text: &[u8]) -> Vec<(String, Vec<u8>)> {
    let mut files = Vec::new();
    let lines = text.split(|byte| *byte == b'\n');
    let mut lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line)).peekable();
    while let Some(line) = lines.next() {
        let Some(name) = file_name(line) else { continue };
        let mut content = Vec::new();
        while let Some(bytes) = lines.peek().and_then(|line| decode_line(line)) {
            content.extend(bytes);
            lines.next();
        }
        if !content.is_empty() {
            files.push((name, content));
        }
    }
    files
}

/// Parses `begin MODE NAME`.
fn file_name(line: &[u8]) -> Option<String> {
    let rest = line.strip_prefix(b"begin ")?.trim_ascii_start();
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let name = rest[digits..].strip_prefix(b" ")?;
    Some(String::from_utf8_lossy(name.trim_ascii()).into_owned())
}

/// Decodes one data line. Its first character gives the number of bytes; trailing spaces may have been removed in transit.
fn decode_line(line: &[u8]) -> Option<Vec<u8>> {
    if !line.iter().all(|byte| (b' '..=b'`').contains(byte)) {
        return None;
    }
    let sextet = |at: usize| line.get(at).map_or(0, |byte| u32::from(byte - b' ') & 63);
    // The output is never longer than the input, whatever length a line claims.
    let length = (sextet(0) as usize).min(line.len());
    let group = |index: usize| (1..=4).fold(0, |bits, at| (bits << 6) | sextet(index * 4 + at));
    Some((0..length).map(|at| group(at / 3).to_be_bytes()[1 + at % 3]).collect())
}
