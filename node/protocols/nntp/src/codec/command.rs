//! The commands of RFC 3977, RFC 4642 and RFC 4643, and XOVER, XHDR and XPAT of RFC 2980.

use std::ops::RangeInclusive;

use posthouse_mailbox::news::{MAX_ARTICLE_NUMBER, is_message_id};
use posthouse_mime::Date;

use super::{Pattern, Wildmat};

/// The maximum length of a command line. RFC 3977 requires 512 bytes, but passwords can be longer.
pub const MAX_LINE: usize = 1024;

/// A command. It does not implement `Debug` outside tests, because it can hold a password.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub enum Command {
    Capabilities,
    ModeReader,
    StartTls,
    User(String),
    Password(String),
    Help,
    Date,
    Quit,
    OverviewFormat,
    ListHeaders,
    List(ListKind),
    Group(String),
    ListGroup(Option<String>, RangeInclusive<u32>),
    Next,
    Last,
    Article(ArticlePart, Selection),
    Over(Selection),
    Header(HeaderQuery),
    Post,
}

/// A list of groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListKind {
    Active(Option<Wildmat>),
    Newsgroups(Option<Wildmat>),
    /// NEWGROUPS, with a time in seconds since the Unix epoch.
    CreatedSince(i64),
}

/// What ARTICLE, HEAD, BODY and STAT return. The values are their response codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArticlePart {
    Whole = 220,
    Head = 221,
    Body = 222,
    Status = 223,
}

/// The articles to which a command applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    Current,
    Numbers(RangeInclusive<u32>),
    MessageId(String),
}

/// The arguments of HDR, XHDR and XPAT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeaderQuery {
    pub field: String,
    pub selection: Selection,
    pub pattern: Option<Pattern>,
    /// Whether the command is XHDR or XPAT, whose responses differ from that of HDR.
    pub is_legacy: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("500 unknown command")]
    UnknownCommand,
    #[error("501 syntax error")]
    Syntax,
    #[error("503 this feature is not supported")]
    Unsupported,
}

/// Parses a line without its line ending. `year` is the current year, which determines the century
/// of a two-digit year.
pub fn parse(line: &[u8], year: u32) -> Result<Command, ParseError> {
    let line = str::from_utf8(line).map_err(|_| ParseError::Syntax)?;
    if line.len() > MAX_LINE || line.contains(|c: char| c.is_ascii_control() && c != '\t') {
        return Err(ParseError::Syntax);
    }
    let (verb, rest) = split_word(line);
    let words: Vec<&str> = rest.split_ascii_whitespace().collect();
    let plain = |command| words.is_empty().then_some(command);
    let command = match verb.as_str() {
        "CAPABILITIES" => (words.len() <= 1).then_some(Command::Capabilities),
        "MODE" => rest.trim().eq_ignore_ascii_case("READER").then_some(Command::ModeReader),
        "STARTTLS" => plain(Command::StartTls),
        "AUTHINFO" => return authinfo(rest),
        "HELP" => plain(Command::Help),
        "DATE" => plain(Command::Date),
        "QUIT" => plain(Command::Quit),
        "LIST" => return list(rest),
        "NEWGROUPS" => time(&words, year).map(|at| Command::List(ListKind::CreatedSince(at))),
        "GROUP" => (words.len() == 1).then(|| Command::Group(rest.trim().to_ascii_lowercase())),
        "LISTGROUP" => list_group(&words),
        "NEXT" => plain(Command::Next),
        "LAST" => plain(Command::Last),
        "ARTICLE" => article(ArticlePart::Whole, &words),
        "HEAD" => article(ArticlePart::Head, &words),
        "BODY" => article(ArticlePart::Body, &words),
        "STAT" => article(ArticlePart::Status, &words),
        "OVER" | "XOVER" => selection(&words, range).map(Command::Over),
        "HDR" | "XHDR" | "XPAT" => header_query(&verb, &words).map(Command::Header),
        "POST" => plain(Command::Post),
        _ => return Err(ParseError::UnknownCommand),
    };
    command.ok_or(ParseError::Syntax)
}

/// Returns the first word in upper case, and everything after the separator that follows it.
fn split_word(text: &str) -> (String, &str) {
    let text = text.trim_ascii_start();
    let (word, rest) = text.split_once([' ', '\t']).unwrap_or((text, ""));
    (word.to_ascii_uppercase(), rest)
}

/// The argument is the rest of the line, because a password may contain spaces (RFC 4643 §2.3.2).
fn authinfo(rest: &str) -> Result<Command, ParseError> {
    match split_word(rest) {
        (kind, _) if kind == "SASL" || kind == "GENERIC" => Err(ParseError::Unsupported),
        (_, "") => Err(ParseError::Syntax),
        (kind, name) if kind == "USER" => Ok(Command::User(name.trim().to_owned())),
        (kind, password) if kind == "PASS" => Ok(Command::Password(password.to_owned())),
        _ => Err(ParseError::Syntax),
    }
}

fn list(rest: &str) -> Result<Command, ParseError> {
    let (keyword, argument) = split_word(rest);
    let wildmat = || match argument.split_ascii_whitespace().collect::<Vec<_>>().as_slice() {
        [] => Ok(None),
        [text] => Wildmat::parse(text).map(Some).ok_or(ParseError::Syntax),
        _ => Err(ParseError::Syntax),
    };
    match keyword.as_str() {
        "" | "ACTIVE" => Ok(Command::List(ListKind::Active(wildmat()?))),
        "NEWSGROUPS" => Ok(Command::List(ListKind::Newsgroups(wildmat()?))),
        "OVERVIEW.FMT" => Ok(Command::OverviewFormat),
        "HEADERS" => Ok(Command::ListHeaders),
        _ => Err(ParseError::Unsupported),
    }
}

fn list_group(words: &[&str]) -> Option<Command> {
    let numbers = match words {
        [] | [_] => 1..=MAX_ARTICLE_NUMBER,
        [_, numbers] => range(numbers)?,
        _ => return None,
    };
    Some(Command::ListGroup(words.first().map(|name| name.to_ascii_lowercase()), numbers))
}

fn article(part: ArticlePart, words: &[&str]) -> Option<Command> {
    let single = |text: &str| number(text).map(|number| number..=number);
    Some(Command::Article(part, selection(words, single)?))
}

fn header_query(verb: &str, words: &[&str]) -> Option<HeaderQuery> {
    let (field, mut rest) = words.split_first()?;
    let mut pattern = None;
    if verb == "XPAT" {
        // The words form a single pattern (RFC 2980 §2.9).
        let (selected, words) = rest.split_at_checked(1)?;
        (rest, pattern) = (selected, Some(Pattern::parse(&words.join(" "))?));
    }
    let (field, selection) = (field.to_ascii_lowercase(), selection(rest, range)?);
    Some(HeaderQuery { field, selection, pattern, is_legacy: verb != "HDR" })
}

fn selection(
    words: &[&str],
    numbers: fn(&str) -> Option<RangeInclusive<u32>>,
) -> Option<Selection> {
    match words {
        [] => Some(Selection::Current),
        [id] if is_message_id(id) => Some(Selection::MessageId((*id).to_owned())),
        [text] => numbers(text).map(Selection::Numbers),
        _ => None,
    }
}

fn range(text: &str) -> Option<RangeInclusive<u32>> {
    match text.split_once('-').unwrap_or((text, text)) {
        (low, "") => Some(number(low)?..=MAX_ARTICLE_NUMBER),
        (low, high) => Some(number(low)?..=number(high)?),
    }
}

/// Parses up to 16 digits (RFC 3977 §9.8). No article has the number to which large values saturate.
fn number(text: &str) -> Option<u32> {
    let is_valid = (1..=16).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    is_valid.then(|| text.parse().unwrap_or(u32::MAX))
}

/// Parses `[yy]yymmdd hhmmss [GMT]`. The server's local time is UTC.
fn time(words: &[&str], this_year: u32) -> Option<i64> {
    let (date, time) = match words {
        [date, time] => (date, time),
        [date, time, zone] if zone.eq_ignore_ascii_case("GMT") => (date, time),
        _ => return None,
    };
    let (day, clock) = (number(date)?, number(time).filter(|_| time.len() == 6)?);
    let year = match (date.len(), day / 10_000) {
        (8, year) => year,
        (6, year) => this_year.checked_sub((this_year % 100 + 100 - year) % 100)?,
        _ => return None,
    };
    let date = format!("{year:04}-{:02}-{:02}", day / 100 % 100, day % 100);
    let time = format!("{:02}:{:02}:{:02}", clock / 10_000, clock / 100 % 100, clock % 100);
    Date::parse_rfc3339(&format!("{date}T{time}Z")).map(Date::seconds)
}
