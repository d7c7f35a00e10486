//! Describes commands for the protocol trace, without addresses or other texts.

use posthouse_auth::allowed_word;
use posthouse_smtp_proto::{BodyType, Command, MailFrom, Rejection};

const VERBS: &str = "AUTH BDAT BURL DATA EHLO ETRN EXPN HELO HELP MAIL NOOP QUIT RCPT RSET \
    STARTTLS VRFY";

pub(super) fn describe(line: &[u8], parsed: &Result<Command, Rejection>) -> String {
    let word = line.trim_ascii_start().split(u8::is_ascii_whitespace).next().unwrap_or_default();
    let verb = allowed_word(VERBS, word).unwrap_or("?");
    match parsed {
        Ok(Command::MailFrom(MailFrom { parameters, .. })) => {
            let size = parameters.size.map(|size| format!(" SIZE={size}")).unwrap_or_default();
            let body =
                if parameters.body == BodyType::EightBitMime { " BODY=8BITMIME" } else { "" };
            let utf8 = if parameters.utf8 { " SMTPUTF8" } else { "" };
            format!("{verb}{size}{body}{utf8}")
        }
        Ok(Command::Bdat(chunk)) => format!("{verb} {} last={}", chunk.size, chunk.last),
        Ok(_) => verb.to_owned(),
        Err(_) => format!("{verb} (invalid)"),
    }
}
