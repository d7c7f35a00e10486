//! Message data: DATA with dot-stuffing (RFC 5321 §4.5.2) and BDAT with an octet count (RFC 3030).
//!
//! Only CRLF.CRLF ends DATA, and only the octet count ends BDAT. Every other line ending is
//! normalised to CRLF before the message is processed. All later readers, local or remote,
//! therefore see the same lines, and no two servers can disagree on where the message ends.

/// The reason why message data is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataError {
    /// The message contains a NUL byte.
    Nul,
    /// The message exceeds the size limit.
    TooLarge,
    /// The server discarded the message for lack of memory.
    NoMemory,
}

/// A part of a message that its reader no longer holds. It still counts towards the size limit.
#[derive(Debug)]
pub struct TakenBody {
    /// The length of the header, after which all parts must be put back in their order.
    pub offset: usize,
    pub bytes: Vec<u8>,
}

/// Accumulates a message and normalises its line endings to CRLF.
#[derive(Debug)]
struct MessageBuffer {
    bytes: Vec<u8>,
    max: u64,
    /// The number of trailing CRs not yet appended. If an LF follows, they form a single line
    /// ending, as produced by clients that convert line endings twice.
    pending_crs: usize,
    error: Option<DataError>,
}

impl MessageBuffer {
    fn new(max: u64) -> Self {
        Self { bytes: Vec::new(), max, pending_crs: 0, error: None }
    }

    fn fail(&mut self, error: DataError) {
        self.error.get_or_insert(error);
        self.bytes = Vec::new();
    }

    fn append(&mut self, bytes: &[u8]) {
        if self.error.is_none() && (self.bytes.len() + bytes.len()) as u64 > self.max {
            self.fail(DataError::TooLarge);
        }
        if self.error.is_none() {
            self.bytes.extend_from_slice(bytes);
        }
    }

    /// Appends one line ending for each pending CR that no LF followed.
    fn flush_pending_crs(&mut self) {
        while self.pending_crs > 0 && self.error.is_none() {
            self.pending_crs -= 1;
            self.append(b"\r\n");
        }
        self.pending_crs = 0;
    }

    /// Processes a CR, LF or NUL byte.
    fn push(&mut self, byte: u8) {
        match byte {
            b'\r' => self.pending_crs += 1,
            b'\n' => {
                self.pending_crs = 0;
                self.append(b"\r\n");
            }
            _ => {
                self.flush_pending_crs();
                self.fail(DataError::Nul);
            }
        }
    }

    /// Appends a run of bytes that contains no CR, LF or NUL.
    fn push_plain(&mut self, run: &[u8]) {
        if self.pending_crs > 0 {
            self.flush_pending_crs();
        }
        self.append(run);
    }

    /// Removes what follows the header, but for the last line ending.
    fn take_body(&mut self) -> Option<TakenBody> {
        let offset = memchr::memmem::find(&self.bytes, b"\r\n\r\n")? + 4;
        let end = (self.bytes.len() - 2).max(offset);
        let bytes = Vec::from_iter(self.bytes.drain(offset..end));
        self.bytes.shrink_to_fit();
        self.max -= bytes.len() as u64;
        Some(TakenBody { offset, bytes })
    }

    /// Returns the message, adding the final CRLF if it is missing.
    fn finish(mut self) -> Result<Vec<u8>, DataError> {
        self.flush_pending_crs();
        if let Some(error) = self.error {
            return Err(error);
        }
        if !self.bytes.is_empty() && !self.bytes.ends_with(b"\r\n") {
            self.bytes.extend_from_slice(b"\r\n");
        }
        Ok(self.bytes)
    }
}

/// Returns the number of bytes before the next CR, LF or NUL.
fn plain_run_len(input: &[u8]) -> usize {
    memchr::memchr3(b'\r', b'\n', 0, input).unwrap_or(input.len())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DataState {
    /// After a CRLF, or at the start of the data.
    LineStart,
    /// After a dot at the start of a line.
    Dot,
    /// After a dot and a CR at the start of a line.
    DotCr,
    /// After a bare LF.
    BareStart,
    /// After a dot that follows a bare LF.
    BareDot,
    /// Any other position.
    Inside,
}

/// Reads the data that follows DATA, up to CRLF.CRLF.
#[derive(Debug)]
pub struct DataReader {
    text: MessageBuffer,
    state: DataState,
    /// The most recently received bytes.
    tail: Vec<u8>,
}

/// The number of bytes needed to recognise an end-of-data sequence with non-standard line endings,
/// including the preceding byte.
const TAIL_LEN: usize = 6;

impl DataReader {
    /// Creates a reader for a message of at most `max` bytes.
    pub fn new(max: u64) -> Self {
        Self { text: MessageBuffer::new(max), state: DataState::LineStart, tail: b"\r\n".to_vec() }
    }

    /// Consumes input. Returns the number of bytes consumed and whether the last of them ended the
    /// message.
    pub fn feed(&mut self, input: &[u8]) -> (usize, bool) {
        let mut rest = input;
        while let Some((&byte, tail)) = rest.split_first() {
            match (self.state, byte) {
                (DataState::LineStart, b'.') => self.state = DataState::Dot,
                (DataState::Dot, b'\r') => self.state = DataState::DotCr,
                (DataState::DotCr, b'\n') => return (input.len() - tail.len(), true),
                (DataState::DotCr, _) => {
                    // A dot and a CR without LF do not end the message. They are kept as a line
                    // that consists of a dot.
                    self.text.push_plain(b".");
                    self.text.push(b'\r');
                    self.state = DataState::Inside;
                    continue;
                }
                (DataState::Dot, b'\n') => {
                    self.text.push_plain(b".");
                    self.state = DataState::Inside;
                    continue;
                }
                (DataState::BareStart, b'.') => self.state = DataState::BareDot,
                (DataState::BareDot, _) => {
                    // After a bare LF, two dots are dot-stuffing and become one. A single dot is
                    // kept, because the client evidently does not treat a bare LF as a line ending
                    // and has not stuffed it.
                    self.text.push_plain(b".");
                    self.state = DataState::Inside;
                    if byte != b'.' {
                        continue;
                    }
                }
                _ => {
                    let run = plain_run_len(rest);
                    if run > 0 {
                        self.text.push_plain(rest.get(..run).unwrap_or(rest));
                        self.state = DataState::Inside;
                        rest = rest.get(run..).unwrap_or_default();
                        continue;
                    }
                    self.state = match byte {
                        b'\n' if self.text.pending_crs > 0 => DataState::LineStart,
                        b'\n' => DataState::BareStart,
                        _ => DataState::Inside,
                    };
                    self.text.push(byte);
                }
            }
            rest = tail;
        }
        self.update_tail(input);
        (input.len(), false)
    }

    fn update_tail(&mut self, input: &[u8]) {
        self.tail
            .extend_from_slice(input.get(input.len().saturating_sub(TAIL_LEN)..).unwrap_or(input));
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_LEN));
    }

    /// Returns whether the input so far ends with a line that is a single dot, but with line
    /// endings other than CRLF. This does not end the data, but a client that then sends nothing
    /// more is waiting for a reply.
    pub fn has_bare_terminator(&self) -> bool {
        let is_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
        let line = self.tail.iter().rposition(|byte| !is_end(byte)).unwrap_or(0);
        line + 1 < self.tail.len()
            && self.tail.get(line) == Some(&b'.')
            && line.checked_sub(1).and_then(|at| self.tail.get(at)).is_some_and(is_end)
    }

    /// Returns the error detected so far. The data is still read to its end.
    pub fn error(&self) -> Option<DataError> {
        self.text.error
    }

    /// Returns the number of bytes held in memory.
    pub fn buffered_len(&self) -> usize {
        self.text.bytes.len()
    }

    /// Moves the body so far out of the buffer, if the header is complete.
    pub fn take_body(&mut self) -> Option<TakenBody> {
        self.text.take_body()
    }

    /// Frees the buffer. The rest of the message is read and discarded.
    pub fn drop_content(&mut self) {
        self.text.fail(DataError::NoMemory);
    }

    /// Returns the message without dot-stuffing and without the end-of-data sequence.
    pub fn finish(self) -> Result<Vec<u8>, DataError> {
        self.text.finish()
    }
}

/// Reads the chunks that follow BDAT commands.
#[derive(Debug)]
pub struct ChunkReader {
    text: MessageBuffer,
    remaining: u64,
}

impl ChunkReader {
    /// Creates a reader for a message of at most `max` bytes.
    pub fn new(max: u64) -> Self {
        Self { text: MessageBuffer::new(max), remaining: 0 }
    }

    /// Prepares for a chunk of `size` octets.
    pub fn expect(&mut self, size: u64) {
        self.remaining = size;
    }

    /// Consumes input. Returns the number of bytes consumed and whether the chunk is complete.
    pub fn feed(&mut self, input: &[u8]) -> (usize, bool) {
        let take = usize::try_from(self.remaining).unwrap_or(usize::MAX).min(input.len());
        let mut rest = input.get(..take).unwrap_or_default();
        while let Some(&byte) = rest.first() {
            let run = plain_run_len(rest);
            if run > 0 {
                self.text.push_plain(rest.get(..run).unwrap_or(rest));
            } else {
                self.text.push(byte);
            }
            rest = rest.get(run.max(1)..).unwrap_or_default();
        }
        self.remaining -= take as u64;
        (take, self.remaining == 0)
    }

    /// Returns the error detected so far.
    pub fn error(&self) -> Option<DataError> {
        self.text.error
    }

    /// Returns the number of bytes held in memory.
    pub fn buffered_len(&self) -> usize {
        self.text.bytes.len()
    }

    /// Moves the body so far out of the buffer, if the header is complete.
    pub fn take_body(&mut self) -> Option<TakenBody> {
        self.text.take_body()
    }

    /// Frees the buffer. The remaining chunks are read and discarded.
    pub fn drop_content(&mut self) {
        self.text.fail(DataError::NoMemory);
    }

    /// Returns the complete message.
    pub fn finish(self) -> Result<Vec<u8>, DataError> {
        self.text.finish()
    }
}

/// Applies dot-stuffing (RFC 5321 §4.5.2) without adding the final dot. The message has no bare CR
/// or LF, because line endings were normalised on receipt.
pub fn dot_stuff(message: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(message.len() + message.len() / 64 + 8);
    for line in message.split_inclusive(|byte| *byte == b'\n') {
        if line.first() == Some(&b'.') {
            out.push(b'.');
        }
        out.extend_from_slice(line);
    }
    if !out.is_empty() && !out.ends_with(b"\r\n") {
        out.extend_from_slice(b"\r\n");
    }
    out
}
