//! The folders of an account as the viewer sees them, and finding objects there.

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
    /// Of all kinds.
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

/// Those for a kind. The one that new records go to comes first.
pub(super) fn of_kind(all: &[Place], kind: Kind) -> Vec<Place> {
    // busy times tell of events only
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

    /// The folder of this id.
    pub(super) fn place<'p>(&self, places: &'p [Place], id: &str) -> Option<&'p Place> {
        places.iter().find(|place| folder_id(place.folder.id) == self.id(id))
    }

    /// Whether the company's address book is among the folders.
    pub(super) fn has_company(&self, kind: Kind) -> bool {
        kind == Kind::Card && self.account.is_own()
    }

    /// The zones that the argument `timeZone` asks for.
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

/// Objects of a folder without their bytes.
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

/// An object with its bytes, and where it is.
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

/// The ids of all objects of a kind, if they are no more than so many.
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

/// Stands for a text in a state.
pub(super) fn digest(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..16].to_owned()
}
