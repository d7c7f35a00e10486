//! Creates, changes and deletes calendar items.

use std::future::ready;

use posthouse_calendar::{CalendarService, NewContent, NotifyScope, SchedulingAgent, Update};
use posthouse_ews_types::times::RequestZones;
use posthouse_exchange::{
    appointment::{
        AppointmentError, Event, ExceptionPatch, Role, with_cancellation_reason, with_day_zone,
        with_html,
    },
    meeting::{unwrap_uid, with_forced_invitations},
};
use posthouse_groupware::{Calendar, attachment::calendar_with_files, itip};
use posthouse_items::{ObjectFolder, objects::OwnerContext, send::save_meeting_copies};

use super::{Sending, Zone, header_zone, parse, parsed, recurrence};
use crate::{
    edit::{Edit, FieldChange},
    error::{Error, Result},
    items::{create_object, is_event, update_meeting, update_object},
    lookup::ObjectItem,
    session::Session,
    xml::{Element, ElementExt},
};

/// The properties that concern only the calendar's owner, so that the attendees need no update.
const PERSONAL: &[&str] = &["Categories", "LegacyFreeBusyStatus"];

/// Returns the IANA zone that Evolution or Apple Calendar states in an extended property.
fn exact_zone(session: &Session, edit: &Edit<'_>) -> Option<Zone> {
    let is_zone = |property: &&Element| {
        let uri = property.child_named("ExtendedFieldURI");
        let name = uri.and_then(|uri| uri.attribute_named("PropertyName"));
        matches!(name, Some("EvolutionEWSStartTimeZone" | "CalendarTimeZone"))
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
    let (header, exact) = (header_zone(session)?, exact_zone(session, edit));
    let copy = |one: &FieldChange<'_>| (one.name.clone(), one.value.cloned(), one.appends);
    let fields: Vec<_> = edit.fields.iter().map(copy).collect();
    let (mut context, owner) = (OwnerContext::new(session, folder), folder.view.owner);
    let object = existing.map(|one| one.object.clone());
    let work = move |service: &CalendarService| {
        let fields = fields.iter().map(|(name, value, appends)| {
            let (name, value, appends) = (name.clone(), value.as_ref(), *appends);
            FieldChange { name, index: None, part: None, value, appends }
        });
        let mut edit = Edit::default();
        edit.fields.extend(fields);
        let has_exact = exact.is_some();
        let zones = RequestZones::read(&edit, exact, header, context.model())?;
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
        let content = match edit.value("MimeContent") {
            Some(mime) => patched(&icalendar(mime.base64_value()?)?, edit, zones, &context)?,
            None => parse::patch(edit, zones, None, context.now)?.create(&uid, context.model())?,
        };
        with_unmapped(content, None, edit, &zones.for_new_item(), &context)
    };
    let content = convert(session, (folder, None), edit, work).await?;
    create_object(session, folder, content, &Sending::of(request, "SendMeetingInvitations")).await
}

/// Returns the iCalendar object of `MimeContent`, which is either that or a message with one.
fn icalendar(bytes: Vec<u8>) -> Result<Vec<u8>> {
    let content = calendar_with_files(&bytes).map_or(bytes, String::into_bytes);
    match Calendar::parse(&content) {
        Ok(calendar) => {
            Ok(super::all_day::with_dates(&calendar).unwrap_or_else(|| content.clone()))
        }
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
    let sends = Sending::of(request, "SendMeetingInvitationsOrCancellations").sends();
    let (content, occurrence) = (item.object.content.clone().unwrap_or_default(), item.occurrence);
    let work = move |edit: &Edit<'_>, zones: &RequestZones, context: OwnerContext| {
        parsed(&content, &context, |event| {
            check_uid(edit, event)?;
            let zones = &zones.for_event(event);
            let replacement = replacement(edit, event, occurrence)?;
            let Some(original_start) = occurrence else {
                let base = replacement.as_deref().unwrap_or(&content);
                let changed = patched(base, edit, zones, &context)?;
                let changed = with_unmapped(changed, None, edit, zones, &context)?;
                // Clients save a meeting first, and send it later by an update.
                let is_first = sends && event.is_unsent();
                return Ok(if is_first { with_forced_invitations(&changed) } else { changed });
            };
            if edit.value("Recurrence").is_some() {
                return Err(Error::from(recurrence::INVALID));
            }
            let old = event.occurrence(original_start).ok_or(Error::NO_SUCH_ITEM)?.appointment;
            let details = Some(parse::patch(edit, zones, Some(&old), context.now)?.details);
            let patch = ExceptionPatch { original_start, details };
            let changed = apply_exception(event, &content, patch, &context)?;
            with_unmapped(changed, occurrence, edit, zones, &context)
        })
    };
    let content = convert(session, (&item.folder, Some(item)), edit, work).await?;
    Ok(NewContent::new(content, sends))
}

/// Refuses another UID, because the copies of the attendees and of other clients depend on it.
fn check_uid(edit: &Edit<'_>, event: &Event<'_>) -> Result<()> {
    let Some(new) = edit.value("UID").map(|uid| unwrap_uid(uid.text().trim())) else {
        return Ok(());
    };
    let is_same = new.is_empty() || new.eq_ignore_ascii_case(&unwrap_uid(&event.appointment().uid));
    let text = "The UID of a calendar item cannot be changed.";
    is_same.then_some(()).ok_or(Error::of("ErrorInvalidPropertySet", text))
}

/// Returns the iCalendar object with which an edit replaces an event.
fn replacement(
    edit: &Edit<'_>,
    event: &Event<'_>,
    occurrence: Option<i64>,
) -> Result<Option<Vec<u8>>> {
    let Some(change) = edit.field("MimeContent") else { return Ok(None) };
    // The client has only the approximation of the series.
    if event.appointment().is_approximated {
        return Err(AppointmentError::ReadOnlyRecurrence.into());
    }
    let mime = change.value.filter(|_| occurrence.is_none()).ok_or(Error::of(
        "ErrorInvalidPropertySet",
        "MimeContent can replace only a single calendar item or a whole series.",
    ))?;
    icalendar(mime.base64_value()?).map(Some)
}

fn patched(
    content: &[u8],
    edit: &Edit<'_>,
    zones: &RequestZones,
    context: &OwnerContext,
) -> Result<Vec<u8>> {
    let old = parsed(content, context, |event| Ok(event.appointment()))?;
    Ok(parse::patch(edit, zones, Some(&old), context.now)?.apply(content, context.model())?)
}

/// Adds the formatted body and the zone of an all-day item, which a patch does not have.
fn with_unmapped(
    mut content: Vec<u8>,
    occurrence: Option<i64>,
    edit: &Edit<'_>,
    zones: &RequestZones,
    context: &OwnerContext,
) -> Result<Vec<u8>> {
    let body = edit.field("Body").filter(|body| !body.appends).and_then(|body| body.value);
    if let Some(html) = body.filter(|body| body.attribute_named("BodyType") == Some("HTML")) {
        content = with_html(&content, occurrence, &html.text(), context.model())?;
    }
    if occurrence.is_none() && zones.start.is_some() {
        let times = parsed(&content, context, |event| Ok(event.appointment().details.times))?;
        if let Some(zone) = zones.new_day_zone(times) {
            content = with_day_zone(&content, &zone, context.model())?;
        }
    }
    Ok(content)
}

/// Marks a meeting that an edit changes without messages. Clients save a change first, and send it
/// by a second update that changes nothing.
pub(crate) async fn with_unsent_mark(
    session: &Session,
    old: &ObjectItem,
    edit: &Edit<'_>,
    update: NewContent,
) -> Result<NewContent> {
    let is_personal = |change: &FieldChange<'_>| {
        change.name.starts_with("Reminder") || PERSONAL.contains(&change.name.as_str())
    };
    if !is_event(old)
        || update.agent != SchedulingAgent::Nobody
        || old.object.content.as_ref() == Some(&update.text)
        || edit.fields.iter().all(is_personal)
    {
        return Ok(update);
    }
    let text = update.text.clone();
    let mark = move |item: &ObjectItem, event: &Event<'_>| {
        if event.role() != Role::Organizer || event.is_unsent() {
            return Ok(text);
        }
        let before = item.object.content.as_deref().unwrap_or_default();
        let before = Calendar::parse(before).map_err(AppointmentError::from)?;
        let meeting = Calendar::parse(&text).map_err(AppointmentError::from)?;
        let recorded = itip::withdrawn::record(&before, &meeting);
        let meeting = Calendar::parse(&recorded).map_err(AppointmentError::from)?;
        Ok(itip::with_unsent_change(&meeting, true).into())
    };
    Ok(NewContent { text: super::read(session, old, mark).await?, ..update })
}

/// Stores the reason that the cancellation of a meeting or of an occurrence is to carry.
pub(super) async fn add_reason(
    session: &Session,
    item: &ObjectItem,
    reason: &str,
) -> Result<ObjectItem> {
    let merge = |ObjectItem { folder, object, occurrence }| {
        let (context, reason) = (OwnerContext::new(session, &folder), reason.to_owned());
        let work = move |service: &CalendarService| {
            let context = context.for_object(service, folder.view.owner, &object);
            let content = object.content.unwrap_or_default();
            let text = with_cancellation_reason(&content, occurrence, &reason, context.model())?;
            Ok::<_, Error>(NewContent::new(text, false))
        };
        session.service.calendar.compute(false, work)
    };
    Box::pin(update_object(session, item, merge)).await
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
    remove(session, item, &Sending::of(request, "SendMeetingCancellations")).await
}

/// Deletes an event or one occurrence. An attendee who does so sends no reply.
pub(super) async fn remove(session: &Session, item: &ObjectItem, sending: &Sending) -> Result<()> {
    let cancels = sending.sends();
    let (service, view) = (&session.service.calendar, &item.folder.view);
    let Some(original_start) = item.occurrence else {
        let notify = if cancels { NotifyScope::AttendeesOnly } else { NotifyScope::Nobody };
        let edit = |_| ready(Ok::<_, Error>(Update::Remove(notify)));
        let removed = service.update(session.account(), view, item.object.clone(), edit).await?;
        save_meeting_copies(session, removed.sent, sending.copy()).await;
        return Ok(());
    };
    let merge = |current: ObjectItem| without_occurrence(session, current, original_start, cancels);
    update_meeting(session, item, sending, merge).await.map(drop)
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
