//! Runs email queries. A page near the start of a folder is read directly from the folder's index.
//! For any other query, the whole result is computed once, cached, and updated thread by thread.
//! A search for common words filters the cached result of the query without its words, so that each
//! further letter that a user types reads no email.

use std::collections::{BTreeSet, HashSet};

use super::{
    MailboxView,
    changes::events,
    filter::{QueryEvaluator, TextMatches, narrow_folders},
};
use crate::{
    EmailComparator, EmailId, EmailQuery, EmailQueryResult, EmailSortProperty, FolderId, ModSeq,
    QueryStart, Refusal, ThreadId,
    error::OperationError,
    read::{LruCache, lru::reserve_sparingly},
    rows::{cached, email::EmailRow, signed, unsigned},
};

/// The memory for all cached results. Each email takes 24 bytes.
const CACHE_BYTES: usize = 48 << 20;
/// The maximum number of emails that are scanned for a page near the start of a folder.
const MAX_INDEX_SCAN: usize = if cfg!(test) { 8 } else { 2000 };
/// If more threads than this have changed, the result is recomputed.
const MAX_CHANGED_THREADS: usize = 200;
/// If more bodies than this match a full-text condition, scanning all emails is faster than looking
/// up each body.
const MAX_BODY_LOOKUPS: usize = 20_000;
/// If more bodies than this match the words of a search, it filters a cached result.
const MAX_RARE_MATCHES: usize = if cfg!(test) { 2 } else { 2000 };

const NEWEST_FIRST: &[EmailComparator] =
    &[EmailComparator { by: EmailSortProperty::Received, ascending: false }];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ResultEntry {
    pub id: EmailId,
    thread: ThreadId,
    /// The row id of the body. It is 0 in entries from a folder's index, which does not contain it.
    body: i64,
}

/// An entry with its sort key.
pub(super) type KeyedEntry = (Vec<u8>, ResultEntry);

/// Query results, keyed by a hash of the query. Cheap to clone.
#[derive(Clone)]
pub(crate) struct QueryCache(LruCache<[u8; 32], Option<CachedResult>>);

impl Default for QueryCache {
    fn default() -> Self {
        Self(LruCache::new(CACHE_BYTES))
    }
}

struct CachedResult {
    state: ModSeq,
    entries: Vec<ResultEntry>,
}

/// The state of one running query.
pub(super) struct QueryRunner<'a> {
    view: &'a MailboxView<'a>,
    query: &'a EmailQuery,
    sort: &'a [EmailComparator],
    text_matches: &'a TextMatches,
    evaluator: QueryEvaluator<'a>,
    folders: BTreeSet<FolderId>,
    /// The filter only selects folders, so all emails in `folders` match.
    is_folder_only: bool,
    /// The entries must have their bodies.
    needs_bodies: bool,
}

impl QueryCache {
    pub(super) fn page(
        &self,
        view: &MailboxView<'_>,
        query: &EmailQuery,
        text_matches: &TextMatches,
    ) -> Result<EmailQueryResult, OperationError> {
        let mut runner = QueryRunner::new(view, query, text_matches);
        if let Some(near) = runner.page_from_index()? {
            return Ok(near);
        }
        let (words, others) = text_matches.split(&query.filter);
        let is_common = |bodies: &&[i64]| bodies.len() > MAX_RARE_MATCHES;
        let Some(filter) = others.filter(|_| !words.is_empty() && words.iter().all(is_common))
        else {
            return Ok(self.with_result(runner, |entries| slice_page(query, entries))??);
        };
        let unfiltered = EmailQuery { filter, collapse: false, ..query.clone() };
        let no_text = TextMatches::default();
        let runner =
            QueryRunner { needs_bodies: true, ..QueryRunner::new(view, &unfiltered, &no_text) };
        let has_words =
            |entry: &&ResultEntry| words.iter().all(|all| all.binary_search(&entry.body).is_ok());
        let mut entries: Vec<_> =
            self.with_result(runner, |all| all.iter().filter(has_words).copied().collect())?;
        if query.collapse {
            collapse(&mut entries);
        }
        Ok(slice_page(query, &entries)?)
    }

    /// Passes the whole current result of a query to `read`.
    fn with_result<T>(
        &self,
        mut runner: QueryRunner<'_>,
        read: impl FnOnce(&[ResultEntry]) -> T,
    ) -> Result<T, OperationError> {
        let QueryRunner { view, query, sort, text_matches, needs_bodies, .. } = runner;
        let selection = (view.mailbox.id, &view.visible, &query.filter, text_matches);
        let privacy = (view.hidden.is_some(), &view.hidden_at);
        let cache_key = (selection, sort, query.collapse, needs_bodies, privacy);
        let key = *blake3::hash(&postcard::to_vec(&cache_key)?).as_bytes();
        let slot = self.0.get(key);
        let mut slot = slot.lock();
        let updated = slot.take().map(|old| runner.update_cached(old)).transpose()?.flatten();
        let entries = updated.map_or_else(|| runner.all(), Ok)?;
        let result = read(&entries);
        self.0.set_size(key, 200 + entries.capacity() * size_of::<ResultEntry>());
        *slot = Some(CachedResult { state: view.counters().state, entries });
        Ok(result)
    }
}

/// Keeps the first entry of each thread.
fn collapse(entries: &mut Vec<ResultEntry>) {
    let mut threads = HashSet::new();
    entries.retain(|entry| threads.insert(entry.thread));
}

fn limit(query: &EmailQuery) -> usize {
    query.limit.min(EmailQuery::MAX_LIMIT) as usize
}

/// Returns the requested page of a complete result.
fn slice_page(query: &EmailQuery, entries: &[ResultEntry]) -> Result<EmailQueryResult, Refusal> {
    let length = entries.len() as u64;
    let position = match query.start {
        QueryStart::Position(back @ ..0) => length.saturating_add_signed(back),
        QueryStart::Position(position) => position.unsigned_abs(),
        QueryStart::Anchor(anchor, offset) => {
            let at = entries.iter().position(|one| one.id == anchor).ok_or(Refusal::NotFound)?;
            (at as u64).saturating_add_signed(offset)
        }
    };
    let tail = usize::try_from(position).ok().and_then(|at| entries.get(at..));
    let ids = tail.unwrap_or_default().iter().take(limit(query));
    let ids = ids.map(|entry| (entry.id, entry.thread)).collect();
    Ok(EmailQueryResult { ids, position, total: query.total.then_some(length) })
}

impl<'a> QueryRunner<'a> {
    pub(super) fn new(
        view: &'a MailboxView<'a>,
        query: &'a EmailQuery,
        text_matches: &'a TextMatches,
    ) -> Self {
        let mut folders = view.visible.clone();
        let is_folder_only = narrow_folders(&query.filter, &mut folders);
        let sort = if query.sort.is_empty() { NEWEST_FIRST } else { &query.sort };
        let evaluator = QueryEvaluator::new(view, text_matches);
        let needs_bodies = false;
        Self { view, query, sort, text_matches, evaluator, folders, is_folder_only, needs_bodies }
    }

    /// If the query covers one folder and is sorted by received time, returns the folder and the
    /// ORDER BY clause that reads its index in that order.
    fn by_index(&self) -> Option<(FolderId, &'static str)> {
        let folder = self.folders.first().filter(|_| self.folders.len() == 1)?;
        let order = match self.sort {
            [EmailComparator { by: EmailSortProperty::Received, ascending: true }] => {
                "received, id"
            }
            [EmailComparator { by: EmailSortProperty::Received, ascending: false }] => {
                "received DESC, id DESC"
            }
            _ => return None,
        };
        Some((*folder, order))
    }

    /// Passes the entries of a folder's index to `each` until it returns false, and returns whether
    /// the end was reached.
    fn walk(
        view: &MailboxView<'_>,
        (folder, order): (FolderId, &str),
        mut each: impl FnMut(ResultEntry) -> Result<bool, OperationError>,
    ) -> Result<bool, OperationError> {
        let sql = format!(
            "SELECT id, thread FROM emails INDEXED BY emails_by_time
             WHERE folder = ? AND flags & 8 = 0 ORDER BY {order}"
        );
        let mut statement = cached(view.db, &sql)?;
        let mut rows = statement.query([signed(folder.0)])?;
        while let Some(row) = rows.next()? {
            let (id, thread) = (EmailId(unsigned(row.get(0)?)), ThreadId(unsigned(row.get(1)?)));
            if !view.is_hidden(id) && !each(ResultEntry { id, thread, body: 0 })? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn email(&self, id: EmailId) -> Result<EmailRow, OperationError> {
        Ok(EmailRow::by_id(self.view.db, self.view.mailbox.row, id)?.ok_or(Refusal::NotFound)?)
    }

    /// Returns the page if it is near the start of a single folder.
    fn page_from_index(&mut self) -> Result<Option<EmailQueryResult>, OperationError> {
        let (view, query) = (self.view, self.query);
        let Some(index) = self.by_index().filter(|_| self.is_folder_only || !query.total) else {
            return Ok(None);
        };
        let end = |at: i64| {
            usize::try_from(at.max(0)).unwrap_or(MAX_INDEX_SCAN).saturating_add(limit(query))
        };
        let mut needed = match query.start {
            QueryStart::Position(at) if at < 0 || end(at) > MAX_INDEX_SCAN => return Ok(None),
            QueryStart::Position(at) => end(at),
            QueryStart::Anchor(..) => usize::MAX,
        };
        let (mut entries, mut threads, mut scanned) = (Vec::new(), HashSet::new(), 0);
        let is_all = Self::walk(view, index, |entry @ ResultEntry { id, thread, .. }| {
            let is_in = self.is_folder_only || {
                let email = self.email(id)?;
                self.evaluator.matches(&query.filter, &email)?
            };
            if is_in && (!query.collapse || threads.insert(thread)) {
                if let QueryStart::Anchor(anchor, offset) = query.start
                    && anchor == id
                {
                    needed = end(offset.saturating_add(entries.len() as i64));
                }
                entries.push(entry);
            }
            scanned += 1;
            Ok(entries.len() < needed && scanned < MAX_INDEX_SCAN)
        })?;
        if !is_all && entries.len() < needed {
            return Ok(None);
        }
        let counts = view.counts(index.0);
        let total = if query.collapse { counts.threads } else { counts.emails };
        Ok(Some(EmailQueryResult {
            total: query.total.then_some(total.into()),
            ..slice_page(query, &entries)?
        }))
    }

    fn all(&mut self) -> Result<Vec<ResultEntry>, OperationError> {
        let mut entries = Vec::new();
        match self.by_index().filter(|_| self.is_folder_only && !self.needs_bodies) {
            Some(index) => drop(Self::walk(self.view, index, |entry| {
                entries.push(entry);
                Ok(true)
            })?),
            None => entries = self.sorted()?,
        }
        if self.query.collapse {
            collapse(&mut entries);
        }
        entries.shrink_to_fit();
        Ok(entries)
    }

    fn sorted(&mut self) -> Result<Vec<ResultEntry>, OperationError> {
        let (db, mailbox, text_matches) = (self.view.db, self.view.mailbox.row, self.text_matches);
        let mut keyed = Vec::new();
        if let Some(bodies) =
            text_matches.narrowest(&self.query.filter).filter(|all| all.len() <= MAX_BODY_LOOKUPS)
        {
            for body in bodies {
                let by = "INDEXED BY emails_by_body WHERE mailbox = ? AND body = ?";
                for email in EmailRow::all(db, by, [mailbox, *body])? {
                    keyed.extend(self.keyed(&email)?);
                }
            }
        } else {
            let (column, value) = match (self.folders.first(), self.folders.len()) {
                (None, _) => return Ok(Vec::new()),
                (Some(folder), 1) => ("folder", signed(folder.0)),
                _ => ("mailbox", mailbox),
            };
            let sql = format!("SELECT {} FROM emails WHERE {column} = ?", EmailRow::COLUMNS);
            for email in cached(db, &sql)?.query_map([value], EmailRow::read)? {
                keyed.extend(self.keyed(&email?)?);
            }
        }
        keyed.sort_unstable();
        Ok(keyed.into_iter().map(|(_, entry)| entry).collect())
    }

    /// Returns an email with its sort key if it matches the query.
    pub(super) fn keyed(&mut self, email: &EmailRow) -> Result<Option<KeyedEntry>, OperationError> {
        if !self.view.is_visible(email) || !self.evaluator.matches(&self.query.filter, email)? {
            return Ok(None);
        }
        let entry = ResultEntry { id: email.id, thread: email.thread, body: email.item.body };
        Ok(Some((self.evaluator.sort_key(self.sort, email)?, entry)))
    }

    /// Returns the emails of a thread that match the filter, in sort order.
    pub(super) fn thread_matches(
        &mut self,
        thread: ThreadId,
    ) -> Result<Vec<KeyedEntry>, OperationError> {
        let mut keyed = Vec::new();
        for email in self.view.thread_emails(thread)? {
            keyed.extend(self.keyed(&email)?);
        }
        keyed.sort_unstable();
        Ok(keyed)
    }

    /// Updates a cached result to the current state, if that is cheaper than recomputing it. An
    /// email's membership and position depend only on its thread.
    fn update_cached(
        &mut self,
        CachedResult { state, mut entries }: CachedResult,
    ) -> Result<Option<Vec<ResultEntry>>, OperationError> {
        let view = self.view;
        if !view.has_changes_since(state.into()) {
            return Ok(None);
        }
        let ignores_flags = self.is_folder_only && self.by_index().is_some();
        let mut threads = BTreeSet::new();
        events(view.db, view.mailbox.row, state.into(), |event| {
            if !ignores_flags || event.from != event.to {
                threads.insert(event.thread);
            }
            threads.len() <= MAX_CHANGED_THREADS
        })?;
        if threads.len() > MAX_CHANGED_THREADS {
            return Ok(None);
        }
        if !threads.is_empty() {
            entries.retain(|entry| !threads.contains(&entry.thread));
        }
        for thread in threads {
            let mut keyed = self.thread_matches(thread)?;
            keyed.truncate(if self.query.collapse { 1 } else { keyed.len() });
            for (key, entry) in keyed {
                let at = self.insertion_point(&entries, &key)?;
                reserve_sparingly(&mut entries, 1);
                entries.insert(at, entry);
            }
        }
        Ok(Some(entries))
    }

    /// Returns the position at which a key belongs. Keys are not cached, so the few that the binary
    /// search needs are recomputed.
    fn insertion_point(
        &mut self,
        entries: &[ResultEntry],
        key: &[u8],
    ) -> Result<usize, OperationError> {
        let mut failed = None;
        let at = entries.partition_point(|entry| {
            let other =
                self.email(entry.id).and_then(|email| self.evaluator.sort_key(self.sort, &email));
            other.map_err(|error| failed = Some(error)).is_ok_and(|other| other.as_slice() < key)
        });
        failed.map_or(Ok(at), Err)
    }
}
