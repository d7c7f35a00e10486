//! Runs searches on the blocking thread pool and streams their results in chunks through a bounded
//! channel.

mod paged_results;
mod vlv;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use ldap3_proto::proto::{
    LdapMsg, LdapOp, LdapResultCode as Code, LdapSearchResultEntry, LdapSearchScope as Scope,
};
use posthouse_directory::{AccountId, key};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{LdapContext, search_limiter::SearchPermit};
use crate::{
    codec::encode,
    compile::count_items,
    contacts::{BookSelection, is_personal_contact},
    cost::CostCounter,
    dn::Dn,
    entry::TreeEntry,
    rate_limit::{RateLimitError, RateLimits},
    search::{SearchError, SearchQuery, SearchResult},
    selection::{AttributeSelection, LargeValues},
    session::{SearchDone, SearchJob},
    sort::SortOrder,
    tree::{DirectoryTree, StaticEntry, TreeNode},
    virtual_containers::is_legacy_base,
};

/// The number of encoded bytes that are buffered before they are sent.
const CHUNK_BYTES: usize = 32 * 1024;
/// The maximum total number of results of a paged search or a virtual list view.
pub(super) const MAX_RESULTS: usize = 500_000;
/// The maximum number of filter items of a search that runs inline, without a permit.
const MAX_INLINE_FILTER_ITEMS: usize = 16;
/// The time limit of an inline search, after which it starts again with a permit.
const INLINE_TIME_LIMIT: Duration = Duration::from_millis(1);
/// The maximum total size of the photos in one search response.
const MAX_PHOTO_BYTES: usize = 64 * 1024 * 1024;

/// The diagnostic message for a search that reaches its cost limit.
const COST_LIMIT_MESSAGE: &str =
    "the search examines too many values: use a narrower filter, fewer attributes or smaller pages";

/// A message from a search task to its connection.
pub(super) enum SearchOutput {
    Bytes(BytesMut),
    /// The last encoded entries, and the result of the search.
    Done(BytesMut, SearchDone),
}

/// Runs a search and sends its entries, followed by its result.
pub(super) async fn run(
    job: SearchJob,
    root: StaticEntry,
    context: Arc<LdapContext>,
    cancel: CancellationToken,
    out: mpsc::Sender<SearchOutput>,
) {
    let id = job.id;
    let task = SearchTask::new(job, context, cancel.clone());
    let done = tokio::select! {
        () = cancel.cancelled() => return,
        done = task.run(root, &out) => done,
    };
    let (bytes, done) =
        done.unwrap_or_else(|(code, text)| (BytesMut::new(), SearchDone::new(id, code, text)));
    metrics::counter!("posthouse_ldap_searches_total").increment(1);
    let _ = out.send(SearchOutput::Done(bytes, done)).await;
}

fn to_failure(SearchError(code, text): SearchError) -> SearchFailure {
    (code, text.to_owned())
}

/// Charges one search to the bound user's rate limit.
pub(super) fn charge_search(
    context: &LdapContext,
    account: Option<AccountId>,
) -> Result<(), SearchFailure> {
    let Some(account) = account else { return Ok(()) };
    let limits = RateLimits::from_settings(&context.directory);
    let counted = context.rate_limiter.charge_search(account, &limits, Instant::now());
    counted.map_err(|error| rate_limit_failure(context, account, error))
}

fn rate_limit_failure(
    context: &LdapContext,
    account: AccountId,
    error: RateLimitError,
) -> SearchFailure {
    metrics::counter!("posthouse_ldap_exhausted_total").increment(1);
    if error.first_in_window {
        let name =
            context.directory.entry(account).map(|entry| entry.view().primary_address().to_owned());
        let name = name.unwrap_or_default();
        tracing::warn!(target: "security", account = ?name, "LDAP: {}", error.message);
    }
    (Code::AdminLimitExceeded, error.message)
}

/// A search permit that, when dropped, charges the cost of the search to the user's rate limit,
/// even if the search was abandoned.
struct MeteredPermit {
    context: Arc<LdapContext>,
    account: Option<AccountId>,
    cost: CostCounter,
    initial_cost: u64,
    _permit: SearchPermit,
}

impl MeteredPermit {
    /// Charges cost to the user. Returns an error if the user's allowance is used up.
    fn charge(&self, cost: u64) -> Result<(), SearchFailure> {
        let Some(account) = self.account else { return Ok(()) };
        let limits = RateLimits::from_settings(&self.context.directory);
        let charged = self.context.rate_limiter.charge_cost(account, cost, &limits, Instant::now());
        charged.map_err(|error| rate_limit_failure(&self.context, account, error))
    }
}

impl Drop for MeteredPermit {
    fn drop(&mut self) {
        // If this uses up the allowance, the next search reports the error.
        let _ = self.charge(self.cost.used().saturating_sub(self.initial_cost));
    }
}

struct SearchTask {
    job: SearchJob,
    context: Arc<LdapContext>,
    cancel: CancellationToken,
    tree: DirectoryTree,
    deadline: Instant,
    /// The maximum number of entries to send.
    limit: usize,
}

type SearchFailure = (Code, String);

/// The entries to send, and the result that follows them.
struct SearchOutcome {
    entries: Vec<TreeEntry>,
    done: SearchDone,
}

impl SearchTask {
    fn new(job: SearchJob, context: Arc<LdapContext>, cancel: CancellationToken) -> Self {
        let directory = &context.directory;
        let smaller = |configured: u64, requested: i32| match u64::try_from(requested) {
            Ok(requested) if requested > 0 => configured.min(requested),
            _ => configured,
        };
        let seconds = smaller(directory.integer(key::LDAP_TIME_LIMIT), job.request.timelimit);
        let limit = smaller(directory.integer(key::LDAP_SIZE_LIMIT), job.request.sizelimit);
        let tree =
            DirectoryTree::new(directory).with_viewer(job.account).with_max_cost(context.max_cost);
        let deadline = Instant::now() + Duration::from_secs(seconds);
        Self { job, context, cancel, tree, deadline, limit: limit as usize }
    }

    async fn run(
        mut self,
        root: StaticEntry,
        out: &mpsc::Sender<SearchOutput>,
    ) -> Result<(BytesMut, SearchDone), SearchFailure> {
        charge_search(&self.context, self.job.account)?;
        if self.job.resume.is_none() {
            self.add_contacts().await?;
        }
        let mut outcome = match self.job.resume.take() {
            Some(remaining) => self.next_page(&remaining)?,
            None => match self.job.controls.vlv.clone() {
                Some(view) => self.vlv_search(root, &view).await?,
                None => self.plain_search(root).await?,
            },
        };
        self.apply_entry_limit(&mut outcome);
        let SearchOutcome { entries, mut done } = outcome;
        let (failure, bytes) = self.send_entries(entries, out).await?;
        if let Some((code, text)) = failure {
            (done.code, done.message) = (code, text);
        }
        Ok((bytes, done))
    }

    /// Loads the contacts of the address books that the search base includes.
    async fn add_contacts(&mut self) -> Result<(), SearchFailure> {
        let (Some(contacts), Some(account)) = (&self.context.contacts, self.job.account) else {
            return Ok(());
        };
        let Some(base) = Dn::parse(&self.job.request.base) else { return Ok(()) };
        // A virtual list view at the empty base is shared by all users, so it must not contain
        // personal contacts.
        let is_root_subtree = base.0.is_empty()
            && self.job.controls.vlv.is_none()
            && matches!(self.job.request.scope, Scope::Subtree | Scope::Children);
        if !is_root_subtree && !is_legacy_base(&base) {
            return Ok(());
        }
        let (books, shows_directory) = match self.tree.resolve(&base) {
            Some(TreeNode::Virtual(folder)) => (folder.books, folder.shows_directory),
            _ => (Some(BookSelection::All), true),
        };
        let Some(books) = books else { return Ok(()) };
        self.tree.contacts = contacts.select(&self.context.directory, account, books).await;
        if self.tree.contacts.is_none() && !shows_directory {
            return Err((
                Code::Unavailable,
                "your contacts are temporarily unavailable: try again later".to_owned(),
            ));
        }
        Ok(())
    }

    fn done_with(&self, code: Code) -> SearchDone {
        let text = if code == Code::AdminLimitExceeded { COST_LIMIT_MESSAGE } else { "" };
        SearchDone::new(self.job.id, code, text)
    }

    /// Waits for a search permit, then checks that the user is still within the rate limit.
    async fn acquire_permit(&self) -> Result<MeteredPermit, SearchFailure> {
        let timed_out = |_| (Code::TimeLimitExceeded, String::new());
        let permit = self.context.search_limiter.acquire(self.job.account);
        let deadline = tokio::time::Instant::from_std(self.deadline);
        let permit = tokio::time::timeout_at(deadline, permit).await.map_err(timed_out)?;
        let (context, cost) = (self.context.clone(), self.tree.cost.clone());
        let initial_cost = cost.used();
        let metered = MeteredPermit {
            context,
            account: self.job.account,
            cost,
            initial_cost,
            _permit: permit,
        };
        metered.charge(0)?;
        Ok(metered)
    }

    /// Runs a search without VLV and returns all its results, or the first page.
    async fn plain_search(&self, root: StaticEntry) -> Result<SearchOutcome, SearchFailure> {
        if let Some(found) = self.try_inline(&root)? {
            return self.first_page(found, None);
        }
        let language = self.language();
        let keys = self.job.controls.sort.clone();
        let order = (!keys.is_empty()).then(|| SortOrder::new(&keys, &language)).transpose();
        if let (Err(error), true) = (&order, self.job.controls.sort_is_critical) {
            let text = "unsupported sort order";
            let done = SearchDone::new(self.job.id, Code::UnavailableCriticalExtension, text);
            let sorted = Some(Err(error.clone()));
            return Ok(SearchOutcome { entries: Vec::new(), done: SearchDone { sorted, ..done } });
        }
        let (order, sorted) = match order {
            Ok(None) => (None, None),
            Ok(Some(order)) => (Some(order), Some(Ok(()))),
            Err(error) => (None, Some(Err(error))),
        };
        let found = self.search_blocking(root, order).await?;
        self.first_page(found, sorted)
    }

    /// Truncates the results to the user's remaining entry allowance.
    fn apply_entry_limit(&self, outcome: &mut SearchOutcome) {
        let Some(account) = self.job.account else { return };
        let limits = RateLimits::from_settings(&self.context.directory);
        let requested = outcome.entries.len();
        let counted =
            self.context.rate_limiter.charge_entries(account, requested, &limits, Instant::now());
        if let (granted, Some(error)) = counted {
            outcome.entries.truncate(granted);
            let (code, text) = rate_limit_failure(&self.context, account, error);
            outcome.done.remaining = None;
            (outcome.done.code, outcome.done.message) = (code, text);
        }
    }

    /// Returns the sort language for requests that specify none.
    fn language(&self) -> String {
        self.context.directory.text(key::LDAP_SORT_LANGUAGE)
    }

    /// Returns the maximum number of results. It is higher for a paged search, which spans several
    /// responses, and for VLV, which counts all entries.
    fn result_limit(&self) -> usize {
        let is_incremental = self.job.page_size().is_some() || self.job.controls.vlv.is_some();
        match usize::try_from(self.job.request.sizelimit) {
            _ if !is_incremental => self.limit,
            Ok(requested) if requested > 0 && self.job.controls.vlv.is_none() => {
                requested.min(MAX_RESULTS)
            }
            _ => MAX_RESULTS,
        }
    }

    /// Runs a search inline if that is faster than handing it to another thread. Returns `None` if
    /// the search is too expensive.
    fn try_inline(&self, root: &StaticEntry) -> Result<Option<SearchResult>, SearchFailure> {
        if count_items(&self.job.request.filter) > MAX_INLINE_FILTER_ITEMS
            || !self.job.controls.sort.is_empty()
        {
            return Ok(None);
        }
        let query = SearchQuery::new(&self.job.request, self.tree.clone(), root.clone());
        let query = query.map_err(to_failure)?;
        let end = Instant::now() + INLINE_TIME_LIMIT;
        let run = || query.run(self.result_limit(), &|| Instant::now() >= end);
        Ok(query.can_run_inline().then(run).filter(|found| found.code != Code::TimeLimitExceeded))
    }

    async fn search_blocking<O>(
        &self,
        root: StaticEntry,
        order: Option<O>,
    ) -> Result<SearchResult, SearchFailure>
    where
        O: std::borrow::Borrow<SortOrder> + Send + 'static,
    {
        let permit = self.acquire_permit().await?;
        let (request, tree, cancel) =
            (self.job.request.clone(), self.tree.clone(), self.cancel.clone());
        let (limit, deadline) = (self.result_limit(), self.deadline);
        let searched = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let should_stop = || cancel.is_cancelled() || Instant::now() >= deadline;
            let query = SearchQuery::new(&request, tree.clone(), root)?;
            let mut found = query.run(limit, &should_stop);
            if let Some(order) = order {
                let over = || should_stop() || tree.cost.is_exhausted();
                let sorted = order.borrow().sort(found.entries, &tree, &over);
                found.entries = sorted.ok_or_else(|| match tree.cost.is_exhausted() {
                    true => SearchError(Code::AdminLimitExceeded, COST_LIMIT_MESSAGE),
                    false => SearchError(Code::TimeLimitExceeded, ""),
                })?;
            }
            Ok(found)
        });
        match searched.await {
            Ok(Ok(found)) => Ok(found),
            Ok(Err(error)) => Err(to_failure(error)),
            Err(_) => Err((Code::Other, "the search failed".to_owned())),
        }
    }

    /// Encodes and sends the entries. Returns the failure that cut the output short, if any, and
    /// the last chunk, which is still unsent.
    async fn send_entries(
        &self,
        entries: Vec<TreeEntry>,
        out: &mpsc::Sender<SearchOutput>,
    ) -> Result<(Option<SearchFailure>, BytesMut), SearchFailure> {
        let matched = self.job.controls.matched_values.as_deref();
        let selection = Arc::new(AttributeSelection::new(&self.job.request, matched, &self.tree));
        let mut bytes = BytesMut::new();
        let mut photos = 0;
        for entry in entries {
            if Instant::now() >= self.deadline {
                return Ok((Some((Code::TimeLimitExceeded, String::new())), bytes));
            }
            if self.tree.cost.is_exhausted() {
                return Ok((
                    Some((Code::AdminLimitExceeded, COST_LIMIT_MESSAGE.to_owned())),
                    bytes,
                ));
            }
            let large = self.read_large_values(&entry, &selection).await?;
            photos += large.photo.as_ref().map_or(0, Vec::len) * selection.photo_count();
            photos += large.certificates.iter().map(Vec::len).sum::<usize>();
            if photos > MAX_PHOTO_BYTES {
                let text = "too many photos or certificates for one search".to_owned();
                return Ok((Some((Code::AdminLimitExceeded, text)), bytes));
            }
            let entry = match self.render(&selection, entry, large).await {
                Ok(entry) => entry,
                Err(failure) => return Ok((Some(failure), bytes)),
            };
            encode(LdapMsg::new(self.job.id, LdapOp::SearchResultEntry(entry)), &mut bytes);
            if bytes.len() >= CHUNK_BYTES {
                let _ = out.send(SearchOutput::Bytes(bytes.split())).await;
            }
        }
        Ok((None, bytes))
    }

    async fn read_large_values(
        &self,
        entry: &TreeEntry,
        selection: &AttributeSelection,
    ) -> Result<LargeValues, SearchFailure> {
        let mut large = LargeValues::default();
        let TreeEntry::Account(person) = entry else { return Ok(large) };
        let unreadable = |what| (Code::Unavailable, format!("cannot read a {what}"));
        let directory = &self.context.directory;
        if selection.photo_count() > 0 {
            large.photo = directory.photo(person.id()).await.map_err(|_| unreadable("photo"))?;
        }
        if selection.wants_certificates() {
            let read = directory.certificates(person.id()).await;
            large.certificates = read.map_err(|_| unreadable("certificate"))?;
        }
        Ok(large)
    }

    /// Builds the SearchResultEntry. A large group is rendered on the blocking pool, because that
    /// is slow.
    async fn render(
        &self,
        selection: &Arc<AttributeSelection>,
        entry: TreeEntry,
        large: LargeValues,
    ) -> Result<LdapSearchResultEntry, SearchFailure> {
        let view = entry.view();
        if !view.is_large() {
            return Ok(selection.render(&view, large, &self.tree));
        }
        drop(view);
        let permit = self.acquire_permit().await?;
        let (selection, tree) = (selection.clone(), self.tree.clone());
        let rendered = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            selection.render(&entry.view(), large, &tree)
        });
        rendered.await.map_err(|_| (Code::Other, "the search failed".to_owned()))
    }

    /// Returns the current version of an entry, or `None` if it has been hidden or removed since
    /// the search.
    fn refresh_entry(&self, entry: &TreeEntry) -> Option<TreeEntry> {
        let TreeEntry::Account(person) = entry else { return Some(entry.clone()) };
        if is_personal_contact(person.id()) {
            return Some(entry.clone());
        }
        let now = self.context.directory.entry(person.id())?;
        self.tree.is_visible(&now.view()).then_some(TreeEntry::Account(now))
    }
}
