//! SMTP commands (RFC 5321 §4.1, RFC 3030, RFC 3207, RFC 4954).

use std::fmt;

use base64::{Engine, engine::general_purpose::STANDARD};

use super::{
    Path, Rejection, Reply,
    address::{MAX_DOMAIN, is_domain},
    parameter::{MailParameters, RcptParameters},
};

/// The argument of HELO or EHLO. It should be a domain or an address literal, but clients also send
/// `My Scanner`, Latin-1 text or nothing. The name is only displayed, so characters that could
/// corrupt a header field or a log line are replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeloName(String);

impl HeloName {
    fn parse(text: &str) -> Self {
        let sanitise = |c: char| match c {
            ' ' | '\t' => '_',
            c if c.is_ascii_alphanumeric() || "-._:[]".contains(c) => c,
            _ => '?',
        };
        let name: String = text.trim().chars().take(MAX_DOMAIN).map(sanitise).collect();
        Self(if name.is_empty() { "unknown".to_owned() } else { name })
    }
}

impl fmt::Display for HeloName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The arguments of MAIL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailFrom {
    /// The reverse-path, or `None` for the null sender. A path without a domain is
    /// [`Path::unqualified`] until the session qualifies it.
    pub path: Option<Path>,
    pub parameters: MailParameters,
}

/// The arguments of RCPT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RcptTo {
    /// The forward-path. `<Postmaster>` has an empty domain until the session qualifies it.
    pub path: Path,
    /// The recipient is `<Postmaster>` without a domain (RFC 5321 §4.5.1).
    pub bare_postmaster: bool,
    pub parameters: RcptParameters,
}

/// The arguments of BDAT (RFC 3030 §2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The number of octets that follow the command line.
    pub size: u64,
    /// This chunk ends the message.
    pub last: bool,
}

/// The arguments of AUTH (RFC 4954 §4).
#[derive(Clone, PartialEq, Eq)]
pub struct Auth {
    /// The SASL mechanism name in upper case.
    pub mechanism: String,
    /// The decoded initial response.
    pub initial: Option<Vec<u8>>,
}

impl fmt::Debug for Auth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Auth({:?})", self.mechanism)
    }
}

/// A parsed SMTP command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Helo(HeloName),
    Ehlo(HeloName),
    MailFrom(MailFrom),
    RcptTo(RcptTo),
    Data,
    Bdat(Chunk),
    Rset,
    Noop,
    Quit,
    /// ETRN with its domain (RFC 1985).
    Etrn(String),
    Vrfy,
    Expn,
    Help,
    StartTls,
    Auth(Auth),
}

impl Command {
    /// Parses a command line without its CRLF. The error contains the reply to send.
    pub fn parse(line: &[u8]) -> Result<Self, Rejection> {
        // Invalid UTF-8 becomes the replacement character, which no address may contain.
        let line = String::from_utf8_lossy(line);
        let line = line.trim_matches([' ', '\t']);
        let (verb, rest) = line.split_once([' ', '\t']).unwrap_or((line, ""));
        let rest = rest.trim_start_matches([' ', '\t']);
        if line.chars().any(|c| c.is_control() && c != '\t') {
            return Err(Reply::SyntaxError.into());
        }
        let none =
            |command| if rest.is_empty() { Ok(command) } else { Err(Reply::SyntaxError.into()) };
        match verb.to_ascii_uppercase().as_str() {
            "HELO" => Ok(Self::Helo(HeloName::parse(rest))),
            "EHLO" => Ok(Self::Ehlo(HeloName::parse(rest))),
            "MAIL" => mail_from(rest),
            "RCPT" => rcpt_to(rest),
            "DATA" => none(Self::Data),
            "BDAT" => Ok(chunk(rest)?),
            "RSET" => none(Self::Rset),
            "NOOP" => Ok(Self::Noop),
            "QUIT" => none(Self::Quit),
            "ETRN" => match rest.strip_prefix('@').unwrap_or(rest) {
                domain if is_domain(domain) => Ok(Self::Etrn(domain.to_owned())),
                _ => Err(Reply::SyntaxError.into()),
            },
            "VRFY" => Ok(Self::Vrfy),
            "EXPN" => Ok(Self::Expn),
            "HELP" => Ok(Self::Help),
            "STARTTLS" => none(Self::StartTls),
            "AUTH" => Ok(auth(rest)?),
            _ => Err(Reply::UnknownCommand.into()),
        }
    }
}

fn mail_from(rest: &str) -> Result<Command, Rejection> {
    let (path, rest) = path(keyword(rest, "FROM")?).ok_or(Reply::BadSender)?;
    let path = match path {
        "" => None,
        path => Some(Path::parse(path).ok_or(Reply::BadSender)?),
    };
    let parameters = MailParameters::parse(rest)?;
    if path.as_ref().is_some_and(|path| path.is_international) && !parameters.utf8 {
        return Err(Reply::NeedsUtf8.into());
    }
    Ok(Command::MailFrom(MailFrom { path, parameters }))
}

fn rcpt_to(rest: &str) -> Result<Command, Rejection> {
    let (path, rest) = path(keyword(rest, "TO")?).ok_or(Reply::BadRecipient)?;
    let path = Path::parse(path).ok_or(Reply::BadRecipient)?;
    let bare_postmaster =
        path.unqualified && path.address.local().eq_ignore_ascii_case("postmaster");
    let parameters = RcptParameters::parse(rest)?;
    Ok(Command::RcptTo(RcptTo { path, bare_postmaster, parameters }))
}

/// Returns the text after `FROM:` or `TO:`. Spaces around the colon are invalid but common, and
/// some clients omit the colon.
fn keyword<'a>(text: &'a str, keyword: &str) -> Result<&'a str, Reply> {
    match text.split_at_checked(keyword.len()) {
        Some((head, rest))
            if head.eq_ignore_ascii_case(keyword) && rest.starts_with([':', ' ', '\t', '<']) =>
        {
            let path = rest.trim_start();
            Ok(path.strip_prefix(':').unwrap_or(path).trim_start())
        }
        _ => Err(Reply::SyntaxError),
    }
}

/// Splits the argument into the address and the parameters. The address should stand alone in angle
/// brackets, but devices also send it without brackets, or as it was typed into their settings:
/// `Scanner <scan@example.com>`, optionally inside another pair of brackets.
fn path(text: &str) -> Option<(&str, &str)> {
    let inner = text.strip_prefix('<').unwrap_or(text);
    let is_name =
        |text: &str| !text.contains(['@', '=', '>']) && text.matches('"').count().is_multiple_of(2);
    let named = inner.split_once(" <").filter(|(name, _)| is_name(name));
    let doubled = || text.starts_with("<<").then_some(0);
    if let Some(at) = named.map(|(name, _)| name.len() + 1).or_else(doubled) {
        let (path, rest) = split_angle_addr(inner.get(at..)?)?;
        return Some((path, rest.strip_prefix('>').unwrap_or(rest)));
    }
    if text.starts_with('<') {
        return split_angle_addr(text);
    }
    let end = text.find([' ', '\t']).unwrap_or(text.len());
    let (path, rest) = text.split_at_checked(end)?;
    (!path.is_empty() && !path.contains(['<', '>'])).then_some((path, rest))
}

/// Returns the text between the angle brackets and the remaining input.
fn split_angle_addr(text: &str) -> Option<(&str, &str)> {
    let inner = text.strip_prefix('<')?;
    let (mut quoted, mut escaped) = (false, false);
    let end = inner.char_indices().find_map(|(at, c)| {
        match c {
            _ if escaped => escaped = false,
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            '>' if !quoted => return Some(at),
            _ => {}
        }
        None
    })?;
    Some((inner.get(..end)?.trim(), inner.get(end + 1..)?))
}

fn chunk(rest: &str) -> Result<Command, Reply> {
    let (size, last) = match rest.split_once([' ', '\t']) {
        Some((size, last)) if last.trim().eq_ignore_ascii_case("LAST") => (size, true),
        None => (rest, false),
        _ => return Err(Reply::SyntaxError),
    };
    if size.is_empty() || size.len() > 19 || !size.bytes().all(|b| b.is_ascii_digit()) {
        return Err(Reply::SyntaxError);
    }
    let size = size.parse().map_err(|_| Reply::SyntaxError)?;
    Ok(Command::Bdat(Chunk { size, last }))
}

fn auth(rest: &str) -> Result<Command, Reply> {
    let (mechanism, initial) = match rest.split_once(' ') {
        Some((mechanism, initial)) => (mechanism, Some(decode_sasl(initial.trim())?)),
        None => (rest, None),
    };
    // RFC 4422 §3.1 defines the syntax of mechanism names.
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
    if !(1..=20).contains(&mechanism.len()) || !mechanism.bytes().all(allowed) {
        return Err(Reply::SyntaxError);
    }
    Ok(Command::Auth(Auth { mechanism: mechanism.to_ascii_uppercase(), initial }))
}

/// Decodes a SASL message. `=` denotes the empty message (RFC 4954 §4).
pub fn decode_sasl(text: &str) -> Result<Vec<u8>, Reply> {
    match text {
        "=" => Ok(Vec::new()),
        text => STANDARD.decode(text).map_err(|_| Reply::SaslMalformed),
    }
}
