//! Message data: DATA with dot-stuffing (RFC 5321 §4.5.2), BDAT by count (RFC 3030).
//!
//! CRLF.CRLF alone ends DATA, and its count alone ends BDAT. Whatever else was meant as the end of a line becomes CRLF before anybody
//! looks at the text: all who read it later, here and elsewhere, see the same lines, and no two servers can disagree on where it ends.

/// What is wrong with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A NUL.
    Nul,
    /// Larger than the limit.
    TooLarge,
    /// Given up by the receiver.
    NoMemory,
}

/// Keeps the bytes of a message, with CRLF at the end of each line.
#[derive(Debug)]
struct Text {
    bytes: Vec<u8>,
    max: u64,
    /// CRs that came last: with an LF behind them they are one line end, as programs write it that translate line ends twice.
    returns: usize,
    flaw: Option<Flaw>,
}

impl Text {
    fn new(max: u64) -> Self {
        Self { bytes: Vec::new(), max, returns: 0, flaw: None }
    }

    fn flawed(&mut self, flaw: Flaw) {
        self.flaw.get_or_insert(flaw);
        self.bytes = Vec::new();
    }

    fn keep(&mut self, bytes: &[u8]) {
        if self.flaw.is_none() && (self.bytes.len() + bytes.len()) as u64 > self.max {
            self.flawed(Flaw::TooLarge);
        }
        if self.flaw.is_none() {
            self.bytes.extend_from_slice(bytes);
        }
    }

    /// CRs without an LF are line ends, each of them.
    fn end_returns(&mut self) {
        while self.returns > 0 && self.flaw.is_none() {
            self.returns -= 1;
            self.keep(b"\r\n");
        }
        self.returns = 0;
    }

    /// A CR, an LF or a NUL.
    fn push(&mut self, byte: u8) {
        match byte {
            b'\r' => self.returns += 1,
            b'\n' => {
                self.returns = 0;
                self.keep(b"\r\n");
            }
            _ => {
                self.end_returns();
                self.flawed(Flaw::Nul);
            }
        }
    }

    /// A run of bytes without CR, LF and NUL.
    fn push_plain(&mut self, run: &[u8]) {
        if self.returns > 0 {
            self.end_returns();
        }
        self.keep(run);
    }

    /// The message; a missing last CRLF is added.
    fn finish(mut self) -> Result<Vec<u8>, Flaw> {
        self.end_returns();
        if let Some(flaw) = self.flaw {
            return Err(flaw);
        }
        if !self.bytes.is_empty() && !self.bytes.ends_with(b"\r\n") {
            self.bytes.extend_from_slice(b"\r\n");
        }
        Ok(self.bytes)
    }
}

/// Bytes up to the next one that matters.
fn plain(input: &[u8]) -> usize {
    input.iter().position(|b| matches!(b, b'\r' | b'\n' | 0)).unwrap_or(input.len())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum At {
    /// Behind a CRLF, or at the very start.
    LineStart,
    /// Behind a dot at the start of a line.
    Dot,
    /// Behind a dot and a CR at the start of a line.
    DotCr,
    /// Behind an LF without CR.
    BareStart,
    /// Behind a dot behind an LF without CR.
    BareDot,
    /// Anywhere else.
    Inside,
}

/// Takes the data that follows DATA until the CRLF.CRLF.
#[derive(Debug)]
pub struct DataReader {
    text: Text,
    at: At,
    /// The last bytes that came.
    tail: Vec<u8>,
}

/// Bytes of an end of data as clients write it that take another line end for CRLF, with the byte before it.
const TAIL: usize = 6;

impl DataReader {
    /// A message of at most `max` bytes.
    pub fn new(max: u64) -> Self {
        Self { text: Text::new(max), at: At::LineStart, tail: b"\r\n".to_vec() }
    }

    /// Takes bytes: how many of them, and whether the message has ended with the last one taken.
    pub fn feed(&mut self, input: &[u8]) -> (usize, bool) {
        let mut rest = input;
        while let Some((&byte, tail)) = rest.split_first() {
            match (self.at, byte) {
                (At::LineStart, b'.') => self.at = At::Dot,
                (At::Dot, b'\r') => self.at = At::DotCr,
                (At::DotCr, b'\n') => return (input.len() - tail.len(), true),
                (At::DotCr, _) => {
                    // `.CR` and no LF: a line with a dot that ends in another way
                    self.text.push_plain(b".");
                    self.text.push(b'\r');
                    self.at = At::Inside;
                    continue;
                }
                (At::Dot, b'\n') => {
                    self.text.push_plain(b".");
                    self.at = At::Inside;
                    continue;
                }
                (At::BareStart, b'.') => self.at = At::BareDot,
                (At::BareDot, _) => {
                    // one of two dots was put there for the line; one alone was not, by a client for which this is no line
                    self.text.push_plain(b".");
                    self.at = At::Inside;
                    if byte != b'.' {
                        continue;
                    }
                }
                _ => {
                    let run = plain(rest);
                    if run > 0 {
                        self.text.push_plain(rest.get(..run).unwrap_or(rest));
                        self.at = At::Inside;
                        rest = rest.get(run..).unwrap_or_default();
                        continue;
                    }
                    self.at = match byte {
                        b'\n' if self.text.returns > 0 => At::LineStart,
                        b'\n' => At::BareStart,
                        _ => At::Inside,
                    };
                    self.text.push(byte);
                }
            }
            rest = tail;
        }
        self.remember(input);
        (input.len(), false)
    }

    fn remember(&mut self, input: &[u8]) {
        self.tail.extend_from_slice(input.get(input.len().saturating_sub(TAIL)..).unwrap_or(input));
        self.tail.drain(..self.tail.len().saturating_sub(TAIL));
    }

    /// Whether the last line is a dot, and does not end the data only because its line ends are others than CRLF: a client that sends
    /// nothing more waits for the answer.
    pub fn seems_ended(&self) -> bool {
        let is_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
        let line = self.tail.iter().rposition(|byte| !is_end(byte)).unwrap_or(0);
        line + 1 < self.tail.len()
            && self.tail.get(line) == Some(&b'.')
            && line.checked_sub(1).and_then(|at| self.tail.get(at)).is_some_and(is_end)
    }

    /// Something is wrong with the message already; it is read to its end all the same.
    pub fn flaw(&self) -> Option<Flaw> {
        self.text.flaw
    }

    /// Bytes held in memory.
    pub fn held(&self) -> usize {
        self.text.bytes.len()
    }

    /// Gives up the bytes; the message is read to its end and dropped.
    pub fn drop_content(&mut self) {
        self.text.flawed(Flaw::NoMemory);
    }

    /// The message without stuffing and end mark.
    pub fn finish(self) -> Result<Vec<u8>, Flaw> {
        self.text.finish()
    }
}

/// Takes the chunks that follow BDAT lines.
#[derive(Debug)]
pub struct ChunkReader {
    text: Text,
    left: u64,
}

impl ChunkReader {
    /// A message of at most `max` bytes.
    pub fn new(max: u64) -> Self {
        Self { text: Text::new(max), left: 0 }
    }

    /// A chunk of so many octets comes next.
    pub fn expect(&mut self, size: u64) {
        self.left = size;
    }

    /// Takes bytes: how many of them, and whether the chunk is complete.
    pub fn feed(&mut self, input: &[u8]) -> (usize, bool) {
        let take = usize::try_from(self.left).unwrap_or(usize::MAX).min(input.len());
        let mut rest = input.get(..take).unwrap_or_default();
        while let Some(&byte) = rest.first() {
            let run = plain(rest);
            if run > 0 {
                self.text.push_plain(rest.get(..run).unwrap_or(rest));
            } else {
                self.text.push(byte);
            }
            rest = rest.get(run.max(1)..).unwrap_or_default();
        }
        self.left -= take as u64;
        (take, self.left == 0)
    }

    /// Something is wrong with the message already.
    pub fn flaw(&self) -> Option<Flaw> {
        self.text.flaw
    }

    /// Bytes held in memory.
    pub fn held(&self) -> usize {
        self.text.bytes.len()
    }

    /// Gives up the bytes; the chunks are read and dropped.
    pub fn drop_content(&mut self) {
        self.text.flawed(Flaw::NoMemory);
    }

    /// The message.
    pub fn finish(self) -> Result<Vec<u8>, Flaw> {
        self.text.finish()
    }
}
