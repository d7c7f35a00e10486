//! Parses commands and encodes responses and messages. The codec performs no I/O and holds no
//! session state.

mod command;
mod input;
pub mod limits;
mod reply;
mod stuff;
#[cfg(test)]
mod tests;

pub use command::{BadCommand, Command, parse};
pub use input::{Input, TooLong};
pub use reply::{Code, Writer};
pub use stuff::{Stuffer, top};

/// Fuzzer entry point: parses arbitrary client input as a connection would. Panics if the input
/// buffer exceeds its limit.
#[doc(hidden)]
pub fn fuzz_command(bytes: &[u8]) {
    let mut input = Input::default();
    for chunk in bytes.chunks(4096) {
        input.bytes().extend_from_slice(chunk);
        while let Ok(Some(line)) = input.next(true) {
            let _ = parse(&line);
        }
        if input.next(true).is_err() {
            return;
        }
        assert!(input.held() <= limits::SASL_LINE + 4096, "{} bytes are held", input.held());
    }
}

/// Fuzzer entry point: encodes arbitrary bytes as a message, whole and in chunks, and decodes the
/// result as a client would. Panics on any mismatch.
#[doc(hidden)]
pub fn fuzz_message(bytes: &[u8]) {
    let whole = stuffed(bytes.chunks(usize::MAX));
    assert_eq!(whole, stuffed(bytes.chunks(3)), "pieces do not matter");
    let (mut got, mut rest) = (Vec::new(), whole.as_slice());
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
        got.extend_from_slice(line.strip_prefix(b".").unwrap_or(line));
    }
    assert!(rest.is_empty(), "nothing follows the end");
    let plain = |bytes: &[u8]| bytes.iter().copied().filter(|b| !b"\r\n".contains(b)).collect();
    let (got, sent): (Vec<u8>, Vec<u8>) = (plain(&got), plain(bytes));
    assert_eq!(got, sent);
    for lines in [0, 1, u32::MAX] {
        assert!(bytes.starts_with(top(bytes, lines)));
    }
}

fn stuffed<'a>(pieces: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let (mut stuffer, mut writer) = (Stuffer::default(), Writer::default());
    pieces.for_each(|piece| stuffer.push(piece, &mut writer));
    stuffer.finish(&mut writer);
    writer.take().to_vec()
}
