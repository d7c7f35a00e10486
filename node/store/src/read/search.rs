//! Implements SEARCH. Items are first evaluated against the database and the header cache, and only
//! undecided items have their messages read.

use memchr::memmem;
use posthouse_mime::Date;
use rusqlite::{Connection, OptionalExtension, params};

use super::{
    Memory, StoredBody,
    fold::fold,
    one_text, stored,
    text::MessageText,
    texts::{Envelope, Open, Text},
};
use crate::{
    Flags, ModSeq, Query, Refusal, Uid, UidSet, flags,
    outcome::Stop,
    rows::{FolderRow, ItemRow, cached, signed},
    words::InBodies,
};

/// The largest time zone offset from UTC, with a margin for inaccurate clocks.
const ZONE: i64 = 15 * 3600;

/// The result of evaluating a query without reading messages.
#[derive(Default)]
pub(crate) struct Candidates {
    /// The items that match.
    pub found: Vec<(Uid, ModSeq)>,
    /// The items whose messages must be read to decide.
    pub open: Vec<Uid>,
}

/// Checks a query against the limits and returns it with all search strings folded.
pub(crate) fn prepared(query: &Query) -> Result<Query, Refusal> {
    check(query)?;
    Ok(folded(query))
}

/// Folds all search strings. The recursion is bounded, because the depth has been checked.
fn folded(query: &Query) -> Query {
    let all = |parts: &[Query]| parts.iter().map(folded).collect();
    match query {
        Query::And(parts) => Query::And(all(parts)),
        Query::Or(parts) => Query::Or(all(parts)),
        Query::Not(inner) => Query::Not(Box::new(folded(inner))),
        Query::Header(name, words) => Query::Header(name.to_ascii_lowercase(), fold(words)),
        Query::Body(words) => Query::Body(fold(words)),
        Query::Text(words) => Query::Text(fold(words)),
        other => other.clone(),
    }
}

/// Returns the header fields that a prepared query needs.
pub(crate) fn texts_of(query: &Query) -> Vec<Text> {
    match query {
        Query::And(parts) | Query::Or(parts) => parts.iter().flat_map(texts_of).collect(),
        Query::Not(inner) => texts_of(inner),
        Query::Header(name, _) => text_of(name).into_iter().collect(),
        _ => Vec::new(),
    }
}

/// Returns the body substrings of a prepared query that are looked up in the full-text index.
pub(crate) fn pieces_of(query: &Query) -> Vec<String> {
    let (mut pieces, mut pending) = (Vec::new(), vec![query]);
    while let Some(query) = pending.pop().filter(|_| pieces.len() < InBodies::MAX_PIECES) {
        match query {
            Query::And(parts) | Query::Or(parts) => pending.extend(parts),
            Query::Not(inner) => pending.push(inner),
            Query::Body(piece) | Query::Text(piece) if !pieces.contains(piece) => {
                pieces.push(piece.clone());
            }
            _ => {}
        }
    }
    pieces
}

/// Returns the envelope field that a header search uses, if there is one (RFC 9051 §6.4.4).
pub(super) fn text_of(header: &str) -> Option<Text> {
    match header {
        "subject" => Some(Text::Subject),
        "from" => Some(Text::From),
        "to" => Some(Text::To),
        "cc" => Some(Text::Cc),
        "bcc" => Some(Text::Bcc),
        "message-id" => Some(Text::MessageId),
        "in-reply-to" => Some(Text::InReplyTo),
        _ => None,
    }
}

/// Evaluates a prepared query over a folder, scanning only the items that can match.
pub(crate) fn candidates(
    db: &Connection,
    folder: &FolderRow,
    query: &Query,
    texts: &mut Open<'_>,
    (memory, in_bodies): (&Memory, &InBodies),
) -> Result<Candidates, Stop> {
    if let Some(result) = one_text::candidates(db, folder, query, texts, &memory.uids)? {
        return Ok(result);
    }
    let mut result = Candidates::default();
    let possible = possible(query, texts);
    let mut ask = |leaf: &Query, item: &ItemRow| match leaf {
        Query::Header(name, words) => known(texts, text_of(name)?, item.uid, words),
        Query::Body(words) => in_bodies.has(words, item.uid),
        // The full-text index does not cover the whole header, so only a positive result is
        // conclusive.
        Query::Text(words) => in_bodies.has(words, item.uid).filter(|has| *has),
        Query::SentSince(_) | Query::SentBefore(_) => {
            let date = date_field(db, item.body).ok().flatten();
            Some(by_sender(leaf, item, date.as_deref()))
        }
        _ => None,
    };
    let mut add = |item: &ItemRow| match matches(query, item, &mut ask) {
        Some(true) => result.found.push((item.uid, item.modseq)),
        Some(false) => {}
        None => result.open.push(item.uid),
    };
    let all = UidSet(vec![(1, Uid::MAX)]);
    let plan = plan(query);
    let mut statement = cached(
        db,
        &format!(
            "SELECT {} FROM items {} WHERE folder = ?1 AND uid BETWEEN ?2 AND ?3 {} ORDER BY uid",
            ItemRow::COLUMNS,
            plan.index,
            plan.condition
        ),
    )?;
    let uids = possible.as_ref().or(plan.uids).unwrap_or(&all);
    for (first, last) in UidSet::from_ranges(uids.0.iter().copied()).0 {
        let mut rows = statement.query(params![signed(folder.folder.id.0), first, last])?;
        while let Some(row) = rows.next()? {
            add(&ItemRow::read(row)?);
        }
    }
    Ok(result)
}

/// Returns the UIDs that the header cache does not rule out, if they are few enough to be looked up
/// individually.
fn possible(query: &Query, texts: &mut Open<'_>) -> Option<UidSet> {
    let uids = texts.uids();
    let mut left = UidSet::default();
    for uid in &uids {
        if by_texts(query, *uid, texts) != Some(false) {
            left.push(*uid);
        }
    }
    (left.0.len() < uids.len() / 8).then_some(left)
}

/// Evaluates a query using only the header cache.
fn by_texts(query: &Query, uid: Uid, texts: &mut Open<'_>) -> Option<bool> {
    match query {
        Query::All => Some(true),
        Query::Uids(uids) => Some(uids.contains(uid)),
        Query::And(parts) => every(parts.iter().map(|part| by_texts(part, uid, texts)), true),
        Query::Or(parts) => every(parts.iter().map(|part| by_texts(part, uid, texts)), false),
        Query::Not(inner) => by_texts(inner, uid, texts).map(|value| !value),
        Query::Header(name, words) => known(texts, text_of(name)?, uid, words),
        _ => None,
    }
}

/// Returns whether a cached field contains the string, or `None` if the message must be read to
/// decide.
fn known(texts: &mut Open<'_>, text: Text, uid: Uid, words: &str) -> Option<bool> {
    let (text, whole) = texts.get(text, uid)?;
    match memmem::find(text, words.as_bytes()) {
        // The cache cannot distinguish an empty field from a missing one.
        Some(_) if text.is_empty() => None,
        Some(_) => Some(true),
        None => whole.then_some(false),
    }
}

/// Returns the Date field of a stored envelope.
fn date_field(db: &Connection, body: i64) -> rusqlite::Result<Option<String>> {
    let found = cached(db, "SELECT bytes FROM structures WHERE body = ?")?
        .query_row([body], |row| {
            Ok(Envelope::beginning(row.get_ref(0)?.as_blob()?).date.map(ToOwned::to_owned))
        })
        .optional()?;
    Ok(found.flatten())
}

/// Evaluates SENTSINCE or SENTBEFORE, which use the date as written and disregard the time zone
/// (RFC 9051 §6.4.4).
fn by_sender(query: &Query, item: &ItemRow, date: Option<&str>) -> bool {
    let there = date.and_then(Date::parse).map(Date::seconds_there);
    let sent = there.or(item.sent).unwrap_or_else(|| seconds(item.received));
    match query {
        Query::SentSince(at) => sent >= seconds(*at),
        Query::SentBefore(at) => sent < seconds(*at),
        _ => false,
    }
}

fn seconds(at: posthouse_cluster::Timestamp) -> i64 {
    i64::try_from(at.seconds()).unwrap_or(i64::MAX)
}

/// The criteria that every match must meet, which narrow the scan.
#[derive(Default)]
struct Plan<'a> {
    uids: Option<&'a UidSet>,
    /// A partial index, and its condition exactly as declared.
    index: &'static str,
    condition: &'static str,
}

fn plan(query: &Query) -> Plan<'_> {
    let mut plan = Plan::default();
    let parts = match query {
        Query::And(parts) => parts.as_slice(),
        single => std::slice::from_ref(single),
    };
    for part in parts {
        match part {
            Query::Uids(uids) if plan.uids.is_none() => plan.uids = Some(uids),
            Query::Not(inner) if **inner == Query::System(Flags::SEEN) => {
                plan.index = "INDEXED BY items_unseen";
                plan.condition = "AND flags & 1 = 0";
            }
            Query::System(flags) if flags & Flags::DELETED != 0 && plan.condition.is_empty() => {
                plan.index = "INDEXED BY items_deleted";
                plan.condition = "AND flags & 8 <> 0";
            }
            _ => {}
        }
    }
    plan
}

/// Loads the item and the body of an undecided UID for [`matches_message`].
pub(crate) fn open_item(
    db: &Connection,
    folder: &FolderRow,
    uid: Uid,
) -> Result<Option<(ItemRow, StoredBody)>, Stop> {
    let sql = format!("SELECT {} FROM items WHERE folder = ? AND uid = ?", ItemRow::COLUMNS);
    let item = cached(db, &sql)?
        .query_row(params![signed(folder.folder.id.0), uid], ItemRow::read)
        .optional()?;
    item.map(|item| stored(db, item.body).map(|body| (item, body))).transpose()
}

/// Returns whether an item with this message matches a prepared query.
pub(crate) fn examine(query: &Query, item: &ItemRow, message: &[u8], in_bodies: &InBodies) -> bool {
    let text = MessageText::new(message);
    let in_body =
        |words: &str| in_bodies.has(words, item.uid).unwrap_or_else(|| text.body_contains(words));
    let mut ask = |leaf: &Query, item: &ItemRow| match leaf {
        Query::Header(name, words) => Some(text.header_contains(name, words)),
        Query::Body(words) => Some(in_body(words)),
        Query::Text(words) => Some(text.any_header_contains(words) || in_body(words)),
        Query::SentSince(_) | Query::SentBefore(_) => {
            Some(by_sender(leaf, item, text.field("Date").as_deref()))
        }
        _ => None,
    };
    matches(query, item, &mut ask).unwrap_or(false)
}

/// Evaluates a criterion that depends on the message. It returns `None` if it cannot decide.
type Ask<'a> = dyn FnMut(&Query, &ItemRow) -> Option<bool> + 'a;

/// Evaluates a query. Returns `None` if the result depends on a criterion that `evaluate_leaf`
/// cannot decide.
fn matches(query: &Query, item: &ItemRow, ask: &mut Ask<'_>) -> Option<bool> {
    Some(match query {
        Query::All => true,
        Query::And(parts) => return every(parts.iter().map(|part| matches(part, item, ask)), true),
        Query::Or(parts) => return every(parts.iter().map(|part| matches(part, item, ask)), false),
        Query::Not(inner) => !matches(inner, item, ask)?,
        Query::Uids(uids) => uids.contains(item.uid),
        Query::System(flags) => item.flags & flags == *flags,
        Query::Keyword(keyword) => {
            let keywords = item.keywords.as_deref().unwrap_or_default();
            keywords.split(' ').any(|word| flags::same(word, keyword))
        }
        Query::Larger(size) => item.size > *size,
        Query::Smaller(size) => item.size < *size,
        Query::ReceivedSince(at) => item.received >= *at,
        Query::ReceivedBefore(at) => item.received < *at,
        // The sender's time zone matters only near the day boundary. The stored date may also be
        // missing, because older releases could not parse every date.
        Query::SentSince(at) | Query::SentBefore(at)
            if item.sent.is_none_or(|sent| sent.abs_diff(seconds(*at)) < ZONE as u64) =>
        {
            return ask(query, item);
        }
        Query::SentSince(_) | Query::SentBefore(_) => by_sender(query, item, None),
        Query::ModSeq(modseq) => item.modseq >= *modseq,
        Query::Header(..) | Query::Body(_) | Query::Text(_) => return ask(query, item),
    })
}

/// Combines three-valued results with AND (`unit` is true) or OR (`unit` is false), and
/// short-circuits on a decisive value.
fn every(parts: impl Iterator<Item = Option<bool>>, unit: bool) -> Option<bool> {
    let mut open = false;
    for part in parts {
        match part {
            Some(value) if value != unit => return Some(value),
            Some(_) => {}
            None => open = true,
        }
    }
    (!open).then_some(unit)
}

/// Checks the depth and the number of criteria, counting operators too. The limits leave room for
/// the AND and the UID set that restrict a search to one batch.
fn check(query: &Query) -> Result<(), Refusal> {
    const PORTION: usize = 2;
    let mut nodes = 0;
    let mut pending = vec![(query, 1)];
    while let Some((query, depth)) = pending.pop() {
        nodes += 1;
        if depth > Query::MAX_DEPTH + PORTION || nodes > Query::MAX_NODES + PORTION {
            return Err(Refusal::Limit("search criteria".into()));
        }
        match query {
            Query::And(parts) | Query::Or(parts) => {
                pending.extend(parts.iter().map(|part| (part, depth + 1)));
            }
            Query::Not(inner) => pending.push((inner, depth + 1)),
            _ => {}
        }
    }
    Ok(())
}
