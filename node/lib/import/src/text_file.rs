//! Normalises calendar and contact files from any application to the stored form, which is UTF-8
//! with CRLF.

use crate::charset;

/// Maximum number of bytes of non-ASCII lines that are used to detect the code page.
const SAMPLE_SIZE: usize = 64 << 10;

/// The reason why a file cannot be decoded as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextFileError {
    pub reason: String,
    /// The suggested remedy, if there is one.
    pub remedy: Option<&'static str>,
}

fn unreadable(reason: &str, remedy: Option<&'static str>) -> TextFileError {
    TextFileError { reason: reason.to_owned(), remedy }
}

/// Returns the normalised text of a file. `tld` is a top-level domain that hints at the language.
pub fn text(file: &[u8], tld: &str) -> Result<String, TextFileError> {
    if file.starts_with(b"PK\x03\x04") {
        let remedy = "Extract it, and import its files one at a time.";
        return Err(unreadable("the file is a ZIP archive", Some(remedy)));
    }
    let text = decode_charset(file, tld)?;
    // DOS ends a file with ^Z, and trailing characters must not become part of the last card.
    let text = text.trim_end_matches(['\u{1a}', '\0', '\r', '\n', ' ', '\t']);
    if text.is_empty() {
        return Err(unreadable("the file is empty", None));
    }
    let mut lines = String::with_capacity(text.len());
    // Classic Mac OS ends lines with a bare CR. In other files, a bare CR is part of a value.
    let end = if text.contains('\n') { '\n' } else { '\r' };
    for line in text.split(end) {
        // Each part of a concatenated file may have its own BOM.
        let line = line.trim_start_matches('\u{feff}').trim_end_matches('\r');
        match charset_parameter(line.as_bytes()) {
            Some((from, to)) => {
                lines.extend([line.get(..from), line.get(to..)].into_iter().flatten())
            }
            None => lines.push_str(line),
        }
        lines.push_str("\r\n");
    }
    Ok(lines)
}

fn decode_charset(file: &[u8], tld: &str) -> Result<String, TextFileError> {
    let read = |bytes, charset| charset::decode(bytes, charset, tld);
    let no_text = |_| unreadable("the file is not a text file", None);
    if file.iter().take(16).any(|byte| *byte == 0) {
        return Ok(read(file, None).map_err(no_text)?.text);
    }
    if let Some(text) = decode_utf8(file) {
        return Ok(text);
    }
    let lines = || file.split(|byte| matches!(byte, b'\r' | b'\n')).filter(|line| !line.is_ascii());
    let named = lines().find_map(|line| {
        let (from, to) = charset_parameter(line)?;
        std::str::from_utf8(line.get(from + CHARSET.len()..to)?).ok()
    });
    if let Some(Ok(found)) = named.map(|name| read(file, Some(name))) {
        return Ok(found.text);
    }
    let sample = lines().flat_map(|line| line.iter().chain(b"\n")).filter(|byte| **byte != 0);
    let sample: Vec<u8> = sample.take(SAMPLE_SIZE).copied().collect();
    let likely = read(&sample, None).map_err(no_text)?;
    if let Some(other) = likely.alternatives.first() {
        let (one, other) = (likely.sample(), other.sample());
        let text = format!(
            "the character encoding of the file is ambiguous: the text could be “{one}” or \
             “{other}”"
        );
        return Err(unreadable(&text, Some("Open it in a text editor, and save it as UTF-8.")));
    }
    Ok(read(file, Some(&likely.charset)).map_err(no_text)?.text)
}

/// Returns the text if it is essentially UTF-8. Some applications fold lines or truncate values in
/// the middle of a character, which must not cause the file to be decoded with a code page.
fn decode_utf8(file: &[u8]) -> Option<String> {
    if let Ok(text) = std::str::from_utf8(file) {
        return Some(text.to_owned());
    }
    let mut joined: Vec<u8> = Vec::with_capacity(file.len());
    for byte in file {
        if (0x80..0xc0).contains(byte) {
            let fold = match joined.as_slice() {
                [.., 0x80..=0xff, b'\r', b'\n', b' ' | b'\t'] => 3,
                [.., 0x80..=0xff, b'\n', b' ' | b'\t'] => 2,
                _ => 0,
            };
            joined.truncate(joined.len() - fold);
        }
        joined.push(*byte);
    }
    let (mut valid, mut invalid) = (0, 0);
    for chunk in joined.utf8_chunks() {
        valid += chunk.valid().chars().filter(|letter| !letter.is_ascii()).count();
        invalid += usize::from(!chunk.invalid().is_empty());
    }
    (valid > 2 * invalid).then(|| String::from_utf8_lossy(&joined).into_owned())
}

const CHARSET: &[u8] = b";CHARSET=";

/// Returns the byte range of the CHARSET parameter in a line of an old vCard. The parameter no
/// longer applies once the file has been converted to UTF-8. Returns `None` for a quoted-printable
/// value, which is still in the declared charset.
fn charset_parameter(line: &[u8]) -> Option<(usize, usize)> {
    let head = line.get(..line.iter().position(|byte| *byte == b':')?)?;
    let find =
        |part: &[u8]| head.windows(part.len()).position(|one| one.eq_ignore_ascii_case(part));
    let from = find(CHARSET).filter(|_| find(b"QUOTED-PRINTABLE").is_none())?;
    let length = head.iter().skip(from + 1).take_while(|byte| **byte != b';').count();
    Some((from, from + 1 + length))
}

#[cfg(test)]
mod tests {
    use encoding_rs::{MACINTOSH, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252};

    use super::*;

    fn event(subject: &str) -> String {
        format!("BEGIN:VEVENT\r\nSUMMARY:{subject}\r\nEND:VEVENT\r\n")
    }

    #[test]
    fn code_pages_and_utf_16_are_read() {
        for (subject, page) in [
            ("Frühstück mit Jörg", WINDOWS_1252),
            ("Café – 5 € für „alle“", WINDOWS_1252),
            ("Frühstück mit Jörg", MACINTOSH),
            ("Schůzka: Jiří Dvořák a Růžena Čapková, příští čtvrtek", WINDOWS_1250),
            ("Встреча с Иваном", WINDOWS_1251),
        ] {
            let file = event(subject);
            assert_eq!(text(&page.encode(&file).0, "test").unwrap(), file, "{}", page.name());
            let marked = format!("\u{feff}{file}");
            for half in [u16::to_le_bytes, u16::to_be_bytes] {
                let bytes: Vec<u8> = marked.encode_utf16().flat_map(half).collect();
                assert_eq!(text(&bytes, "test").unwrap(), file);
            }
        }
    }

    #[test]
    fn line_endings_boms_and_split_characters_are_normalised() {
        let cases: [(&[u8], &str); 8] = [
            (b"A:1\rB:2\r", "A:1\r\nB:2\r\n"),
            (b"A:1\r\r\nB:2\n\n \n\x1a", "A:1\r\nB:2\r\n"),
            (b"\xef\xbb\xbfA:1\n\xef\xbb\xbfB:2", "A:1\r\nB:2\r\n"),
            (b"A:J\xc3\r\n \xb6rg\r\n", "A:Jörg\r\n"),
            (b"A:\xc3\xa4\xc3\xb6\xc3\xbc\xc3\r\n", "A:äöü\u{fffd}\r\n"),
            (b"FN;CHARSET=windows-1250;X=1:Erd\xf5s\r\n", "FN;X=1:Erdős\r\n"),
            (b"FN;CHARSET=windows-1252:J\xc3\xb6rg\r\n", "FN:Jörg\r\n"),
            (
                b"FN;CHARSET=latin1;QUOTED-PRINTABLE:J=F6rg\r\n",
                "FN;CHARSET=latin1;QUOTED-PRINTABLE:J=F6rg\r\n",
            ),
        ];
        for (file, expected) in cases {
            assert_eq!(text(file, "test").unwrap(), expected);
        }
    }

    #[test]
    fn ambiguous_or_invalid_files_are_rejected() {
        for (file, reason) in
            [(&b"FN:Erd\xf5s\r\n"[..], "Erdős"), (b"PK\x03\x04\0\0", "ZIP"), (b"\r\n", "empty")]
        {
            let message = text(file, "test").unwrap_err().reason;
            assert!(message.contains(reason), "{message}");
        }
    }
}
