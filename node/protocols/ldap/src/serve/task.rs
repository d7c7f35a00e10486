//! Runs searches on the blocking thread pool and streams their results in chunks through a bounded
//! channel.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use ldap3_proto::proto::{
    LdapFilter, LdapMsg, LdapOp, LdapResultCode as Code, LdapSearchResultEntry,
    LdapSearchScope as Scope,
};
use posthouse_directory::{AccountId, key};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{Context, turns::Turn};
use crate::{
    budget::{Allowance, Spent},
    codec::encode,
    compile::{compile, items},
    controls::{NoView, Unsorted, View},
    dn::Dn,
    folders::is_old,
    held::{Full, Held},
    lists::ListKey,
    order::Order,
    personal::is_personal,
    search::{Found, Query, Refusal},
    selection::Selection,
    session::{Ended, Job, Rest},
    steps::Steps,
    tree::{Entry, Fixed, Node, Shown, Tree},
};

/// The number of encoded bytes that are buffered before they are sent.
const CHUNK: usize = 32 * 1024;
/// The maximum total number of results of a paged search or a virtual list view.
pub(super) const MAX_FOUND: usize = 500_000;
/// The maximum number of filter items of a search that runs inline, without a permit.
const SHORT: usize = 16;
/// The time limit of an inline search, which blocks other tasks on its thread.
const AT_ONCE: Duration = Duration::from_micros(200);
/// The maximum total size of the photos in one search response.
const MAX_PHOTOS: usize = 64 * 1024 * 1024;

/// The diagnostic message for a search that reaches its cost limit.
const TOO_MUCH: &str =
    "the search looks at too many values: use a narrower filter, fewer attributes or smaller pages";

/// A message from a search task to its connection.
pub(super) enum Output {
    Bytes(BytesMut),
    /// The last encoded entries, and the result of the search.
    End(BytesMut, Ended),
}

/// Runs a search and sends its entries, followed by its result.
pub(super) async fn run(
    job: Job,
    root: Fixed,
    context: Arc<Context>,
    cancel: CancellationToken,
    out: mpsc::Sender<Output>,
) {
    let id = job.id;
    let work = Work::new(job, context, cancel.clone());
    let ended = tokio::select! {
        () = cancel.cancelled() => return,
        ended = work.run(root, &out) => ended,
    };
    let (bytes, ended) =
        ended.unwrap_or_else(|(code, text)| (BytesMut::new(), Ended::with(id, code, text)));
    metrics::counter!("posthouse_ldap_searches_total").increment(1);
    let _ = out.send(Output::End(bytes, ended)).await;
}

/// Returns the failure for a paged search whose remaining results do not fit in the pool.
fn busy(full: Full) -> Failure {
    let text = match full {
        Full::Share => "too many paged searches of this user are open",
        Full::Shelf => "too many paged searches are open",
    };
    (Code::Busy, text.to_owned())
}

fn refused(Refusal(code, text): Refusal) -> Failure {
    (code, text.to_owned())
}

/// Charges one search to the bound user's rate limit.
pub(super) fn count_search(context: &Context, account: Option<AccountId>) -> Result<(), Failure> {
    let Some(account) = account else { return Ok(()) };
    let allowance = Allowance::of(&context.directory);
    let counted = context.budget.search(account, &allowance, Instant::now());
    counted.map_err(|spent| exhausted(context, account, spent))
}

fn exhausted(context: &Context, account: AccountId, spent: Spent) -> Failure {
    metrics::counter!("posthouse_ldap_exhausted_total").increment(1);
    if spent.first {
        let name = context.directory.entry(account).map(|entry| entry.view().mail().to_owned());
        let name = name.unwrap_or_default();
        tracing::warn!(target: "security", account = ?name, "address book: {}", spent.text);
    }
    (Code::AdminLimitExceeded, spent.text)
}

/// A search permit that charges the cost incurred when it is dropped, even if the search was
/// abandoned.
struct Paid {
    context: Arc<Context>,
    account: Option<AccountId>,
    steps: Steps,
    before: u64,
    _turn: Turn,
}

impl Paid {
    /// Charges cost to the user. Returns an error if the user's allowance is used up.
    fn charge(&self, steps: u64) -> Result<(), Failure> {
        let Some(account) = self.account else { return Ok(()) };
        let allowance = Allowance::of(&self.context.directory);
        let charged = self.context.budget.steps(account, steps, &allowance, Instant::now());
        charged.map_err(|spent| exhausted(&self.context, account, spent))
    }
}

impl Drop for Paid {
    fn drop(&mut self) {
        // If this uses up the allowance, the next search reports the error.
        let _ = self.charge(self.steps.taken().saturating_sub(self.before));
    }
}

struct Work {
    job: Job,
    context: Arc<Context>,
    cancel: CancellationToken,
    tree: Tree,
    deadline: Instant,
    /// The maximum number of entries to send.
    limit: usize,
}

type Failure = (Code, String);

/// The entries to send, and the result that follows them.
struct Outcome {
    entries: Vec<Entry>,
    ended: Ended,
}

impl Work {
    fn new(job: Job, context: Arc<Context>, cancel: CancellationToken) -> Self {
        let directory = &context.directory;
        let smaller = |ours: u64, theirs: i32| match u64::try_from(theirs) {
            Ok(theirs) if theirs > 0 => ours.min(theirs),
            _ => ours,
        };
        let seconds = smaller(directory.integer(key::LDAP_TIME_LIMIT), job.request.timelimit);
        let limit = smaller(directory.integer(key::LDAP_SIZE_LIMIT), job.request.sizelimit);
        let tree = Tree::new(directory).seen_by(job.account).within(context.steps);
        let deadline = Instant::now() + Duration::from_secs(seconds);
        Self { job, context, cancel, tree, deadline, limit: limit as usize }
    }

    async fn run(
        mut self,
        root: Fixed,
        out: &mpsc::Sender<Output>,
    ) -> Result<(BytesMut, Ended), Failure> {
        count_search(&self.context, self.job.account)?;
        if self.job.resume.is_none() {
            self.add_contacts().await?;
        }
        let mut outcome = match self.job.resume.take() {
            Some(rest) => self.next_page(&rest)?,
            None => match self.job.controls.view.clone() {
                Some(view) => self.view(root, &view).await?,
                None => self.whole(root).await?,
            },
        };
        self.ration(&mut outcome);
        let Outcome { entries, mut ended } = outcome;
        let (failure, bytes) = self.send(entries, out).await?;
        if let Some((code, text)) = failure {
            (ended.code, ended.message) = (code, text);
        }
        Ok((bytes, ended))
    }

    /// Loads the bound user's personal contacts if the search base includes them.
    async fn add_contacts(&mut self) -> Result<(), Failure> {
        let (Some(personal), Some(account)) = (&self.context.personal, self.job.account) else {
            return Ok(());
        };
        let Some(base) = Dn::parse(&self.job.request.base) else { return Ok(()) };
        // A virtual list view at the empty base is shared by all users, so it must not contain
        // personal contacts.
        let is_wide = base.0.is_empty()
            && self.job.controls.view.is_none()
            && matches!(self.job.request.scope, Scope::Subtree | Scope::Children);
        if !is_wide && !is_old(&base) {
            return Ok(());
        }
        self.tree.contacts = personal.of(account).await;
        let is_all =
            || matches!(self.tree.node(&base), Some(Node::Folder(folder)) if !folder.everybody);
        if self.tree.contacts.is_none() && is_all() {
            return Err((
                Code::Unavailable,
                "your contacts cannot be read now: try again".to_owned(),
            ));
        }
        Ok(())
    }

    fn done(&self, code: Code) -> Ended {
        let text = if code == Code::AdminLimitExceeded { TOO_MUCH } else { "" };
        Ended::with(self.job.id, code, text)
    }

    /// Waits for a search permit, then checks that the user is still within the rate limit.
    async fn turn(&self) -> Result<Paid, Failure> {
        let late = |_| (Code::TimeLimitExceeded, String::new());
        let turn = self.context.turns.take(self.job.account);
        let deadline = tokio::time::Instant::from_std(self.deadline);
        let turn = tokio::time::timeout_at(deadline, turn).await.map_err(late)?;
        let (context, steps) = (self.context.clone(), self.tree.steps.clone());
        let before = steps.taken();
        let paid = Paid { context, account: self.job.account, steps, before, _turn: turn };
        paid.charge(0)?;
        Ok(paid)
    }

    /// Runs a search without VLV and returns all its results, or the first page.
    async fn whole(&self, root: Fixed) -> Result<Outcome, Failure> {
        if let Some(found) = self.at_once(&root)? {
            return self.first_page(found, None);
        }
        let language = self.language();
        let keys = self.job.controls.sort.clone();
        let order = (!keys.is_empty()).then(|| Order::new(&keys, &language)).transpose();
        if let (Err(error), true) = (&order, self.job.controls.must_sort) {
            let text = "the results cannot be sorted like that";
            let ended = Ended::with(self.job.id, Code::UnavailableCriticalExtension, text);
            let sorted = Some(Err(error.clone()));
            return Ok(Outcome { entries: Vec::new(), ended: Ended { sorted, ..ended } });
        }
        let (order, sorted) = match order {
            Ok(None) => (None, None),
            Ok(Some(order)) => (Some(order), Some(Ok(()))),
            Err(error) => (None, Some(Err(error))),
        };
        let found = self.find(root, order).await?;
        self.first_page(found, sorted)
    }

    fn first_page(
        &self,
        found: Found,
        sorted: Option<Result<(), Unsorted>>,
    ) -> Result<Outcome, Failure> {
        let Found { mut entries, code } = found;
        let mut ended = Ended { sorted, ..self.done(code) };
        if let Some(page) = self.job.page() {
            let page = page.min(self.limit);
            if entries.len() > page {
                let rest = entries.split_off(page);
                let lists = &self.context.lists;
                let place = lists.make_room(rest.len(), self.job.account, Instant::now());
                let entries = Held::new(rest, place.map_err(busy)?);
                // The client's size limit applies to the whole search, so it is reported with the
                // last page.
                let of_last = ended.code == Code::SizeLimitExceeded;
                let last = if of_last { Code::SizeLimitExceeded } else { Code::Success };
                ended.code = if of_last { Code::Success } else { ended.code };
                ended.rest = Some(Rest { entries, from: 0, code: last });
            }
        }
        Ok(Outcome { entries, ended })
    }

    /// Returns the next page of an earlier search.
    fn next_page(&self, rest: &Rest) -> Result<Outcome, Failure> {
        let page = self.job.page().unwrap_or(self.limit).min(self.limit);
        let to = rest.from.saturating_add(page).min(rest.entries.len());
        let entries = rest.entries.get(rest.from..to).unwrap_or_default();
        let entries = entries.iter().filter_map(|entry| self.present(entry)).collect();
        let more = to < rest.entries.len();
        let mut ended = self.done(if more { Code::Success } else { rest.code.clone() });
        ended.rest = more.then(|| Rest { from: to, ..rest.clone() });
        Ok(Outcome { entries, ended })
    }

    /// Returns a window of a sorted list. The list is cached, because a scrolling client requests
    /// one window after another.
    async fn view(&self, root: Fixed, view: &View) -> Result<Outcome, Failure> {
        let refused = |error: NoView| {
            let ended = Ended::with(self.job.id, Code::VirtualListViewError, error.text());
            Outcome { entries: Vec::new(), ended: Ended { view: Some(Err(error)), ..ended } }
        };
        let keys = self.job.controls.sort.clone();
        if keys.is_empty() {
            return Ok(refused(NoView::SortControlMissing));
        }
        let language = self.language();
        let order = match Order::new(&keys, &language) {
            Ok(order) => Arc::new(order),
            Err(error) => {
                let mut outcome = refused(NoView::InappropriateMatching);
                outcome.ended.sorted = Some(Err(error));
                return Ok(outcome);
            }
        };
        let request = &self.job.request;
        let key = ListKey {
            base: request.base.clone(),
            scope: request.scope.clone(),
            filter: request.filter.clone(),
            sort: keys,
            language,
            viewer: self.tree.viewer_of(&request.base, &request.scope),
            contacts: self.tree.contacts.as_ref().map(|own| own.state.clone()).unwrap_or_default(),
            domain: self.tree.domain,
        };
        let list = match self.context.lists.find(&key, Instant::now()) {
            (Some(list), _) => list,
            (None, generation) => {
                let found = self.find(root, Some(order.clone())).await?;
                if found.code == Code::SizeLimitExceeded {
                    return Ok(refused(NoView::AdminLimit));
                }
                if found.code != Code::Success {
                    let Ended { code, message, .. } = self.done(found.code);
                    return Err((code, message));
                }
                let now = Instant::now();
                match self.context.lists.keep(key, found.entries, generation, now) {
                    Some(list) => list,
                    None => return Ok(refused(NoView::AdminLimit)),
                }
            }
        };
        let Some(mut part) = order.view(&list, view, &self.tree) else {
            return Ok(refused(NoView::OffsetRange));
        };
        let mut ended = self.done(Code::Success);
        if part.to - part.from > self.limit {
            part.to = part.from + self.limit;
            ended.code = Code::SizeLimitExceeded;
        }
        let entries = list.get(part.from..part.to).unwrap_or_default();
        let entries = entries.iter().filter_map(|entry| self.present(entry)).collect();
        ended.sorted = Some(Ok(()));
        ended.view = Some(Ok((part.position, part.total)));
        Ok(Outcome { entries, ended })
    }

    /// Truncates the results to the user's remaining entry allowance.
    fn ration(&self, outcome: &mut Outcome) {
        let Some(account) = self.job.account else { return };
        let allowance = Allowance::of(&self.context.directory);
        let wanted = outcome.entries.len();
        let counted = self.context.budget.entries(account, wanted, &allowance, Instant::now());
        if let (given, Some(spent)) = counted {
            outcome.entries.truncate(given);
            let (code, text) = exhausted(&self.context, account, spent);
            outcome.ended.rest = None;
            (outcome.ended.code, outcome.ended.message) = (code, text);
        }
    }

    /// Returns the sort language for requests that specify none.
    fn language(&self) -> String {
        self.context.directory.text(key::LDAP_SORT_LANGUAGE)
    }

    /// Returns the maximum number of results. It is higher for a paged search, which spans several
    /// responses, and for VLV, which counts all entries.
    fn findable(&self) -> usize {
        let in_parts = self.job.page().is_some() || self.job.controls.view.is_some();
        match usize::try_from(self.job.request.sizelimit) {
            _ if !in_parts => self.limit,
            Ok(theirs) if theirs > 0 && self.job.controls.view.is_none() => theirs.min(MAX_FOUND),
            _ => MAX_FOUND,
        }
    }

    /// Runs a search inline if that is faster than handing it to another thread. Returns `None` if
    /// the search is too expensive.
    fn at_once(&self, root: &Fixed) -> Result<Option<Found>, Failure> {
        if items(&self.job.request.filter) > SHORT || !self.job.controls.sort.is_empty() {
            return Ok(None);
        }
        let query = Query::new(&self.job.request, self.tree.clone(), root.clone());
        let query = query.map_err(refused)?;
        let end = Instant::now() + AT_ONCE;
        let run = || query.run(self.findable(), &|| Instant::now() >= end);
        Ok(query.is_quick().then(run).filter(|found| found.code != Code::TimeLimitExceeded))
    }

    async fn find<O>(&self, root: Fixed, order: Option<O>) -> Result<Found, Failure>
    where
        O: std::borrow::Borrow<Order> + Send + 'static,
    {
        let turn = self.turn().await?;
        let (request, tree, cancel) =
            (self.job.request.clone(), self.tree.clone(), self.cancel.clone());
        let (limit, deadline) = (self.findable(), self.deadline);
        let searched = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let late = || cancel.is_cancelled() || Instant::now() >= deadline;
            let query = Query::new(&request, tree.clone(), root)?;
            let mut found = query.run(limit, &late);
            if let Some(order) = order {
                let over = || late() || tree.steps.is_spent();
                let sorted = order.borrow().sort(found.entries, &tree, &over);
                found.entries = sorted.ok_or_else(|| match tree.steps.is_spent() {
                    true => Refusal(Code::AdminLimitExceeded, TOO_MUCH),
                    false => Refusal(Code::TimeLimitExceeded, ""),
                })?;
            }
            Ok(found)
        });
        match searched.await {
            Ok(Ok(found)) => Ok(found),
            Ok(Err(refusal)) => Err(refused(refusal)),
            Err(_) => Err((Code::Other, "the search failed".to_owned())),
        }
    }

    /// Encodes and sends the entries. Returns the failure that cut the output short, if any, and
    /// the last chunk, which is still unsent.
    async fn send(
        &self,
        entries: Vec<Entry>,
        out: &mpsc::Sender<Output>,
    ) -> Result<(Option<Failure>, BytesMut), Failure> {
        let matched = self.job.controls.matched.as_deref();
        let selection = Arc::new(Selection::new(&self.job.request, matched, &self.tree));
        let mut bytes = BytesMut::new();
        let mut photos = 0;
        for entry in entries {
            if Instant::now() >= self.deadline {
                return Ok((Some((Code::TimeLimitExceeded, String::new())), bytes));
            }
            if self.tree.steps.is_spent() {
                return Ok((Some((Code::AdminLimitExceeded, TOO_MUCH.to_owned())), bytes));
            }
            let photo = match &entry {
                Entry::Person(person) if selection.photos() > 0 => {
                    let read = self.context.directory.photo(person.id()).await;
                    read.map_err(|_| (Code::Unavailable, "a photo cannot be read".to_owned()))?
                }
                Entry::Person(_) | Entry::Fixed(_) => None,
            };
            photos += photo.as_ref().map_or(0, Vec::len) * selection.photos();
            if photos > MAX_PHOTOS {
                let text = "too many photos for one search".to_owned();
                return Ok((Some((Code::AdminLimitExceeded, text)), bytes));
            }
            let entry = match self.render(&selection, entry, photo).await {
                Ok(entry) => entry,
                Err(failure) => return Ok((Some(failure), bytes)),
            };
            encode(LdapMsg::new(self.job.id, LdapOp::SearchResultEntry(entry)), &mut bytes);
            if bytes.len() >= CHUNK {
                let _ = out.send(Output::Bytes(bytes.split())).await;
            }
        }
        Ok((None, bytes))
    }

    /// Builds the SearchResultEntry. A large group is rendered on the blocking pool, because that
    /// is slow.
    async fn render(
        &self,
        selection: &Arc<Selection>,
        entry: Entry,
        photo: Option<Vec<u8>>,
    ) -> Result<LdapSearchResultEntry, Failure> {
        let shown = entry.shown();
        if !shown.is_large() {
            return Ok(selection.render(&shown, photo, &self.tree));
        }
        drop(shown);
        let turn = self.turn().await?;
        let (selection, tree) = (selection.clone(), self.tree.clone());
        let rendered = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            selection.render(&entry.shown(), photo, &tree)
        });
        rendered.await.map_err(|_| (Code::Other, "the search failed".to_owned()))
    }

    /// Returns the current version of an entry, or `None` if it has been hidden or removed since
    /// the search.
    fn present(&self, entry: &Entry) -> Option<Entry> {
        let Entry::Person(person) = entry else { return Some(entry.clone()) };
        if is_personal(person.id()) {
            return Some(entry.clone());
        }
        let now = self.context.directory.entry(person.id())?;
        self.tree.shows(&now.view()).then_some(Entry::Person(now))
    }
}

/// Performs the Compare operation (RFC 4511 §4.10).
pub(super) fn compare(
    tree: &Tree,
    request: &ldap3_proto::proto::LdapCompareRequest,
) -> (Code, &'static str) {
    let Some(node) = Dn::parse(&request.dn).and_then(|name| tree.node(&name)) else {
        return (Code::NoSuchObject, "there is no such entry");
    };
    let Node::Leaf(entry) = node else {
        return (Code::UnwillingToPerform, "only people and groups are compared");
    };
    let Ok(value) = String::from_utf8(request.val.clone()) else {
        return (Code::InvalidAttributeSyntax, "the value is not text");
    };
    let filter = LdapFilter::Equality(request.atype.clone(), value);
    match compile(&filter, tree).and_then(|f| f.matches(&Shown::Person(entry.view()), tree)) {
        Some(true) => (Code::CompareTrue, ""),
        Some(false) => (Code::CompareFalse, ""),
        None => (Code::NoSuchAttribute, "there is no such attribute"),
    }
}
