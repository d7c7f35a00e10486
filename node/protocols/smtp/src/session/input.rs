//! Parses client input into commands, message data and SASL lines.

use posthouse_mta::Transaction;
use posthouse_smtp_proto::{
    ChunkReader, Command, DataReader, LineError, MAX_MAIL_LINE, Rejection, Reply,
};

use super::{MAX_SASL_LINE, Session, SessionAction, SessionState, trace};

impl Session {
    /// Buffers input from the client. The caller must read at most a few tens of KiB between calls
    /// of [`Session::advance`], so that a pipelining client cannot exhaust memory.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the number of bytes of client input that the session holds in memory.
    pub fn buffered_len(&self) -> usize {
        let message = match &self.state {
            SessionState::Data(_, reader) => reader.buffered_len(),
            SessionState::Chunk(_, reader, _) | SessionState::BetweenChunks(_, reader) => {
                reader.buffered_len()
            }
            _ => 0,
        };
        message + self.buffer.len()
    }

    /// Moves the body that has been received so far out of memory. The caller must put it back into
    /// the accepted message at [`Self::taken_at`].
    pub fn take_body(&mut self) -> Option<Vec<u8>> {
        let taken = match &mut self.state {
            SessionState::Data(_, reader) => reader.take_body(),
            SessionState::Chunk(_, reader, _) | SessionState::BetweenChunks(_, reader) => {
                reader.take_body()
            }
            _ => None,
        }?;
        self.taken_at = Some(taken.offset);
        Some(taken.bytes)
    }

    /// Returns `None` unless a part of the latest message has been taken.
    pub fn taken_at(&self) -> Option<usize> {
        self.taken_at
    }

    /// Discards the message that is being received, for lack of memory.
    pub fn drop_message(&mut self) {
        match &mut self.state {
            SessionState::Data(_, reader) => reader.drop_content(),
            SessionState::Chunk(_, reader, _) | SessionState::BetweenChunks(_, reader) => {
                reader.drop_content()
            }
            _ => {}
        }
    }

    /// Returns the next action, or `None` if more input is needed.
    pub fn advance(&mut self) -> Option<SessionAction> {
        loop {
            let action = match std::mem::take(&mut self.state) {
                SessionState::Closed => {
                    self.state = SessionState::Closed;
                    return Some(SessionAction::Close);
                }
                state @ (SessionState::Idle
                | SessionState::Mail(_)
                | SessionState::BetweenChunks(..)) => {
                    self.state = state;
                    let line = self.line(self.command_limit())?;
                    line.and_then(|line| self.on_line(&line))
                }
                SessionState::Data(transaction, reader) => self.on_data(transaction, reader)?,
                SessionState::Chunk(transaction, reader, last) => {
                    self.on_chunk(transaction, reader, last)?
                }
                SessionState::SkipChunk(reader, reply) => {
                    self.skip_chunk(reader, reply)?;
                    None
                }
                SessionState::Sasl => {
                    self.state = SessionState::Sasl;
                    let line = self.line(MAX_SASL_LINE)?;
                    line.and_then(|line| self.on_sasl_line(&line))
                }
                SessionState::SaslFinal(user) => {
                    self.state = SessionState::SaslFinal(user.clone());
                    if self.line(MAX_SASL_LINE)?.is_some() {
                        self.auth_succeeded(user);
                    }
                    None
                }
                waiting => {
                    self.state = waiting;
                    return None;
                }
            };
            if action.is_some() {
                return action;
            }
        }
    }

    fn command_limit(&self) -> usize {
        if self.settings.mode.is_submission() && self.user.is_none() {
            MAX_SASL_LINE
        } else {
            MAX_MAIL_LINE
        }
    }

    /// Reads a line. Returns `None` if more input is needed, and `Some(None)` if the line was
    /// rejected and the connection is closing.
    #[allow(clippy::option_option)]
    fn line(&mut self, max: usize) -> Option<Option<Vec<u8>>> {
        match self.lines.next(&mut self.buffer, max) {
            Ok(line) => line.map(Some),
            Err(LineError::Bare) => {
                self.close(Reply::BareLineEnding);
                Some(None)
            }
            Err(LineError::TooLong) => {
                self.close(Reply::LineTooLong);
                Some(None)
            }
        }
    }

    fn on_line(&mut self, line: &[u8]) -> Option<SessionAction> {
        let parsed = Command::parse(line);
        self.trace.command(|| trace::describe(line, &parsed));
        match parsed {
            Ok(command) => self.on_command(command),
            Err(Rejection { reply, detail }) => {
                // After a malformed BDAT, the start of the next command is unknown, so the
                // connection is closed.
                let verb = line.trim_ascii_start().get(..4);
                if verb.is_some_and(|verb| verb.eq_ignore_ascii_case(b"BDAT")) {
                    self.close(reply);
                } else {
                    self.reject_with(reply, detail.as_deref());
                }
                None
            }
        }
    }

    fn on_data(
        &mut self,
        transaction: Box<Transaction>,
        mut reader: DataReader,
    ) -> Option<Option<SessionAction>> {
        let (taken, done) = reader.feed(&self.buffer);
        self.buffer.drain(..taken);
        if !done {
            self.state = SessionState::Data(transaction, reader);
            return None;
        }
        Some(self.on_message(transaction, reader.finish()))
    }

    fn on_chunk(
        &mut self,
        transaction: Box<Transaction>,
        mut reader: ChunkReader,
        last: bool,
    ) -> Option<Option<SessionAction>> {
        let (taken, done) = reader.feed(&self.buffer);
        self.buffer.drain(..taken);
        if !done {
            self.state = SessionState::Chunk(transaction, reader, last);
            return None;
        }
        if last {
            return Some(self.on_message(transaction, reader.finish()));
        }
        match reader.error() {
            None => {
                self.state = SessionState::BetweenChunks(transaction, reader);
                self.reply(Reply::ChunkOk);
            }
            Some(error) => {
                let reply = self.data_error_reply(error);
                self.record_message_rejection(&transaction, reply);
                self.reject(reply);
            }
        }
        Some(None)
    }

    fn skip_chunk(&mut self, mut reader: ChunkReader, reply: Reply) -> Option<()> {
        let (taken, done) = reader.feed(&self.buffer);
        self.buffer.drain(..taken);
        if done {
            self.reject(reply);
        } else {
            self.state = SessionState::SkipChunk(reader, reply);
        }
        done.then_some(())
    }
}
