//! Turns the bytes of files and standard input into text. A byte order mark decides the charset,
//! then the declared charset, and otherwise `chardetng` guesses it. Also folds text for searches.
#![forbid(unsafe_code)]

mod accents;
mod lines;
#[cfg(test)]
mod tests;

use std::{borrow::Cow, io, path::Path};

pub use accents::fold_accents;
use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
pub use encoding_rs::{Encoding, UTF_8};
pub use lines::{read_secret, read_stdin_line};

/// The number of bytes after the valid UTF-8 from which the charset is guessed.
const GUESS_BYTES: usize = 256 << 10;
/// The number and the length of the names that show whether a guess is right.
const MAX_NAMES: usize = 20;
const MAX_NAME_CHARS: usize = 60;

/// The reason why bytes cannot be read as text. It never quotes them, because they may be secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    #[error(
        "the character encoding {0} is not supported: use a name such as windows-1252 or \
         macintosh, or save the file as UTF-8"
    )]
    UnknownCharset(String),
    #[error(
        "the file is not a text file, or is UTF-16 without a byte order mark: save it as UTF-8"
    )]
    Binary,
    #[error("the text is not {charset} in line {line}: save it as UTF-8")]
    Malformed { charset: &'static str, line: usize },
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// The result of [`decode`].
#[derive(Debug)]
pub struct Decoded<'a> {
    /// The text without its byte order mark.
    pub text: Cow<'a, str>,
    pub charset: &'static Encoding,
    /// Whether the charset is a code page that nobody declared, and so may be wrong.
    pub is_guessed: bool,
    /// Whether invalid bytes were replaced with U+FFFD.
    pub is_malformed: bool,
}

/// Decodes bytes. `domain` is a domain or an address whose last label hints at the language.
pub fn decode<'a>(
    bytes: &'a [u8],
    declared: Option<&'static Encoding>,
    domain: &str,
) -> Decoded<'a> {
    let assumed = declared.unwrap_or_else(|| guess(bytes, domain));
    let (text, charset, is_malformed) = assumed.decode(bytes);
    // The output encoding of UTF-16 is UTF-8 too.
    let is_guessed = declared.is_none() && charset.output_encoding() != UTF_8;
    Decoded { text, charset, is_guessed, is_malformed }
}

/// Returns `chardetng`'s guess, for pieces of text that share a charset and are decoded separately.
pub fn guess(bytes: &[u8], domain: &str) -> &'static Encoding {
    let valid = Encoding::utf8_valid_up_to(bytes);
    if valid == bytes.len() {
        // The detector has the same answer, but only after it has scored every code page.
        return UTF_8;
    }
    let sample = bytes.get(..valid + GUESS_BYTES).unwrap_or(bytes);
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(sample, sample.len() == bytes.len());
    // The detector panics at a label that is not lower-case ASCII.
    let tld = domain.rsplit('.').next().filter(|tld| tld.is_ascii()).map(str::to_ascii_lowercase);
    let tld = tld.as_deref().filter(|tld| !tld.is_empty());
    detector.guess(tld.map(str::as_bytes), Utf8Detection::Allow)
}

/// Returns the charset with this name in the WHATWG Encoding Standard.
pub fn charset(name: &str) -> Result<&'static Encoding, TextError> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or_else(|| TextError::UnknownCharset(name.to_owned()))
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, where a wrong guess would go unnoticed.
pub fn decode_unicode(bytes: &[u8]) -> Result<String, TextError> {
    decode(bytes, Some(UTF_8), "").into_text()
}

/// Reads a file in which only comments are expected to be other than ASCII, such as PEM.
pub fn read_file(path: &Path) -> io::Result<String> {
    Ok(decode(&std::fs::read(path)?, None, "").into_text()?)
}

impl Decoded<'_> {
    /// Returns the text, unless it is binary data or has lost characters.
    pub fn into_text(self) -> Result<String, TextError> {
        if self.text.contains('\0') {
            return Err(TextError::Binary);
        }
        if self.is_malformed {
            let before = self.text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
            let line = before.split('\n').count();
            return Err(TextError::Malformed { charset: self.charset.name(), line });
        }
        Ok(self.text.into_owned())
    }

    /// Returns the guess with the values that depend on it, for a text that contains no secrets.
    pub fn guess(&self) -> Option<Guess> {
        let values = self.text.split(['\r', '\n', '\t', ';', ':', ',', '"']);
        self.is_guessed.then(|| Guess::new(self.charset.name(), values))
    }
}

/// A guessed charset, with what a person needs to check it.
#[derive(Debug, PartialEq, Eq)]
pub struct Guess {
    pub charset: String,
    /// The first names that are not ASCII.
    pub names: Vec<String>,
}

impl Guess {
    /// Selects from `names` those that depend on the charset.
    pub fn new<'a>(charset: &str, names: impl IntoIterator<Item = &'a str>) -> Self {
        let printable = |c: char| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c };
        let mut selected = Vec::new();
        for name in names.into_iter().filter(|name| !name.is_ascii()) {
            let name: String = name.trim().chars().take(MAX_NAME_CHARS).map(printable).collect();
            if !selected.contains(&name) {
                selected.push(name);
            }
            if selected.len() == MAX_NAMES {
                break;
            }
        }
        Self { charset: charset.to_ascii_lowercase(), names: selected }
    }
}

impl std::fmt::Display for Guess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "The character encoding of the file was guessed as {}", self.charset)?;
        if !self.names.is_empty() {
            write!(f, ", which gives: {}", self.names.join(", "))?;
        }
        Ok(())
    }
}
