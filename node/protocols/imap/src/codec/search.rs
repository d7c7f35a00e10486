//! Parses SEARCH arguments (RFC 9051 §6.4.4, RFC 7162 §3.1.5).

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_store::Flags;

use super::{
    command::{SearchArgs, SearchKey, SearchOptions},
    cursor::{Cursor, ParseError, Result, syntax_error},
    date, limits,
};

const DAY: Duration = Duration::from_secs(86_400);

pub(super) fn search(c: &mut Cursor<'_>) -> Result<SearchArgs> {
    let options = options(c)?;
    if c.keyword("CHARSET") {
        c.space()?;
        charset(c)?;
        c.space()?;
    }
    Ok(SearchArgs { options, ..keys(c)? })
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
            _ => return syntax_error("unknown RETURN option"),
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
pub(super) fn keys(c: &mut Cursor<'_>) -> Result<SearchArgs> {
    let mut keys = KeyParser::default();
    let mut all = vec![keys.next(c)?];
    while c.consume(b' ') {
        all.push(keys.next(c)?);
    }
    Ok(SearchArgs { options: None, key: combine_and(all)?.key, uses_modseq: keys.uses_modseq })
}

/// A search key with its nesting depth. Keys that flatten to one list count as one level, however
/// they were written, because clients build chains such as `OR a OR b OR c …` from hundreds of
/// addresses.
struct NestedKey {
    key: SearchKey,
    depth: usize,
}

/// An operator or list whose operands are still being parsed.
enum PendingOperator {
    Not,
    Or(Option<NestedKey>),
    List(Vec<NestedKey>),
}

/// Parses search keys without recursion.
#[derive(Default)]
struct KeyParser {
    uses_modseq: bool,
}

impl KeyParser {
    fn next(&mut self, c: &mut Cursor<'_>) -> Result<NestedKey> {
        let mut open = Vec::new();
        loop {
            c.count_search_key()?;
            let Some(mut done) = self.start_key(c, &mut open)? else { continue };
            // Close every pending operator that this key completes.
            loop {
                match open.pop() {
                    None => return Ok(done),
                    Some(PendingOperator::Not) => done = not(done)?,
                    Some(PendingOperator::Or(Some(first))) => done = combine_or(first, done)?,
                    Some(PendingOperator::Or(None)) => {
                        c.space()?;
                        open.push(PendingOperator::Or(Some(done)));
                        break;
                    }
                    Some(PendingOperator::List(mut keys)) => {
                        keys.push(done);
                        let separated = c.consume(b' ');
                        if c.consume(b')') {
                            done = combine_and(keys)?;
                            continue;
                        }
                        if !separated {
                            c.space()?;
                        }
                        open.push(PendingOperator::List(keys));
                        break;
                    }
                }
            }
        }
    }

    /// Parses a simple key, or pushes the start of a compound key onto `open` and returns `None`.
    fn start_key(
        &mut self,
        c: &mut Cursor<'_>,
        open: &mut Vec<PendingOperator>,
    ) -> Result<Option<NestedKey>> {
        if c.consume(b'(') {
            c.consume(b' ');
            if c.peek() == Some(b')') {
                return syntax_error("a search key is missing");
            }
            open.push(PendingOperator::List(Vec::new()));
            return Ok(None);
        }
        if c.peek().is_some_and(|b| b.is_ascii_digit() || matches!(b, b'*' | b'$')) {
            return c.sequence_set().map(SearchKey::Sequence).map(leaf);
        }
        let name = c.word()?;
        match name.as_str() {
            "NOT" => open.push(PendingOperator::Not),
            "OR" => open.push(PendingOperator::Or(None)),
            "MODSEQ" => {
                self.uses_modseq = true;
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

fn leaf(key: SearchKey) -> Option<NestedKey> {
    let depth = if matches!(key, SearchKey::And(_) | SearchKey::Not(_)) { 2 } else { 1 };
    Some(NestedKey { key, depth })
}

fn nested(key: SearchKey, depth: usize) -> Result<NestedKey> {
    match depth > limits::MAX_SEARCH_DEPTH {
        true => syntax_error("search keys are nested too deeply"),
        false => Ok(NestedKey { key, depth }),
    }
}

fn not(inner: NestedKey) -> Result<NestedKey> {
    match inner.key {
        SearchKey::Not(key) => Ok(NestedKey { key: *key, depth: inner.depth - 1 }),
        key => nested(SearchKey::Not(Box::new(key)), inner.depth + 1),
    }
}

fn combine_or(a: NestedKey, b: NestedKey) -> Result<NestedKey> {
    let level = |nested: &NestedKey| match nested.key {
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

fn combine_and(mut keys: Vec<NestedKey>) -> Result<NestedKey> {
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
    date::parse_date(&c.astring()?).ok_or(ParseError::Syntax("invalid date"))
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
        // for it want unread messages, so these keys test \Seen instead.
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
        _ => syntax_error("unknown search key"),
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
