//! `/set` for events, tasks, notes and cards.

use std::collections::BTreeSet;

use axum::body::Bytes;
use posthouse_calendar::{Fault, Keeping, Place, Planner, TRIES, Telling};
use posthouse_directory::Access;
use posthouse_store::{
    ModSeq, Object as Stored, ObjectChange, ObjectId, Only, Refusal, Request, Which,
};
use serde_json::{Value, json};

use super::{
    kind::{COMPANY, Id, Kind, colleague_of},
    need,
    places::find,
    records::Sight,
    texts::{self, Changed},
};
use crate::{
    codec::{MethodError, Object, Set, SetError},
    mail::{Mail, blobs},
    serve::{Answer, Call},
};

const READ_ONLY: &str = "The company's address book is made of its directory.";

/// The state of one `/set` call.
struct Setting<'c> {
    call: &'c Call,
    kind: Kind,
    tells: bool,
    /// The modseq of `ifInState`, if given. An object that changed after it is not modified, unless
    /// this call made that change.
    seen: Option<ModSeq>,
    changed: BTreeSet<ObjectId>,
}

pub(super) async fn set(call: &mut Call, arguments: Object, kind: Kind) -> Answer {
    let set = Set::read(&arguments)?;
    let state = call.state(&call.places(kind).await?, kind).await?;
    let mut answer = set.begin(&state.to_string())?;
    let mut setting = Setting {
        call,
        kind,
        tells: arguments.get("sendSchedulingMessages") == Some(&json!(true)),
        seen: set.if_in_state.map(|_| state.modseq),
        changed: BTreeSet::new(),
    };
    for (name, wanted) in set.create {
        answer.created(&name, setting.create(wanted).await);
    }
    for (id, patch) in set.update {
        answer.updated(&id, setting.change(&id, Some(patch)).await);
    }
    for id in set.destroy {
        answer.destroyed(&id, setting.change(&id, None).await.map(drop));
    }
    Ok(answer.end(&call.state(&call.places(kind).await?, kind).await?.to_string()))
}

/// Returns the properties of `record` that differ from those the client submitted.
pub(super) fn besides(mut record: Value, said: &Value) -> Value {
    if let Some(all) = record.as_object_mut() {
        all.retain(|name, value| said.get(name) != Some(value));
    }
    record
}

/// Reads an uploaded blob or a message part.
pub(super) async fn blob(call: &Call, id: &str) -> Result<Option<Bytes>, MethodError> {
    blobs::read(&Mail::of(call).await?, id).await
}

impl Setting<'_> {
    fn planner(&self) -> &std::sync::Arc<Planner> {
        &self.call.context.planner
    }

    /// Returns the folder that a record specifies, provided that the viewer may write to it.
    fn target<'p>(&self, places: &'p [Place], record: &Value) -> Result<&'p Place, SetError> {
        let id = match &record[self.kind.place()] {
            Value::Object(all) if all.len() == 1 => {
                all.keys().find(|id| all[*id] == true).map(String::as_str)
            }
            other => other.as_str(),
        };
        if id == Some(COMPANY) && self.call.has_company(self.kind) {
            return Err(SetError::forbidden(READ_ONLY));
        }
        let place = id.and_then(|id| self.call.place(places, id));
        let place = place
            .ok_or_else(|| SetError::invalid(self.kind.place(), "It needs exactly one folder."))?;
        need(place, Access::Write)?;
        Ok(place)
    }

    /// Embeds uploaded photos in a card or in a patch to a card.
    async fn with_photos(&self, mut said: Object) -> Result<Object, SetError> {
        if self.kind == Kind::Card {
            let mut room = posthouse_groupware::MAX_SIZE;
            for (holder, id) in texts::photos(&mut said) {
                let bytes = blob(self.call, self.call.id(&id)).await?;
                let bytes =
                    bytes.ok_or_else(|| SetError::invalid("media", "There is no such upload."))?;
                room = room.checked_sub(bytes.len()).ok_or(Fault::TooMuch)?;
                texts::put_photo(holder, &bytes)?;
            }
        }
        Ok(said)
    }

    async fn create(&mut self, wanted: Object) -> Result<Value, SetError> {
        let said = Value::from(wanted.clone());
        let (wanted, name) = (Value::from(self.with_photos(wanted).await?), self.kind.fresh_name());
        for _ in 0..TRIES {
            let places = self.call.places(self.kind).await?;
            let place = self.target(&places, &wanted)?;
            let (sight, wanted) =
                (Sight::new(self.planner(), self.kind, place, None), wanted.clone());
            let text = self
                .planner()
                .work(false, move |planner| texts::made(planner, &sight, wanted))
                .await?;
            let keeping =
                Keeping { name: name.clone(), before: None, text: text.into(), tells: self.tells };
            match self.planner().keep(&self.call.viewer.identity.account, place, keeping).await {
                // Another user booked the room concurrently, so the loop retries.
                Err(Fault::Refused(Refusal::Changed)) => {}
                Err(Fault::Refused(Refusal::SameIdent(other))) => {
                    return Err(self.exists(place, Which::Names(vec![other])).await?);
                }
                kept => {
                    let id = Id::whole(kept?.id);
                    let mut told = self.told(place, id, said).await.unwrap_or_else(|| json!({}));
                    told["id"] = json!(id.to_string());
                    return Ok(told);
                }
            }
        }
        Err(Fault::contended().into())
    }

    /// Returns the `alreadyExists` error for a UID conflict, with the id of the conflicting object
    /// if there is one.
    async fn exists(&self, place: &Place, which: Which) -> Result<SetError, Fault> {
        let other = self.planner().portion(place, (which, false), String::new()).await?.0.pop();
        let refusal =
            SetError::new("alreadyExists", "Another one in this folder has the same UID.");
        Ok(refusal
            .with("existingId", json!(other.map(|other| Id::whole(other.row.id).to_string()))))
    }

    /// Reads a record back and returns the properties that differ from those submitted. The change
    /// remains committed even if this read fails.
    async fn told(&mut self, place: &Place, id: Id, said: Value) -> Option<Value> {
        self.changed.insert(id.object);
        let which = (Which::Ids(vec![id.object]), true);
        let object = self.planner().portion(place, which, String::new()).await.ok()?.0.pop()?;
        let sight = Sight::new(self.planner(), self.kind, place, None);
        let read = move |planner: &Planner| {
            let mut found = None;
            sight.each(planner, (&object, &[id]), |record, _| {
                found = Some(besides(record, &said));
                Ok(())
            })?;
            Ok::<_, Fault>(found)
        };
        self.planner().work(false, read).await.ok()?
    }

    /// Applies a patch to a record, or destroys the record if `patch` is `None`. After a concurrent
    /// modification, it retries with the new version.
    async fn change(&mut self, id: &str, patch: Option<Object>) -> Result<Value, SetError> {
        if colleague_of(id).is_some() && self.call.has_company(self.kind) {
            return Err(SetError::forbidden(READ_ONLY));
        }
        let id = Id::read(self.call.id(id)).ok_or_else(SetError::not_found)?;
        let patch = match patch {
            Some(patch) => Some(self.with_photos(patch).await?),
            None => None,
        };
        for _ in 0..TRIES {
            let places = self.call.places(self.kind).await?;
            let found = find(self.planner(), (&places, self.kind), id.object).await?;
            let (place, object) = found.ok_or_else(SetError::not_found)?;
            need(place, Access::Write)?;
            place.check_change(&object)?;
            if self.seen.is_some_and(|seen| object.row.modseq > seen)
                && !self.changed.contains(&id.object)
            {
                return Err(SetError::new("stateMismatch", "Somebody else has changed it."));
            }
            let changed = match (&patch, id.date) {
                (None, None) => Changed::default(),
                _ => {
                    let sight = Sight::new(self.planner(), self.kind, place, None);
                    let (object, patch) = (object.clone(), patch.clone());
                    let change = move |planner: &Planner| {
                        texts::changed(planner, &sight, (&object, id), patch.as_ref())
                    };
                    self.planner().work(false, change).await?
                }
            };
            let target = match &changed.record {
                Some(record) => self.target(&places, record)?,
                None => place,
            };
            if target.folder.id != place.folder.id {
                self.check_move(target, &object, id).await?;
            }
            match self.store((place, target), object, &changed).await {
                Err(Fault::Refused(Refusal::Changed)) => continue,
                outcome => outcome?,
            }
            self.changed.insert(id.object);
            let Some(record) = changed.record else { return Ok(Value::Null) };
            return Ok(self
                .told(target, id, record)
                .await
                .filter(|told| *told != json!({}))
                .into());
        }
        Err(Fault::contended().into())
    }

    async fn check_move(&self, target: &Place, object: &Stored, id: Id) -> Result<(), SetError> {
        if id.date.is_some() || self.planner().is_of_room(target) {
            return Err(SetError::invalid(
                self.kind.place(),
                "Single dates and bookings stay in their calendar.",
            ));
        }
        let other = self.exists(target, Which::Ident(object.row.facts.ident.clone())).await?;
        if other.0["existingId"].is_null() { Ok(()) } else { Err(other) }
    }

    async fn store(
        &self,
        (place, target): (&Place, &Place),
        object: Stored,
        changed: &Changed,
    ) -> Result<(), Fault> {
        let (planner, viewer) = (self.planner(), &self.call.viewer.identity.account);
        let name = object.row.name.clone();
        if let Some(text) = changed.text.clone() {
            let keeping =
                Keeping { name: name.clone(), before: Some(object), text, tells: self.tells };
            planner.keep(viewer, place, keeping).await?;
        } else if changed.record.is_none() {
            let telling = if self.tells { Telling::All } else { Telling::Nobody };
            return planner.remove(viewer, place, &object, telling).await;
        }
        if place.folder.id != target.folder.id {
            let (folder, to, new_name) =
                (place.folder.id, target.folder.id, self.kind.fresh_name());
            let change = ObjectChange::Move {
                folder,
                name,
                to,
                new_name,
                replace: false,
                only: Only::Always,
            };
            planner.ask(Request::ChangeObjects { mailbox: place.mailbox(), change }).await?;
        }
        Ok(())
    }
}
