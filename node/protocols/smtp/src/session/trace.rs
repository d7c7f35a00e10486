//! Describes commands for the protocol trace, without addresses or other texts.

use posthouse_auth::allowed_word;
use posthouse_smtp_proto::{Command, MailFrom, Rejection};

const VERBS: &str = "AUTH BDAT BURL DATA EHLO ETRN EXPN HELO HELP MAIL NOOP QUIT RCPT RSET \
    STARTTLS VRFY";

pub(super) fn describe(line: &[u8], parsed: &Result<Command, Rejection>) -> String {
    let word = line.trim_ascii_start().split(u8::is_ascii_whitespace).next().unwrap_or_default();
    let verb = allowed_word(VERBS, word).unwrap_or("?");
    match parsed {
        Ok(Command::MailFrom(MailFrom { parameters, .. })) => format!(
            "{verb} size={:?} body={:?} smtputf8={}",
            parameters.size, parameters.body, parameters.utf8
        ),
        Ok(Command::Bdat(chunk)) => format!("{verb} {} last={}", chunk.size, chunk.last),
        Ok(_) => verb.to_owned(),
        Err(_) => format!("{verb} (invalid)"),
    }
}
