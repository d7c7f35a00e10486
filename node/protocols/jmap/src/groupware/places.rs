//! Looks up the groupware folders of an account that the viewer can see, and the objects in them.

use std::collections::BTreeSet;

use posthouse_calendar::{Fault, Place, Planner};
use posthouse_groupware::Zones;
use posthouse_store::{Object, ObjectId, Which};

use super::kind::{Kind, folder_id};
use crate::{
    codec::{self, MethodError},
    serve::{Account, Call, Context, Viewer},
};

impl Context {
    /// Returns the visible folders of all kinds, ordered by id.
    pub(super) async fn places(
        &self,
        viewer: &Viewer,
        account: &Account,
    ) -> Result<Vec<Place>, Fault> {
        let (planner, viewer, owner) = (&self.planner, &viewer.identity.account, &*account.owner);
        let mut places: Vec<Place> = match &account.opened {
            None => {
                let all = self
                    .stores
                    .object_folders(account.mailbox(), Some(account.mailbox()))
                    .await??;
                all.iter().map(|folder| Place::own(owner.id, folder, &all)).collect()
            }
            Some(opened) => {
                let all = planner.folders_of(owner, viewer).await?;
                all.iter()
                    .filter_map(|one| planner.mounted(viewer, (owner, opened), one, &all))
                    .collect()
            }
        };
        places.sort_by_key(|place| place.folder.id);
        Ok(places)
    }
}

/// Returns the folders that accept `kind`. The default folder for new records comes first.
pub(super) fn of_kind(all: &[Place], kind: Kind) -> Vec<Place> {
    // Free/busy access applies only to events.
    let is_it = |place: &&Place| {
        kind.is_kept_in(&place.folder) && (kind == Kind::Event || place.veil.is_none())
    };
    let mut places: Vec<Place> = all.iter().filter(is_it).cloned().collect();
    places.sort_by_key(|place| place.folder.purpose != kind.purpose());
    places
}

impl Call {
    pub(super) async fn places(&self, kind: Kind) -> Result<Vec<Place>, Fault> {
        Ok(of_kind(&self.context.places(&self.viewer, &self.account).await?, kind))
    }

    /// Returns the folder with the given id or creation id.
    pub(super) fn place<'p>(&self, places: &'p [Place], id: &str) -> Option<&'p Place> {
        places.iter().find(|place| folder_id(place.folder.id) == self.id(id))
    }

    /// Returns whether the folders of `kind` include the global address list.
    pub(super) fn has_company(&self, kind: Kind) -> bool {
        kind == Kind::Card && self.account.is_own()
    }

    /// Returns the time zone context that the `timeZone` argument selects, if the argument is
    /// present.
    pub(super) fn asked_zones(
        &self,
        arguments: &codec::Object,
    ) -> Result<Option<Zones>, MethodError> {
        let Some(name) = arguments.get("timeZone").filter(|name| !name.is_null()) else {
            return Ok(None);
        };
        let zones = name.as_str().filter(|name| !name.contains('\n'));
        let zones = zones.and_then(|name| self.context.planner.zones.at(name));
        zones.map(Some).ok_or_else(|| MethodError::invalid("timeZone is not known"))
    }
}

/// Returns the selected objects of a folder without their content.
pub(super) async fn rows(
    planner: &Planner,
    place: &Place,
    which: Which,
) -> Result<Vec<Object>, Fault> {
    let (mut all, mut after) = (Vec::new(), Some(String::new()));
    while let Some(from) = after {
        let some;
        (some, after) = planner.portion(place, (which.clone(), false), from).await?;
        all.extend(some);
    }
    Ok(all)
}

/// Returns an object, including its content, and the folder that contains it.
pub(super) async fn find<'p>(
    planner: &Planner,
    (places, kind): (&'p [Place], Kind),
    id: ObjectId,
) -> Result<Option<(&'p Place, Object)>, Fault> {
    for place in places.iter().filter(|place| place.folder.exists > 0) {
        let found =
            planner.portion(place, (Which::Ids(vec![id]), true), String::new()).await?.0.pop();
        if let Some(object) = found.filter(|object| kind.is(object.row.facts.kind)) {
            return Ok(Some((place, object)));
        }
    }
    Ok(None)
}

/// Returns the ids of all objects of a kind. Fails if there are more than `max`.
pub(super) async fn all_ids(
    planner: &Planner,
    (places, kind): (&[Place], Kind),
    most: usize,
) -> Result<BTreeSet<ObjectId>, Fault> {
    let mut all = BTreeSet::new();
    for place in places {
        let found = rows(planner, place, Which::All).await?.into_iter();
        all.extend(found.filter(|one| kind.is(one.row.facts.kind)).map(|one| one.row.id));
        if all.len() > most {
            return Err(Fault::TooMuch);
        }
    }
    Ok(all)
}

/// Returns a short hash of `text` for use in a state string.
pub(super) fn digest(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..16].to_owned()
}
