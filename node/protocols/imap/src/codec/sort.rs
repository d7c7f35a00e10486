//! Parses the arguments of SORT (RFC 5256, 5267, 5957) and THREAD (RFC 5256).

use posthouse_store::{SortBy, SortKey, ThreadAlgorithm};

use super::{
    command::{Command, SearchArgs},
    cursor::{Cursor, Result, syntax_error},
    search,
};

const SORT_KEYS: [(&str, SortBy); 9] = [
    ("ARRIVAL", SortBy::Arrival),
    ("CC", SortBy::Cc),
    ("DATE", SortBy::Date),
    ("DISPLAYFROM", SortBy::DisplayFrom),
    ("DISPLAYTO", SortBy::DisplayTo),
    ("FROM", SortBy::From),
    ("SIZE", SortBy::Size),
    ("SUBJECT", SortBy::Subject),
    ("TO", SortBy::To),
];

pub(super) fn sort(uid: bool, c: &mut Cursor<'_>) -> Result<Command> {
    let options = search::options(c)?;
    let keys = c.list(key)?;
    if keys.is_empty() {
        return syntax_error("a sort criterion is missing");
    }
    c.space()?;
    search::charset(c)?;
    c.space()?;
    Ok(Command::Sort { uid, keys, search: SearchArgs { options, ..search::keys(c)? } })
}

fn key(c: &mut Cursor<'_>) -> Result<SortKey> {
    let reverse = c.keyword("REVERSE");
    if reverse {
        c.space()?;
    }
    let name = c.word()?;
    match SORT_KEYS.iter().find(|(known, _)| *known == name) {
        Some((_, by)) => Ok(SortKey { by: *by, reverse }),
        None => syntax_error("unknown sort criterion"),
    }
}

pub(super) fn thread(uid: bool, c: &mut Cursor<'_>) -> Result<Command> {
    let algorithm = match c.word()?.as_str() {
        "ORDEREDSUBJECT" => ThreadAlgorithm::OrderedSubject,
        "REFERENCES" => ThreadAlgorithm::References,
        _ => return syntax_error("unknown threading algorithm"),
    };
    c.space()?;
    search::charset(c)?;
    c.space()?;
    Ok(Command::Thread { uid, algorithm, search: search::keys(c)? })
}
