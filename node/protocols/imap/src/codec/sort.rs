//! Parses the arguments of SORT (RFC 5256, 5267, 5957) and THREAD (RFC 5256).

use posthouse_store::{SortBy, SortKey, Threading};

use super::{
    command::{Command, Search},
    cursor::{Cursor, Result, bad},
    search,
};

const KEYS: [(&str, SortBy); 9] = [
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
        return bad("a sort criterion is missing");
    }
    c.space()?;
    search::charset(c)?;
    c.space()?;
    Ok(Command::Sort { uid, keys, search: Search { options, ..search::keys(c)? } })
}

fn key(c: &mut Cursor<'_>) -> Result<SortKey> {
    let reverse = c.keyword("REVERSE");
    if reverse {
        c.space()?;
    }
    let name = c.word()?;
    match KEYS.iter().find(|(known, _)| *known == name) {
        Some((_, by)) => Ok(SortKey { by: *by, reverse }),
        None => bad("unknown sort criterion"),
    }
}

pub(super) fn thread(uid: bool, c: &mut Cursor<'_>) -> Result<Command> {
    let how = match c.word()?.as_str() {
        "ORDEREDSUBJECT" => Threading::OrderedSubject,
        "REFERENCES" => Threading::References,
        _ => return bad("unknown threading algorithm"),
    };
    c.space()?;
    search::charset(c)?;
    c.space()?;
    Ok(Command::Thread { uid, how, search: search::keys(c)? })
}
