//! `/set` for events, tasks, notes and cards.

use std::collections::BTreeSet;

use axum::body::Bytes;
use posthouse_calendar::{
    CalendarError, CalendarService, CollectionView, NewContent, NotifyScope, OnCollision,
    PutRequest, SeriesSplit, Transfer, Update, WriteTarget, later_part_uid,
};
use posthouse_directory::ShareAccess;
use posthouse_store::{
    ModSeq, Object as StoredObject, ObjectId, ObjectSelector, Precondition, Refusal,
};
use serde_json::{Value, json};

use super::{
    attachments,
    content::{self, ContentChange},
    kind::{GAL_ID, RecordId, RecordKind, parse_gal_card_id},
    lookup::find_object,
    records::RecordReader,
    series::{self, Scope, SeriesArguments},
};
use crate::{
    codec::{MethodError, Object, SetError, SetRequest, parse_arguments},
    mail::{MailAccount, blobs},
    server::{MethodCall, MethodResult},
};

const GAL_READ_ONLY: &str = "The global address list is read-only.";
/// The number of attempts at changing a record that other requests move between folders.
const MAX_ATTEMPTS: usize = 8;

/// The state of one `/set` call.
struct SetOperation<'c> {
    call: &'c MethodCall,
    kind: RecordKind,
    send_scheduling: bool,
    /// Whether a creation brings back the deleted object with the same UID, if that is possible.
    recovers: bool,
    /// The modseq of `ifInState`, if given. An object that changed after it is not modified, unless
    /// this call made that change.
    unchanged_since: Option<ModSeq>,
    changed: BTreeSet<ObjectId>,
    /// Without a scope, records are stored as they are given.
    scope: Option<Scope>,
    split_token: String,
}

/// One entry of `update` or `destroy`.
struct RecordChange<'a> {
    id: RecordId,
    /// The patch, or `None` if the record is destroyed.
    patch: Option<Object>,
    /// The folders in which the record can be.
    views: &'a [CollectionView],
    /// The folder in which it is.
    from: &'a CollectionView,
}

pub(super) async fn set(
    call: &mut MethodCall,
    arguments: Object,
    kind: RecordKind,
) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let SeriesArguments { scope, split_token } = parse_arguments(&arguments)?;
    let state = call.record_state(&call.folder_views(kind).await?, kind).await?;
    let mut response = set.begin_response(&state.to_string())?;
    let mut operation = SetOperation {
        call,
        kind,
        send_scheduling: arguments.get("sendSchedulingMessages") == Some(&json!(true)),
        recovers: arguments.get("recoverDeleted") == Some(&json!(true)),
        unchanged_since: set.if_in_state.map(|_| state.modseq),
        changed: BTreeSet::new(),
        scope: scope.filter(|_| kind == RecordKind::Event),
        split_token: split_token.unwrap_or_else(|| posthouse_directory::new_id().to_string()),
    };
    for (creation_id, requested) in set.create {
        response.created(&creation_id, operation.create(requested).await);
    }
    for (id, patch) in set.update {
        response.updated(&id, operation.update_or_destroy(&id, Some(patch)).await);
    }
    for id in set.destroy {
        response.destroyed(&id, operation.update_or_destroy(&id, None).await.map(drop));
    }
    Ok(response
        .finish(&call.record_state(&call.folder_views(kind).await?, kind).await?.to_string()))
}

/// Returns the properties of `record` that differ from those the client submitted.
pub(super) fn server_set_properties(mut record: Value, submitted: &Value) -> Value {
    if let Some(all) = record.as_object_mut() {
        all.retain(|name, value| submitted.get(name) != Some(value));
    }
    record
}

/// Reads an uploaded blob or a message part.
pub(super) async fn read_blob(call: &MethodCall, id: &str) -> Result<Option<Bytes>, MethodError> {
    blobs::read(&MailAccount::from_call(call).await?, id).await
}

impl SetOperation<'_> {
    fn calendar_service(&self) -> &std::sync::Arc<CalendarService> {
        &self.call.context.calendar_service
    }

    /// Returns the folder that a record specifies, provided that the viewer may write to it.
    fn target_folder<'p>(
        &self,
        views: &'p [CollectionView],
        record: &Value,
    ) -> Result<&'p CollectionView, SetError> {
        let id = match &record[self.kind.folder_property()] {
            Value::Object(all) if all.len() == 1 => {
                all.keys().find(|id| all[*id] == true).map(String::as_str)
            }
            other => other.as_str(),
        };
        if id == Some(GAL_ID) && self.call.has_gal(self.kind) {
            return Err(SetError::forbidden(GAL_READ_ONLY));
        }
        let view = id.and_then(|id| self.call.find_view(views, id));
        let view = view.ok_or_else(|| {
            SetError::invalid_property(
                self.kind.folder_property(),
                "The item must be in exactly one folder.",
            )
        })?;
        view.check_access(ShareAccess::Write)?;
        Ok(view)
    }

    /// Embeds photos and attachments in a new record, or in a patch to the object `own`.
    async fn inline_blobs(
        &self,
        own: Option<ObjectId>,
        mut submitted: Object,
    ) -> Result<Object, SetError> {
        if self.kind == RecordKind::Card {
            let mut remaining = posthouse_groupware::MAX_SIZE;
            for (entry, id) in content::uploaded_photos(&mut submitted) {
                let bytes = read_blob(self.call, self.call.resolve_id(&id)).await?;
                let bytes = bytes.ok_or_else(|| {
                    SetError::invalid_property("media", "The upload does not exist.")
                })?;
                remaining =
                    remaining.checked_sub(bytes.len()).ok_or(CalendarError::LimitExceeded)?;
                content::embed_photo(entry, &bytes)?;
            }
        } else {
            attachments::embed_blobs(self.call, own, &mut submitted).await?;
        }
        Ok(submitted)
    }

    async fn create(&mut self, requested: Object) -> Result<Value, SetError> {
        let submitted = Value::from(requested.clone());
        let requested = Value::from(self.inline_blobs(None, requested).await?);
        let views = self.call.folder_views(self.kind).await?;
        let view = self.target_folder(&views, &requested)?;
        let uid = requested["uid"].as_str().filter(|_| self.recovers);
        let recovered = match uid {
            Some(uid) => self.calendar_service().undelete(view, uid).await?,
            None => None,
        };
        let id = RecordId::from_object(match recovered {
            Some(id) => id,
            None => self.store_new(view, requested).await?,
        });
        let mut server_set = self.read_back(view, id, submitted).await.unwrap_or_else(|| json!({}));
        server_set["id"] = json!(id.to_string());
        Ok(server_set)
    }

    async fn store_new(
        &self,
        view: &CollectionView,
        mut requested: Value,
    ) -> Result<ObjectId, SetError> {
        let service = self.calendar_service();
        let reader = RecordReader::new(service, self.kind, view, None);
        let has_scope = self.scope.is_some();
        let build = move |service: &CalendarService| {
            if has_scope {
                posthouse_groupware::js::settle_rule(&mut requested, &reader.zones)?;
            }
            content::build_content(service, &reader, requested)
        };
        let text = service.compute(false, build).await?;
        let put = PutRequest {
            name: view.new_object_name(),
            existing: None,
            text: text.into(),
            send_messages: self.send_scheduling,
        };
        match service.put_object(&self.call.viewer.identity.account, view, put).await {
            Err(CalendarError::Refused(Refusal::UidConflict(other))) => {
                Err(self.already_exists_error(view, ObjectSelector::Names(vec![other])).await?)
            }
            result => Ok(result?.id),
        }
    }

    /// Returns the `alreadyExists` error for a UID conflict, with the id of the conflicting object
    /// if there is one.
    async fn already_exists_error(
        &self,
        view: &CollectionView,
        which: ObjectSelector,
    ) -> Result<SetError, CalendarError> {
        let other =
            self.calendar_service().fetch_batch(view, (which, false), String::new()).await?.0.pop();
        let error = SetError::new("alreadyExists", "Another item in this folder has the same UID.");
        Ok(error.with(
            "existingId",
            json!(other.map(|other| RecordId::from_object(other.row.id).to_string())),
        ))
    }

    /// Reads a record back and returns the properties that differ from those submitted. The change
    /// remains committed even if this read fails.
    async fn read_back(
        &mut self,
        view: &CollectionView,
        id: RecordId,
        submitted: Value,
    ) -> Option<Value> {
        self.changed.insert(id.object);
        let which = (ObjectSelector::Ids(vec![id.object]), true);
        let object =
            self.calendar_service().fetch_batch(view, which, String::new()).await.ok()?.0.pop()?;
        let reader = RecordReader::new(self.calendar_service(), self.kind, view, None);
        let read = move |service: &CalendarService| {
            let mut found = None;
            reader.for_each_record(service, &object, &[id], |record, _| {
                found = Some(server_set_properties(record, &submitted));
                Ok(())
            })?;
            Ok::<_, CalendarError>(found)
        };
        self.calendar_service().compute(false, read).await.ok()?
    }

    /// Applies a patch to a record, or destroys the record if `patch` is `None`.
    async fn update_or_destroy(
        &mut self,
        id: &str,
        patch: Option<Object>,
    ) -> Result<Value, SetError> {
        if parse_gal_card_id(id).is_some() && self.call.has_gal(self.kind) {
            return Err(SetError::forbidden(GAL_READ_ONLY));
        }
        let id = RecordId::parse(self.call.resolve_id(id)).ok_or_else(SetError::not_found)?;
        let mut patch = match patch {
            Some(patch) => Some(self.inline_blobs(Some(id.object), patch).await?),
            None => None,
        };
        let mut views = self.call.folder_views(self.kind).await?;
        for _ in 0..MAX_ATTEMPTS {
            let missing = match self.change_in(&views, id, &mut patch).await {
                Err(error) if error.0["type"] == "notFound" => error,
                result => return result,
            };
            // If a folder has changed in the meantime, the record may only have been moved.
            let latest = self.call.folder_views(self.kind).await?;
            let state = |view: &CollectionView| (view.folder.id, view.folder.modseq);
            if latest.iter().map(state).eq(views.iter().map(state)) {
                return Err(missing);
            }
            views = latest;
        }
        Err(CalendarError::contended().into())
    }

    /// Looks for a record in `views` and changes it. Once the content is stored, `patch` is reduced
    /// to the move that remains.
    async fn change_in(
        &mut self,
        views: &[CollectionView],
        id: RecordId,
        patch: &mut Option<Object>,
    ) -> Result<Value, SetError> {
        let service = self.calendar_service();
        let found = find_object(service, views, self.kind, id.object).await?;
        let (from, object) = found.ok_or_else(SetError::not_found)?;
        let divides = self.scope == Some(Scope::Following) && id.recurrence_id.is_some();
        if let Some(patch) = patch.as_ref().filter(|_| divides)
            && let Some(later) = Box::pin(self.divide(from, &object, id, patch)).await?
        {
            self.changed.extend([id.object, later]);
            return Ok(json!({ "baseEventId": RecordId::from_object(later).to_string() }));
        }
        let change = RecordChange { id, patch: patch.clone(), views, from };
        let edit = |current: Option<StoredObject>| self.plan(&change, current);
        let target = WriteTarget::existing(object.clone());
        let (_, record) =
            service.write(&self.call.viewer.identity.account, from, target, edit).await?;
        self.changed.insert(id.object);
        let Some(record) = record else { return Ok(Value::Null) };
        let to = self.target_folder(views, &record)?;
        if to.folder.id != from.folder.id {
            let property = self.kind.folder_property();
            *patch = Some(Object::from_iter([(property.to_owned(), record[property].clone())]));
            let name = &to.new_object_name();
            let transfer =
                Transfer { from, object: &object, to, name, on_collision: OnCollision::Rename };
            self.calendar_service().move_to(transfer, Precondition::None).await?;
        }
        let id = if self.scope.is_some() { RecordId::from_object(id.object) } else { id };
        let server_set = self.read_back(to, id, record).await;
        Ok(server_set.filter(|server_set| *server_set != json!({})).into())
    }

    /// Makes the dates from the occurrence `id` on a new series with a patch applied, and returns
    /// its id. Returns `None` if the series has no earlier dates.
    async fn divide(
        &self,
        view: &CollectionView,
        object: &StoredObject,
        id: RecordId,
        patch: &Object,
    ) -> Result<Option<ObjectId>, SetError> {
        view.check_access(ShareAccess::Write)?;
        view.check_modifiable(object)?;
        self.check_state(object)?;
        let service = self.calendar_service();
        let uid = later_part_uid(object, id.recurrence_id.unwrap_or(0), &self.split_token);
        let stored = service.object_with_uid(view, &uid).await?;
        let reader = RecordReader::new(service, self.kind, view, None);
        let (whole, patch) = (object.clone(), patch.clone());
        let work = move |service: &CalendarService| {
            series::divide(service, &reader, (&whole, id), (uid.as_str(), stored.as_ref()), &patch)
        };
        let Some((earlier, later)) = service.compute(false, work).await? else { return Ok(None) };
        let send_messages = self.send_scheduling;
        let split = SeriesSplit { series: object.clone(), earlier, later, send_messages };
        match service.split_series(&self.call.viewer.identity.account, view, split).await {
            // The folder has changed too, so the caller reads the series again.
            Err(CalendarError::Refused(Refusal::PreconditionFailed)) => Err(SetError::not_found()),
            result => Ok(Some(result?)),
        }
    }

    fn check_state(&self, object: &StoredObject) -> Result<(), SetError> {
        let is_newer = self.unchanged_since.is_some_and(|since| object.row.modseq > since);
        match is_newer && !self.changed.contains(&object.row.id) {
            true => Err(SetError::new("stateMismatch", "The item was changed by another request.")),
            false => Ok(()),
        }
    }

    /// Returns the update for the current version of an object, and the record as the client wants
    /// it unless it is destroyed.
    async fn plan(
        &self,
        change: &RecordChange<'_>,
        current: Option<StoredObject>,
    ) -> Result<(Update, Option<Value>), SetError> {
        let id = change.id;
        let service = self.calendar_service();
        let object = current.filter(|object| object.row.id == id.object);
        let object = object.ok_or_else(SetError::not_found)?;
        self.check_state(&object)?;
        let ContentChange { text, record } = match (&change.patch, id.recurrence_id) {
            (None, None) => ContentChange::default(),
            _ => {
                let reader = RecordReader::new(service, self.kind, change.from, None);
                let object = object.clone();
                let (patch, scope) = (change.patch.clone(), self.scope);
                let work = move |service: &CalendarService| match scope {
                    Some(scope) => {
                        series::change(service, &reader, (&object, id), scope, patch.as_ref())
                    }
                    None => content::change_content(service, &reader, &object, id, patch.as_ref()),
                };
                service.compute(false, work).await?
            }
        };
        if let Some(record) = &record {
            let to = self.target_folder(change.views, record)?;
            self.check_move(change, to, &object).await?;
        }
        let update = match text {
            Some(text) => Update::Store(NewContent::new(text, self.send_scheduling)),
            None if record.is_some() => Update::Keep,
            None if self.send_scheduling => Update::Remove(NotifyScope::All),
            None => Update::Remove(NotifyScope::Nobody),
        };
        Ok((update, record))
    }

    /// Checks a move before the content is stored, so that a refused update changes nothing.
    async fn check_move(
        &self,
        change: &RecordChange<'_>,
        to: &CollectionView,
        object: &StoredObject,
    ) -> Result<(), SetError> {
        if to.folder.id == change.from.folder.id {
            return Ok(());
        }
        let is_occurrence = change.id.recurrence_id.is_some() && self.scope.is_none();
        if is_occurrence || !self.calendar_service().can_move(change.from, to) {
            return Err(SetError::invalid_property(
                self.kind.folder_property(),
                "Single occurrences and bookings cannot be moved to another calendar.",
            ));
        }
        let other = self
            .already_exists_error(to, ObjectSelector::Uid(object.row.facts.ident.clone()))
            .await?;
        if other.0["existingId"].is_null() { Ok(()) } else { Err(other) }
    }
}
