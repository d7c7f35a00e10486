//! Encodes responses.

use std::fmt::{self, Write as _};

use bytes::{Bytes, BytesMut};
use posthouse_auth::ConnectionTrace;

/// Extended response codes, which tell a client why a command failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResponseCode {
    /// Another session holds the maildrop lock (RFC 2449 §8.1.2).
    InUse,
    /// The user name or password is wrong (RFC 3206 §4.3).
    Auth,
    /// The failure is temporary (RFC 3206 §4.1).
    SysTemp,
    /// The failure persists until someone intervenes (RFC 3206 §4.2).
    SysPerm,
}

impl ResponseCode {
    /// Returns the code as it is sent, without brackets.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::InUse => "IN-USE",
            Self::Auth => "AUTH",
            Self::SysTemp => "SYS/TEMP",
            Self::SysPerm => "SYS/PERM",
        }
    }
}

/// A buffer in which responses are encoded.
#[derive(Debug, Default)]
pub struct ResponseWriter {
    buffer: BytesMut,
    /// Receives the status of each response, but no message data.
    pub(crate) trace: ConnectionTrace,
}

impl ResponseWriter {
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Returns the number of buffered bytes.
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Removes and returns the buffered bytes.
    pub fn take(&mut self) -> Bytes {
        self.buffer.split().freeze()
    }

    /// Appends raw bytes.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Appends a line and its CRLF.
    pub fn line(&mut self, text: impl fmt::Display) {
        // Writing to memory cannot fail.
        let _ = write!(self.buffer, "{text}\r\n");
    }

    /// Appends a `+OK` response.
    pub fn ok(&mut self, text: impl fmt::Display) {
        self.trace.response(|| "+OK".to_owned());
        self.line(format_args!("+OK {text}"));
    }

    /// Appends an `-ERR` response.
    pub fn err(&mut self, code: Option<ResponseCode>, text: impl fmt::Display) {
        self.trace.response(|| format!("-ERR {}", code.map_or("", ResponseCode::as_str)));
        match code {
            Some(code) => self.line(format_args!("-ERR [{}] {text}", code.as_str())),
            None => self.line(format_args!("-ERR {text}")),
        }
    }

    /// Appends the line that terminates a multi-line response.
    pub fn end_multiline(&mut self) {
        self.bytes(b".\r\n");
    }
}
