//! Splits client input into commands (lines and their literals) in bounded memory.

use bytes::{Buf, Bytes, BytesMut};

use super::{
    char_classes::is_astring_char,
    limits::{self, CommandLimits},
};

/// An unparsed command with its literals separated from the text. Each `{n}` CRLF in `text` refers
/// to the next entry of `literals`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RawCommand {
    /// The command text without the final CRLF.
    pub text: Vec<u8>,
    /// The literals in order.
    pub literals: Vec<Bytes>,
}

/// The reason why the framer rejected a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    /// The line is too long, so the rest of the input cannot be interpreted.
    LineTooLong,
    /// The literal is too large.
    TooBig,
    /// Literals are not accepted before TLS.
    PrivacyRequired,
    TooManyLiterals,
}

/// The result of framing the input received so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// More bytes are needed.
    Incomplete,
    /// A synchronizing literal was announced and accepted. The caller must send a continuation
    /// request.
    Continue,
    /// A literal larger than [`limits::MAX_LITERAL`] was announced. The caller must reserve memory
    /// for it and then call [`Framer::grant_memory`] or [`Framer::deny_memory`].
    NeedsMemory {
        /// The size of the literal.
        bytes: usize,
    },
    /// A complete command.
    Command(RawCommand),
    /// The command is rejected. If `close` is set, the connection must be closed.
    Rejected {
        /// The tag of the command, if it could be parsed.
        tag: Option<String>,
        error: FrameError,
        /// Whether the connection must be closed, because the client is sending more of the
        /// rejected command than the server will read.
        close: bool,
    },
}

enum FramerState {
    Line,
    AwaitingMemory { bytes: usize, synchronizing: bool },
    Literal { remaining: usize, data: BytesMut },
}

/// Buffers input until a command is complete.
pub struct Framer {
    input: BytesMut,
    scanned: usize,
    command: RawCommand,
    state: FramerState,
}

impl Default for Framer {
    fn default() -> Self {
        Self {
            input: BytesMut::new(),
            scanned: 0,
            command: RawCommand::default(),
            state: FramerState::Line,
        }
    }
}

impl Framer {
    /// Returns the buffer for bytes from the network. The caller must take all frames before
    /// appending more.
    pub fn input(&mut self) -> &mut BytesMut {
        &mut self.input
    }

    /// Returns whether any part of a command is buffered.
    pub fn has_pending_input(&self) -> bool {
        !self.input.is_empty() || !self.command.text.is_empty()
    }

    pub fn buffered_bytes(&self) -> usize {
        let literal = match &self.state {
            FramerState::Literal { data, .. } => data.capacity(),
            _ => 0,
        };
        let literals: usize = self.command.literals.iter().map(Bytes::len).sum();
        self.input.capacity() + self.command.text.capacity() + literals + literal
    }

    /// Returns the next raw line without its CRLF, for SASL responses and IDLE. Fails if the line
    /// is longer than `max`.
    pub fn read_line(&mut self, max: usize) -> Result<Option<Bytes>, FrameError> {
        let found = self.input.iter().skip(self.scanned).position(|byte| *byte == b'\n');
        match found.map(|at| at + self.scanned) {
            Some(end) if end <= max => {
                self.scanned = 0;
                let mut line = self.input.split_to(end + 1).freeze();
                line.truncate(end);
                if line.last() == Some(&b'\r') {
                    line.truncate(end - 1);
                }
                Ok(Some(line))
            }
            Some(_) => Err(FrameError::LineTooLong),
            None if self.input.len() > max => Err(FrameError::LineTooLong),
            None => {
                self.scanned = self.input.len();
                Ok(None)
            }
        }
    }

    /// Returns the next frame, enforcing `limits`.
    pub fn next(&mut self, limits: CommandLimits) -> Frame {
        loop {
            match std::mem::replace(&mut self.state, FramerState::Line) {
                FramerState::Line => match self.next_line(limits) {
                    Some(frame) => return frame,
                    None => continue,
                },
                FramerState::AwaitingMemory { bytes, synchronizing } => {
                    self.state = FramerState::AwaitingMemory { bytes, synchronizing };
                    return Frame::NeedsMemory { bytes };
                }
                FramerState::Literal { remaining, data } => {
                    if !self.fill_literal(remaining, data) {
                        return Frame::Incomplete;
                    }
                }
            }
        }
    }

    /// Confirms that the memory requested by [`Frame::NeedsMemory`] is reserved. Returns whether
    /// the client expects a continuation request.
    pub fn grant_memory(&mut self) -> bool {
        let FramerState::AwaitingMemory { bytes, synchronizing } = self.state else { return false };
        self.begin_literal(bytes);
        synchronizing
    }

    /// Supplies the literal for which memory was granted, if the caller has read it from the input.
    pub fn put_literal(&mut self, literal: Bytes) {
        self.state = FramerState::Line;
        self.command.literals.push(literal);
    }

    /// Reports that the requested memory is unavailable, and returns the frame that rejects the
    /// command.
    pub fn deny_memory(&mut self) -> Frame {
        let synchronizing =
            matches!(self.state, FramerState::AwaitingMemory { synchronizing: true, .. });
        self.reject(FrameError::TooBig, !synchronizing)
    }

    fn begin_literal(&mut self, bytes: usize) {
        let data = BytesMut::with_capacity(bytes.min(limits::MAX_LITERAL));
        self.state = FramerState::Literal { remaining: bytes, data };
    }

    /// Moves input into the current literal and returns whether the literal is complete.
    fn fill_literal(&mut self, remaining: usize, mut data: BytesMut) -> bool {
        let take = remaining.min(self.input.len());
        data.extend_from_slice(self.input.get(..take).unwrap_or_default());
        self.input.advance(take);
        if take < remaining {
            self.state = FramerState::Literal { remaining: remaining - take, data };
            return false;
        }
        self.command.literals.push(data.freeze());
        true
    }

    /// Consumes one line of input. Returns `None` if the state changed and the caller must
    /// continue.
    fn next_line(&mut self, limits: CommandLimits) -> Option<Frame> {
        let limit = self.line_limit(limits);
        let found = self.input.iter().skip(self.scanned).position(|byte| *byte == b'\n');
        let length = found.map_or(self.input.len(), |at| at + self.scanned);
        if self.command.text.len() + length > limit {
            return Some(self.reject(FrameError::LineTooLong, true));
        }
        let Some(at) = found.map(|at| at + self.scanned) else {
            self.scanned = self.input.len();
            return Some(Frame::Incomplete);
        };
        self.scanned = 0;
        self.command.text.extend_from_slice(self.input.get(..=at).unwrap_or_default());
        self.input.advance(at + 1);
        // Scripts and terminal users end lines with a bare LF.
        if !self.command.text.ends_with(b"\r\n") {
            self.command.text.truncate(self.command.text.len() - 1);
            self.command.text.extend_from_slice(b"\r\n");
        }
        match parse_literal_header(&self.command.text) {
            Some(literal) => self.accept_literal(literal, limits),
            None => {
                let mut command = std::mem::take(&mut self.command);
                command.text.truncate(command.text.len() - 2);
                Some(Frame::Command(command))
            }
        }
    }

    fn line_limit(&self, limits: CommandLimits) -> usize {
        let head = if self.command.text.is_empty() { &self.input[..] } else { &self.command.text };
        if command_name(head).eq_ignore_ascii_case(b"AUTHENTICATE") {
            limits.line.max(limits::MAX_SASL_LINE)
        } else {
            limits.line
        }
    }

    fn accept_literal(&mut self, literal: LiteralHeader, limits: CommandLimits) -> Option<Frame> {
        let is_append = command_name(&self.command.text).eq_ignore_ascii_case(b"APPEND");
        let limit = if is_append { limits.literal.max(limits.message) } else { limits.literal };
        if self.command.literals.len() >= limits::MAX_LITERALS_PER_COMMAND {
            return Some(self.reject(FrameError::TooManyLiterals, true));
        }
        if literal.bytes > limit as u64 {
            let error =
                if limits.literal == 0 { FrameError::PrivacyRequired } else { FrameError::TooBig };
            return Some(self.reject(error, !literal.synchronizing));
        }
        let bytes = literal.bytes as usize;
        if bytes > limits::MAX_LITERAL {
            self.state =
                FramerState::AwaitingMemory { bytes, synchronizing: literal.synchronizing };
            return None;
        }
        self.begin_literal(bytes);
        literal.synchronizing.then_some(Frame::Continue)
    }

    fn reject(&mut self, error: FrameError, close: bool) -> Frame {
        let head = if self.command.text.is_empty() { &self.input[..] } else { &self.command.text };
        let tag = tag(head);
        self.command = RawCommand::default();
        self.state = FramerState::Line;
        self.scanned = 0;
        if close {
            self.input.clear();
        }
        Frame::Rejected { tag, error, close }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LiteralHeader {
    pub(super) bytes: u64,
    pub(super) synchronizing: bool,
}

/// Parses the literal header at the end of a line: `{n}` or `{n+}` (RFC 7888), followed by CRLF.
fn parse_literal_header(line: &[u8]) -> Option<LiteralHeader> {
    let line = line.strip_suffix(b"}\r\n")?;
    let (line, synchronizing) = match line.strip_suffix(b"+") {
        Some(line) => (line, false),
        None => (line, true),
    };
    let open = line.iter().rposition(|byte| *byte == b'{')?;
    let digits = line.get(open + 1..)?;
    if digits.is_empty() || digits.len() > 19 || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let bytes = digits.iter().fold(0u64, |n, digit| n * 10 + u64::from(digit - b'0'));
    Some(LiteralHeader { bytes, synchronizing })
}

/// Returns the tag at the start of a command, if it is valid (RFC 9051 §9).
pub(super) fn tag(text: &[u8]) -> Option<String> {
    let text = text.get(..text.len().min(limits::MAX_TAG + 1))?;
    let end = text.iter().position(|byte| *byte == b' ')?;
    let tag = text.get(..end)?;
    let is_valid = !tag.is_empty() && tag.iter().all(|b| is_astring_char(*b) && *b != b'+');
    is_valid.then(|| String::from_utf8_lossy(tag).into_owned())
}

fn command_name(text: &[u8]) -> &[u8] {
    let head = text.get(..text.len().min(limits::MAX_TAG + 16)).unwrap_or_default();
    let mut words = head.split(|byte| matches!(byte, b' ' | b'\r' | b'\n'));
    words.nth(1).unwrap_or_default()
}
