//! What the server says.

use std::fmt::{self, Write as _};

use bytes::{Bytes, BytesMut};

/// Response codes: what a program may conclude from a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// Another session has the mailbox (RFC 2449 §8.1.2).
    InUse,
    /// Name or password are wrong (RFC 3206 §4.3).
    Auth,
    /// Later it may work (RFC 3206 §4.1).
    SysTemp,
    /// Somebody has to do something before it works (RFC 3206 §4.2).
    SysPerm,
}

impl Code {
    /// As it is sent.
    pub const fn text(self) -> &'static str {
        match self {
            Self::InUse => "IN-USE",
            Self::Auth => "AUTH",
            Self::SysTemp => "SYS/TEMP",
            Self::SysPerm => "SYS/PERM",
        }
    }
}

/// Composes what is sent next.
#[derive(Debug, Default)]
pub struct Writer(BytesMut);

impl Writer {
    /// Whether there is nothing.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Bytes so far.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// What is composed; the writer is empty then.
    pub fn take(&mut self) -> Bytes {
        self.0.split().freeze()
    }

    /// Bytes as they are.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// A line.
    pub fn line(&mut self, text: impl fmt::Display) {
        // writing into memory does not fail
        let _ = write!(self.0, "{text}\r\n");
    }

    /// +OK
    pub fn ok(&mut self, text: impl fmt::Display) {
        self.line(format_args!("+OK {text}"));
    }

    /// -ERR
    pub fn err(&mut self, code: Option<Code>, text: impl fmt::Display) {
        match code {
            Some(code) => self.line(format_args!("-ERR [{}] {text}", code.text())),
            None => self.line(format_args!("-ERR {text}")),
        }
    }

    /// The end of an answer of many lines.
    pub fn end(&mut self) {
        self.bytes(b".\r\n");
    }
}
