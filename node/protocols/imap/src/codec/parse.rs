//! The command parser, with one function for each command that has arguments.

use posthouse_store::{FlagChange, FolderUse};

use super::{
    acl::{AclCommand, AclRights},
    command::{Command, QresyncArgs, SelectArgs, StoreArgs, TaggedCommand},
    cursor::{Cursor, ParseError, Result, syntax_error},
    date, fetch,
    frame::{RawCommand, tag},
    limits, list, search, sort,
};

/// A parse error together with the tag of the command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidCommandError {
    /// The tag, if it could be parsed.
    pub tag: Option<String>,
    pub error: ParseError,
    /// The response text, such as `FETCH: unknown FETCH item at "FLAGZ"`. It never quotes the
    /// arguments of LOGIN or AUTHENTICATE.
    pub text: String,
}

pub fn parse(raw: &RawCommand) -> std::result::Result<TaggedCommand, InvalidCommandError> {
    let tag = tag(&raw.text);
    let Some(name) = tag.clone() else {
        let error = ParseError::Syntax("a tag and a command are expected");
        return Err(InvalidCommandError { tag, text: error.to_string(), error });
    };
    let mut cursor = Cursor::new(raw);
    let mut verb = String::new();
    let command = cursor
        .astring()
        .and_then(|_| cursor.space())
        .and_then(|()| cursor.word())
        .and_then(|word| {
            verb = word;
            command(&verb, &mut cursor)
        })
        .and_then(|command| cursor.end().map(|()| command));
    match command {
        Ok(command) => Ok(TaggedCommand { tag: name, command }),
        Err(error) => {
            let text = match (verb.as_str(), cursor.offending_token()) {
                ("" | "LOGIN" | "AUTHENTICATE", _) => error.to_string(),
                (verb, _) if error == ParseError::UnknownCommand => format!("{error} {verb}"),
                (verb, Some(word)) => format!("{verb}: {error} at \"{word}\""),
                (verb, None) => format!("{verb}: {error} at the end"),
            };
            Err(InvalidCommandError { tag, error, text })
        }
    }
}

fn command(name: &str, c: &mut Cursor<'_>) -> Result<Command> {
    match name {
        "CAPABILITY" => Ok(Command::Capability),
        "NOOP" => Ok(Command::Noop),
        "LOGOUT" => Ok(Command::Logout),
        "STARTTLS" => Ok(Command::StartTls),
        "NAMESPACE" => Ok(Command::Namespace),
        "IDLE" => Ok(Command::Idle),
        "CHECK" => Ok(Command::Check),
        "CLOSE" => Ok(Command::Close),
        "UNSELECT" => Ok(Command::Unselect),
        "EXPUNGE" => Ok(Command::Expunge { uids: None }),
        "ID" if c.is_at_end() => Ok(Command::Id(String::new())),
        _ => {
            if !c.is_at_end() {
                c.space()?;
            }
            with_arguments(name, c)
        }
    }
}

fn with_arguments(name: &str, c: &mut Cursor<'_>) -> Result<Command> {
    match name {
        "AUTHENTICATE" => authenticate(c),
        "LOGIN" => {
            let user = c.login_argument()?;
            c.space()?;
            Ok(Command::Login { user, password: c.login_argument()? })
        }
        "ENABLE" => enable(c),
        "ID" => id(c),
        "COMPRESS" => match c.word()?.as_str() {
            "DEFLATE" => Ok(Command::Compress),
            _ => syntax_error("only DEFLATE is supported"),
        },
        "SELECT" => select(c, false),
        "EXAMINE" => select(c, true),
        "CREATE" => create(c),
        "DELETE" => Ok(Command::Delete { mailbox: c.last_mailbox()? }),
        "SUBSCRIBE" => Ok(Command::Subscribe { mailbox: c.last_mailbox()? }),
        "UNSUBSCRIBE" => Ok(Command::Unsubscribe { mailbox: c.last_mailbox()? }),
        "RENAME" => {
            let from = c.mailbox()?;
            c.space()?;
            Ok(Command::Rename { from, to: c.mailbox()? })
        }
        "LIST" => list::list(c).map(Command::List),
        "LSUB" => list::lsub(c),
        "STATUS" => {
            let mailbox = c.last_mailbox()?;
            c.space()?;
            Ok(Command::Status { mailbox, items: list::status_items(c)? })
        }
        "GETACL" | "SETACL" | "DELETEACL" | "LISTRIGHTS" | "MYRIGHTS" => parse_acl(name, c),
        "GETQUOTA" => Ok(Command::GetQuota { root: c.astring()? }),
        "GETQUOTAROOT" => Ok(Command::GetQuotaRoot { mailbox: c.last_mailbox()? }),
        "APPEND" => append(c),
        "UID" => {
            let name = c.word()?;
            c.space()?;
            match name.as_str() {
                "EXPUNGE" => Ok(Command::Expunge { uids: Some(c.sequence_set()?) }),
                _ => message_command(&name, true, c),
            }
        }
        _ => message_command(name, false, c),
    }
}

fn message_command(name: &str, uid: bool, c: &mut Cursor<'_>) -> Result<Command> {
    match name {
        "SEARCH" => return Ok(Command::Search { uid, search: search::search(c)? }),
        "SORT" => return sort::sort(uid, c),
        "THREAD" => return sort::thread(uid, c),
        _ => {}
    }
    if !matches!(name, "FETCH" | "STORE" | "COPY" | "MOVE") {
        return Err(ParseError::UnknownCommand);
    }
    let set = c.sequence_set()?;
    c.space()?;
    match name {
        "FETCH" => Ok(Command::Fetch { uid, set, fetch: fetch::fetch(c)? }),
        "STORE" => Ok(Command::Store { uid, set, store: store(c)? }),
        "COPY" => Ok(Command::Copy { uid, set, mailbox: c.last_mailbox()? }),
        _ => Ok(Command::Move { uid, set, mailbox: c.last_mailbox()? }),
    }
}

fn authenticate(c: &mut Cursor<'_>) -> Result<Command> {
    let mechanism = c.atom()?;
    if mechanism.len() > limits::MAX_TAG {
        return syntax_error("unsupported authentication mechanism");
    }
    let initial = if c.is_at_end() {
        None
    } else {
        c.space()?;
        Some(c.base64().to_vec())
    };
    Ok(Command::Authenticate { mechanism, initial })
}

fn enable(c: &mut Cursor<'_>) -> Result<Command> {
    let mut names = vec![c.atom()?.to_ascii_uppercase()];
    while c.consume(b' ') {
        names.push(c.atom()?.to_ascii_uppercase());
        if names.len() > limits::MAX_LIST_ITEMS {
            return syntax_error("the list is too long");
        }
    }
    Ok(Command::Enable(names))
}

/// Parses an `nstring`. NIL yields an empty string.
fn nil_or_string(c: &mut Cursor<'_>) -> Result<String> {
    match c.peek() {
        Some(b'"') => c.string_bytes().map(|bytes| String::from_utf8_lossy(&bytes).into_owned()),
        _ => c
            .astring()
            .map(|word| if word.eq_ignore_ascii_case("NIL") { String::new() } else { word }),
    }
}

fn id(c: &mut Cursor<'_>) -> Result<Command> {
    let fields = if c.keyword("NIL") { Vec::new() } else { c.list(nil_or_string)? };
    let value = |field: &str| {
        let pair = fields.chunks(2).find(|pair| pair[0].eq_ignore_ascii_case(field));
        pair.and_then(|pair| pair.get(1)).map_or("", String::as_str)
    };
    let client_id = format!("{} {}", value("name"), value("version"));
    Ok(Command::Id(client_id.trim().chars().take(100).collect()))
}

fn select(c: &mut Cursor<'_>, read_only: bool) -> Result<Command> {
    let mut select = SelectArgs { mailbox: c.last_mailbox()?, read_only, ..SelectArgs::default() };
    if c.consume(b' ') {
        for parameter in c.list(select_parameter)? {
            match parameter {
                None => select.condstore = true,
                qresync => select.qresync = qresync,
            }
        }
    }
    Ok(Command::Select(select))
}

/// Parses one SELECT parameter. Returns `None` for CONDSTORE.
fn select_parameter(c: &mut Cursor<'_>) -> Result<Option<QresyncArgs>> {
    match c.word()?.as_str() {
        "CONDSTORE" => return Ok(None),
        "QRESYNC" => {}
        _ => return syntax_error("unknown SELECT parameter"),
    }
    c.space()?;
    c.expect(b'(', "QRESYNC requires a parameter list")?;
    let uid_validity = c.nz_number()?;
    c.space()?;
    let modseq = c.number64()?;
    let mut known_uids = None;
    if c.consume(b' ') && c.peek() != Some(b'(') {
        known_uids = Some(c.sequence_set()?);
        c.consume(b' ');
    }
    if c.consume(b'(') {
        c.sequence_set()?;
        c.space()?;
        c.sequence_set()?;
        c.expect(b')', "a parenthesis is missing")?;
    }
    c.expect(b')', "a parenthesis is missing")?;
    Ok(Some(QresyncArgs { uid_validity, modseq, known_uids }))
}

fn create(c: &mut Cursor<'_>) -> Result<Command> {
    let mailbox = c.last_mailbox()?;
    let mut purpose = FolderUse::None;
    if c.consume(b' ') {
        c.expect(b'(', "a list is missing")?;
        if !c.keyword("USE") {
            return syntax_error("unknown CREATE parameter");
        }
        c.space()?;
        for flag in c.list(Cursor::flag)? {
            match list::special_use(&flag) {
                // A folder can have only one special use.
                Some(found) if purpose == FolderUse::None || purpose == found => purpose = found,
                _ => return Err(ParseError::UseAttr),
            }
        }
        c.expect(b')', "a parenthesis is missing")?;
    }
    Ok(Command::Create { mailbox, purpose })
}

fn append(c: &mut Cursor<'_>) -> Result<Command> {
    let mailbox = c.last_mailbox()?;
    c.space()?;
    let mut flags = Vec::new();
    if c.peek() == Some(b'(') {
        flags = c.list(Cursor::flag)?;
        c.consume(b' ');
    }
    let mut at = None;
    if c.peek() == Some(b'"') {
        let text = c.string()?;
        let read = date::parse_date_time(&text).or_else(|| date::parse_rfc5322_date_time(&text));
        at = Some(
            read.ok_or(ParseError::Syntax("a date like 24-Dec-2026 09:30:00 +0100 is expected"))?,
        );
        c.consume(b' ');
    }
    let message = if c.keyword("UTF8") {
        // The UTF8 data extension (RFC 6855 §4).
        c.space()?;
        c.expect(b'(', "a parenthesis is missing")?;
        let message = c.literal()?;
        c.expect(b')', "a parenthesis is missing")?;
        message
    } else {
        c.literal()?
    };
    Ok(Command::Append { mailbox, flags, date: at, message })
}

fn store(c: &mut Cursor<'_>) -> Result<StoreArgs> {
    let mut unchanged_since = None;
    if c.consume(b'(') {
        if !c.keyword("UNCHANGEDSINCE") {
            return syntax_error("unknown STORE modifier");
        }
        c.space()?;
        unchanged_since = Some(c.number64()?);
        c.expect(b')', "a parenthesis is missing")?;
        c.space()?;
    }
    let change = match c.peek() {
        Some(b'+') => FlagChange::Add,
        Some(b'-') => FlagChange::Remove,
        _ => FlagChange::Replace,
    };
    let _ = c.consume(b'+') || c.consume(b'-');
    let silent = match c.word()?.as_str() {
        "FLAGS" => false,
        "FLAGS.SILENT" => true,
        _ => return syntax_error("only FLAGS can be stored"),
    };
    c.space()?;
    let flags = if c.peek() == Some(b'(') {
        c.list(Cursor::flag)?
    } else {
        let mut flags = vec![c.flag()?];
        while c.consume(b' ') {
            flags.push(c.flag()?);
            if flags.len() > limits::MAX_LIST_ITEMS {
                return syntax_error("the list is too long");
            }
        }
        flags
    };
    Ok(StoreArgs { change, silent, flags, unchanged_since })
}

/// Parses the ACL commands (RFC 4314 §3).
fn parse_acl(name: &str, c: &mut Cursor<'_>) -> Result<Command> {
    let word = |c: &mut Cursor<'_>| c.space().and_then(|()| c.astring());
    let mailbox_is_last = matches!(name, "GETACL" | "MYRIGHTS");
    let mailbox = if mailbox_is_last { c.last_mailbox()? } else { c.mailbox()? };
    let acl = match name {
        "GETACL" => AclCommand::GetAcl,
        "MYRIGHTS" => AclCommand::MyRights,
        "LISTRIGHTS" => AclCommand::ListRights(word(c)?),
        "DELETEACL" => AclCommand::SetAcl(word(c)?, AclRights::parse("")?),
        _ => AclCommand::SetAcl(word(c)?, AclRights::parse(&word(c)?)?),
    };
    Ok(Command::Acl { mailbox, acl })
}
