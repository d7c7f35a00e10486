//! Handles GET, PUT, DELETE, COPY and MOVE for events, tasks and contacts.

use std::{future::ready, sync::Arc};

use axum::{
    body::Bytes,
    http::{HeaderName, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_calendar::{
    CalendarError, FolderActor, MAX_INLINE_BYTES, NewContent, NotifyScope, OnCollision, PutResult,
    SchedulingAgent, Transfer, Update, WriteTarget, are_cheap,
};
use posthouse_directory::ShareAccess;
use posthouse_groupware::{Calendar, ics_file, upgrade_vcard_21};
use posthouse_store::{Object, ObjectSelector, Precondition, Property, Refusal};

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
    let schedule = Some(format_schedule_tag(view, stored.id, stored.schedule_modseq));
    for (name, tag) in [(header::ETAG, tag), (SCHEDULE_TAG, schedule)] {
        if let Some(Ok(tag)) = tag.map(|tag| tag.parse()) {
            response.headers_mut().insert(name, tag);
        }
    }
    response
}

/// Returns the content that a GET serves for an object.
fn served_content(context: &DavContext, view: &CollectionView, object: &Object) -> Bytes {
    let text = view.content_with_personal_alarms(object, &context.zones);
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

/// Checks the conditional headers of a PUT or DELETE.
fn check_preconditions(
    request: &DavRequest,
    view: &CollectionView,
    current: Option<&Object>,
) -> Result<(), CalendarError> {
    let tag = current.map(|object| etag(view, object));
    let schedule = current.map(|object| schedule_tag(view, object));
    let checked = request.headers.preconditions.check(tag.as_deref(), schedule.as_deref(), false);
    checked.map_err(|_| Refusal::PreconditionFailed.into())
}

impl DavContext {
    pub(super) async fn get(self: &Arc<Self>, request: DavRequest) -> Result<Response, DavError> {
        let DavRequest { viewer, path, headers, .. } = request;
        match &path {
            DavPath::Object(home, slug, name) if is_address_list(*home, slug) => {
                let card = self.address_list_card(&viewer, name)?;
                let kind = content_type(posthouse_store::ObjectKind::Contact);
                let fixed = [(header::CONTENT_TYPE, kind.to_owned()), (header::ETAG, card.etag())];
                let text = card.text_with(&self.certificates(card.id).await?).into_owned();
                Ok((fixed, text).into_response())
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
                    (SCHEDULE_TAG, schedule_tag(&view, &object)),
                ];
                let is_cheap =
                    (view.access.is_none() && !view.is_address_book()) || are_cheap([&object]);
                let text = self
                    .compute(is_cheap, move |context| Ok(served_content(context, &view, &object)))
                    .await?;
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
            |context, (view, texts), object| {
                texts.push(served_content(context, view, &object));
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
        let view = self.find_destination(&request.viewer, *home, slug).await?;
        if request.scheduling_agent == SchedulingAgent::Outlook
            && request.headers.preconditions.is_create_only()
            && !view.is_address_book()
        {
            let text = converted.as_ref().unwrap_or(&request.body).clone();
            let created =
                self.create_from_outlook(&request.viewer.account, &view, name, text).await;
            let created = created.map_err(|error| view.to_dav_error(error))?;
            let location = (created.name != *name)
                .then(|| [(header::LOCATION, view.object_href(&created.name))]);
            let response = put_response(&view, created.result, converted.is_some());
            return Ok((location, response).into_response());
        }
        // With `If-None-Match: *`, the read is skipped and the store checks that the object is new.
        let existing = match request.headers.preconditions.is_create_only() {
            true => None,
            false => self.fetch_object(&view, name).await?,
        };
        let edit = |current: Option<Object>| {
            let text = converted.as_ref().unwrap_or(&request.body).clone();
            let content = NewContent {
                text,
                agent: request.scheduling_agent,
                device: None,
                keeps_attachments: request.discards_attachments,
            };
            let checked = check_preconditions(&request, &view, current.as_ref());
            ready(checked.map(|()| (Update::Store(content), ())))
        };
        let target = WriteTarget::named(name.clone(), existing);
        match self.service.write(&request.viewer.account, &view, target, edit).await {
            Ok((stored, ())) if view.has_personal_alarms() => {
                let sent = converted.unwrap_or(request.body);
                let recorded = self.service.set_personal_alarms(&view, sent).await;
                recorded.map_err(|error| view.to_dav_error(error))?;
                Ok(put_response(&view, stored, true))
            }
            Ok((stored, ())) => Ok(put_response(&view, stored, converted.is_some())),
            Err(error) => Err(self.write_error(&request, &view, error).await),
        }
    }

    /// Converts the error of a PUT or DELETE. The service refuses a private object before the
    /// conditional headers are checked, but their failure takes precedence.
    async fn write_error(
        self: &Arc<Self>,
        request: &DavRequest,
        view: &CollectionView,
        error: CalendarError,
    ) -> DavError {
        if let CalendarError::Private(name) = &error
            && let Ok(current) = self.fetch_object(view, name).await
            && let Err(failed) = check_preconditions(request, view, current.as_ref())
        {
            return view.to_dav_error(failed);
        }
        view.to_dav_error(error)
    }

    pub(super) async fn delete(
        self: &Arc<Self>,
        request: DavRequest,
    ) -> Result<Response, DavError> {
        match &request.path {
            DavPath::Collection(home, slug)
                if !is_address_list(*home, slug) && home.owner == request.viewer.id() =>
            {
                let view = self.find_collection(&request.viewer, *home, slug).await?;
                let tag = view.sync_token();
                request
                    .headers
                    .preconditions
                    .check(Some(&tag), None, false)
                    .map_err(DavError::Status)?;
                let notify = NotifyScope::with_replies(request.headers.schedule_reply);
                let actor = FolderActor::user(&request.viewer.account);
                let deleted = self.delete_folder(&actor, &view, notify).await;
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
        let object = self.fetch_object(view, name).await?.ok_or(DavError::Status(404))?;
        let notify = match request.scheduling_agent {
            SchedulingAgent::Server => NotifyScope::with_replies(request.headers.schedule_reply),
            // Outlook sends its own cancellation or reply, and a DELETE cannot say so.
            _ => NotifyScope::Nobody,
        };
        let edit = |current: Object| {
            let checked = check_preconditions(request, view, Some(&current));
            ready(checked.map(|()| Update::Remove(notify)))
        };
        match self.service.update(&request.viewer.account, view, object, edit).await {
            Ok(_) => Ok(()),
            Err(error) => Err(self.write_error(request, view, error).await),
        }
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
        // The service checks the source too, but its errors do not say which folder they concern.
        view.require(if is_copy { ShareAccess::Read } else { ShareAccess::Write })?;
        let object = self.fetch_object(&view, name).await?.ok_or(DavError::Status(404))?;
        let tag = etag(&view, &object);
        request.headers.preconditions.check(Some(&tag), None, false).map_err(DavError::Status)?;
        view.require_modifiable(&object)?;
        let on_collision =
            if request.headers.overwrite { OnCollision::Replace } else { OnCollision::Refuse };
        let transfer = Transfer {
            from: &view,
            object: &object,
            to: &target,
            name: &target_path.2,
            on_collision,
        };
        match self.transfer(&request, transfer, is_copy).await {
            Ok(true) => Ok(StatusCode::CREATED.into_response()),
            Ok(false) => Ok(StatusCode::NO_CONTENT.into_response()),
            Err(error @ CalendarError::NotDelegate) => Err(view.to_dav_error(error)),
            Err(error) => Err(target.to_dav_error(error)),
        }
    }

    /// Returns whether the destination is new.
    async fn transfer(
        &self,
        request: &DavRequest,
        transfer: Transfer<'_>,
        is_copy: bool,
    ) -> Result<bool, CalendarError> {
        let account = &request.viewer.account;
        if is_copy {
            return self.service.copy_to(account, transfer).await;
        }
        if !self.service.can_move(transfer.from, transfer.to) {
            let notify = NotifyScope::with_replies(request.headers.schedule_reply);
            return self.service.move_by_copy(account, transfer, notify).await;
        }
        let precondition = match request.headers.preconditions.is_empty() {
            true => Precondition::None,
            false => Precondition::Body(transfer.object.body),
        };
        self.service.move_to(transfer, precondition).await
    }
}
