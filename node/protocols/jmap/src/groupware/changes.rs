//! State strings for groupware records, and the `/changes` method.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use posthouse_calendar::{CalendarError, CollectionView};
use posthouse_store::{ModSeq, ObjectRow, ObjectSelector, Request};

use super::{
    folders,
    kind::{RecordId, RecordKind, gal_card_id},
    lookup::{digest, list_objects, views_of_kind},
};
use crate::{
    codec::{ChangesRequest, MethodError, Object},
    server::{JmapAccount, JmapContext, MethodCall, MethodResult, TypeStatesResult, Viewer},
};

/// The components of a state string. A single modseq is enough, because all folders of a mailbox
/// share one modseq counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RecordState {
    pub(super) modseq: ModSeq,
    /// The number of objects of all kinds in the folders. The reported changes must be consistent
    /// with this count.
    count: u64,
    /// A digest of the visible folders and the viewer's rights to them.
    access_digest: String,
    /// The state of the global address list, or an empty string.
    gal_state: String,
}

impl RecordState {
    pub(super) fn new(views: &[CollectionView], gal_state: &str) -> Self {
        let counted = views.iter().filter(|view| view.masking_key.is_none());
        Self {
            modseq: views.iter().map(|view| view.folder.modseq).max().unwrap_or(0),
            count: counted.map(|view| u64::from(view.folder.exists)).sum(),
            access_digest: digest(
                &views.iter().map(CollectionView::state_prefix).collect::<String>(),
            ),
            gal_state: gal_state.to_owned(),
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, '-');
        let (modseq, count) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some(Self {
            modseq,
            count,
            access_digest: parts.next()?.to_owned(),
            gal_state: parts.next()?.to_owned(),
        })
    }
}

impl std::fmt::Display for RecordState {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}-{}-{}-{}", self.modseq, self.count, self.access_digest, self.gal_state)
    }
}

impl MethodCall {
    pub(super) async fn record_state(
        &self,
        views: &[CollectionView],
        kind: RecordKind,
    ) -> Result<RecordState, CalendarError> {
        Ok(match self.has_gal(kind) {
            true => RecordState::new(
                views,
                &self
                    .context
                    .calendar_service
                    .address_list(&self.viewer.identity.account)
                    .await?
                    .token,
            ),
            false => RecordState::new(views, ""),
        })
    }
}

pub(super) async fn states(
    context: &Arc<JmapContext>,
    viewer: &Viewer,
    account: &JmapAccount,
    wants: &(dyn Fn(&str) -> bool + Sync),
) -> TypeStatesResult {
    if !RecordKind::ALL.iter().any(|kind| wants(kind.type_names().0) || wants(kind.type_names().1))
    {
        return Ok(Vec::new());
    }
    let all = context.folder_views(viewer, account).await?;
    // The cached state of the global address list is used, so that push notifications for mail do
    // not wait while up to 100,000 of its cards are regenerated.
    let gal_state = context.calendar_service.cached_address_list_token(&viewer.identity.account);
    let mut states = Vec::new();
    for kind in RecordKind::ALL {
        let (views, (folder, record)) = (views_of_kind(&all, kind), kind.type_names());
        let gal_state = if kind == RecordKind::Card && account.is_own() { &*gal_state } else { "" };
        let folders =
            folders::state_of(&folders::folder_records(context, account, &views, kind).await?);
        states
            .extend([(folder, folders), (record, RecordState::new(&views, gal_state).to_string())]);
    }
    Ok(states)
}

pub(super) async fn changes(
    call: &mut MethodCall,
    arguments: Object,
    kind: RecordKind,
) -> MethodResult {
    let (request, views) = (ChangesRequest::parse(&arguments)?, call.folder_views(kind).await?);
    let now = call.record_state(&views, kind).await?;
    let since = RecordState::parse(&request.since_state);
    let since = since
        .filter(|since| since.access_digest == now.access_digest && since.modseq <= now.modseq);
    let since = since.ok_or_else(ChangesRequest::cannot_calculate)?;
    let (mut present, mut removed) = (BTreeMap::new(), BTreeMap::<ModSeq, ObjectRow>::new());
    for view in views.iter().filter(|view| view.folder.modseq > since.modseq) {
        // Changes cannot be calculated for a viewer with only free/busy access, because it is not
        // known which objects counted as busy time in the old state.
        if view.masking_key.is_some() {
            return Err(ChangesRequest::cannot_calculate());
        }
        present.extend(
            changed_rows(call, view, since.modseq, request.max_ids())
                .await?
                .into_iter()
                .map(|row| (row.id, row)),
        );
        for one in list_objects(
            &call.context.calendar_service,
            view,
            ObjectSelector::DeletedSince(since.modseq),
        )
        .await?
        {
            // An object leaves a tombstone each time it is moved or deleted. Only its latest
            // tombstone is kept.
            if removed.get(&one.row.created).is_none_or(|known| known.modseq < one.row.modseq) {
                removed.insert(one.row.created, one.row);
            }
        }
    }
    let alive: BTreeSet<ModSeq> = present.values().map(|row| row.created).collect();
    removed.retain(|born, _| *born <= since.modseq && !alive.contains(born));
    let (new, old): (Vec<_>, Vec<_>) =
        present.into_values().partition(|row| row.created > since.modseq);
    // The changes cannot be calculated in two cases. If the counts do not add up, a tombstone is
    // missing because a new object reused its resource name. If an object left a shared folder, the
    // sharee cannot see whether it was deleted or moved.
    let counts_match =
        since.count.checked_add(new.len() as u64) == Some(now.count + removed.len() as u64);
    if !counts_match || !removed.is_empty() && !call.account.is_own() {
        return Err(ChangesRequest::cannot_calculate());
    }
    let mut ids = [new, old, removed.into_values().collect()].map(|rows| {
        let rows = rows.into_iter().filter(|row| kind.matches(row.facts.kind));
        rows.map(|row| RecordId::from_object(row.id).to_string()).collect::<Vec<_>>()
    });
    if since.gal_state != now.gal_state {
        let book =
            call.context.calendar_service.address_list(&call.viewer.identity.account).await?;
        let names =
            book.changes_since(&since.gal_state).ok_or_else(ChangesRequest::cannot_calculate)?;
        let [created, _, destroyed] = &mut ids;
        // The global address list does not record whether a changed card existed in the old state.
        // The card is reported as created, which makes the client fetch it whether it is new or
        // updated.
        for name in names {
            let id = name.strip_suffix(".vcf").and_then(|id| id.parse().ok());
            let list = if book.card(name).is_some() { &mut *created } else { &mut *destroyed };
            list.extend(id.map(|id| gal_card_id(posthouse_directory::AccountId(id))));
        }
    }
    if ids.iter().map(Vec::len).sum::<usize>() > request.max_ids() {
        return Err(ChangesRequest::cannot_calculate());
    }
    Ok(request.response(&now.to_string(), false, ids))
}

async fn changed_rows(
    call: &MethodCall,
    view: &CollectionView,
    since: ModSeq,
    max: usize,
) -> Result<Vec<ObjectRow>, MethodError> {
    let store = call.context.stores.mailbox(view.mailbox());
    let page = store.object_changes(view.folder.id, since, Request::MAX_OBJECTS as u32).await;
    let page = page.map_err(CalendarError::from)?;
    if page.more || page.changed.len() > max {
        return Err(ChangesRequest::cannot_calculate());
    }
    let mut changed = page.changed;
    call.context.calendar_service.mark_private_cards(view, &mut changed).await?;
    // It is not known whether a hidden card was visible in the old state.
    if changed.iter().any(|object| !view.is_visible(object)) {
        return Err(ChangesRequest::cannot_calculate());
    }
    Ok(changed.into_iter().map(|object| object.row).collect())
}
