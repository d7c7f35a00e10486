//! The `sync-collection` report (RFC 6578), which returns the changes since a sync token.

use std::sync::Arc;

use posthouse_calendar::are_cheap;
use posthouse_store::{Object, ObjectChangePage, ObjectSelector};

use crate::{
    codec::{FailedCondition, Multistatus, name::dav},
    server::{
        DavContext,
        error::DavError,
        response_builder::{ResponseBuilder, wants_data},
        view::{CollectionView, DavCollection},
    },
};

/// The amount of object data after which a sync response is truncated. The client then requests the
/// rest.
const MAX_SYNC_BYTES: usize = 16 << 20;

impl DavContext {
    pub(super) async fn sync_collection(
        self: &Arc<Self>,
        view: &CollectionView,
        mut builder: ResponseBuilder,
        token: Option<&str>,
        limit: Option<u32>,
    ) -> Result<Multistatus, DavError> {
        let invalid = || DavError::from(FailedCondition::Named(dav::VALID_SYNC_TOKEN));
        let mut since = match token {
            None => 0,
            Some(token) => {
                let modseq = token.strip_prefix(&view.sync_token_prefix()).ok_or_else(invalid)?;
                modseq.parse::<u64>().ok().filter(|modseq| *modseq > 0).ok_or_else(invalid)?
            }
        };
        let with_data = wants_data(&builder.requested);
        let (max_results, mut sent) = (limit.map_or(usize::MAX, |limit| limit.max(1) as usize), 0);
        // A poll without changes, which is the common case, needs no further store request.
        let mut has_more = token.is_none() || since != view.folder.modseq;
        while has_more {
            if sent >= max_results || builder.response.len() > MAX_SYNC_BYTES {
                let cut = FailedCondition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
                builder.response.add_status(&view.href(), 507, Some(&cut));
                break;
            }
            let limit = u32::try_from(max_results - sent).unwrap_or(u32::MAX);
            let store = self.stores.mailbox(view.mailbox());
            let ObjectChangePage { mut changed, mut removed, modseq, more } =
                store.object_changes(view.folder.id, since, limit).await?;
            let cut = with_data.then(|| truncation_modseq(&changed, view.folder.horizon)).flatten();
            (since, has_more) = (cut.unwrap_or(modseq), more || cut.is_some());
            changed.retain(|object| object.row.modseq <= since);
            self.mark_private_cards(view, &mut changed).await?;
            let (shown, hidden): (Vec<_>, Vec<_>) =
                changed.into_iter().partition(|one| view.is_visible(one));
            removed.extend(hidden.into_iter().filter(|_| token.is_some()).map(|one| one.row.name));
            sent += shown.len() + removed.len();
            if with_data {
                for batch in shown.chunks(ObjectSelector::MAX_KEYS) {
                    let names = batch.iter().map(|object| object.row.name.clone()).collect();
                    let which = (ObjectSelector::Names(names), true);
                    builder = self
                        .fold_objects(view, which, builder, ResponseBuilder::add_fetched_object)
                        .await?;
                }
            } else {
                let is_cheap = are_cheap(&shown);
                let all = move |context: &Self| {
                    shown
                        .iter()
                        .try_for_each(|object| builder.add_object(context, object, None))?;
                    Ok(builder)
                };
                builder = self.compute(is_cheap, all).await?;
            }
            for name in &removed {
                builder.response.add_status(&view.object_href(name), 404, None);
            }
            // After a truncation, setting `sent` to the limit ends the response. Reading another
            // page would report the removals after the truncation point twice.
            sent = if cut.is_some() { max_results } else { sent };
        }
        builder.response.add_sync_token(&format!("{}{since}", view.sync_token_prefix()));
        Ok(builder.response)
    }
}

/// Returns the modseq at which a list of changes exceeds [`MAX_SYNC_BYTES`], or `None` if no
/// truncation is needed. The result is never below `horizon`, the modseq up to which records of
/// deletions have been pruned, because the client could not resume from an earlier one.
fn truncation_modseq(changed: &[Object], horizon: u64) -> Option<u64> {
    let mut bytes = 0;
    let full = changed.iter().find(|object| {
        bytes += object.size as usize;
        bytes > MAX_SYNC_BYTES && object.row.modseq >= horizon
    });
    full.map(|object| object.row.modseq).filter(|at| changed.iter().any(|one| one.row.modseq > *at))
}
