//! Splits the results of a search into pages (RFC 2696).

use std::time::Instant;

use ldap3_proto::proto::LdapResultCode as Code;

use super::{SearchFailure, SearchOutcome, SearchTask};
use crate::{
    controls::SortError,
    result_pool::{PoolError, PooledList},
    search::SearchResult,
    session::{RemainingResults, SearchDone},
};

/// Returns the failure for a paged search whose remaining results do not fit in the pool.
fn pool_failure(error: PoolError) -> SearchFailure {
    let text = match error {
        PoolError::UserLimit => "too many paged searches are open for this user",
        PoolError::PoolExhausted => "too many paged searches are open",
    };
    (Code::Busy, text.to_owned())
}

impl SearchTask {
    pub(super) fn first_page(
        &self,
        found: SearchResult,
        sorted: Option<Result<(), SortError>>,
    ) -> Result<SearchOutcome, SearchFailure> {
        let SearchResult { mut entries, code } = found;
        let mut done = SearchDone { sorted, ..self.done_with(code) };
        if let Some(page) = self.job.page_size() {
            let page = page.min(self.limit);
            if entries.len() > page {
                let remaining = entries.split_off(page);
                let vlv_cache = &self.context.vlv_cache;
                let reservation =
                    vlv_cache.reserve_evicting(remaining.len(), self.job.account, Instant::now());
                let entries = PooledList::new(remaining, reservation.map_err(pool_failure)?);
                // The client's size limit applies to the whole search, so it is reported with the
                // last page.
                let size_limit_hit = done.code == Code::SizeLimitExceeded;
                let last = if size_limit_hit { Code::SizeLimitExceeded } else { Code::Success };
                done.code = if size_limit_hit { Code::Success } else { done.code };
                done.remaining = Some(RemainingResults { entries, from: 0, code: last });
            }
        }
        Ok(SearchOutcome { entries, done })
    }

    /// Returns the next page of an earlier search.
    pub(super) fn next_page(
        &self,
        remaining: &RemainingResults,
    ) -> Result<SearchOutcome, SearchFailure> {
        let page = self.job.page_size().unwrap_or(self.limit).min(self.limit);
        let to = remaining.from.saturating_add(page).min(remaining.entries.len());
        let entries = remaining.entries.get(remaining.from..to).unwrap_or_default();
        let entries = entries.iter().filter_map(|entry| self.refresh_entry(entry)).collect();
        let more = to < remaining.entries.len();
        let mut done = self.done_with(if more { Code::Success } else { remaining.code.clone() });
        done.remaining = more.then(|| RemainingResults { from: to, ..remaining.clone() });
        Ok(SearchOutcome { entries, done })
    }
}
