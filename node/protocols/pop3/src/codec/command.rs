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
pub enum BadCommand {
    #[error("unknown command")]
    Unknown,
    #[error("the line is not UTF-8")]
    NotUtf8,
    /// The arguments are invalid. The text says what the command expects.
    #[error("{0}")]
    Arguments(&'static str),
}

const NO_ARGUMENTS: BadCommand = BadCommand::Arguments("this command has no arguments");
const MESSAGE: BadCommand = BadCommand::Arguments("the number of a message is expected");
const MESSAGE_AND_LINES: BadCommand =
    BadCommand::Arguments("the number of a message and a number of lines are expected");
const NAME: BadCommand = BadCommand::Arguments("a name is expected");
const MECHANISM: BadCommand =
    BadCommand::Arguments("a mechanism and perhaps an initial response are expected");

/// Parses a command line without its line ending.
pub fn parse(line: &[u8]) -> Result<Command, BadCommand> {
    let line = std::str::from_utf8(line).map_err(|_| BadCommand::NotUtf8)?;
    let (keyword, rest) = match line.split_once(' ') {
        Some((keyword, rest)) => (keyword, Some(rest)),
        None => (line, None),
    };
    let rest_of_line = rest.unwrap_or_default();
    let none = |command| match rest_of_line.trim_ascii() {
        "" => Ok(command),
        _ => Err(NO_ARGUMENTS),
    };
    match keyword.to_ascii_uppercase().as_str() {
        "CAPA" => none(Command::Capa),
        "STLS" => none(Command::Stls),
        "UTF8" => none(Command::Utf8),
        "STAT" => none(Command::Stat),
        "RSET" => none(Command::Rset),
        "NOOP" => none(Command::Noop),
        "QUIT" => none(Command::Quit),
        "USER" => match rest_of_line.trim_ascii() {
            "" => Err(NAME),
            name => Ok(Command::User(name.to_owned())),
        },
        // The argument is not trimmed, because spaces are part of the password.
        "PASS" => rest.map(|password| Command::Pass(password.to_owned())).ok_or(NAME),
        "AUTH" => auth(rest_of_line),
        "LIST" => Ok(Command::List(optional(rest_of_line)?)),
        "UIDL" => Ok(Command::Uidl(optional(rest_of_line)?)),
        "RETR" => Ok(Command::Retr(optional(rest_of_line)?.ok_or(MESSAGE)?)),
        "DELE" => Ok(Command::Dele(optional(rest_of_line)?.ok_or(MESSAGE)?)),
        "TOP" => match rest_of_line.split_ascii_whitespace().collect::<Vec<_>>().as_slice() {
            [message, lines] => {
                let lines = number(lines).ok_or(MESSAGE_AND_LINES)?;
                Ok(Command::Top(number(message).ok_or(MESSAGE_AND_LINES)?, lines))
            }
            _ => Err(MESSAGE_AND_LINES),
        },
        _ => Err(BadCommand::Unknown),
    }
}

fn auth(rest: &str) -> Result<Command, BadCommand> {
    let mut words = rest.split_ascii_whitespace();
    let mechanism = words.next().map(str::to_owned);
    let initial = words.next().map(|word| word.as_bytes().to_vec());
    match words.next() {
        None => Ok(Command::Auth { mechanism, initial }),
        Some(_) => Err(MECHANISM),
    }
}

fn optional(rest: &str) -> Result<Option<u32>, BadCommand> {
    match rest.trim_ascii() {
        "" => Ok(None),
        text => number(text).map(Some).ok_or(MESSAGE),
    }
}

/// Parses a number that consists only of digits, saturating at `u32::MAX`.
fn number(text: &str) -> Option<u32> {
    let is_number = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(u32::MAX))
}
