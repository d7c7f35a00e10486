//! Normalises calendar and contact files from any application to the stored form, which is UTF-8
//! with CRLF.

use posthouse_groupware::join_split_characters;
use posthouse_text::{Encoding, Guess};

/// A normalised file.
#[derive(Debug)]
pub struct TextFile {
    pub text: String,
    /// Set if the charset was guessed.
    pub guess: Option<Guess>,
}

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

/// Normalises a file. `declared` and `domain` are those of [`posthouse_text::decode`].
pub fn read(
    file: &[u8],
    declared: Option<&'static Encoding>,
    domain: &str,
) -> Result<TextFile, TextFileError> {
    if file.starts_with(b"PK\x03\x04") {
        let remedy = "Extract it, and import its files one at a time.";
        return Err(unreadable("the file is a ZIP archive", Some(remedy)));
    }
    let file = join_split_characters(file);
    let decoded = posthouse_text::decode(&file, declared.or_else(|| vcard_charset(&file)), domain);
    // A zero further on is damage in one value, which must not cost the whole file.
    if decoded.text.chars().take(16).any(|c| c == '\0') {
        let remedy = "If it is UTF-16 without a byte order mark, save it as UTF-8.";
        return Err(unreadable("the file is not a text file", Some(remedy)));
    }
    // DOS ends a file with ^Z, and trailing characters must not become part of the last card.
    let text = decoded.text.trim_end_matches(['\u{1a}', '\0', '\r', '\n', ' ', '\t']);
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
    Ok(TextFile { text: lines, guess: decoded.guess() })
}

/// Returns the charset that an old vCard declares for its first value that is not UTF-8. The
/// parameter often remains on values that were converted to UTF-8 later.
fn vcard_charset(file: &[u8]) -> Option<&'static Encoding> {
    let lines = file.split(|byte| matches!(byte, b'\r' | b'\n'));
    lines.filter(|line| str::from_utf8(line).is_err()).find_map(|line| {
        let (from, to) = charset_parameter(line)?;
        Encoding::for_label_no_replacement(line.get(from + CHARSET.len()..to)?)
    })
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
    use encoding_rs::{MACINTOSH, WINDOWS_1252};

    use super::*;

    fn event(subject: &str) -> String {
        format!("BEGIN:VEVENT\r\nSUMMARY:{subject}\r\nEND:VEVENT\r\n")
    }

    #[test]
    fn guess_is_reported_unless_the_charset_is_declared_or_marked() {
        let file = event("Frühstück mit Jörg");
        let marked = format!("\u{feff}{file}");
        let guess = || Guess::new("windows-1252", ["Frühstück mit Jörg"]);
        for (bytes, declared, guess) in [
            (WINDOWS_1252.encode(&file).0.into_owned(), None, Some(guess())),
            (MACINTOSH.encode(&file).0.into_owned(), Some(MACINTOSH), None),
            (marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), None, None),
            (marked.encode_utf16().flat_map(u16::to_be_bytes).collect(), None, None),
            (marked.into_bytes(), None, None),
        ] {
            let found = read(&bytes, declared, "test").unwrap();
            assert_eq!((&found.text, found.guess), (&file, guess));
        }
    }

    #[test]
    fn line_endings_boms_and_split_characters_are_normalised() {
        let cases: [(&[u8], &str); 8] = [
            (b"A:1\rB:2\r", "A:1\r\nB:2\r\n"),
            (b"A:1\r\r\nB:2\n\n \n\x1a", "A:1\r\nB:2\r\n"),
            (b"\xef\xbb\xbfA:1\n\xef\xbb\xbfB:2", "A:1\r\nB:2\r\n"),
            (b"A:J\xc3\r\n \xb6rg\r\n", "A:Jörg\r\n"),
            (b"\xef\xbb\xbfA:\xc3\xa4\xc3\xb6\xc3\xbc\xc3\r\n", "A:äöü\u{fffd}\r\n"),
            (b"FN;CHARSET=windows-1250;X=1:Erd\xf5s\r\n", "FN;X=1:Erdős\r\n"),
            (b"FN;CHARSET=windows-1252:J\xc3\xb6rg\r\n", "FN:Jörg\r\n"),
            (
                b"FN;CHARSET=latin1;QUOTED-PRINTABLE:J=F6rg\r\n",
                "FN;CHARSET=latin1;QUOTED-PRINTABLE:J=F6rg\r\n",
            ),
        ];
        for (file, expected) in cases {
            assert_eq!(read(file, None, "test").unwrap().text, expected);
        }
    }

    #[test]
    fn invalid_files_are_rejected() {
        for (file, reason) in
            [(&b"F\0N\0"[..], "not a text"), (b"PK\x03\x04\0\0", "ZIP"), (b"\r\n", "empty")]
        {
            let message = read(file, None, "test").unwrap_err().reason;
            assert!(message.contains(reason), "{message}");
        }
    }
}
