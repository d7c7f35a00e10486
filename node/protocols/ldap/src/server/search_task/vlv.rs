//! Virtual list views (draft-ietf-ldapext-ldapv3-vlv-09), with which a client scrolls through a
//! sorted list.

use std::{sync::Arc, time::Instant};

use ldap3_proto::proto::LdapResultCode as Code;

use super::{SearchFailure, SearchOutcome, SearchTask};
use crate::{
    controls::{VlvError, VlvRequest},
    session::SearchDone,
    sort::SortOrder,
    tree::StaticEntry,
    vlv_cache::VlvCacheKey,
};

impl SearchTask {
    /// Returns a window of a sorted list. The list is cached, because a scrolling client requests
    /// one window after another.
    pub(super) async fn vlv_search(
        &self,
        root: StaticEntry,
        view: &VlvRequest,
    ) -> Result<SearchOutcome, SearchFailure> {
        let vlv_failure = |error: VlvError| {
            let done = SearchDone::new(self.job.id, Code::VirtualListViewError, error.message());
            SearchOutcome {
                entries: Vec::new(),
                done: SearchDone { vlv: Some(Err(error)), ..done },
            }
        };
        let keys = &self.job.controls.sort;
        if keys.is_empty() {
            return Ok(vlv_failure(VlvError::SortControlMissing));
        }
        let language = self.language();
        let order = match SortOrder::new(keys, &language) {
            Ok(order) => Arc::new(order),
            Err(error) => {
                let mut outcome = vlv_failure(VlvError::InappropriateMatching);
                outcome.done.sorted = Some(Err(error));
                return Ok(outcome);
            }
        };
        let key = self.vlv_cache_key(language);
        let list = match self.context.vlv_cache.get(&key, Instant::now()) {
            (Some(list), _) => list,
            (None, generation) => {
                let found = self.search_blocking(root, Some(order.clone())).await?;
                if found.code == Code::SizeLimitExceeded {
                    return Ok(vlv_failure(VlvError::AdminLimit));
                }
                if found.code != Code::Success {
                    let SearchDone { code, message, .. } = self.done_with(found.code);
                    return Err((code, message));
                }
                let now = Instant::now();
                match self.context.vlv_cache.insert(key, found.entries, generation, now) {
                    Some(list) => list,
                    None => return Ok(vlv_failure(VlvError::AdminLimit)),
                }
            }
        };
        let Some(mut window) = order.vlv_window(&list, view, &self.tree) else {
            return Ok(vlv_failure(VlvError::OffsetRange));
        };
        let mut done = self.done_with(Code::Success);
        if window.to - window.from > self.limit {
            window.to = window.from + self.limit;
            done.code = Code::SizeLimitExceeded;
        }
        let entries = list.get(window.from..window.to).unwrap_or_default();
        let entries = entries.iter().filter_map(|entry| self.refresh_entry(entry)).collect();
        done.sorted = Some(Ok(()));
        done.vlv = Some(Ok((window.position, window.total)));
        Ok(SearchOutcome { entries, done })
    }

    fn vlv_cache_key(&self, language: String) -> VlvCacheKey {
        let request = &self.job.request;
        VlvCacheKey {
            base: request.base.clone(),
            scope: request.scope.clone(),
            filter: request.filter.clone(),
            sort: self.job.controls.sort.clone(),
            language,
            viewer: self.tree.viewer_if_relevant(&request.base, &request.scope),
            contacts: self.tree.contacts.as_ref().map(|own| own.state.clone()).unwrap_or_default(),
            domain: self.tree.domain,
        }
    }
}
