//! Reads single lines, which are often secrets. Their charset is never guessed: after a wrong guess,
//! nobody could type the password again.

use std::{
    fs::File,
    io::{self, BufRead, BufReader},
    path::Path,
    sync::{LazyLock, Mutex, PoisonError},
};

use encoding_rs::{Decoder, DecoderResult, UTF_8};
use zeroize::Zeroizing;

use crate::TextError;

/// Only the first line of standard input has the byte order mark, so all lines share a decoder.
static STDIN: LazyLock<Mutex<LineDecoder>> = LazyLock::new(|| Mutex::new(LineDecoder::new()));

pub(crate) struct LineDecoder {
    decoder: Decoder,
    line: usize,
}

impl LineDecoder {
    pub(crate) fn new() -> Self {
        Self { decoder: UTF_8.new_decoder(), line: 0 }
    }

    /// Returns the next line with its line ending, or an empty text at the end of the input. It
    /// reads no further, because a terminal or a pipe may stay open.
    pub(crate) fn read(&mut self, input: impl BufRead) -> io::Result<Zeroizing<String>> {
        let mut text = Zeroizing::new(String::with_capacity(1024));
        let mut bytes = input.bytes();
        self.line += 1;
        loop {
            let byte = bytes.next().transpose()?;
            text.reserve(16);
            let (result, _) = self.decoder.decode_to_string_without_replacement(
                byte.as_slice(),
                &mut text,
                byte.is_none(),
            );
            let charset = self.decoder.encoding().name();
            if byte.is_none() {
                // A decoder cannot continue after the end, but a terminal can.
                self.decoder = UTF_8.new_decoder();
            }
            if result != DecoderResult::InputEmpty {
                return Err(TextError::Malformed { charset, line: self.line }.into());
            }
            if byte.is_none() || text.ends_with('\n') {
                return Ok(text);
            }
        }
    }
}

/// Returns the next line of standard input without its line ending, or `None` at the end.
pub fn read_stdin_line() -> io::Result<Option<Zeroizing<String>>> {
    let mut decoder = STDIN.lock().unwrap_or_else(PoisonError::into_inner);
    let line = decoder.read(io::stdin().lock())?;
    Ok((!line.is_empty()).then(|| line.trim_end_matches(['\r', '\n']).to_owned().into()))
}

/// Returns the first line of a file that holds a password, a passphrase or a token.
pub fn read_secret(path: &Path) -> io::Result<Zeroizing<String>> {
    let line = LineDecoder::new().read(BufReader::new(File::open(path)?))?;
    Ok(line.lines().next().unwrap_or_default().to_owned().into())
}
