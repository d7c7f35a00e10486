//! Looks up the groupware folders of an account that the viewer can see, and the objects in them.

use std::collections::BTreeSet;

use posthouse_calendar::{CalendarError, CalendarService, CollectionView};
use posthouse_groupware::TimeZones;
use posthouse_store::{Object, ObjectId, ObjectSelector};

use super::kind::{RecordKind, folder_id};
use crate::{
    codec::{self, MethodError},
    server::{JmapAccount, JmapContext, MethodCall, Viewer},
};

impl JmapContext {
    /// Returns the visible folders of all kinds, ordered by id.
    pub(super) async fn folder_views(
        &self,
        viewer: &Viewer,
        account: &JmapAccount,
    ) -> Result<Vec<CollectionView>, CalendarError> {
        let (service, viewer, owner) =
            (&self.calendar_service, &viewer.identity.account, &*account.owner);
        let mut views: Vec<CollectionView> = match &account.shared_access {
            None => service.own_views(owner.id).await?,
            Some(shared_access) => {
                let all = service.shared_folders(owner, viewer).await?;
                all.iter()
                    .filter_map(|one| service.mount_view(viewer, (owner, shared_access), one, &all))
                    .collect()
            }
        };
        views.sort_by_key(|place| place.folder.id);
        Ok(views)
    }
}

/// Returns the folders that accept `kind`. The default folder for new records comes first.
pub(super) fn views_of_kind(all: &[CollectionView], kind: RecordKind) -> Vec<CollectionView> {
    // A folder to which the viewer has only free/busy access is included only for events.
    let accepts_kind = |place: &&CollectionView| {
        kind.is_accepted_by(&place.folder)
            && (kind == RecordKind::Event || place.masking_key.is_none())
    };
    let mut views: Vec<CollectionView> = all.iter().filter(accepts_kind).cloned().collect();
    views.sort_by_key(|place| (place.folder.purpose != kind.folder_use(), !place.is_default));
    views
}

impl MethodCall {
    pub(super) async fn folder_views(
        &self,
        kind: RecordKind,
    ) -> Result<Vec<CollectionView>, CalendarError> {
        Ok(views_of_kind(&self.context.folder_views(&self.viewer, &self.account).await?, kind))
    }

    /// Returns the folder with the given id or creation id.
    pub(super) fn find_view<'p>(
        &self,
        views: &'p [CollectionView],
        id: &str,
    ) -> Option<&'p CollectionView> {
        views.iter().find(|view| folder_id(view.folder.id) == self.resolve_id(id))
    }

    /// Returns whether the folders of `kind` include the global address list.
    pub(super) fn has_gal(&self, kind: RecordKind) -> bool {
        kind == RecordKind::Card && self.account.is_own()
    }

    /// Returns the time zone context that the `timeZone` argument selects, if the argument is
    /// present.
    pub(super) fn requested_time_zone(
        &self,
        arguments: &codec::Object,
    ) -> Result<Option<TimeZones>, MethodError> {
        let Some(name) = arguments.get("timeZone").filter(|name| !name.is_null()) else {
            return Ok(None);
        };
        let zones = name.as_str().filter(|name| !name.contains('\n'));
        let zones = zones.and_then(|name| self.context.calendar_service.zones.with_default(name));
        zones.map(Some).ok_or_else(|| MethodError::invalid_arguments("unknown timeZone"))
    }
}

/// Returns the selected objects of a folder without their content.
pub(super) async fn list_objects(
    service: &CalendarService,
    place: &CollectionView,
    which: ObjectSelector,
) -> Result<Vec<Object>, CalendarError> {
    let (mut all, mut after) = (Vec::new(), Some(String::new()));
    while let Some(from) = after {
        let batch;
        (batch, after) = service.fetch_batch(place, (which.clone(), false), from).await?;
        all.extend(batch);
    }
    Ok(all)
}

/// Returns an object, including its content, and the folder that contains it.
pub(super) async fn find_object<'p>(
    service: &CalendarService,
    views: &'p [CollectionView],
    kind: RecordKind,
    id: ObjectId,
) -> Result<Option<(&'p CollectionView, Object)>, CalendarError> {
    for place in views.iter().filter(|place| place.folder.exists > 0) {
        let found = service
            .fetch_batch(place, (ObjectSelector::Ids(vec![id]), true), String::new())
            .await?
            .0
            .pop();
        if let Some(object) = found.filter(|object| kind.matches(object.row.facts.kind)) {
            return Ok(Some((place, object)));
        }
    }
    Ok(None)
}

/// Returns the ids of all objects of a kind. Fails if there are more than `max`.
pub(super) async fn list_object_ids(
    service: &CalendarService,
    views: &[CollectionView],
    kind: RecordKind,
    max: usize,
) -> Result<BTreeSet<ObjectId>, CalendarError> {
    let mut all = BTreeSet::new();
    for place in views {
        let found = list_objects(service, place, ObjectSelector::All).await?.into_iter();
        all.extend(found.filter(|one| kind.matches(one.row.facts.kind)).map(|one| one.row.id));
        if all.len() > max {
            return Err(CalendarError::LimitExceeded);
        }
    }
    Ok(all)
}

/// Returns a short hash of `text` for use in a state string.
pub(super) fn digest(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..16].to_owned()
}
