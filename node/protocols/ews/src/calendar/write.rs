//! Creates, changes and deletes calendar items.

use posthouse_calendar::{CalendarService, NewContent, NotifyScope};
use posthouse_exchange::{
    appointment::{AppointmentError, Event, ExceptionPatch, Role},
    meeting::{unwrap_uid, with_forced_invitations},
};
use posthouse_groupware::{Calendar, attachment::calendar_with_files};
use posthouse_items::{ObjectFolder, objects::OwnerContext};

use super::{Zone, parse, parsed, recurrence, times::RequestZones};
use crate::{
    edit::{Edit, FieldChange},
    error::{Error, Result},
    items::{create_object, update_object},
    lookup::ObjectItem,
    session::Session,
    xml::{Element, ElementExt},
};

/// Returns whether an attribute of the request asks for meeting messages.
///
/// `MessageDisposition` applies only to mail. Evolution sends `SaveOnly` with each new meeting, and
/// expects its invitations to go out.
fn sends(request: &Element, attribute: &str) -> bool {
    request.attribute_named(attribute).is_some_and(|value| value != "SendToNone")
}

/// Returns the IANA zone that Evolution states in an extended property.
fn evolution_zone(session: &Session, edit: &Edit<'_>) -> Option<Zone> {
    let is_zone = |property: &&Element| {
        let uri = property.child_named("ExtendedFieldURI");
        uri.and_then(|uri| uri.attribute_named("PropertyName")) == Some("EvolutionEWSStartTimeZone")
    };
    let name =
        edit.extended.iter().filter_map(|(_, value)| *value).find(is_zone)?.text_of("Value")?;
    Zone::named(&name, &session.service.calendar.zones)
}

/// Runs `work` on a copy of an edit, on a blocking thread, and returns the new content.
async fn convert(
    session: &Session,
    (folder, existing): (&ObjectFolder, Option<&ObjectItem>),
    edit: &Edit<'_>,
    work: impl FnOnce(&Edit<'_>, &RequestZones, OwnerContext) -> Result<Vec<u8>> + Send + 'static,
) -> Result<Vec<u8>> {
    edit.count_unsupported(parse::STORED);
    let (header, exact) = (Zone::of_header(session)?, evolution_zone(session, edit));
    let copy = |one: &FieldChange<'_>| (one.name.clone(), one.value.cloned(), one.appends);
    let fields: Vec<_> = edit.fields.iter().map(copy).collect();
    let (mut context, owner) = (OwnerContext::new(session, folder), folder.view.owner);
    let object = existing.map(|one| one.object.clone());
    let work = move |service: &CalendarService| {
        let fields = fields.iter().map(|(name, value, appends)| {
            let (name, value, appends) = (name.clone(), value.as_ref(), *appends);
            FieldChange { name, index: None, part: None, value, appends }
        });
        let (edit, has_exact) =
            (Edit { fields: fields.collect(), ..Edit::default() }, exact.is_some());
        let zones = RequestZones::read(&edit, exact, header, &context)?;
        match (&object, &zones.start) {
            (Some(object), _) => context = context.for_object(service, owner, object),
            // Of the zones with the same rules, the item model chooses the default one.
            (None, Some(Zone::Known(exact))) if has_exact => context.zones = exact.clone(),
            (None, _) => {}
        }
        work(&edit, &zones, context)
    };
    session.service.calendar.compute(false, work).await
}

pub(crate) async fn create(
    session: &Session,
    request: &Element,
    folder: &ObjectFolder,
    edit: &Edit<'_>,
) -> Result<ObjectItem> {
    folder.check_writable()?;
    let uid = edit.text("UID").map(|uid| unwrap_uid(uid.trim())).filter(|uid| !uid.is_empty());
    let uid = uid.unwrap_or_else(|| uuid::Uuid::from_u128(session.new_operation()).to_string());
    let work = move |edit: &Edit<'_>, zones: &RequestZones, context: OwnerContext| {
        let Some(mime) = edit.value("MimeContent") else {
            return Ok(parse::patch(edit, zones, None, context.now)?.create(&uid, context.model())?);
        };
        let content = icalendar(mime.base64_value()?)?;
        let old = parsed(&content, &context, |event| Ok(event.appointment()))?;
        Ok(parse::patch(edit, zones, Some(&old), context.now)?.apply(&content, context.model())?)
    };
    let content = convert(session, (folder, None), edit, work).await?;
    create_object(session, folder, content, sends(request, "SendMeetingInvitations")).await
}

/// Returns the iCalendar object of `MimeContent`, which is either that or a message with one.
fn icalendar(bytes: Vec<u8>) -> Result<Vec<u8>> {
    let content = calendar_with_files(&bytes).map_or(bytes, String::into_bytes);
    match Calendar::parse(&content) {
        Ok(_) => Ok(content),
        Err(error) => Err(Error::new("ErrorMimeContentInvalid", error.to_string())),
    }
}

/// Returns the content of an event after an edit.
pub(crate) async fn update(
    session: &Session,
    request: &Element,
    item: &ObjectItem,
    edit: &Edit<'_>,
) -> Result<NewContent> {
    if edit.field("MimeContent").is_some() {
        let text = "The MimeContent of a calendar item cannot be changed.";
        return Err(Error::of("ErrorInvalidPropertySet", text));
    }
    let sends = sends(request, "SendMeetingInvitationsOrCancellations");
    let (content, occurrence) = (item.object.content.clone().unwrap_or_default(), item.occurrence);
    let work = move |edit: &Edit<'_>, zones: &RequestZones, context: OwnerContext| {
        parsed(&content, &context, |event| {
            let Some(original_start) = occurrence else {
                let patch = parse::patch(edit, zones, Some(&event.appointment()), context.now)?;
                let changed = patch.apply(&content, context.model())?;
                // Clients save a meeting first, and send it later by an update.
                let is_first = sends && event.is_unsent();
                return Ok(if is_first { with_forced_invitations(&changed) } else { changed });
            };
            if edit.value("Recurrence").is_some() {
                return Err(recurrence::INVALID);
            }
            let old = event.occurrence(original_start).ok_or(Error::NO_SUCH_ITEM)?.appointment;
            let details = Some(parse::patch(edit, zones, Some(&old), context.now)?.details);
            apply_exception(event, &content, ExceptionPatch { original_start, details }, &context)
        })
    };
    let content = convert(session, (&item.folder, Some(item)), edit, work).await?;
    Ok(NewContent::new(content, sends))
}

pub(super) fn apply_exception(
    event: &Event<'_>,
    content: &[u8],
    patch: ExceptionPatch,
    context: &OwnerContext,
) -> Result<Vec<u8>> {
    let is_shown = || event.occurrence(patch.original_start).is_some();
    Ok(patch.apply(content, context.model()).map_err(|error| match error {
        // The client has the occurrence from the approximation of a series.
        AppointmentError::NoSuchOccurrence if is_shown() => AppointmentError::ReadOnlyRecurrence,
        error => error,
    })?)
}

/// Deletes an event or one occurrence.
pub(crate) async fn delete(session: &Session, request: &Element, item: &ObjectItem) -> Result<()> {
    remove(session, item, sends(request, "SendMeetingCancellations")).await
}

/// Deletes an event or one occurrence. An attendee who does so sends no reply.
pub(super) async fn remove(session: &Session, item: &ObjectItem, cancels: bool) -> Result<()> {
    let (service, view) = (&session.service.calendar, &item.folder.view);
    let Some(original_start) = item.occurrence else {
        let notify = if cancels { NotifyScope::AttendeesOnly } else { NotifyScope::Nobody };
        return Ok(service.remove_object(session.account(), view, &item.object, notify).await?);
    };
    let merge = |current: ObjectItem| without_occurrence(session, current, original_start, cancels);
    update_object(session, item, merge).await.map(drop)
}

async fn without_occurrence(
    session: &Session,
    item: ObjectItem,
    original_start: i64,
    cancels: bool,
) -> Result<NewContent> {
    let context = OwnerContext::new(session, &item.folder);
    let owner = item.folder.view.owner;
    let object = item.object;
    let work = move |service: &CalendarService| {
        let context = context.for_object(service, owner, &object);
        let content = object.content.unwrap_or_default();
        parsed(&content, &context, |event| {
            let patch = ExceptionPatch { original_start, details: None };
            Ok((apply_exception(event, &content, patch, &context)?, event.role()))
        })
    };
    let (content, role) = session.service.calendar.compute(false, work).await?;
    Ok(NewContent::new(content, cancels && role == Role::Organizer))
}
