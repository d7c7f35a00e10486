//! Evaluates the filter and the sort order of an email query.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;

use super::MailboxView;
use crate::{
    EmailComparator, EmailFilter, EmailQuery, EmailSortProperty, FolderId, Keyword, Refusal,
    ThreadId, UidSet,
    error::OperationError,
    flags,
    read::{
        base_subject,
        header_cache::{CachedField, EnvelopeRef},
    },
    rows::email::EmailRow,
};

/// The length of the prefix of a text that is used for sorting.
const SORT_KEY_TEXT_BYTES: usize = 80;

/// The precomputed results of a filter's text conditions.
#[derive(Default, Serialize)]
pub(crate) struct TextMatches {
    /// For each [`EmailFilter::FullText`], the matching body row ids in ascending order.
    pub bodies: Vec<(EmailFilter, Vec<i64>)>,
    /// For each [`EmailFilter::Header`], the matching UIDs by folder.
    pub items: Vec<(EmailFilter, BTreeMap<FolderId, UidSet>)>,
    /// Not all mail was searched.
    pub is_partial: bool,
}

impl TextMatches {
    fn bodies_of(&self, filter: &EmailFilter) -> &[i64] {
        self.bodies.iter().find(|(known, _)| known == filter).map_or(&[], |(_, bodies)| bodies)
    }

    /// Returns the shortest list of full-text matches, as body row ids, that every email matching
    /// the filter must be in. Returns `None` if the filter requires no full-text match.
    pub(super) fn narrowest(&self, filter: &EmailFilter) -> Option<&[i64]> {
        match filter {
            EmailFilter::FullText(..) => Some(self.bodies_of(filter)),
            EmailFilter::And(all) => {
                all.iter().filter_map(|one| self.narrowest(one)).min_by_key(|bodies| bodies.len())
            }
            _ => None,
        }
    }

    /// Splits a filter into the matches of the full-text conditions that every email must meet, and
    /// its other conditions. The latter are `None` if they contain a further text condition.
    pub(super) fn split(&self, filter: &EmailFilter) -> (Vec<&[i64]>, Option<EmailFilter>) {
        let (mut open, mut words, mut others) = (vec![filter], Vec::new(), Vec::new());
        while let Some(filter) = open.pop() {
            match filter {
                EmailFilter::And(all) => open.extend(all),
                EmailFilter::FullText(..) => words.push(self.bodies_of(filter)),
                _ if has_text_condition(filter) => return (words, None),
                _ => others.push(filter.clone()),
            }
        }
        (words, Some(EmailFilter::And(others)))
    }
}

fn has_text_condition(filter: &EmailFilter) -> bool {
    match filter {
        EmailFilter::And(all) | EmailFilter::Or(all) | EmailFilter::Not(all) => {
            all.iter().any(has_text_condition)
        }
        _ => matches!(filter, EmailFilter::FullText(..) | EmailFilter::Header(..)),
    }
}

/// Returns the text conditions of a query, or a refusal if the query exceeds the limits.
pub(crate) fn text_conditions(query: &EmailQuery) -> Result<Vec<&EmailFilter>, Refusal> {
    if query.sort.len() > EmailQuery::MAX_COMPARATORS {
        return Err(Refusal::Limit(format!("{} sort keys", EmailQuery::MAX_COMPARATORS)));
    }
    let (mut open, mut texts, mut thread_conditions) = (vec![&query.filter], Vec::new(), 0);
    for _ in 0..=EmailQuery::MAX_FILTERS {
        match open.pop() {
            None => return Ok(texts),
            Some(EmailFilter::And(all) | EmailFilter::Or(all) | EmailFilter::Not(all)) => {
                open.extend(all)
            }
            Some(text @ (EmailFilter::FullText(..) | EmailFilter::Header(..)))
                if !texts.contains(&text) =>
            {
                texts.push(text);
            }
            // Each of these conditions costs one database query per thread.
            Some(EmailFilter::SomeInThread(_) | EmailFilter::AllInThread(_)) => {
                thread_conditions += 1;
                if thread_conditions > 4 {
                    return Err(Refusal::Limit("4 thread conditions in a filter".into()));
                }
            }
            Some(_) => {}
        }
    }
    Err(Refusal::Limit(format!("{} conditions in a filter", EmailQuery::MAX_FILTERS)))
}

/// Restricts `folders` to those that can hold matching emails, and returns whether the filter has
/// no other conditions.
pub(crate) fn narrow_folders(filter: &EmailFilter, folders: &mut BTreeSet<FolderId>) -> bool {
    match filter {
        EmailFilter::In(only) => folders.retain(|folder| folder == only),
        EmailFilter::NotIn(others) => others.iter().for_each(|other| {
            folders.remove(other);
        }),
        EmailFilter::And(all) => {
            return all.iter().filter(|one| !narrow_folders(one, folders)).count() == 0;
        }
        _ => return false,
    }
    true
}

fn has_keyword(email: &EmailRow, keyword: &Keyword) -> bool {
    match keyword {
        Keyword::System(bit) => email.item.has(*bit),
        Keyword::Word(word) => {
            let all = email.item.keywords.as_deref().unwrap_or_default();
            all.split(' ').any(|one| !one.is_empty() && flags::keywords_equal(one, word))
        }
    }
}

/// Evaluates the emails of one query.
pub(super) struct QueryEvaluator<'a> {
    view: &'a MailboxView<'a>,
    text_matches: &'a TextMatches,
    /// For each thread and keyword, whether some and whether all of its emails have the keyword.
    threads: HashMap<(ThreadId, &'a Keyword), (bool, bool)>,
}

impl<'a> QueryEvaluator<'a> {
    pub(super) fn new(view: &'a MailboxView<'a>, text_matches: &'a TextMatches) -> Self {
        Self { view, text_matches, threads: HashMap::new() }
    }

    pub(super) fn matches(
        &mut self,
        filter: &'a EmailFilter,
        email: &EmailRow,
    ) -> Result<bool, OperationError> {
        let item = &email.item;
        Ok(match filter {
            EmailFilter::And(all) => !self.any_is(false, all, email)?,
            EmailFilter::Or(all) => self.any_is(true, all, email)?,
            EmailFilter::Not(all) => !self.any_is(true, all, email)?,
            EmailFilter::In(folder) => email.folder == *folder,
            EmailFilter::NotIn(folders) => !folders.contains(&email.folder),
            EmailFilter::Before(time) => item.received < *time,
            EmailFilter::After(time) => item.received >= *time,
            EmailFilter::MinSize(size) => u64::from(item.size) >= *size,
            EmailFilter::MaxSize(size) => u64::from(item.size) < *size,
            EmailFilter::HasKeyword(keyword) => has_keyword(email, keyword),
            EmailFilter::SomeInThread(keyword) => self.in_thread(email, keyword)?.0,
            EmailFilter::AllInThread(keyword) => self.in_thread(email, keyword)?.1,
            EmailFilter::HasAttachment => email.has_attachment,
            EmailFilter::FullText(..) => {
                self.text_matches.bodies_of(filter).binary_search(&item.body).is_ok()
            }
            EmailFilter::Header(..) => {
                let text_matches =
                    self.text_matches.items.iter().find(|(known, _)| known == filter);
                let uids = text_matches.and_then(|(_, folders)| folders.get(&email.folder));
                uids.is_some_and(|uids| uids.contains(item.uid))
            }
        })
    }

    fn any_is(
        &mut self,
        wanted: bool,
        all: &'a [EmailFilter],
        email: &EmailRow,
    ) -> Result<bool, OperationError> {
        for one in all {
            if self.matches(one, email)? == wanted {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn in_thread(
        &mut self,
        email: &EmailRow,
        keyword: &'a Keyword,
    ) -> Result<(bool, bool), OperationError> {
        if let Some(known) = self.threads.get(&(email.thread, keyword)) {
            return Ok(*known);
        }
        let members = self.view.thread_emails(email.thread)?;
        let with = members.iter().filter(|member| has_keyword(member, keyword)).count();
        let both = (with > 0, with == members.len());
        self.threads.insert((email.thread, keyword), both);
        Ok(both)
    }

    /// Returns a key whose byte order is the sort order. No two emails have the same key.
    pub(super) fn sort_key(
        &mut self,
        sort: &'a [EmailComparator],
        email: &EmailRow,
    ) -> Result<Vec<u8>, OperationError> {
        let (item, mut key) = (&email.item, Vec::with_capacity(16));
        for (at, order) in sort.iter().enumerate() {
            let begin = key.len();
            match &order.by {
                EmailSortProperty::Received => key.extend(item.received.0.to_be_bytes()),
                EmailSortProperty::Sent => {
                    let sent = item.sent.unwrap_or((item.received.0 / 1000).cast_signed());
                    key.extend((sent ^ i64::MIN).to_be_bytes());
                }
                EmailSortProperty::Size => key.extend(item.size.to_be_bytes()),
                EmailSortProperty::From => {
                    self.add_text(CachedField::FromDisplay, email, &mut key)?
                }
                EmailSortProperty::To => self.add_text(CachedField::ToDisplay, email, &mut key)?,
                EmailSortProperty::Subject => {
                    self.add_text(CachedField::Subject, email, &mut key)?
                }
                EmailSortProperty::HasKeyword(keyword) => {
                    key.push(has_keyword(email, keyword).into())
                }
                EmailSortProperty::SomeInThread(keyword) => {
                    key.push(self.in_thread(email, keyword)?.0.into())
                }
                EmailSortProperty::AllInThread(keyword) => {
                    key.push(self.in_thread(email, keyword)?.1.into())
                }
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

    fn add_text(
        &self,
        which: CachedField,
        email: &EmailRow,
        key: &mut Vec<u8>,
    ) -> Result<(), OperationError> {
        let (text, _) = EnvelopeRef::decode(&self.view.structure(email.item.body)?).text(which);
        let text = String::from_utf8_lossy(&text);
        let text = if which == CachedField::Subject { base_subject::base(&text).0 } else { &text };
        // Case-folded text never contains a zero byte, so zero can terminate it.
        key.extend(text.bytes().take(SORT_KEY_TEXT_BYTES).chain([0]));
        Ok(())
    }
}
