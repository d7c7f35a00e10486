//! Handles GET, PUT, DELETE, COPY and MOVE for events, tasks and contacts.

use std::sync::Arc;

use axum::{
    body::Bytes,
    http::{HeaderName, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_calendar::{Fault as Why, Keeping, Kept, Planned, TRIES, Telling, are_light};
use posthouse_directory::Access;
use posthouse_groupware::{Calendar, files, sharing};
use posthouse_store::{
    Facts, Object, ObjectChange, Only, Property, Refusal, Request, Response as Answer, Which,
};

use super::{
    Call, Context,
    fault::Fault,
    find::is_company,
    place::{Addressed, Place},
    properties::{content_type, schedule_tag, schedule_tag_of, seconds, tag, tag_of},
};
use crate::codec::{
    Condition, Path, Shelf, http_date,
    name::{CALDAV, CARDDAV, cal},
};

const SCHEDULE_TAG: HeaderName = HeaderName::from_static("schedule-tag");

/// Builds the response to a PUT. No ETag is sent if the stored data differs from the request body
/// (RFC 4791 §5.3.4).
fn answer(place: &Place, kept: Kept) -> Response {
    let status = if kept.is_new { StatusCode::CREATED } else { StatusCode::NO_CONTENT };
    let mut response = status.into_response();
    let tag = kept.body.map(|body| tag_of(place, body));
    let schedule = Some(schedule_tag_of(kept.id, kept.schedule));
    for (name, tag) in [(header::ETAG, tag), (SCHEDULE_TAG, schedule)] {
        if let Some(Ok(tag)) = tag.map(|tag| tag.parse()) {
            response.headers_mut().insert(name, tag);
        }
    }
    response
}

impl Context {
    pub(super) async fn get(self: &Arc<Self>, call: Call) -> Result<Response, Fault> {
        let Call { viewer, path, headers, .. } = call;
        match &path {
            Path::Object(home, slug, name) if is_company(*home, slug) => {
                let card = self.company_card(&viewer, name)?;
                let kind = content_type(posthouse_store::ObjectKind::Contact);
                let fixed = [(header::CONTENT_TYPE, kind.to_owned()), (header::ETAG, card.tag())];
                Ok((fixed, card.text).into_response())
            }
            Path::Object(home, slug, name) => {
                let place = self.place(&viewer, *home, slug).await?;
                let object = self.object(&place, name).await?.ok_or(Fault::Status(404))?;
                let tag = tag(&place, &object);
                headers.only.check(Some(&tag), None, true).map_err(Fault::Status)?;
                let fixed = [
                    (header::CONTENT_TYPE, content_type(object.row.facts.kind).to_owned()),
                    (header::ETAG, tag),
                    (header::LAST_MODIFIED, http_date(seconds(&object))),
                    (SCHEDULE_TAG, schedule_tag(&object)),
                ];
                let is_light = place.access.is_none() || are_light([&object]);
                let text = self.work(is_light, move |_| Ok(place.seen(&object))).await?;
                Ok((fixed, text).into_response())
            }
            Path::Collection(home, slug) => {
                let place = self.place(&viewer, *home, slug).await?;
                self.whole(&place).await
            }
            _ => Err(Fault::Status(405)),
        }
    }

    /// Exports a folder as one file.
    pub(super) async fn whole(self: &Arc<Self>, place: &Place) -> Result<Response, Fault> {
        if place.folder.size > files::MAX_FILE as u64 {
            return Err(Fault::TooMuch);
        }
        let state = (place.clone(), Vec::new());
        let seen = self.objects(place, (Which::All, true), state, |_, (place, texts), object| {
            texts.push(place.seen(&object));
            Ok(())
        });
        let (place, texts) = seen.await?;
        let join = move |context: &Self| {
            if place.shelf() == Shelf::Cards {
                let kind = [(header::CONTENT_TYPE, "text/vcard; charset=utf-8")];
                return Ok((kind, texts.concat()).into_response());
            }
            let calendars: Vec<Calendar<'_>> =
                texts.iter().filter_map(|text| Calendar::parse(text).ok()).collect();
            let name = place.folder.property(Property::NAME).unwrap_or(&place.slug);
            let file = files::joined(&calendars, name, &context.zones_of(&place), context.now());
            Ok(([(header::CONTENT_TYPE, "text/calendar; charset=utf-8")], file).into_response())
        };
        self.work(false, join).await
    }

    pub(super) async fn put(self: &Arc<Self>, call: Call) -> Result<Response, Fault> {
        let Path::Object(home, slug, name) = &call.path else { return Err(Fault::Status(405)) };
        if is_company(*home, slug) {
            return Err(Fault::Status(403));
        }
        for attempt in 0..TRIES {
            let place = self.place(&call.viewer, *home, slug).await?;
            place.need(Access::Write)?;
            let is_of_room = self.is_of_room(&place);
            // With `If-None-Match: *`, the read is skipped and the store checks that the object is
            // new.
            let before = match attempt == 0 && call.headers.only.wants_new() && !is_of_room {
                true => None,
                false => self.object(&place, name).await?,
            };
            let tags = before.as_ref().map(|object| (tag(&place, object), schedule_tag(object)));
            let (tag, schedule) = tags.as_ref().map(|(a, b)| (a.as_str(), b.as_str())).unzip();
            call.headers.only.check(tag, schedule, false).map_err(Fault::Status)?;
            let keeping =
                Keeping { name: name.clone(), before, text: call.body.clone(), tells: true };
            match self.keep(&call.viewer.account, &place, keeping).await {
                // A concurrent write has won, so the scheduling effects must be computed again.
                Err(Why::Refused(Refusal::Changed)) => {}
                Err(why) => return Err(place.refusal(why)),
                Ok(kept) => return Ok(answer(&place, kept)),
            }
        }
        Err(Why::contended().into())
    }

    pub(super) async fn delete(self: &Arc<Self>, call: Call) -> Result<Response, Fault> {
        match &call.path {
            Path::Collection(home, slug) if !is_company(*home, slug) => {
                let place = self.place(&call.viewer, *home, slug).await?;
                let tag = place.token();
                call.headers.only.check(Some(&tag), None, false).map_err(Fault::Status)?;
                self.discard(&call.viewer.account, &place).await?;
            }
            Path::Object(home, slug, name) if !is_company(*home, slug) => {
                let place = self.place(&call.viewer, *home, slug).await?;
                place.need(Access::Write)?;
                self.remove(&call, &place, name).await?;
            }
            _ => return Err(Fault::Status(403)),
        }
        Ok(StatusCode::NO_CONTENT.into_response())
    }

    async fn remove(self: &Arc<Self>, call: &Call, place: &Place, name: &str) -> Result<(), Fault> {
        for _ in 0..TRIES {
            let object = self.object(place, name).await?.ok_or(Fault::Status(404))?;
            let (tag, schedule) = (tag(place, &object), schedule_tag(&object));
            let only = &call.headers.only;
            only.check(Some(&tag), Some(&schedule), false).map_err(Fault::Status)?;
            let telling = if call.headers.schedule_reply { Telling::All } else { Telling::Guests };
            match self.planner.remove(&call.viewer.account, place, &object, telling).await {
                Err(Why::Refused(Refusal::Changed)) => {}
                outcome => return outcome.map_err(|why| place.refusal(why)),
            }
        }
        Err(Why::contended().into())
    }

    /// Handles MOVE and COPY.
    pub(super) async fn relocate(
        self: &Arc<Self>,
        call: Call,
        copies: bool,
    ) -> Result<Response, Fault> {
        let Path::Object(home, slug, name) = &call.path else { return Err(Fault::Status(403)) };
        let destination = call.headers.destination.as_deref().ok_or(Fault::Status(400))?;
        let there = match Path::parse(destination) {
            Ok(Path::Object(home, slug, name)) => (home, slug, name),
            _ => return Err(Fault::Status(403)),
        };
        if is_company(there.0, &there.1) || there.0.shelf != home.shelf {
            return Err(Fault::Status(403));
        }
        let place = self.place(&call.viewer, *home, slug).await?;
        let target = self.place(&call.viewer, there.0, &there.1).await?;
        place.need(Access::Read)?;
        target.need(Access::Write)?;
        let object = self.object(&place, name).await?.ok_or(Fault::Status(404))?;
        let tag = tag(&place, &object);
        call.headers.only.check(Some(&tag), None, false).map_err(Fault::Status)?;
        place.may_change(&object)?;
        if !target.folder.takes(object.row.facts.kind) {
            return Err(Why::OtherKind.into());
        }
        if !copies {
            place.need(Access::Write)?;
        }
        let is_booking = self.is_of_room(&target) && place.folder.id != target.folder.id;
        let is_new = if !copies && place.owner == target.owner && !is_booking {
            let in_the_way = self.object(&target, &there.2).await?;
            may_replace(&target, in_the_way.as_ref(), &object, call.headers.overwrite)?;
            let change = ObjectChange::Move {
                folder: place.folder.id,
                name: name.clone(),
                to: target.folder.id,
                new_name: there.2,
                replace: call.headers.overwrite,
                only: Only::Body(object.body),
            };
            match self.ask(Request::ChangeObjects { mailbox: place.mailbox(), change }).await? {
                Answer::Stored { is_new, .. } => is_new,
                _ => false,
            }
        } else {
            self.carry(&object, (&place, &target), &there.2, (&call, copies)).await?
        };
        Ok(if is_new { StatusCode::CREATED } else { StatusCode::NO_CONTENT }.into_response())
    }

    /// Copies an object, or moves it by copying and deleting, as a move to another account's folder
    /// requires.
    async fn carry(
        self: &Arc<Self>,
        object: &Object,
        (place, target): (&Place, &Place),
        name: &str,
        (call, copies): (&Call, bool),
    ) -> Result<bool, Fault> {
        let (from, is_foreign, whole) = (place.clone(), target.access.is_some(), object.clone());
        let copy = move |_: &Self| {
            let text = from.seen(&whole);
            let quiet = is_foreign.then(|| Calendar::parse(&text).ok()).flatten();
            let quiet = quiet.map(|calendar| Bytes::from(sharing::without_alarms(&calendar)));
            Ok(quiet.unwrap_or(text))
        };
        let text = self.work(are_light([object]), copy).await?;
        let there = self.object(target, name).await?;
        may_replace(target, there.as_ref(), object, call.headers.overwrite)?;
        let planned = Planned {
            text,
            is_changed: false,
            facts: object.row.facts.clone(),
            quiet: true,
            mail: Vec::new(),
        };
        let mut only = there.as_ref().map_or(Only::New, |there| Only::Body(there.body));
        if self.is_of_room(target) {
            self.check_booking(target, (name, &planned.text, &planned.facts)).await?;
            only = Only::Folder(target.folder.modseq);
        }
        let mail = match copies {
            true => Vec::new(),
            // The attendees do not know the new owner, so the move counts as a removal.
            false => self.farewell(place, object, call.headers.schedule_reply).await?,
        };
        self.check_letters(&call.viewer.account, place, &mail)
            .await
            .map_err(|why| place.refusal(why))?;
        let is_new = self
            .store(target, name, planned, only)
            .await
            .map_err(|why| target.refusal(why))?
            .is_new;
        if !copies {
            let (folder, only) = (place.folder.id, Only::Body(object.body));
            let change = ObjectChange::Remove { folder, name: object.row.name.clone(), only, mail };
            self.ask(Request::ChangeObjects { mailbox: place.mailbox(), change }).await?;
        }
        Ok(is_new)
    }
}

/// Checks that COPY or MOVE may overwrite the destination. A different meeting is never
/// overwritten, because its participants would not be notified.
fn may_replace(
    target: &Place,
    there: Option<&Object>,
    object: &Object,
    overwrite: bool,
) -> Result<(), Fault> {
    let Some(there) = there else { return Ok(()) };
    target.may_change(there)?;
    if !overwrite {
        return Err(Fault::Status(412));
    }
    let facts = &there.row.facts;
    if facts.flags & Facts::MEETING != 0 && facts.ident != object.row.facts.ident {
        let href = target.object(&there.row.name);
        return Err(Condition::At(cal::NO_UID_CONFLICT, vec![href]).into());
    }
    Ok(())
}

/// The properties that carry object data in reports.
pub(super) const DATA: [(&str, &str); 2] = [(CALDAV, "calendar-data"), (CARDDAV, "address-data")];
