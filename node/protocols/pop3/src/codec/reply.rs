//! Encodes responses.

use std::fmt::{self, Write as _};

use bytes::{Bytes, BytesMut};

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
pub struct ResponseWriter(BytesMut);

impl ResponseWriter {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of buffered bytes.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Removes and returns the buffered bytes.
    pub fn take(&mut self) -> Bytes {
        self.0.split().freeze()
    }

    /// Appends raw bytes.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Appends a line and its CRLF.
    pub fn line(&mut self, text: impl fmt::Display) {
        // Writing to memory cannot fail.
        let _ = write!(self.0, "{text}\r\n");
    }

    /// Appends a `+OK` response.
    pub fn ok(&mut self, text: impl fmt::Display) {
        self.line(format_args!("+OK {text}"));
    }

    /// Appends an `-ERR` response.
    pub fn err(&mut self, code: Option<ResponseCode>, text: impl fmt::Display) {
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
