//! Parses commands and encodes responses and messages. The codec performs no I/O and holds no
//! session state.

mod command;
mod dot_stuffing;
mod input;
pub mod limits;
mod reply;
#[cfg(test)]
mod tests;
pub(crate) mod trace;

pub use command::{Command, ParseError, parse};
pub use dot_stuffing::{DotStuffer, top};
pub use input::{LineBuffer, LineTooLongError};
pub use reply::{ResponseCode, ResponseWriter};

/// Fuzzer entry point: parses arbitrary client input as a connection would. Panics if the input
/// buffer exceeds its limit.
#[doc(hidden)]
pub fn fuzz_command(bytes: &[u8]) {
    let mut input = LineBuffer::default();
    for chunk in bytes.chunks(4096) {
        input.buffer_mut().extend_from_slice(chunk);
        while let Ok(Some(line)) = input.next_command(true) {
            let _ = parse(&line);
        }
        if input.next_command(true).is_err() {
            return;
        }
        assert!(
            input.buffered_bytes() <= limits::MAX_SASL_LINE + 4096,
            "{} bytes are held",
            input.buffered_bytes()
        );
    }
}

/// Fuzzer entry point: encodes arbitrary bytes as a message, whole and in chunks, and decodes the
/// result as a client would. Panics on any mismatch.
#[doc(hidden)]
pub fn fuzz_message(bytes: &[u8]) {
    let whole = dot_stuff(bytes.chunks(usize::MAX));
    assert_eq!(whole, dot_stuff(bytes.chunks(3)), "pieces do not matter");
    let (mut received, mut rest) = (Vec::new(), whole.as_slice());
    loop {
        // Every LF must follow a CR, so that clients see the same lines whichever line ending they
        // recognise.
        let end = memchr::memchr(b'\n', rest).expect("the last line has an end");
        let (line, after) = rest.split_at(end + 1);
        assert!(line.ends_with(b"\r\n"));
        rest = after;
        if line == b".\r\n" {
            break;
        }
        received.extend_from_slice(line.strip_prefix(b".").unwrap_or(line));
    }
    assert!(rest.is_empty(), "nothing follows the end");
    let without_line_endings =
        |bytes: &[u8]| bytes.iter().copied().filter(|b| !b"\r\n".contains(b)).collect();
    let (received, sent): (Vec<u8>, Vec<u8>) =
        (without_line_endings(&received), without_line_endings(bytes));
    assert_eq!(received, sent);
    for lines in [0, 1, u32::MAX] {
        assert!(bytes.starts_with(top(bytes, lines)));
    }
}

fn dot_stuff<'a>(chunks: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let (mut stuffer, mut writer) = (DotStuffer::default(), ResponseWriter::default());
    chunks.for_each(|chunk| stuffer.push(chunk, &mut writer));
    stuffer.finish(&mut writer);
    writer.take().to_vec()
}
