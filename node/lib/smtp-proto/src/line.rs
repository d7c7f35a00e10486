//! Reads command lines, which must end with CRLF.

/// The reason why a line cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineError {
    /// The line contains a CR without LF or an LF without CR.
    Bare,
    /// The line exceeds the length limit.
    TooLong,
}

/// Extracts command lines from a buffer. The reader remembers its scan position, so input that
/// arrives slowly is scanned only once.
#[derive(Debug, Default)]
pub struct LineReader {
    scanned: usize,
}

impl LineReader {
    /// Removes the next line from `buffer` and returns it without its CRLF, or `None` if more input
    /// is needed. The connection must be closed after an error.
    pub fn next(&mut self, buffer: &mut Vec<u8>, max: usize) -> Result<Option<Vec<u8>>, LineError> {
        let found = buffer.iter().skip(self.scanned).position(|b| matches!(b, b'\r' | b'\n'));
        let Some(at) = found.map(|at| self.scanned + at) else {
            self.scanned = buffer.len();
            return if buffer.len() > max { Err(LineError::TooLong) } else { Ok(None) };
        };
        self.scanned = at;
        match (buffer.get(at), buffer.get(at + 1)) {
            _ if at > max => Err(LineError::TooLong),
            (Some(b'\r'), None) => Ok(None),
            (Some(b'\r'), Some(b'\n')) => {
                let mut line: Vec<u8> = buffer.drain(..at + 2).collect();
                line.truncate(at);
                self.scanned = 0;
                Ok(Some(line))
            }
            _ => Err(LineError::Bare),
        }
    }
}
