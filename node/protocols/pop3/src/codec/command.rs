//! The command parser (RFC 1939, 2449 §5, 2595 §4, 5034 §4, 6856 §2).

/// A client command. It does not implement `Debug`, because it may contain a password.
#[derive(Clone, PartialEq, Eq)]
pub enum Command {
    Capa,
    Stls,
    User(String),
    /// The password may contain spaces.
    Pass(String),
    /// Without a mechanism, AUTH lists the available mechanisms.
    Auth {
        mechanism: Option<String>,
        /// The initial response in base64. `=` denotes an empty one.
        initial: Option<Vec<u8>>,
    },
    Utf8,
    Stat,
    /// LIST for one message or for all messages.
    List(Option<u32>),
    /// UIDL for one message or for all messages.
    Uidl(Option<u32>),
    Retr(u32),
    /// TOP with a message number and the number of body lines.
    Top(u32, u32),
    Dele(u32),
    Rset,
    Noop,
    Quit,
}

impl Command {
    /// Returns the command name in lower case, for metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Capa => "capa",
            Self::Stls => "stls",
            Self::User(_) => "user",
            Self::Pass(_) => "pass",
            Self::Auth { .. } => "auth",
            Self::Utf8 => "utf8",
            Self::Stat => "stat",
            Self::List(_) => "list",
            Self::Uidl(_) => "uidl",
            Self::Retr(_) => "retr",
            Self::Top(..) => "top",
            Self::Dele(_) => "dele",
            Self::Rset => "rset",
            Self::Noop => "noop",
            Self::Quit => "quit",
        }
    }
}

/// The reason why a line is not a valid command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("unknown command")]
    Unknown,
    #[error("the line is not UTF-8")]
    NotUtf8,
    /// The arguments are invalid. The text says what the command expects.
    #[error("{0}")]
    Arguments(&'static str),
}

const EXPECTED_NO_ARGUMENTS: ParseError = ParseError::Arguments("this command takes no arguments");
const EXPECTED_MESSAGE_NUMBER: ParseError = ParseError::Arguments("a message number is expected");
const EXPECTED_MESSAGE_AND_LINES: ParseError =
    ParseError::Arguments("a message number and a line count are expected");
const EXPECTED_NAME: ParseError = ParseError::Arguments("a user name is expected");
const EXPECTED_MECHANISM: ParseError =
    ParseError::Arguments("a mechanism and an optional initial response are expected");

/// Parses a command line without its line ending.
pub fn parse(line: &[u8]) -> Result<Command, ParseError> {
    let line = std::str::from_utf8(line).map_err(|_| ParseError::NotUtf8)?;
    let (keyword, rest) = match line.split_once(' ') {
        Some((keyword, rest)) => (keyword, Some(rest)),
        None => (line, None),
    };
    let rest_of_line = rest.unwrap_or_default();
    let without_arguments = |command| match rest_of_line.trim_ascii() {
        "" => Ok(command),
        _ => Err(EXPECTED_NO_ARGUMENTS),
    };
    match keyword.to_ascii_uppercase().as_str() {
        "CAPA" => without_arguments(Command::Capa),
        "STLS" => without_arguments(Command::Stls),
        "UTF8" => without_arguments(Command::Utf8),
        "STAT" => without_arguments(Command::Stat),
        "RSET" => without_arguments(Command::Rset),
        "NOOP" => without_arguments(Command::Noop),
        "QUIT" => without_arguments(Command::Quit),
        "USER" => match rest_of_line.trim_ascii() {
            "" => Err(EXPECTED_NAME),
            name => Ok(Command::User(name.to_owned())),
        },
        // The argument is not trimmed, because spaces are part of the password.
        "PASS" => rest.map(|password| Command::Pass(password.to_owned())).ok_or(EXPECTED_NAME),
        "AUTH" => auth(rest_of_line),
        "LIST" => Ok(Command::List(optional_number(rest_of_line)?)),
        "UIDL" => Ok(Command::Uidl(optional_number(rest_of_line)?)),
        "RETR" => Ok(Command::Retr(optional_number(rest_of_line)?.ok_or(EXPECTED_MESSAGE_NUMBER)?)),
        "DELE" => Ok(Command::Dele(optional_number(rest_of_line)?.ok_or(EXPECTED_MESSAGE_NUMBER)?)),
        "TOP" => match rest_of_line.split_ascii_whitespace().collect::<Vec<_>>().as_slice() {
            [message, lines] => {
                let lines = number(lines).ok_or(EXPECTED_MESSAGE_AND_LINES)?;
                Ok(Command::Top(number(message).ok_or(EXPECTED_MESSAGE_AND_LINES)?, lines))
            }
            _ => Err(EXPECTED_MESSAGE_AND_LINES),
        },
        _ => Err(ParseError::Unknown),
    }
}

fn auth(rest: &str) -> Result<Command, ParseError> {
    let mut words = rest.split_ascii_whitespace();
    let mechanism = words.next().map(str::to_owned);
    let initial = words.next().map(|word| word.as_bytes().to_vec());
    match words.next() {
        None => Ok(Command::Auth { mechanism, initial }),
        Some(_) => Err(EXPECTED_MECHANISM),
    }
}

fn optional_number(rest: &str) -> Result<Option<u32>, ParseError> {
    match rest.trim_ascii() {
        "" => Ok(None),
        text => number(text).map(Some).ok_or(EXPECTED_MESSAGE_NUMBER),
    }
}

/// Parses a number that consists only of digits, saturating at `u32::MAX`.
fn number(text: &str) -> Option<u32> {
    let is_number = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(u32::MAX))
}
