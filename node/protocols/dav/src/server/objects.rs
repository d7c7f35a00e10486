//! Handles GET, PUT, DELETE, COPY and MOVE for events, tasks and contacts.

use std::sync::Arc;

use axum::{
    body::Bytes,
    http::{HeaderName, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_calendar::{
    CalendarError, MAX_ATTEMPTS, MAX_INLINE_BYTES, NotifyScope, PreparedPut, PutRequest, PutResult,
    SchedulingAgent, are_cheap, check_same_uid,
};
use posthouse_directory::ShareAccess;
use posthouse_groupware::{Calendar, ics_file, sharing, upgrade_vcard_21};
use posthouse_store::{
    Object, ObjectChange, ObjectSelector, Precondition, Property, Refusal, Request,
    Response as StoreResponse,
};

use super::{
    DavContext, DavRequest,
    address_list::is_address_list,
    error::DavError,
    etag::{content_etag, etag, format_schedule_tag, schedule_tag},
    properties::{content_type, modified_seconds},
    view::{CollectionView, DavCollection},
};
use crate::codec::{
    DavPath, HomeKind, http_date,
    name::{cal, card},
    object_text,
};

const SCHEDULE_TAG: HeaderName = HeaderName::from_static("schedule-tag");

/// Builds the response to a PUT. No ETag is sent if the stored data differs from the request body
/// (RFC 4791 §5.3.4).
fn put_response(view: &CollectionView, stored: PutResult, is_converted: bool) -> Response {
    let status = if stored.is_new { StatusCode::CREATED } else { StatusCode::NO_CONTENT };
    let mut response = status.into_response();
    let tag = stored.body.filter(|_| !is_converted).map(|body| content_etag(view, body));
    let schedule = Some(format_schedule_tag(stored.id, stored.schedule_modseq));
    for (name, tag) in [(header::ETAG, tag), (SCHEDULE_TAG, schedule)] {
        if let Some(Ok(tag)) = tag.map(|tag| tag.parse()) {
            response.headers_mut().insert(name, tag);
        }
    }
    response
}

/// Returns the content that a GET serves for an object.
fn served_content(view: &CollectionView, object: &Object) -> Bytes {
    let text = view.visible_content(object);
    let upgraded = view.is_address_book().then(|| upgrade_vcard_21(&text)).flatten();
    upgraded.map_or(text, Bytes::from)
}

/// Returns the body of a PUT in the form in which it is stored, or `None` if it has that form.
fn convert_body(
    body: &[u8],
    label: Option<&str>,
    kind: HomeKind,
) -> Result<Option<Bytes>, DavError> {
    let undecodable = || {
        let condition = match kind {
            HomeKind::Calendars => cal::VALID_CALENDAR_DATA,
            HomeKind::AddressBooks => card::VALID_ADDRESS_DATA,
        };
        let reason = "The text cannot be decoded. Send UTF-8, or name the charset in Content-Type.";
        DavError::RejectedWithReason(condition.into(), reason.to_owned())
    };
    let decoded = match object_text::is_utf8(body, label) {
        true => None,
        false => Some(Bytes::from(object_text::to_utf8(body, label).ok_or_else(undecodable)?)),
    };
    let stripped = match kind {
        HomeKind::Calendars => object_text::without_method(decoded.as_deref().unwrap_or(body)),
        HomeKind::AddressBooks => None,
    };
    Ok(stripped.map(Bytes::from).or(decoded))
}

impl DavContext {
    pub(super) async fn get(self: &Arc<Self>, request: DavRequest) -> Result<Response, DavError> {
        let DavRequest { viewer, path, headers, .. } = request;
        match &path {
            DavPath::Object(home, slug, name) if is_address_list(*home, slug) => {
                let card = self.address_list_card(&viewer, name)?;
                let kind = content_type(posthouse_store::ObjectKind::Contact);
                let fixed = [(header::CONTENT_TYPE, kind.to_owned()), (header::ETAG, card.etag())];
                Ok((fixed, card.text).into_response())
            }
            DavPath::Object(home, slug, name) => {
                let view = self.find_collection(&viewer, *home, slug).await?;
                let object = self.fetch_object(&view, name).await?.ok_or(DavError::Status(404))?;
                let tag = etag(&view, &object);
                headers.preconditions.check(Some(&tag), None, true).map_err(DavError::Status)?;
                let fixed = [
                    (header::CONTENT_TYPE, content_type(object.row.facts.kind).to_owned()),
                    (header::ETAG, tag),
                    (header::LAST_MODIFIED, http_date(modified_seconds(&object))),
                    (SCHEDULE_TAG, schedule_tag(&object)),
                ];
                let is_cheap =
                    (view.access.is_none() && !view.is_address_book()) || are_cheap([&object]);
                let text =
                    self.compute(is_cheap, move |_| Ok(served_content(&view, &object))).await?;
                Ok((fixed, text).into_response())
            }
            DavPath::Collection(home, slug) => {
                let view = self.find_collection(&viewer, *home, slug).await?;
                self.export(&view).await
            }
            _ => Err(DavError::Status(405)),
        }
    }

    /// Exports a folder as one file.
    pub(super) async fn export(
        self: &Arc<Self>,
        view: &CollectionView,
    ) -> Result<Response, DavError> {
        if view.folder.size > ics_file::MAX_FILE_SIZE as u64 {
            return Err(DavError::ResponseTooLarge);
        }
        let state = (view.clone(), Vec::new());
        let seen = self.fold_objects(
            view,
            (ObjectSelector::All, true),
            state,
            |_, (view, texts), object| {
                texts.push(served_content(view, &object));
                Ok(())
            },
        );
        let (view, texts) = seen.await?;
        let join = move |context: &Self| {
            if view.home_kind() == HomeKind::AddressBooks {
                let kind = [(header::CONTENT_TYPE, "text/vcard; charset=utf-8")];
                return Ok((kind, texts.concat()).into_response());
            }
            let calendars: Vec<Calendar<'_>> =
                texts.iter().filter_map(|text| Calendar::parse(text).ok()).collect();
            let name = view.folder.property(Property::NAME).unwrap_or(&view.slug);
            // The description is not part of what a public link or a free/busy share reveals.
            let properties = match view.access {
                None => posthouse_calendar::property::for_export(&view.folder),
                Some(_) => ics_file::CalendarProperties::named(name),
            };
            let zones = context.time_zones(&view);
            let file = ics_file::join(&calendars, &properties, &zones, context.now());
            Ok(([(header::CONTENT_TYPE, "text/calendar; charset=utf-8")], file).into_response())
        };
        self.compute(false, join).await
    }

    pub(super) async fn put(self: &Arc<Self>, request: DavRequest) -> Result<Response, DavError> {
        let DavPath::Object(home, slug, name) = &request.path else {
            return Err(DavError::Status(405));
        };
        if is_address_list(*home, slug) {
            return Err(DavError::Status(403));
        }
        let (body, label, kind) = (request.body.clone(), request.charset.clone(), home.kind);
        let is_cheap = body.len() <= MAX_INLINE_BYTES && object_text::is_utf8(&body, None);
        let converted =
            self.compute(is_cheap, move |_| convert_body(&body, label.as_deref(), kind)).await?;
        for attempt in 0..MAX_ATTEMPTS {
            let view = self.find_destination(&request.viewer, *home, slug).await?;
            view.require(ShareAccess::Write)?;
            let is_resource_calendar = self.is_resource_calendar(&view);
            // With `If-None-Match: *`, the read is skipped and the store checks that the object is
            // new.
            let existing = match attempt == 0
                && request.headers.preconditions.is_create_only()
                && !is_resource_calendar
            {
                true => None,
                false => self.fetch_object(&view, name).await?,
            };
            let tags = existing.as_ref().map(|object| (etag(&view, object), schedule_tag(object)));
            let (tag, schedule) = tags.as_ref().map(|(a, b)| (a.as_str(), b.as_str())).unzip();
            request.headers.preconditions.check(tag, schedule, false).map_err(DavError::Status)?;
            let put = PutRequest {
                name: name.clone(),
                existing,
                text: converted.as_ref().unwrap_or(&request.body).clone(),
                send_messages: true,
            };
            let account = &request.viewer.account;
            match self.put_object_with_agent(account, &view, put, request.scheduling_agent).await {
                // A concurrent write has won, so the scheduling effects must be computed again.
                Err(CalendarError::Refused(Refusal::PreconditionFailed)) => {}
                Err(error) => return Err(view.to_dav_error(error)),
                Ok(stored) => return Ok(put_response(&view, stored, converted.is_some())),
            }
        }
        Err(CalendarError::contended().into())
    }

    pub(super) async fn delete(
        self: &Arc<Self>,
        request: DavRequest,
    ) -> Result<Response, DavError> {
        match &request.path {
            DavPath::Collection(home, slug) if !is_address_list(*home, slug) => {
                let view = self.find_collection(&request.viewer, *home, slug).await?;
                let tag = view.sync_token();
                request
                    .headers
                    .preconditions
                    .check(Some(&tag), None, false)
                    .map_err(DavError::Status)?;
                let notify = NotifyScope::with_replies(request.headers.schedule_reply);
                let deleted = self.delete_folder(&request.viewer.account, &view, notify).await;
                deleted.map_err(|error| view.to_dav_error(error))?;
            }
            DavPath::Object(home, slug, name) if !is_address_list(*home, slug) => {
                let view = self.find_collection(&request.viewer, *home, slug).await?;
                view.require(ShareAccess::Write)?;
                self.delete_object(&request, &view, name).await?;
            }
            _ => return Err(DavError::Status(403)),
        }
        Ok(StatusCode::NO_CONTENT.into_response())
    }

    async fn delete_object(
        self: &Arc<Self>,
        request: &DavRequest,
        view: &CollectionView,
        name: &str,
    ) -> Result<(), DavError> {
        for _ in 0..MAX_ATTEMPTS {
            let object = self.fetch_object(view, name).await?.ok_or(DavError::Status(404))?;
            let (tag, schedule) = (etag(view, &object), schedule_tag(&object));
            let precondition = &request.headers.preconditions;
            precondition.check(Some(&tag), Some(&schedule), false).map_err(DavError::Status)?;
            let notify = match request.scheduling_agent {
                SchedulingAgent::Server => {
                    NotifyScope::with_replies(request.headers.schedule_reply)
                }
                // Outlook sends its own cancellation or reply, and a DELETE cannot say so.
                SchedulingAgent::Outlook | SchedulingAgent::Nobody => NotifyScope::Nobody,
            };
            match self.service.remove_object(&request.viewer.account, view, &object, notify).await {
                Err(CalendarError::Refused(Refusal::PreconditionFailed)) => {}
                outcome => return outcome.map_err(|error| view.to_dav_error(error)),
            }
        }
        Err(CalendarError::contended().into())
    }

    /// Handles MOVE and COPY.
    pub(super) async fn copy_or_move(
        self: &Arc<Self>,
        request: DavRequest,
        is_copy: bool,
    ) -> Result<Response, DavError> {
        let DavPath::Object(home, slug, name) = &request.path else {
            return Err(DavError::Status(403));
        };
        let destination = request.headers.destination.as_deref().ok_or(DavError::Status(400))?;
        let target_path = match DavPath::parse(destination) {
            Ok(DavPath::Object(home, slug, name)) => (home, slug, name),
            _ => return Err(DavError::Status(403)),
        };
        if is_address_list(target_path.0, &target_path.1) || target_path.0.kind != home.kind {
            return Err(DavError::Status(403));
        }
        let view = self.find_collection(&request.viewer, *home, slug).await?;
        let target = self.find_destination(&request.viewer, target_path.0, &target_path.1).await?;
        view.require(ShareAccess::Read)?;
        target.require(ShareAccess::Write)?;
        let object = self.fetch_object(&view, name).await?.ok_or(DavError::Status(404))?;
        let tag = etag(&view, &object);
        request.headers.preconditions.check(Some(&tag), None, false).map_err(DavError::Status)?;
        view.require_modifiable(&object)?;
        if !target.folder.accepts(object.row.facts.kind) {
            return Err(CalendarError::UnsupportedKind.into());
        }
        if !is_copy {
            view.require(ShareAccess::Write)?;
        }
        let is_booking = self.is_resource_calendar(&target) && view.folder.id != target.folder.id;
        let is_new = if !is_copy && view.owner == target.owner && !is_booking {
            let existing = self.fetch_object(&target, &target_path.2).await?;
            check_replaceable(&target, existing.as_ref(), &object, request.headers.overwrite)?;
            let change = ObjectChange::Move {
                folder: view.folder.id,
                name: name.clone(),
                to: target.folder.id,
                new_name: target_path.2,
                replace: request.headers.overwrite,
                precondition: Precondition::Body(object.body),
            };
            match self.request(Request::ChangeObjects { mailbox: view.mailbox(), change }).await? {
                StoreResponse::Stored { is_new, .. } => is_new,
                _ => false,
            }
        } else {
            self.copy_object(&object, &view, &target, &target_path.2, &request, is_copy).await?
        };
        Ok(if is_new { StatusCode::CREATED } else { StatusCode::NO_CONTENT }.into_response())
    }

    /// Copies an object, or moves it by copying and deleting, as a move to another account's folder
    /// requires.
    async fn copy_object(
        self: &Arc<Self>,
        object: &Object,
        view: &CollectionView,
        target: &CollectionView,
        name: &str,
        request: &DavRequest,
        is_copy: bool,
    ) -> Result<bool, DavError> {
        let (from, is_shared, original) = (view.clone(), target.access.is_some(), object.clone());
        let copy = move |_: &Self| {
            let text = from.visible_content(&original);
            let stripped = is_shared.then(|| Calendar::parse(&text).ok()).flatten();
            let stripped = stripped.map(|calendar| Bytes::from(sharing::without_alarms(&calendar)));
            Ok(stripped.unwrap_or(text))
        };
        let text = self.compute(are_cheap([object]), copy).await?;
        let existing = self.fetch_object(target, name).await?;
        check_replaceable(target, existing.as_ref(), object, request.headers.overwrite)?;
        let prepared = PreparedPut {
            text,
            is_rewritten: false,
            facts: object.row.facts.clone(),
            keeps_schedule_tag: true,
            mail: Vec::new(),
        };
        let mut precondition = existing
            .as_ref()
            .map_or(Precondition::NotExists, |existing| Precondition::Body(existing.body));
        if self.is_resource_calendar(target) {
            self.check_booking(target, (name, &prepared.text, &prepared.facts)).await?;
            precondition = Precondition::Folder(target.folder.modseq);
        }
        let mail = match is_copy {
            true => Vec::new(),
            // Attendees do not know the new owner, so a move to another account sends the same
            // scheduling messages as deleting the event.
            false => self.removal_messages(view, object, request.headers.schedule_reply).await?,
        };
        self.check_may_send(&request.viewer.account, view, &mail)
            .await
            .map_err(|error| view.to_dav_error(error))?;
        let is_new = self
            .commit_put(target, name, prepared, precondition)
            .await
            .map_err(|error| target.to_dav_error(error))?
            .is_new;
        if !is_copy {
            let (folder, precondition) = (view.folder.id, Precondition::Body(object.body));
            let change =
                ObjectChange::Remove { folder, name: object.row.name.clone(), precondition, mail };
            self.request(Request::ChangeObjects { mailbox: view.mailbox(), change }).await?;
        }
        Ok(is_new)
    }
}

/// Checks that COPY or MOVE may overwrite the destination. An object with another UID is
/// never overwritten.
fn check_replaceable(
    target: &CollectionView,
    existing: Option<&Object>,
    object: &Object,
    overwrite: bool,
) -> Result<(), DavError> {
    let Some(existing) = existing else { return Ok(()) };
    target.require_modifiable(existing)?;
    if !overwrite {
        return Err(DavError::Status(412));
    }
    check_same_uid(Some(existing), &object.row.facts).map_err(|error| target.to_dav_error(error))
}
