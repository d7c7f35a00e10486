//! Runs email queries. A page near the start of a folder is read directly from the folder's index.
//! For any other query, the whole result is computed once, cached, and updated thread by thread.

use std::collections::{BTreeSet, HashSet};

use super::{
    View,
    changes::events,
    filter::{Found, Judge, scope},
};
use crate::{
    By, EmailId, EmailQuery, FolderId, Listed, ModSeq, Order, Refusal, Start, ThreadId,
    outcome::Stop,
    read::{Shelf, shelf::make_room},
    rows::{cached, email::EmailRow, signed, unsigned},
};

/// The memory for all cached results. Each email takes 16 bytes.
const ROOM: usize = 48 << 20;
/// The maximum number of emails that are scanned for a page near the start of a folder.
const NEAR: usize = if cfg!(test) { 8 } else { 2000 };
/// If more threads than this have changed, the result is recomputed.
const FOLLOWED: usize = 200;
/// If more bodies than this match a full-text condition, scanning all emails is faster than looking
/// up each body.
const FEW: usize = 20_000;

const NEWEST: &[Order] = &[Order { by: By::Received, ascending: false }];

type Entry = (EmailId, ThreadId);

/// Query results, keyed by a hash of the query. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Lists(Shelf<[u8; 32], Option<List>>);

impl Default for Lists {
    fn default() -> Self {
        Self(Shelf::new(ROOM))
    }
}

struct List {
    state: ModSeq,
    entries: Vec<Entry>,
}

/// The state of one running query.
struct Lister<'a> {
    view: &'a View<'a>,
    query: &'a EmailQuery,
    sort: &'a [Order],
    found: &'a Found,
    judge: Judge<'a>,
    folders: BTreeSet<FolderId>,
    /// The filter only selects folders, so all emails in `folders` match.
    is_plain: bool,
}

impl Lists {
    pub(super) fn part(
        &self,
        view: &View<'_>,
        query: &EmailQuery,
        found: &Found,
    ) -> Result<Listed, Stop> {
        let mut folders = view.seen.clone();
        let is_plain = scope(&query.filter, &mut folders);
        let sort = if query.sort.is_empty() { NEWEST } else { &query.sort };
        let judge = Judge::new(view, found);
        let mut lister = Lister { view, query, sort, found, judge, folders, is_plain };
        if let Some(near) = lister.near()? {
            return Ok(near);
        }
        let of = (view.mailbox.id, &view.seen, &query.filter, sort, query.collapse, found);
        let key = *blake3::hash(&postcard::to_stdvec(&of)?).as_bytes();
        let place = self.0.get(key);
        let mut place = place.lock();
        let followed = place.take().map(|old| lister.follow(old)).transpose()?.flatten();
        let entries = followed.map_or_else(|| lister.all(), Ok)?;
        let part = cut(query, &entries);
        self.0.weigh(key, 200 + entries.capacity() * size_of::<Entry>());
        *place = Some(List { state: view.numbers().state, entries });
        Ok(part?)
    }
}

fn limit(query: &EmailQuery) -> usize {
    query.limit.min(EmailQuery::MAX) as usize
}

/// Returns the requested page of a complete result.
fn cut(query: &EmailQuery, entries: &[Entry]) -> Result<Listed, Refusal> {
    let length = entries.len() as u64;
    let position = match query.start {
        Start::Position(back @ ..0) => length.saturating_add_signed(back),
        Start::Position(position) => position.unsigned_abs(),
        Start::Anchor(anchor, offset) => {
            let at = entries.iter().position(|(id, _)| *id == anchor).ok_or(Refusal::NotFound)?;
            (at as u64).saturating_add_signed(offset)
        }
    };
    let behind = usize::try_from(position).ok().and_then(|at| entries.get(at..));
    let ids = behind.unwrap_or_default().iter().take(limit(query)).copied().collect();
    Ok(Listed { ids, position, total: query.total.then_some(length) })
}

impl Lister<'_> {
    /// If the query covers one folder and is sorted by received time, returns the folder and the
    /// ORDER BY clause that reads its index in that order.
    fn by_index(&self) -> Option<(FolderId, &'static str)> {
        let folder = self.folders.first().filter(|_| self.folders.len() == 1)?;
        let order = match self.sort {
            [Order { by: By::Received, ascending: true }] => "received, id",
            [Order { by: By::Received, ascending: false }] => "received DESC, id DESC",
            _ => return None,
        };
        Some((*folder, order))
    }

    /// Passes the entries of a folder's index to `each` until it returns false, and returns whether
    /// the end was reached.
    fn walk(
        view: &View<'_>,
        (folder, order): (FolderId, &str),
        mut each: impl FnMut(Entry) -> Result<bool, Stop>,
    ) -> Result<bool, Stop> {
        let sql = format!(
            "SELECT id, thread FROM emails INDEXED BY emails_by_time
             WHERE folder = ? AND flags & 8 = 0 ORDER BY {order}"
        );
        let mut statement = cached(view.db, &sql)?;
        let mut rows = statement.query([signed(folder.0)])?;
        while let Some(row) = rows.next()? {
            if !each((EmailId(unsigned(row.get(0)?)), ThreadId(unsigned(row.get(1)?))))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn email(&self, id: EmailId) -> Result<EmailRow, Stop> {
        Ok(EmailRow::by_id(self.view.db, self.view.mailbox.row, id)?.ok_or(Refusal::NotFound)?)
    }

    /// Returns the page if it is near the start of a single folder.
    fn near(&mut self) -> Result<Option<Listed>, Stop> {
        let (view, query) = (self.view, self.query);
        let Some(index) = self.by_index().filter(|_| self.is_plain || !query.total) else {
            return Ok(None);
        };
        let end = |at: i64| usize::try_from(at.max(0)).unwrap_or(NEAR).saturating_add(limit(query));
        let mut needed = match query.start {
            Start::Position(at) if at < 0 || end(at) > NEAR => return Ok(None),
            Start::Position(at) => end(at),
            Start::Anchor(..) => usize::MAX,
        };
        let (mut entries, mut threads, mut looked) = (Vec::new(), HashSet::new(), 0);
        let is_all = Self::walk(view, index, |(id, thread)| {
            let is_in = self.is_plain || {
                let email = self.email(id)?;
                self.judge.takes(&query.filter, &email)?
            };
            if is_in && (!query.collapse || threads.insert(thread)) {
                if let Start::Anchor(anchor, offset) = query.start
                    && anchor == id
                {
                    needed = end(offset.saturating_add(entries.len() as i64));
                }
                entries.push((id, thread));
            }
            looked += 1;
            Ok(entries.len() < needed && looked < NEAR)
        })?;
        if !is_all && entries.len() < needed {
            return Ok(None);
        }
        let counts = view.counts(index.0);
        let total = if query.collapse { counts.threads } else { counts.emails };
        Ok(Some(Listed { total: query.total.then_some(total.into()), ..cut(query, &entries)? }))
    }

    fn all(&mut self) -> Result<Vec<Entry>, Stop> {
        let mut entries = Vec::new();
        match self.by_index().filter(|_| self.is_plain) {
            Some(index) => drop(Self::walk(self.view, index, |entry| {
                entries.push(entry);
                Ok(true)
            })?),
            None => entries = self.sorted()?,
        }
        if self.query.collapse {
            let mut threads = HashSet::new();
            entries.retain(|(_, thread)| threads.insert(*thread));
        }
        entries.shrink_to_fit();
        Ok(entries)
    }

    fn sorted(&mut self) -> Result<Vec<Entry>, Stop> {
        let (db, mailbox, found) = (self.view.db, self.view.mailbox.row, self.found);
        let mut keyed = Vec::new();
        if let Some(bodies) = found.narrowest(&self.query.filter).filter(|all| all.len() <= FEW) {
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
    fn keyed(&mut self, email: &EmailRow) -> Result<Option<(Vec<u8>, Entry)>, Stop> {
        if !self.view.shows(email) || !self.judge.takes(&self.query.filter, email)? {
            return Ok(None);
        }
        Ok(Some((self.judge.key(self.sort, email)?, (email.id, email.thread))))
    }

    /// Updates a cached result to the current state, if that is cheaper than recomputing it. An
    /// email's membership and position depend only on its thread.
    fn follow(&mut self, List { state, mut entries }: List) -> Result<Option<Vec<Entry>>, Stop> {
        let view = self.view;
        if !view.remembers(state.into()) {
            return Ok(None);
        }
        let ignores_flags = self.is_plain && self.by_index().is_some();
        let mut threads = BTreeSet::new();
        events(view.db, view.mailbox.row, state.into(), |event| {
            if !ignores_flags || event.from != event.to {
                threads.insert(event.thread);
            }
            threads.len() <= FOLLOWED
        })?;
        if threads.len() > FOLLOWED {
            return Ok(None);
        }
        if !threads.is_empty() {
            entries.retain(|(_, thread)| !threads.contains(thread));
        }
        for thread in threads {
            let mut keyed = Vec::new();
            for email in view.members(thread)? {
                keyed.extend(self.keyed(&email)?);
            }
            keyed.sort_unstable();
            keyed.truncate(if self.query.collapse { 1 } else { keyed.len() });
            for (key, entry) in keyed {
                let at = self.place(&entries, &key)?;
                make_room(&mut entries, 1);
                entries.insert(at, entry);
            }
        }
        Ok(Some(entries))
    }

    /// Returns the position at which a key belongs. Keys are not cached, so the few that the binary
    /// search needs are recomputed.
    fn place(&mut self, entries: &[Entry], key: &[u8]) -> Result<usize, Stop> {
        let mut failed = None;
        let at = entries.partition_point(|(id, _)| {
            let other = self.email(*id).and_then(|email| self.judge.key(self.sort, &email));
            other.map_err(|stop| failed = Some(stop)).is_ok_and(|other| other.as_slice() < key)
        });
        failed.map_or(Ok(at), Err)
    }
}
