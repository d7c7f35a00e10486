//! Parses commands and encodes responses (RFC 9051 §9). The codec performs no I/O and holds no
//! session state.

pub mod acl;
pub mod bodystructure;
mod char_classes;
mod command;
mod cursor;
pub mod date;
mod fetch;
mod frame;
pub mod limits;
mod list;
mod parse;
mod search;
mod sequence_set;
mod sort;
#[cfg(test)]
mod tests;
pub(crate) mod trace;
pub use posthouse_mime::utf7;
mod write;

pub use command::*;
pub use cursor::ParseError;
pub use frame::{Frame, FrameError, Framer, RawCommand};
pub use limits::CommandLimits;
pub use list::SPECIAL_USES;
pub use parse::{InvalidCommandError, parse};
pub use sequence_set::{RangeSet, SeqNumber, SequenceSet};
pub use write::{ResponseCode, ResponseWriter};

/// Fuzzer entry point: treats arbitrary bytes as client input and parses every command in them.
/// Panics if the framer buffers more than its limits allow.
pub fn fuzz_command(bytes: &[u8]) {
    let limits = CommandLimits::authenticated(256 * 1024);
    let max_bytes =
        limits.line + limits.message + limits::MAX_LITERALS_PER_COMMAND * limits::MAX_LITERAL;
    let mut framer = Framer::default();
    for chunk in bytes.chunks(4096) {
        framer.input().extend_from_slice(chunk);
        loop {
            match framer.next(limits) {
                Frame::Incomplete => break,
                Frame::Continue => {}
                Frame::NeedsMemory { .. } => {
                    framer.grant_memory();
                }
                Frame::Command(raw) => {
                    let _ = parse(&raw);
                }
                Frame::Rejected { close: true, .. } => return,
                Frame::Rejected { .. } => {}
            }
            assert!(
                framer.buffered_bytes() <= 2 * max_bytes + 4 * 4096,
                "{} bytes are held",
                framer.buffered_bytes()
            );
        }
    }
}
