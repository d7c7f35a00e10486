//! Parses and encodes the SMTP wire format. This module performs no I/O, reads no clock and applies
//! no policy.
#![forbid(unsafe_code)]

mod address;
mod command;
mod data;
mod line;
mod parameter;
mod reply;
mod response;
mod xtext;

pub use address::{Address, Path};
pub use command::{Auth, Chunk, Command, HeloName, MailFrom, RcptTo, decode_sasl};
pub use data::{ChunkReader, DataError, DataReader, TakenBody, dot_stuff};
pub use line::{LineError, LineReader};
pub use parameter::{BodyType, MAX_MAIL_LINE, MailParameters, RcptParameters};
pub use reply::{Rejection, Reply};
pub use response::{ResponseReader, SmtpResponse};
pub use xtext::{decode_xtext, encode_xtext};

/// Fuzz target that parses an arbitrary command line. An accepted address must print without
/// control characters.
pub fn fuzz_command(input: &[u8]) {
    let Ok(command) = Command::parse(input) else { return };
    let path = match &command {
        Command::MailFrom(mail) => mail.path.clone(),
        Command::RcptTo(rcpt) => Some(rcpt.path.clone()),
        _ => None,
    };
    let Some(path) = path.filter(|path| !path.unqualified) else { return };
    let text = path.address.to_string();
    assert!(!text.chars().any(char::is_control), "{text:?}");
    let again = Address::parse(&text).map(|path| path.address);
    assert_eq!(again, Some(path.address), "an accepted address reads back as itself");
}

/// Fuzz target that reads arbitrary message data, once in one piece and once byte by byte. Both
/// runs must end at the first CRLF.CRLF, and an accepted message must contain no bare CR or LF.
pub fn fuzz_data(input: &[u8]) {
    let run = |step: usize| {
        let mut reader = DataReader::new(1 << 20);
        let mut used = 0;
        for piece in input.chunks(step.max(1)) {
            let (taken, done) = reader.feed(piece);
            used += taken;
            if done {
                return Some((used, reader.finish()));
            }
        }
        None
    };
    let whole = run(input.len());
    assert_eq!(whole, run(1), "splitting changes nothing");
    let line_start = [b"\r\n", input].concat();
    let end = line_start.windows(5).position(|bytes| bytes == b"\r\n.\r\n").map(|at| at + 3);
    assert_eq!(whole.as_ref().map(|(used, _)| *used), end, "CRLF.CRLF alone ends the data");
    if let Some((_, Ok(message))) = whole {
        assert!(!has_bare_line_ending(&message));
    }
}

/// Returns whether `bytes` contains a CR without LF or an LF without CR.
pub fn has_bare_line_ending(bytes: &[u8]) -> bool {
    bytes.iter().enumerate().any(|(i, byte)| match byte {
        b'\r' => bytes.get(i + 1) != Some(&b'\n'),
        b'\n' => i == 0 || bytes.get(i - 1) != Some(&b'\r'),
        _ => false,
    })
}

#[cfg(test)]
mod tests;
