//! Evaluates the filter and the sort order of an email query.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;

use super::View;
use crate::{
    By, EmailQuery, Filter, FolderId, Keyword, Order, Refusal, ThreadId, UidSet, flags,
    outcome::Stop,
    read::{
        subject,
        texts::{Envelope, Text},
    },
    rows::email::EmailRow,
};

/// The length of the prefix of a text that is used for sorting.
const SORTED: usize = 80;

/// The precomputed results of a filter's text conditions.
#[derive(Default, Serialize)]
pub(crate) struct Found {
    /// For each [`EmailFilter::FullText`], the matching body row ids in ascending order.
    pub bodies: Vec<(Filter, Vec<i64>)>,
    /// For each [`EmailFilter::Header`], the matching UIDs by folder.
    pub items: Vec<(Filter, BTreeMap<FolderId, UidSet>)>,
    /// Not all mail was searched.
    pub is_partial: bool,
}

impl Found {
    fn bodies_of(&self, filter: &Filter) -> &[i64] {
        self.bodies.iter().find(|(known, _)| known == filter).map_or(&[], |(_, bodies)| bodies)
    }

    /// Returns the smallest known set of bodies that contains every email matching the filter.
    pub(super) fn narrowest(&self, filter: &Filter) -> Option<&[i64]> {
        match filter {
            Filter::Words(..) => Some(self.bodies_of(filter)),
            Filter::And(all) => {
                all.iter().filter_map(|one| self.narrowest(one)).min_by_key(|bodies| bodies.len())
            }
            _ => None,
        }
    }
}

/// Returns the text conditions of a query, or a refusal if the query exceeds the limits.
pub(crate) fn texts_in(query: &EmailQuery) -> Result<Vec<&Filter>, Refusal> {
    if query.sort.len() > EmailQuery::MAX_ORDERS {
        return Err(Refusal::Limit(format!("{} keys to sort by", EmailQuery::MAX_ORDERS)));
    }
    let (mut open, mut texts, mut of_threads) = (vec![&query.filter], Vec::new(), 0);
    for _ in 0..=EmailQuery::MAX_FILTERS {
        match open.pop() {
            None => return Ok(texts),
            Some(Filter::And(all) | Filter::Or(all) | Filter::Not(all)) => open.extend(all),
            Some(text @ (Filter::Words(..) | Filter::Header(..))) if !texts.contains(&text) => {
                texts.push(text);
            }
            // Each of these conditions costs one database query per thread.
            Some(Filter::SomeInThread(_) | Filter::AllInThread(_)) => {
                of_threads += 1;
                if of_threads > 4 {
                    return Err(Refusal::Limit("4 conditions about threads".into()));
                }
            }
            Some(_) => {}
        }
    }
    Err(Refusal::Limit(format!("{} conditions in a filter", EmailQuery::MAX_FILTERS)))
}

/// Restricts `folders` to those that can hold matching emails, and returns whether the filter has
/// no other conditions.
pub(crate) fn scope(filter: &Filter, folders: &mut BTreeSet<FolderId>) -> bool {
    match filter {
        Filter::In(only) => folders.retain(|folder| folder == only),
        Filter::NotIn(others) => others.iter().for_each(|other| {
            folders.remove(other);
        }),
        Filter::And(all) => return all.iter().filter(|one| !scope(one, folders)).count() == 0,
        _ => return false,
    }
    true
}

fn has(email: &EmailRow, keyword: &Keyword) -> bool {
    match keyword {
        Keyword::System(bit) => email.item.has(*bit),
        Keyword::Word(word) => {
            let all = email.item.keywords.as_deref().unwrap_or_default();
            all.split(' ').any(|one| !one.is_empty() && flags::same(one, word))
        }
    }
}

/// Evaluates the emails of one query.
pub(super) struct Judge<'a> {
    view: &'a View<'a>,
    found: &'a Found,
    /// For each thread and keyword, whether some and whether all of its emails have the keyword.
    threads: HashMap<(ThreadId, &'a Keyword), (bool, bool)>,
}

impl<'a> Judge<'a> {
    pub(super) fn new(view: &'a View<'a>, found: &'a Found) -> Self {
        Self { view, found, threads: HashMap::new() }
    }

    pub(super) fn takes(&mut self, filter: &'a Filter, email: &EmailRow) -> Result<bool, Stop> {
        let item = &email.item;
        Ok(match filter {
            Filter::And(all) => !self.any_is(false, all, email)?,
            Filter::Or(all) => self.any_is(true, all, email)?,
            Filter::Not(all) => !self.any_is(true, all, email)?,
            Filter::In(folder) => email.folder == *folder,
            Filter::NotIn(folders) => !folders.contains(&email.folder),
            Filter::Before(time) => item.received < *time,
            Filter::After(time) => item.received >= *time,
            Filter::MinSize(size) => u64::from(item.size) >= *size,
            Filter::MaxSize(size) => u64::from(item.size) < *size,
            Filter::Has(keyword) => has(email, keyword),
            Filter::SomeInThread(keyword) => self.in_thread(email, keyword)?.0,
            Filter::AllInThread(keyword) => self.in_thread(email, keyword)?.1,
            Filter::HasAttachment => email.has_attachment,
            Filter::Words(..) => self.found.bodies_of(filter).binary_search(&item.body).is_ok(),
            Filter::Header(..) => {
                let found = self.found.items.iter().find(|(known, _)| known == filter);
                let uids = found.and_then(|(_, folders)| folders.get(&email.folder));
                uids.is_some_and(|uids| uids.contains(item.uid))
            }
        })
    }

    fn any_is(&mut self, wanted: bool, all: &'a [Filter], email: &EmailRow) -> Result<bool, Stop> {
        for one in all {
            if self.takes(one, email)? == wanted {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn in_thread(&mut self, email: &EmailRow, keyword: &'a Keyword) -> Result<(bool, bool), Stop> {
        if let Some(known) = self.threads.get(&(email.thread, keyword)) {
            return Ok(*known);
        }
        let members = self.view.members(email.thread)?;
        let with = members.iter().filter(|member| has(member, keyword)).count();
        let both = (with > 0, with == members.len());
        self.threads.insert((email.thread, keyword), both);
        Ok(both)
    }

    /// Returns a key whose byte order is the sort order. No two emails have the same key.
    pub(super) fn key(&mut self, sort: &'a [Order], email: &EmailRow) -> Result<Vec<u8>, Stop> {
        let (item, mut key) = (&email.item, Vec::with_capacity(16));
        for (at, order) in sort.iter().enumerate() {
            let begin = key.len();
            match &order.by {
                By::Received => key.extend(item.received.0.to_be_bytes()),
                By::Sent => {
                    let sent = item.sent.unwrap_or((item.received.0 / 1000).cast_signed());
                    key.extend((sent ^ i64::MIN).to_be_bytes());
                }
                By::Size => key.extend(item.size.to_be_bytes()),
                By::From => self.add_text(Text::FromDisplay, email, &mut key)?,
                By::To => self.add_text(Text::ToDisplay, email, &mut key)?,
                By::Subject => self.add_text(Text::Subject, email, &mut key)?,
                By::Has(keyword) => key.push(has(email, keyword).into()),
                By::SomeInThread(keyword) => key.push(self.in_thread(email, keyword)?.0.into()),
                By::AllInThread(keyword) => key.push(self.in_thread(email, keyword)?.1.into()),
            }
            if at + 1 == sort.len() {
                key.extend(email.id.0.to_be_bytes());
            }
            if !order.ascending {
                key.iter_mut().skip(begin).for_each(|byte| *byte = !*byte);
            }
        }
        Ok(key)
    }

    fn add_text(&self, which: Text, email: &EmailRow, key: &mut Vec<u8>) -> Result<(), Stop> {
        let (text, _) = Envelope::decode(&self.view.structure(email.item.body)?).text(which);
        let text = String::from_utf8_lossy(&text);
        let text = if which == Text::Subject { subject::base(&text).0 } else { &text };
        // Case-folded text never contains a zero byte, so zero can terminate it.
        key.extend(text.bytes().take(SORTED).chain([0]));
        Ok(())
    }
}
