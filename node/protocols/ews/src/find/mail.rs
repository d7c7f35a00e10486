//! Lets the store search and sort mail, so that only a page of a large folder is rendered.

use std::{
    cmp::Ordering::{Equal, Greater, Less},
    ops::Range,
};

use posthouse_exchange::message::MessageState;
use posthouse_items::{ItemError, MailFolder, search::run_query};
use posthouse_store::{
    CallResult, Email, EmailComparator, EmailFilter, EmailQuery, EmailSortProperty, Flags, Query,
    QueryStart, SortBy, SortKey, Uid,
};

use super::{
    Order, TOO_MANY,
    property::{Property, Value},
    restriction::{Folding, Pattern, Relation, Restriction, Test},
};
use crate::{
    error::{Error, Result},
    extended::Source,
    messages::draft::timestamp,
    session::Session,
    shape::PropertyPath,
};

/// The store compares the Date field without its time zone, which shifts it by less than this.
const ZONE_MARGIN_SECONDS: i64 = 2 * 86_400;
/// The store cuts off the list of a folder's keywords at this length.
const MAX_LISTED_KEYWORDS: usize = 200;
/// These limits keep a query within [`Query::MAX_NODES`].
const MAX_KEYWORDS: usize = 24;
const MAX_WORDS: usize = 4;

/// A query that matches at least the messages that a restriction matches.
struct Superset {
    query: Query,
    /// It matches no others.
    is_exact: bool,
}

impl Superset {
    const EVERYTHING: Self = Self::inexact(Query::All);

    const fn exact(query: Query) -> Self {
        Self { query, is_exact: true }
    }

    const fn inexact(query: Query) -> Self {
        Self { query, is_exact: false }
    }

    /// `keywords` lists the keywords of the folder, if all of them are known.
    fn of(restriction: &Restriction, keywords: Option<&[String]>) -> Self {
        let combine = |all: &[Restriction], operator: fn(Vec<Query>) -> Query| {
            let all: Vec<_> = all.iter().map(|one| Self::of(one, keywords)).collect();
            let is_exact = all.iter().all(|one| one.is_exact);
            // The store uses an index only for a criterion at the top level.
            let queries: Vec<_> = all.into_iter().map(|one| one.query).collect();
            let query = <[Query; 1]>::try_from(queries).map_or_else(operator, |[only]| only);
            Self { query, is_exact }
        };
        match restriction {
            Restriction::And(all) => combine(all, Query::And),
            Restriction::Or(all) => combine(all, Query::Or),
            Restriction::Not(inner) => match Self::of(inner, keywords) {
                Self { query, is_exact: true } => Self::exact(not(query)),
                _ => Self::EVERYTHING,
            },
            Restriction::Any(property, test) => {
                Self::of_test(property, test, keywords).unwrap_or(Self::EVERYTHING)
            }
            Restriction::Between(..) => Self::EVERYTHING,
        }
    }

    fn of_test(property: &Property, test: &Test, keywords: Option<&[String]>) -> Option<Self> {
        let passes = |text: &str| test.passes(property.kind, text);
        if let PropertyPath::Extended(uri) = &property.path {
            match (Source::of_message(uri)?, test) {
                (Source::State(value), _) => {
                    let passes = |state: &_| value(state).is_some_and(|n| passes(&n.to_string()));
                    return Some(Self::exact(by_state(passes)));
                }
                // The lowest bit of PidTagMessageFlags is the read state.
                (_, Test::HasBits(1)) if uri.tag() == Some(0x0E07) => {
                    return Some(Self::exact(Query::System(Flags::SEEN)));
                }
                _ => {}
            }
        }
        Some(match (field_of(property)?, test) {
            ("IsRead", _) => Self::exact(by_flag(Flags::SEEN, passes("true"), passes("false"))),
            ("Flag", Test::Compare(..)) => Self::exact(by_follow_up(passes)),
            // The store ignores the case of keywords.
            ("Categories", Test::Contains(Pattern { folding: Folding::None, .. })) => return None,
            ("Categories", _) => Self::exact(by_category(keywords?, passes)?),
            ("Size", Test::Compare(relation, Value::Integer(size))) => {
                Self::exact(by_bound(relation, *size, smaller_than))
            }
            ("DateTimeReceived", Test::Compare(relation, Value::Integer(time))) => {
                Self::exact(by_bound(relation, *time, |time| {
                    Query::ReceivedBefore(timestamp(time))
                }))
            }
            ("DateTimeSent", Test::Compare(relation, Value::Integer(time))) => {
                Self::inexact(match relation.contains(&Less) {
                    true => Query::SentBefore(timestamp(time + ZONE_MARGIN_SECONDS)),
                    false => not(Query::SentBefore(timestamp(time - ZONE_MARGIN_SECONDS))),
                })
            }
            (field, Test::Compare([Equal], Value::Text(text))) => by_text(field, text)?,
            (field, Test::Contains(pattern)) if pattern.folding != Folding::CaseAndAccents => {
                by_text(field, &pattern.text)?
            }
            _ => return None,
        })
    }
}

/// Returns the path of the field that a property of a message is, or is derived from unchanged.
fn field_of(property: &Property) -> Option<&str> {
    match &property.path {
        PropertyPath::Field { name, index: None, .. } => Some(name),
        PropertyPath::Field { .. } => None,
        PropertyPath::Extended(uri) => match Source::of_message(uri)? {
            Source::Field(path) => Some(path),
            _ => None,
        },
    }
}

fn not(query: Query) -> Query {
    Query::Not(Box::new(query))
}

fn smaller_than(size: i64) -> Query {
    u32::try_from(size.max(0)).map_or(Query::All, Query::Smaller)
}

/// Builds a comparison from the query for the values below a bound.
fn by_bound(relation: Relation, value: i64, below: fn(i64) -> Query) -> Query {
    let next = value.saturating_add(1);
    let lower = (!relation.contains(&Less))
        .then(|| not(below(if relation.contains(&Equal) { value } else { next })));
    let upper = (!relation.contains(&Greater))
        .then(|| below(if relation.contains(&Equal) { next } else { value }));
    Query::And(lower.into_iter().chain(upper).collect())
}

fn by_flag(flag: u8, if_set: bool, if_clear: bool) -> Query {
    match (if_set, if_clear) {
        (true, true) => Query::All,
        (true, false) => Query::System(flag),
        (false, true) => not(Query::System(flag)),
        (false, false) => not(Query::All),
    }
}

fn by_follow_up(passes: impl Fn(&str) -> bool) -> Query {
    let flagged = || Query::System(Flags::FLAGGED);
    let completed = || Query::Keyword(MessageState::COMPLETED.to_owned());
    let states = [
        ("Flagged", flagged()),
        ("Complete", Query::And(vec![not(flagged()), completed()])),
        ("NotFlagged", Query::And(vec![not(flagged()), not(completed())])),
    ];
    Query::Or(states.into_iter().filter(|(name, _)| passes(name)).map(|(_, one)| one).collect())
}

/// Returns the query for those combinations of flagged, answered, forwarded and completed that pass
/// a test.
fn by_state(passes: impl Fn(&MessageState) -> bool) -> Query {
    let forwarded = || MessageState::FORWARDED.to_owned();
    let completed = || MessageState::COMPLETED.to_owned();
    let combination = |bits: u8| {
        let [is_flagged, is_answered, is_forwarded, is_completed] =
            [1, 2, 4, 8].map(|bit| bits & bit != 0);
        let keywords = [is_forwarded.then(forwarded), is_completed.then(completed)];
        let keywords = keywords.into_iter().flatten().collect();
        let criteria = [
            (is_flagged, Query::System(Flags::FLAGGED)),
            (is_answered, Query::System(Flags::ANSWERED)),
            (is_forwarded, Query::Keyword(forwarded())),
            (is_completed, Query::Keyword(completed())),
        ];
        let criteria = criteria.map(|(is_set, query)| if is_set { query } else { not(query) });
        let state = MessageState { is_read: false, is_flagged, is_answered, keywords };
        passes(&state).then(|| Query::And(criteria.into()))
    };
    // A message in none of these states has no value, so the first combination is not needed.
    Query::Or((1..16).filter_map(combination).collect())
}

fn by_category(keywords: &[String], passes: impl Fn(&str) -> bool) -> Option<Query> {
    let matching = keywords.iter().filter(|keyword| {
        let state = MessageState { keywords: vec![(*keyword).clone()], ..MessageState::default() };
        state.categories().iter().any(|category| passes(category))
    });
    let queries: Vec<_> = matching.cloned().map(Query::Keyword).collect();
    (queries.len() <= MAX_KEYWORDS).then_some(Query::Or(queries))
}

/// Searches for words of the text. The store ignores more differences than a restriction does, and
/// it lays out HTML and addresses differently.
fn by_text(field: &str, text: &str) -> Option<Superset> {
    let header = match field {
        "Body" | "TextBody" => None,
        "Subject" => Some("subject"),
        "InternetMessageId" => Some("message-id"),
        "From" | "From/Mailbox/Name" | "From/Mailbox/EmailAddress" => Some("from"),
        "ToRecipients" => Some("to"),
        "CcRecipients" => Some("cc"),
        _ => return None,
    };
    let words = text.split(|c: char| c.is_whitespace() || "<>\"\\".contains(c));
    let queries = words.filter(|word| !word.is_empty()).take(MAX_WORDS).map(|word| match header {
        Some(name) => Query::Header(name.into(), word.into()),
        None => Query::Body(word.into()),
    });
    Some(Superset::inexact(Query::And(queries.collect())))
}

/// Returns the store's form of a sort order, if it has one. The default is the newest message first.
fn sort_keys(order: &[Order]) -> Option<Vec<(SortKey, EmailComparator)>> {
    let key = |field: &str, reverse: bool| {
        let (by, property) = match field {
            "DateTimeReceived" => (SortBy::Arrival, EmailSortProperty::Received),
            "DateTimeSent" => (SortBy::Date, EmailSortProperty::Sent),
            "Size" => (SortBy::Size, EmailSortProperty::Size),
            "Subject" | "ConversationTopic" => (SortBy::Subject, EmailSortProperty::Subject),
            "From" | "From/Mailbox/Name" => (SortBy::DisplayFrom, EmailSortProperty::From),
            "DisplayTo" => (SortBy::DisplayTo, EmailSortProperty::To),
            _ => return None,
        };
        Some((SortKey { by, reverse }, EmailComparator { by: property, ascending: !reverse }))
    };
    match order {
        [] => Some(vec![key("DateTimeReceived", true)?]),
        _ => order.iter().map(|one| key(field_of(&one.property)?, one.is_descending)).collect(),
    }
}

pub(super) fn can_sort(order: &[Order]) -> bool {
    sort_keys(order).is_some()
}

fn check_time_limit<T>(result: CallResult<T>) -> Result<T> {
    result.map_err(|error| match ItemError::from(error) {
        // The search has exceeded the time limit of the store.
        ItemError::Conversion(_) => TOO_MANY,
        error => error.into(),
    })
}

/// Returns the messages that may match, sorted if [`can_sort`] holds, and whether all of them match.
pub(super) async fn search(
    session: &Session,
    folder: &MailFolder,
    restriction: &Restriction,
    order: &[Order],
) -> Result<(Vec<Uid>, bool)> {
    let client = session.store_client(folder.mailbox());
    let folder = folder.folder.id;
    let mut superset = Superset::of(restriction, None);
    if !superset.is_exact {
        let all = check_time_limit(client.keywords(folder).await)?;
        if all.len() < MAX_LISTED_KEYWORDS {
            superset = Superset::of(restriction, Some(&all));
        }
    }
    let uids = check_time_limit(client.search(folder, superset.query).await)?.uids;
    let keys = sort_keys(order).or(sort_keys(&[])).into_iter().flatten();
    let keys = keys.map(|(key, _)| key).collect();
    Ok((check_time_limit(client.sort(folder, uids, keys).await)?, superset.is_exact))
}

/// Returns a range of the messages that match a query string, sorted if [`can_sort`] holds, and the
/// number of all of them.
pub(super) async fn search_text(
    session: &Session,
    folder: &MailFolder,
    (filter, order): (&EmailFilter, &[Order]),
    mut range: Range<usize>,
) -> Result<(Vec<Uid>, usize)> {
    let sort: Vec<_> = sort_keys(order).into_iter().flatten().map(|(_, by)| by).collect();
    let mut uids = Vec::new();
    loop {
        let count = range.len().min(Email::MAX_PER_REQUEST);
        let query = EmailQuery {
            filter: filter.clone(),
            sort: sort.clone(),
            collapse: false,
            start: QueryStart::Position(range.start as i64),
            limit: count as u32,
            total: true,
        };
        let found = run_query(session, std::slice::from_ref(folder), query).await;
        let (hits, total) = found.map_err(query_string_error)?;
        uids.extend(hits.into_iter().map(|(_, item)| item.uid));
        range.start += count;
        if range.is_empty() {
            return Ok((uids, total as usize));
        }
    }
}

fn query_string_error(error: ItemError) -> Error {
    match error {
        ItemError::Conversion(_) => {
            Error::of("ErrorQueryFilterTooLong", "The query string has too many terms.")
        }
        error => error.into(),
    }
}
