//! The attachments of calendar items.
//!
//! CreateAttachment and DeleteAttachment cannot ask for meeting messages. Clients follow them with
//! an UpdateItem that does, so the meeting is marked until then.

use std::collections::HashSet;

use bytes::Bytes;
use posthouse_calendar::{CalendarService, NewContent, SchedulingAgent};
use posthouse_exchange::{
    appointment::{
        AppointmentError, AppointmentPatch, AttachmentPatch, DetailsPatch, Event, EventAttachment,
        ExceptionPatch, Role,
    },
    meeting::with_forced_invitations,
    message::NewAttachment,
};
use posthouse_groupware::{Calendar, itip};
use posthouse_items::objects::OwnerContext;

use super::{parsed, read, write::apply_exception};
use crate::{
    attachments::Parts,
    error::{Error, Result},
    ids::{AttachmentRef, ItemRef, Opaque},
    items::update_object,
    lookup::{Item, ObjectItem},
    messages::compose::blocking,
    session::Session,
    xml::{Xml, t},
};

/// Returns a `FileAttachment` without its content.
pub(super) fn describe(event: &ObjectItem, file: &EventAttachment) -> Xml {
    let item = ItemRef::object(&event.folder, &event.object.row.name, event.occurrence);
    t("FileAttachment")
        .with(t("AttachmentId").attribute("Id", AttachmentRef { item, key: file.key }.encode()))
        .with(t("Name").text(&file.name))
        .with(t("ContentType").text(&file.media_type))
        .with_all(file.content_id.as_ref().map(|id| t("ContentId").text(id)))
        .with(t("Size").text(file.size))
        .with(t("IsInline").text(file.is_inline))
        .with(t("IsContactPhoto").text(false))
}

/// Returns those attachments with these keys that the user may see.
pub(crate) async fn load(
    session: &Session,
    item: &ObjectItem,
    keys: HashSet<u64>,
) -> Result<Parts> {
    let find = move |item: &ObjectItem, event: &Event<'_>| -> Result<Parts> {
        let wanted = files_of(item, event)?.into_iter().filter(|file| keys.contains(&file.key));
        let parts = wanted.filter_map(|file| {
            let (_, content) = event.attachment(file.key)?;
            Some((file.key, (describe(item, &file), Bytes::from(content))))
        });
        Ok(parts.collect())
    };
    read(session, item, find).await
}

fn files_of(item: &ObjectItem, event: &Event<'_>) -> Result<Vec<EventAttachment>> {
    let appointment = match item.occurrence {
        Some(start) => event.occurrence(start).ok_or(Error::NO_SUCH_ITEM)?.appointment,
        None => event.appointment(),
    };
    Ok(appointment.details.attachments)
}

pub(crate) fn keys(added: &[NewAttachment]) -> Vec<u64> {
    added.iter().map(|new| EventAttachment::key_of(&new.content)).collect()
}

/// Returns the changed item and the key of each new attachment.
pub(crate) async fn add(
    session: &Session,
    item: &ObjectItem,
    added: Vec<NewAttachment>,
) -> Result<(Item, Vec<u64>)> {
    let (keys, added) = blocking(session, move || Ok((keys(&added), added))).await?;
    Ok((change(session, item, AttachmentPatch { added, removed: Vec::new() }).await?, keys))
}

/// Returns the changed item and the keys of the attachments that it had.
pub(crate) async fn remove(
    session: &Session,
    item: &ObjectItem,
    removed: Vec<u64>,
) -> Result<(Item, Vec<u64>)> {
    let files = read(session, item, files_of).await?;
    let changed = change(session, item, AttachmentPatch { added: Vec::new(), removed }).await?;
    Ok((changed, files.iter().map(|file| file.key).collect()))
}

async fn change(
    session: &Session,
    item: &ObjectItem,
    attachments: AttachmentPatch,
) -> Result<Item> {
    let details = DetailsPatch { attachments, ..DetailsPatch::default() };
    let merge = move |current: ObjectItem| apply(session, current, details.clone());
    Ok(Item::Object(Box::pin(update_object(session, item, merge)).await?))
}

async fn apply(session: &Session, item: ObjectItem, details: DetailsPatch) -> Result<NewContent> {
    let context = OwnerContext::new(session, &item.folder);
    let work = move |service: &CalendarService| {
        let context = context.for_object(service, item.folder.view.owner, &item.object);
        let content = item.object.content.as_deref().unwrap_or_default();
        parsed(content, &context, |event| {
            let changed = match item.occurrence {
                Some(original_start) => {
                    let patch = ExceptionPatch { original_start, details: Some(details) };
                    apply_exception(event, content, patch, &context)?
                }
                None => {
                    let patch = AppointmentPatch { details, ..AppointmentPatch::default() };
                    patch.apply(content, context.model())?
                }
            };
            if changed == content || event.role() != Role::Organizer || event.is_unsent() {
                return Ok(changed);
            }
            let meeting = Calendar::parse(&changed).map_err(AppointmentError::from)?;
            Ok(itip::with_unsent_change(&meeting, true))
        })
    };
    Ok(NewContent::new(session.service.calendar.compute(false, work).await?, false))
}

/// Makes an update that sends messages invite the attendees again if the attachments have changed.
pub(crate) async fn with_pending_update(
    session: &Session,
    update: NewContent,
) -> Result<NewContent> {
    if update.agent != SchedulingAgent::Server {
        return Ok(update);
    }
    let text = update.text.clone();
    let force = move |_: &CalendarService| {
        let meeting = Calendar::parse(&text).ok().filter(itip::has_unsent_change);
        let unmarked = meeting.map(|meeting| itip::with_unsent_change(&meeting, false));
        Ok::<_, Error>(unmarked.as_deref().map(with_forced_invitations))
    };
    Ok(match session.service.calendar.compute(false, force).await? {
        Some(text) => NewContent { text: text.into(), ..update },
        None => update,
    })
}
