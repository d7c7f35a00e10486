//! Implements SEARCH. Items are first evaluated against the database and the header cache, and only
//! undecided items have their messages read.

use memchr::memmem;
use posthouse_mime::Date;
use rusqlite::{Connection, OptionalExtension, params};

use super::{
    ReadCaches,
    candidates::Candidates,
    envelope_search,
    fold::fold,
    header_cache::{CachedField, EnvelopeRef, LockedHeaders, field_for_header},
    stored_body,
    text::MessageText,
};
use crate::{
    Flags, Query, Refusal, Uid, UidSet,
    error::OperationError,
    flags,
    full_text::SubstringMatches,
    rows::{FolderRow, ItemRow, cached, signed},
    stored_body::StoredBody,
};

/// The largest time zone offset from UTC, with a margin for inaccurate clocks.
const MAX_ZONE_OFFSET_SECS: i64 = 15 * 3600;

/// Checks a query against the limits and returns it with all search strings folded.
pub(crate) fn prepare_query(query: &Query) -> Result<Query, Refusal> {
    check_limits(query)?;
    Ok(fold_query(query))
}

/// Folds all search strings. The recursion is bounded, because the depth has been checked.
fn fold_query(query: &Query) -> Query {
    let all = |parts: &[Query]| parts.iter().map(fold_query).collect();
    match query {
        Query::And(parts) => Query::And(all(parts)),
        Query::Or(parts) => Query::Or(all(parts)),
        Query::Not(inner) => Query::Not(Box::new(fold_query(inner))),
        Query::Header(name, needle) => Query::Header(name.to_ascii_lowercase(), fold(needle)),
        Query::Body(needle) => Query::Body(fold(needle)),
        Query::Text(needle) => Query::Text(fold(needle)),
        other => other.clone(),
    }
}

/// Returns the header fields that a prepared query needs.
pub(crate) fn fields_for_query(query: &Query) -> Vec<CachedField> {
    match query {
        Query::And(parts) | Query::Or(parts) => parts.iter().flat_map(fields_for_query).collect(),
        Query::Not(inner) => fields_for_query(inner),
        Query::Header(name, _) => field_for_header(name).into_iter().collect(),
        _ => Vec::new(),
    }
}

/// Returns the BODY and TEXT criteria of a prepared query that are looked up in the full-text index.
pub(crate) fn text_criteria(query: &Query) -> Vec<Query> {
    let (mut criteria, mut pending) = (Vec::new(), vec![query]);
    while let Some(query) =
        pending.pop().filter(|_| criteria.len() < SubstringMatches::MAX_SUBSTRINGS)
    {
        match query {
            Query::And(parts) | Query::Or(parts) => pending.extend(parts),
            Query::Not(inner) => pending.push(inner),
            Query::Body(_) | Query::Text(_) if !criteria.contains(query) => {
                criteria.push(query.clone());
            }
            _ => {}
        }
    }
    criteria
}

/// Evaluates a prepared query over a folder, scanning only the items that can match.
pub(crate) fn candidates(
    db: &Connection,
    folder: &FolderRow,
    query: &Query,
    headers: &mut LockedHeaders<'_>,
    (caches, index_matches): (&ReadCaches, &SubstringMatches),
) -> Result<Candidates, OperationError> {
    if let Some(result) = envelope_search::candidates(db, folder, query, headers, &caches.uids)? {
        return Ok(result);
    }
    let mut result = Candidates::default();
    let narrowed = narrow_by_headers(query, headers);
    let mut evaluate_leaf = |leaf: &Query, item: &ItemRow| match leaf {
        Query::Header(name, needle) => {
            cached_field_contains(headers, field_for_header(name)?, item.uid, needle)
        }
        Query::Body(_) | Query::Text(_) => index_matches.matches(leaf, item.uid),
        Query::SentSince(_) | Query::SentBefore(_) => {
            let date = date_field(db, item.body).ok().flatten();
            Some(matches_sent_date(leaf, item, date.as_deref()))
        }
        _ => None,
    };
    let mut add = |item: &ItemRow| match matches(query, item, &mut evaluate_leaf) {
        Some(true) => result.found.push((item.uid, item.modseq)),
        Some(false) => {}
        None => result.undecided.push(item.uid),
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
    let uids = narrowed.as_ref().or(plan.uids).unwrap_or(&all);
    let uids = UidSet::from_ranges(uids.0.iter().copied());
    let narrowed = narrow_by_index(query, &uids, index_matches);
    // Starting a range costs as much as reading several rows.
    let is_cheaper = (narrowed.0.len() as u64) < uids.count().min(folder.folder.exists.into()) / 4;
    for (first, last) in if is_cheaper { narrowed.0 } else { uids.0 } {
        let mut rows = statement.query(params![signed(folder.folder.id.0), first, last])?;
        while let Some(row) = rows.next()? {
            add(&ItemRow::read(row)?);
        }
    }
    Ok(result)
}

/// Returns the UIDs that the full-text index does not rule out for a required criterion.
fn narrow_by_index(query: &Query, uids: &UidSet, index_matches: &SubstringMatches) -> UidSet {
    let mut remaining = uids.clone();
    let mut required = vec![query];
    while let Some(query) = required.pop() {
        if let Query::And(parts) = query {
            required.extend(parts);
        } else if let Some(ruled_out) = index_matches.ruled_out(query) {
            remaining = remaining.minus(ruled_out);
        }
    }
    remaining
}

/// Returns the UIDs that the header cache does not rule out, if they are few enough to be looked up
/// individually.
fn narrow_by_headers(query: &Query, headers: &mut LockedHeaders<'_>) -> Option<UidSet> {
    let uids = headers.uids();
    let mut remaining = UidSet::default();
    for uid in &uids {
        if evaluate_by_headers(query, *uid, headers) != Some(false) {
            remaining.push(*uid);
        }
    }
    (remaining.0.len() < uids.len() / 8).then_some(remaining)
}

/// Evaluates a query using only the header cache.
fn evaluate_by_headers(query: &Query, uid: Uid, headers: &mut LockedHeaders<'_>) -> Option<bool> {
    match query {
        Query::All => Some(true),
        Query::Uids(uids) => Some(uids.contains(uid)),
        Query::And(parts) => {
            combine(parts.iter().map(|part| evaluate_by_headers(part, uid, headers)), true)
        }
        Query::Or(parts) => {
            combine(parts.iter().map(|part| evaluate_by_headers(part, uid, headers)), false)
        }
        Query::Not(inner) => evaluate_by_headers(inner, uid, headers).map(|value| !value),
        Query::Header(name, needle) => {
            cached_field_contains(headers, field_for_header(name)?, uid, needle)
        }
        _ => None,
    }
}

/// Returns whether a cached field contains the string, or `None` if the message must be read to
/// decide.
fn cached_field_contains(
    headers: &mut LockedHeaders<'_>,
    text: CachedField,
    uid: Uid,
    needle: &str,
) -> Option<bool> {
    let (text, whole) = headers.get(text, uid)?;
    match memmem::find(text, needle.as_bytes()) {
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
            Ok(EnvelopeRef::decode_prefix(row.get_ref(0)?.as_blob()?).date.map(ToOwned::to_owned))
        })
        .optional()?;
    Ok(found.flatten())
}

/// Evaluates SENTSINCE or SENTBEFORE, which use the date as written and disregard the time zone
/// (RFC 9051 §6.4.4).
fn matches_sent_date(query: &Query, item: &ItemRow, date: Option<&str>) -> bool {
    let local_seconds = date.and_then(Date::parse).map(Date::local_seconds);
    let sent = local_seconds.or(item.sent).unwrap_or_else(|| seconds(item.received));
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
struct ScanPlan<'a> {
    uids: Option<&'a UidSet>,
    /// The SQLite partial index that the scan uses, and the index's condition exactly as the schema
    /// declares it.
    index: &'static str,
    condition: &'static str,
}

fn plan(query: &Query) -> ScanPlan<'_> {
    let mut plan = ScanPlan::default();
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
pub(crate) fn load_undecided(
    db: &Connection,
    folder: &FolderRow,
    uid: Uid,
) -> Result<Option<(ItemRow, StoredBody)>, OperationError> {
    let sql = format!("SELECT {} FROM items WHERE folder = ? AND uid = ?", ItemRow::COLUMNS);
    let item = cached(db, &sql)?
        .query_row(params![signed(folder.folder.id.0), uid], ItemRow::read)
        .optional()?;
    item.map(|item| stored_body(db, item.body).map(|body| (item, body))).transpose()
}

/// Returns whether an item with this message matches a prepared query.
pub(crate) fn matches_message(
    query: &Query,
    item: &ItemRow,
    message: &[u8],
    index_matches: &SubstringMatches,
) -> bool {
    let text = MessageText::new(message);
    let mut evaluate_leaf = |leaf: &Query, item: &ItemRow| {
        index_matches.matches(leaf, item.uid).or_else(|| match leaf {
            Query::Header(name, needle) => Some(text.header_contains(name, needle)),
            Query::Body(needle) => Some(text.body_contains(needle)),
            Query::Text(needle) => {
                Some(text.any_header_contains(needle) || text.body_contains(needle))
            }
            Query::SentSince(_) | Query::SentBefore(_) => {
                Some(matches_sent_date(leaf, item, text.field("Date").as_deref()))
            }
            _ => None,
        })
    };
    matches(query, item, &mut evaluate_leaf).unwrap_or(false)
}

/// Evaluates a criterion that depends on the message. It returns `None` if it cannot decide.
type LeafEvaluator<'a> = dyn FnMut(&Query, &ItemRow) -> Option<bool> + 'a;

/// Evaluates a query. Returns `None` if the result depends on a criterion that `evaluate_leaf`
/// cannot decide.
fn matches(query: &Query, item: &ItemRow, evaluate_leaf: &mut LeafEvaluator<'_>) -> Option<bool> {
    Some(match query {
        Query::All => true,
        Query::And(parts) => {
            return combine(parts.iter().map(|part| matches(part, item, evaluate_leaf)), true);
        }
        Query::Or(parts) => {
            return combine(parts.iter().map(|part| matches(part, item, evaluate_leaf)), false);
        }
        Query::Not(inner) => !matches(inner, item, evaluate_leaf)?,
        Query::Uids(uids) => uids.contains(item.uid),
        Query::System(flags) => item.flags & flags == *flags,
        Query::Keyword(keyword) => {
            let keywords = item.keywords.as_deref().unwrap_or_default();
            keywords.split(' ').any(|word| flags::keywords_equal(word, keyword))
        }
        Query::Larger(size) => item.size > *size,
        Query::Smaller(size) => item.size < *size,
        Query::ReceivedSince(at) => item.received >= *at,
        Query::ReceivedBefore(at) => item.received < *at,
        // The Date field itself is examined if the stored time is near the day boundary, where the
        // sender's time zone matters, or is missing, because older releases could not parse every
        // date.
        Query::SentSince(at) | Query::SentBefore(at)
            if item
                .sent
                .is_none_or(|sent| sent.abs_diff(seconds(*at)) < MAX_ZONE_OFFSET_SECS as u64) =>
        {
            return evaluate_leaf(query, item);
        }
        Query::SentSince(_) | Query::SentBefore(_) => matches_sent_date(query, item, None),
        Query::ModSeq(modseq) => item.modseq >= *modseq,
        Query::Header(..) | Query::Body(_) | Query::Text(_) => return evaluate_leaf(query, item),
    })
}

/// Combines three-valued results with AND (`unit` is true) or OR (`unit` is false), and
/// short-circuits on a decisive value.
fn combine(parts: impl Iterator<Item = Option<bool>>, unit: bool) -> Option<bool> {
    let mut undecided = false;
    for part in parts {
        match part {
            Some(value) if value != unit => return Some(value),
            Some(_) => {}
            None => undecided = true,
        }
    }
    (!undecided).then_some(unit)
}

/// Checks the depth and the number of criteria, counting operators too. The limits leave room for
/// the AND and the UID set that restrict a search to one batch.
fn check_limits(query: &Query) -> Result<(), Refusal> {
    const BATCH_OVERHEAD: usize = 2;
    let mut nodes = 0;
    let mut pending = vec![(query, 1)];
    while let Some((query, depth)) = pending.pop() {
        nodes += 1;
        if depth > Query::MAX_DEPTH + BATCH_OVERHEAD || nodes > Query::MAX_NODES + BATCH_OVERHEAD {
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
