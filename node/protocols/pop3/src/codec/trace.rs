//! Describes commands for the protocol trace. The only arguments that appear are numbers.

use posthouse_auth::allowed_word;

use super::{Command, ParseError};

const VERBS: &str = "APOP AUTH CAPA DELE LANG LIST NOOP PASS QUIT RETR RSET STAT STLS TOP UIDL \
    USER UTF8";

pub(crate) fn describe(line: &[u8], parsed: &Result<Command, ParseError>) -> String {
    let word = line.split(|byte| *byte == b' ').next().unwrap_or_default();
    let verb = allowed_word(VERBS, word).unwrap_or("?");
    match parsed {
        Ok(
            Command::List(Some(number))
            | Command::Uidl(Some(number))
            | Command::Retr(number)
            | Command::Dele(number),
        ) => format!("{verb} {number}"),
        Ok(Command::Top(number, lines)) => format!("{verb} {number} {lines}"),
        Ok(_) => verb.to_owned(),
        Err(error) => format!("{verb} (invalid: {error})"),
    }
}
