//! Parses SEARCH arguments (RFC 9051 §6.4.4, RFC 7162 §3.1.5).

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_store::Flags;

use super::{
    command::{Search, SearchKey, SearchOptions},
    cursor::{Cursor, ParseError, Result, bad},
    date, limits,
};

const DAY: Duration = Duration::from_secs(86_400);

pub(super) fn search(c: &mut Cursor<'_>) -> Result<Search> {
    let options = options(c)?;
    if c.keyword("CHARSET") {
        c.space()?;
        charset(c)?;
        c.space()?;
    }
    Ok(Search { options, ..keys(c)? })
}

/// Parses `RETURN (…)` and the space after it, if present.
pub(super) fn options(c: &mut Cursor<'_>) -> Result<Option<SearchOptions>> {
    if !c.keyword("RETURN") {
        return Ok(None);
    }
    c.space()?;
    let mut options = SearchOptions::default();
    let names = c.list(Cursor::word)?;
    for name in &names {
        match name.as_str() {
            "MIN" => options.min = true,
            "MAX" => options.max = true,
            "ALL" => options.all = true,
            "COUNT" => options.count = true,
            "SAVE" => options.save = true,
            _ => return bad("unknown RETURN option"),
        }
    }
    options.all |= names.is_empty();
    c.space()?;
    Ok(Some(options))
}

pub(super) fn charset(c: &mut Cursor<'_>) -> Result<()> {
    let charset = c.astring()?;
    match ["US-ASCII", "UTF-8"].iter().any(|known| charset.eq_ignore_ascii_case(known)) {
        true => Ok(()),
        false => Err(ParseError::BadCharset),
    }
}

/// Parses one or more keys, all of which must match.
pub(super) fn keys(c: &mut Cursor<'_>) -> Result<Search> {
    let mut keys = Keys::default();
    let mut all = vec![keys.next(c)?];
    while c.take(b' ') {
        all.push(keys.next(c)?);
    }
    Ok(Search { options: None, key: both(all)?.key, uses_modseq: keys.use_modseq })
}

/// A search key with its nesting depth. Keys that flatten to one list count as one level, however
/// they were written, because clients build chains such as `OR a OR b OR c …` from hundreds of
/// addresses.
struct Nested {
    key: SearchKey,
    depth: usize,
}

/// An operator or list whose operands are still being parsed.
enum Open {
    Not,
    Or(Option<Nested>),
    List(Vec<Nested>),
}

/// Parses search keys without recursion.
#[derive(Default)]
struct Keys {
    use_modseq: bool,
}

impl Keys {
    fn next(&mut self, c: &mut Cursor<'_>) -> Result<Nested> {
        let mut open = Vec::new();
        loop {
            c.count_key()?;
            let Some(mut done) = self.begin(c, &mut open)? else { continue };
            // Close every pending operator that this key completes.
            loop {
                match open.pop() {
                    None => return Ok(done),
                    Some(Open::Not) => done = not(done)?,
                    Some(Open::Or(Some(first))) => done = either(first, done)?,
                    Some(Open::Or(None)) => {
                        c.space()?;
                        open.push(Open::Or(Some(done)));
                        break;
                    }
                    Some(Open::List(mut keys)) => {
                        keys.push(done);
                        let apart = c.take(b' ');
                        if c.take(b')') {
                            done = both(keys)?;
                            continue;
                        }
                        if !apart {
                            c.space()?;
                        }
                        open.push(Open::List(keys));
                        break;
                    }
                }
            }
        }
    }

    /// Parses a simple key, or pushes the start of a compound key onto `open` and returns `None`.
    fn begin(&mut self, c: &mut Cursor<'_>, open: &mut Vec<Open>) -> Result<Option<Nested>> {
        if c.take(b'(') {
            c.take(b' ');
            if c.peek() == Some(b')') {
                return bad("a search key is missing");
            }
            open.push(Open::List(Vec::new()));
            return Ok(None);
        }
        if c.peek().is_some_and(|b| b.is_ascii_digit() || matches!(b, b'*' | b'$')) {
            return c.sequence_set().map(SearchKey::Sequence).map(leaf);
        }
        let name = c.word()?;
        match name.as_str() {
            "NOT" => open.push(Open::Not),
            "OR" => open.push(Open::Or(None)),
            "MODSEQ" => {
                self.use_modseq = true;
                return modseq(c).map(leaf);
            }
            _ => match flag_key(&name) {
                Some(key) => return Ok(leaf(key)),
                None => return argument_key(&name, c).map(leaf),
            },
        }
        c.space()?;
        Ok(None)
    }
}

fn leaf(key: SearchKey) -> Option<Nested> {
    let depth = if matches!(key, SearchKey::And(_) | SearchKey::Not(_)) { 2 } else { 1 };
    Some(Nested { key, depth })
}

fn nested(key: SearchKey, depth: usize) -> Result<Nested> {
    match depth > limits::SEARCH_DEPTH {
        true => bad("search keys are nested too deeply"),
        false => Ok(Nested { key, depth }),
    }
}

fn not(inner: Nested) -> Result<Nested> {
    match inner.key {
        SearchKey::Not(key) => Ok(Nested { key: *key, depth: inner.depth - 1 }),
        key => nested(SearchKey::Not(Box::new(key)), inner.depth + 1),
    }
}

fn either(a: Nested, b: Nested) -> Result<Nested> {
    let level = |nested: &Nested| match nested.key {
        SearchKey::Or(_) => nested.depth,
        _ => nested.depth + 1,
    };
    let depth = level(&a).max(level(&b));
    let list = match (a.key, b.key) {
        (SearchKey::Or(mut list), SearchKey::Or(mut other)) => {
            if list.len() < other.len() {
                std::mem::swap(&mut list, &mut other);
            }
            list.append(&mut other);
            list
        }
        (SearchKey::Or(mut list), one) | (one, SearchKey::Or(mut list)) => {
            list.push(one);
            list
        }
        (a, b) => vec![a, b],
    };
    nested(SearchKey::Or(list), depth)
}

fn both(mut keys: Vec<Nested>) -> Result<Nested> {
    match keys.pop() {
        Some(only) if keys.is_empty() => Ok(only),
        last => {
            keys.extend(last);
            let depth = keys.iter().map(|key| key.depth).max().unwrap_or(0);
            nested(SearchKey::And(keys.into_iter().map(|nested| nested.key).collect()), depth + 1)
        }
    }
}

fn header(c: &mut Cursor<'_>, name: &str) -> Result<SearchKey> {
    c.space()?;
    Ok(SearchKey::Header(name.to_ascii_lowercase(), c.astring()?))
}

fn day(c: &mut Cursor<'_>) -> Result<Timestamp> {
    c.space()?;
    date::parse_date(&c.astring()?).ok_or(ParseError::Bad("no such date"))
}

fn flag_key(name: &str) -> Option<SearchKey> {
    let (name, negated) = match name.strip_prefix("UN") {
        Some(rest) => (rest, true),
        None => (name, false),
    };
    let key = match name {
        "ANSWERED" => SearchKey::System(Flags::ANSWERED),
        "DELETED" => SearchKey::System(Flags::DELETED),
        "DRAFT" => SearchKey::System(Flags::DRAFT),
        "FLAGGED" => SearchKey::System(Flags::FLAGGED),
        "SEEN" => SearchKey::System(Flags::SEEN),
        "ALL" if !negated => SearchKey::All,
        // No message has the \Recent flag, which RFC 9051 Appendix A removed. Clients that search
        // for it want unread messages.
        "OLD" if !negated => SearchKey::System(Flags::SEEN),
        "RECENT" | "NEW" if !negated => negate(SearchKey::System(Flags::SEEN)),
        _ => return None,
    };
    Some(if negated { negate(key) } else { key })
}

fn negate(key: SearchKey) -> SearchKey {
    SearchKey::Not(Box::new(key))
}

fn argument_key(name: &str, c: &mut Cursor<'_>) -> Result<SearchKey> {
    match name {
        "BCC" | "CC" | "FROM" | "SUBJECT" | "TO" => header(c, name),
        "HEADER" => {
            c.space()?;
            let field = c.astring()?;
            header(c, &field)
        }
        "BODY" => c.space().and_then(|()| c.astring()).map(SearchKey::Body),
        "TEXT" => c.space().and_then(|()| c.astring()).map(SearchKey::Text),
        "KEYWORD" => c.space().and_then(|()| c.flag()).map(SearchKey::Keyword),
        "UNKEYWORD" => c.space().and_then(|()| c.flag()).map(SearchKey::Keyword).map(negate),
        "LARGER" => c.space().and_then(|()| c.number()).map(SearchKey::Larger),
        "SMALLER" => c.space().and_then(|()| c.number()).map(SearchKey::Smaller),
        "UID" => c.space().and_then(|()| c.sequence_set()).map(SearchKey::Uid),
        "SINCE" => day(c).map(SearchKey::ReceivedSince),
        "BEFORE" => day(c).map(SearchKey::ReceivedBefore),
        "ON" => day(c).map(|day| {
            let next = SearchKey::ReceivedBefore(day.after(DAY));
            SearchKey::And(vec![SearchKey::ReceivedSince(day), next])
        }),
        "SENTSINCE" => day(c).map(SearchKey::SentSince),
        "SENTBEFORE" => day(c).map(SearchKey::SentBefore),
        "SENTON" => day(c).map(|day| {
            let next = SearchKey::SentBefore(day.after(DAY));
            SearchKey::And(vec![SearchKey::SentSince(day), next])
        }),
        _ => bad("unknown search key"),
    }
}

/// Parses `MODSEQ ["/flags/…" SP (priv|shared|all) SP] n`. The entry name and type are ignored,
/// because all flags of a message share one modseq.
fn modseq(c: &mut Cursor<'_>) -> Result<SearchKey> {
    c.space()?;
    if c.peek() == Some(b'"') {
        c.string()?;
        c.space()?;
        c.word()?;
        c.space()?;
    }
    c.number64().map(SearchKey::ModSeq)
}
