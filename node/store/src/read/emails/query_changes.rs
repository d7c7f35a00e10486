//! Computes the changes to a query result from the change log (RFC 8620 §5.6).
//!
//! The earlier result is not needed. Unchanged emails keep their relative order, so it is enough to
//! remove every email that may have moved and to insert those that are in the current result.

use std::collections::BTreeMap;

use super::{
    MailboxView, QueryCache, TextMatches,
    changes::events,
    query_cache::{KeyedEntry, QueryRunner},
    text_conditions,
};
use crate::{
    EmailFilter, EmailId, EmailQuery, EmailQueryChanges, FolderId, ModSeq, QueryStart, Refusal,
    ThreadId, emails::Mutability, error::OperationError, rows::email::EmailRow,
};

/// If more threads than this have changed, it is cheaper for the client to run the query again.
const MAX_CHANGED_THREADS: usize = 1000;
/// The size of the first page that is read to find positions. It doubles with each further page.
const FIRST_PAGE_SIZE: u32 = 16;

/// The changed emails of a thread, each with whether it may have been in the earlier result.
type ChangedEmails = BTreeMap<EmailId, bool>;

impl MailboxView<'_> {
    pub(super) fn query_changes(
        &self,
        cache: &QueryCache,
        query: &EmailQuery,
        since: ModSeq,
        up_to: Option<EmailId>,
    ) -> Result<EmailQueryChanges, OperationError> {
        // This call enforces the limits on the size of a query.
        text_conditions(query)?;
        let mutability = query.mutability();
        if mutability == Mutability::Untracked || !self.has_changes_since(since.into()) {
            return Err(Refusal::StateTooOld.into());
        }
        let no_text = TextMatches::default();
        let mut runner = QueryRunner::new(self, query, &no_text);
        let (mut removed, mut added) = (Vec::<EmailId>::new(), Vec::<KeyedEntry>::new());
        for (thread, changed) in self.changed_threads(&query.filter, mutability, since)? {
            removed.extend(changed.iter().filter(|(_, was)| **was).map(|(id, _)| *id));
            let mut matches = runner.thread_matches(thread)?;
            if query.collapse {
                // The earlier exemplar is either a changed email or the first unchanged match.
                let mut ids = matches.iter().map(|(_, entry)| entry.id);
                removed.extend(ids.find(|id| !changed.contains_key(id)));
                matches.truncate(1);
            } else {
                matches.retain(|(_, entry)| changed.contains_key(&entry.id));
            }
            added.extend(matches);
        }
        if let Some(id) = up_to.filter(|_| mutability == Mutability::Immutable && !query.collapse)
            && let Some(email) = EmailRow::by_id(self.db, self.mailbox.row, id)?
            && let Some((last, _)) = runner.keyed(&email)?
        {
            added.retain(|(key, _)| *key <= last);
        }
        added.sort_unstable();
        let count = EmailQuery { start: QueryStart::Position(0), limit: 0, ..query.clone() };
        let total = if query.total { cache.page(self, &count, &no_text)?.total } else { None };
        Ok(EmailQueryChanges { removed, added: self.positions(cache, query, &added)?, total })
    }

    /// Returns the emails that may have entered the result, left it or moved within it.
    fn changed_threads(
        &self,
        filter: &EmailFilter,
        mutability: Mutability,
        since: ModSeq,
    ) -> Result<BTreeMap<ThreadId, ChangedEmails>, OperationError> {
        let may_match = |folder: Option<FolderId>| {
            folder.is_some_and(|id| self.folder_scope.contains(id) && allows_folder(filter, id))
        };
        let mut threads = BTreeMap::<ThreadId, ChangedEmails>::new();
        events(self.db, self.mailbox.row, since.into(), |event| {
            let (was, is) = (may_match(event.from), may_match(event.to));
            let is_relevant = match mutability {
                Mutability::Immutable => was != is,
                Mutability::Folder => (was || is) && event.from != event.to,
                Mutability::Keywords => was || is,
                Mutability::Thread | Mutability::Untracked => {
                    self.visibility(&event) != (false, false)
                }
            };
            if is_relevant && !self.is_hidden(event.id) {
                threads.entry(event.thread).or_default().entry(event.id).or_insert(was);
            }
            threads.len() <= MAX_CHANGED_THREADS
        })?;
        if threads.len() > MAX_CHANGED_THREADS {
            return Err(Refusal::StateTooOld.into());
        }
        if mutability == Mutability::Thread {
            for (thread, changed) in &mut threads {
                for email in self.thread_emails(*thread)? {
                    changed.entry(email.id).or_insert(may_match(Some(email.folder)));
                }
            }
        }
        Ok(threads)
    }

    /// Returns the positions of entries of the current result, which must be in sort order. Only
    /// the ranges that contain them are read.
    fn positions(
        &self,
        cache: &QueryCache,
        query: &EmailQuery,
        entries: &[KeyedEntry],
    ) -> Result<Vec<(EmailId, u64)>, OperationError> {
        let mut pending = entries.iter().map(|(_, entry)| entry.id).peekable();
        let mut window = EmailQuery { limit: FIRST_PAGE_SIZE, total: false, ..query.clone() };
        let mut found = Vec::new();
        while let Some(&anchor) = pending.peek() {
            window.start = QueryStart::Anchor(anchor, 0);
            let page = cache.page(self, &window, &TextMatches::default())?;
            for ((id, _), position) in page.ids.into_iter().zip(page.position..) {
                if pending.next_if_eq(&id).is_some() {
                    found.push((id, position));
                }
            }
            window.limit = window.limit.saturating_mul(2);
        }
        Ok(found)
    }
}

/// Returns whether an email in this folder can match the filter. The folder may no longer exist.
fn allows_folder(filter: &EmailFilter, folder: FolderId) -> bool {
    match filter {
        EmailFilter::In(only) => *only == folder,
        EmailFilter::NotIn(others) => !others.contains(&folder),
        EmailFilter::And(all) => all.iter().all(|one| allows_folder(one, folder)),
        _ => true,
    }
}
