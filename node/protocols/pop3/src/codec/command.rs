//! Commands (RFC 1939, 2449 §5, 2595 §4, 5034 §4, 6856 §2).

/// One command. No Debug: it may hold a password.
#[derive(Clone, PartialEq, Eq)]
pub enum Command {
    /// CAPA
    Capa,
    /// STLS
    Stls,
    /// USER
    User(String),
    /// PASS; the password may have spaces.
    Pass(String),
    /// AUTH; without a mechanism: which there are.
    Auth {
        /// As sent.
        mechanism: Option<String>,
        /// In base64; `=` is empty.
        initial: Option<Vec<u8>>,
    },
    /// UTF8
    Utf8,
    /// STAT
    Stat,
    /// LIST, of one message or of all.
    List(Option<u32>),
    /// UIDL, of one message or of all.
    Uidl(Option<u32>),
    /// RETR
    Retr(u32),
    /// TOP: a message and how many lines of its body.
    Top(u32, u32),
    /// DELE
    Dele(u32),
    /// RSET
    Rset,
    /// NOOP
    Noop,
    /// QUIT
    Quit,
}

impl Command {
    /// Its keyword, in lower case, for metrics.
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

/// Why a line is no command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadCommand {
    /// No command has this keyword.
    #[error("unknown command")]
    Unknown,
    /// The line is not UTF-8.
    #[error("the line is not UTF-8")]
    NotUtf8,
    /// The arguments are not those of the command; the text says which it wants.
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

/// Takes a line (without its end) apart.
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
        // nothing is trimmed: spaces belong to the password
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

/// A number of digits only; what is too large counts as the largest.
fn number(text: &str) -> Option<u32> {
    let is_number = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(u32::MAX))
}
