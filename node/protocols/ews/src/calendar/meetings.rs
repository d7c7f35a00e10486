//! Meeting messages, and the responses to them and to meetings in a calendar.

use posthouse_calendar::{CalendarService, is_cheap_data};
use posthouse_directory::{Account, AccountId};
use posthouse_ews_types::calendar::{BUSY_STATUSES, NOT_ORGANIZER, RESPONSES, body_text};
use posthouse_exchange::{
    appointment::{Context, Event, Response, Role},
    meeting::{MeetingMessage, MessageKind},
};
use posthouse_groupware::{Calendar, calendar_text, itip::ParticipationStatus};
use posthouse_items::{
    Class, mail,
    meetings::{self, Answer, Meeting, Occurrence},
};
use posthouse_mailbox::MailboxView;
use posthouse_store::ObjectSelector;

use super::{
    Sending, Zone, header_zone,
    render::{REPLIES, Writer, name_of},
    write::{add_reason, remove},
};
use crate::{
    error::{Error, Result},
    items,
    lookup::{self, Item, MessageItem, ObjectItem},
    messages,
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, t},
};

const INVALID_REFERENCE: Error =
    Error::of("ErrorInvalidReferenceItem", "This action does not apply to the item.");
/// The properties of its event that a response or a cancellation has. A request has all.
#[rustfmt::skip]
const BRIEF: &[&str] = &[
    "UID", "RecurrenceId", "IsOrganizer", "Start", "End", "Location", "Recurrence",
    "CalendarItemType", "EnhancedLocation",
];
/// The properties that depend on the calendar's copy of the meeting.
#[rustfmt::skip]
const FROM_CALENDAR: &[&str] = &[
    "AssociatedCalendarItemId", "IsOutOfDate", "HasBeenProcessed", "ResponseType", "MyResponseType",
    "MeetingRequestType", "ResponseObjects",
];
const MAX_COMMENT_CHARS: usize = 10_000;

/// An iTIP message with the properties of its event.
struct Described {
    message: MeetingMessage,
    sequence: i64,
    fields: Vec<Xml>,
}

/// The calendar's copy of the meeting or occurrence that a message concerns.
struct Linked {
    item: ObjectItem,
    sequence: i64,
    response: Response,
}

/// Returns `None` if the text is not a request, a response or a cancellation.
async fn describe(session: &Session, owner: AccountId, itip: String) -> Result<Option<Described>> {
    let header = header_zone(session).ok().flatten();
    let is_cheap = is_cheap_data(itip.as_bytes());
    let read = move |service: &CalendarService| {
        let calendar = Calendar::parse(itip.as_bytes()).ok()?;
        let (zones, now) = (&service.zones, service.now());
        let owner_addresses = &service.addresses_in(owner, &[&calendar]);
        let context = Context { zones, now, owner_addresses, owner_name: "" };
        let event = Event::new(&calendar, context).ok()?;
        let mut message = MeetingMessage::read(itip.as_bytes(), context)?;
        let (appointment, occurrence) = (&mut message.appointment, message.occurrence);
        appointment.role = event.role();
        let kind = match occurrence {
            Some(_) => "Exception",
            None if appointment.recurrence.is_some() => "RecurringMaster",
            None => "Single",
        };
        // The message has no exceptions, without which an approximation would be wrong.
        appointment.recurrence.take_if(|_| appointment.is_approximated);
        let zone = &header.unwrap_or_else(|| Zone::Known(zones.clone()));
        let writer = Writer { event: &event, appointment, occurrence, zone };
        let mut fields = writer.meeting();
        fields.extend(message.has_times.then(|| writer.times()).into_iter().flatten());
        fields.extend([t("CalendarItemType").text(kind), t("IsRecurring").text(kind != "Single")]);
        Some(Described { sequence: event.sequence(), message, fields })
    };
    session.service.calendar.compute(is_cheap, move |service| Ok(read(service))).await
}

/// Looks for a meeting in the calendars of a mailbox.
async fn link(
    session: &Session,
    mailbox: &MailboxView,
    message: &MeetingMessage,
) -> Result<Option<Linked>> {
    let folders = session.object_folders(mailbox).await?;
    for folder in folders.iter().filter(|one| one.class() == Class::Calendar) {
        let selector = ObjectSelector::Uid(message.appointment.uid.clone());
        let Some(object) = folder.objects(session, selector, true).await?.pop() else { continue };
        let item = ObjectItem { folder: folder.clone(), object, occurrence: message.occurrence };
        let organizer = message.appointment.organizer.address.clone();
        let read = move |item: &ObjectItem, event: &Event<'_>| {
            // A user who is invited to one occurrence has it as a single event.
            let occurrence =
                item.occurrence.filter(|_| event.without_exceptions().recurrence.is_some());
            let own = match occurrence {
                Some(start) => event.occurrence(start).map(|one| one.appointment),
                None => Some(event.appointment()),
            };
            // Anybody can send a message with the UID of another person's meeting.
            let own = own.filter(|own| own.organizer.address.eq_ignore_ascii_case(&organizer));
            let item = ObjectItem { occurrence, ..item.clone() };
            Ok(own.map(|own| Linked {
                item,
                sequence: event.sequence(),
                response: own.details.response,
            }))
        };
        let linked = super::read(session, &item, read).await;
        return linked.or_else(|error| if error.is_temporary() { Err(error) } else { Ok(None) });
    }
    Ok(None)
}

/// Like [`link`], for displaying a message. A delegate's copy is displayed even if the calendar of
/// `owner` is closed or unavailable.
async fn displayed_link(
    session: &Session,
    item: &MessageItem,
    owner: AccountId,
    message: &MeetingMessage,
) -> Result<Option<Linked>> {
    if owner == item.folder.view.owner.id {
        return link(session, &item.folder.view, message).await;
    }
    let Some(mailbox) = session.mailbox(owner) else { return Ok(None) };
    let linked = Box::pin(link(session, &mailbox, message));
    Ok(session.in_shared_mailbox(&mailbox, linked).await.ok().flatten())
}

/// Returns the properties that identify a delegate's copy (MS-OXWSMTGS).
fn delegation(session: &Session, item: &MessageItem, owner: &Account) -> Vec<Xml> {
    let is_delegated = owner.id != item.folder.view.owner.id;
    let mut fields = vec![t("IsDelegated").text(is_delegated)];
    if is_delegated && let Some(address) = session.service.directory.address_of(owner) {
        let mailbox = messages::mailbox(owner.display_name_or_login(), &address);
        fields.push(t("ReceivedRepresenting").with(mailbox));
    }
    fields
}

/// Turns the element of a message that carries an iTIP message into a `MeetingRequest`,
/// `MeetingResponse` or `MeetingCancellation`, with its `ItemClass`. Any other is returned unchanged.
pub(crate) async fn describe_meeting(
    session: &Session,
    item: &MessageItem,
    itip: String,
    shape: &Shape,
    mut element: Xml,
) -> Result<Xml> {
    let itip = meetings::readdressed(session, &item.item, itip).await?;
    let owner = meetings::displayed_addressee(session, &item.folder, &itip).await;
    let Some(Described { message, sequence, mut fields }) =
        describe(session, owner.id, itip).await?
    else {
        return Ok(element);
    };
    let linked = if shape.wants_any(FROM_CALENDAR) {
        displayed_link(session, item, owner.id, &message).await?
    } else {
        None
    };
    let is_outdated = linked.as_ref().is_some_and(|one| one.sequence > sequence);
    let own = linked.as_ref().map(|one| one.response).unwrap_or_default();
    let (name, class, response, actions) = classify(message.kind, own);
    let (response, appointment) = (name_of(&RESPONSES, response), &message.appointment);
    if name == "MeetingRequest" {
        // Without this property, the buttons of Outlook for Mac do nothing.
        let kind = match message.kind {
            _ if is_outdated => "Outdated",
            MessageKind::Update => "FullUpdate",
            _ => "NewMeetingRequest",
        };
        let status = name_of(&BUSY_STATUSES, appointment.details.busy_status);
        fields
            .extend([t("MeetingRequestType").text(kind), t("IntendedFreeBusyStatus").text(status)]);
        if appointment.role == Role::Attendee {
            fields.retain(|one| one.name != "MyResponseType");
            fields.push(t("MyResponseType").text(response));
        }
    } else {
        fields.retain(|one| BRIEF.contains(&&*one.name));
    }
    let actions =
        actions.iter().filter(|_| appointment.role != Role::Organizer).map(|name| t(*name));
    let of_mail = element.child("ResponseObjects").into_iter().flat_map(|all| all.children.clone());
    fields.extend(t("ResponseObjects").list(actions.chain(of_mail)));
    fields.extend([
        t("ItemClass").text(format!("IPM.Schedule.Meeting.{class}")),
        t("IsOutOfDate").text(is_outdated),
        t("HasBeenProcessed").text(linked.is_some()),
        t("ResponseType").text(response),
    ]);
    fields.extend(delegation(session, item, &owner));
    fields.extend(appointment.updated.map(|time| t("DateTimeStamp").time(time)));
    fields.extend(linked.map(|one| Item::Object(one.item).id("AssociatedCalendarItemId")));
    element.children.retain(|old| fields.iter().all(|new| new.name != old.name));
    element.name = name.into();
    Ok(element.with_all(fields))
}

/// Returns the element, the end of the class, the `ResponseType` and the actions of a message.
/// `own` is the user's response.
fn classify(
    kind: MessageKind,
    own: Response,
) -> (&'static str, &'static str, Response, &'static [&'static str]) {
    use ParticipationStatus::{Accepted, Declined, Tentative};
    match kind {
        MessageKind::Invitation | MessageKind::Update => {
            ("MeetingRequest", "Request", own, REPLIES)
        }
        MessageKind::Cancellation => ("MeetingCancellation", "Canceled", own, &["RemoveItem"]),
        MessageKind::Response(Accepted) => ("MeetingResponse", "Resp.Pos", Response::Accepted, &[]),
        MessageKind::Response(Tentative) => {
            ("MeetingResponse", "Resp.Tent", Response::Tentative, &[])
        }
        MessageKind::Response(Declined) => ("MeetingResponse", "Resp.Neg", Response::Declined, &[]),
    }
}

/// Executes `AcceptItem`, `TentativelyAcceptItem`, `DeclineItem`, `CancelCalendarItem` or
/// `RemoveItem`. Returns the id of the calendar item of a meeting that the user attends.
///
/// Exchange returns the id of a declined or cancelled item in Deleted Items, and ews-javascript-api
/// fails without one. No such copy exists here, so the id of the referenced item takes its place.
pub(crate) async fn respond(
    session: &Session,
    request: &Element,
    action: &Element,
) -> Result<Option<Xml>> {
    let target = lookup::item(session, action.required("ReferenceItemId")?).await?;
    let id_of = |item: &Item| {
        let name = if matches!(item, Item::Object(_)) { "CalendarItem" } else { "MeetingRequest" };
        Some(t(name).with(item.id("ItemId")))
    };
    let sending = Sending::of_response(request).in_saved_folder(session, request).await?;
    let sends_reply = sending.sends();
    let response = match action.local_name() {
        "AcceptItem" => ParticipationStatus::Accepted,
        "TentativelyAcceptItem" => ParticipationStatus::Tentative,
        "DeclineItem" => ParticipationStatus::Declined,
        "RemoveItem" => return remove_cancelled(session, &target).await.map(|()| None),
        _ => return cancel(session, action, &target, &sending).await.map(|()| id_of(&target)),
    };
    if action.child_named("ProposedStart").is_some() {
        return Err(Error::of("ErrorInvalidOperation", "A response cannot propose a new time."));
    }
    let (meeting, occurrence) = match &target {
        Item::Message(one) => (Meeting::Invitation(&one.folder, one.item.uid), None),
        Item::Object(one) => (Meeting::Event(&one.folder, one.object.row.id), one.occurrence),
    };
    let comment = comment(session, action.child_named("Body")).await?;
    let answer =
        Answer { response, occurrence: occurrence.map(Occurrence::at), sends_reply, comment };
    let found = meetings::find(session, meeting).await?;
    let (folder, id) = meetings::respond_with_copy(session, found, &answer, sending.copy()).await?;
    if response == ParticipationStatus::Declined {
        return Ok(id_of(&target));
    }
    let object = folder.object(session, id).await?;
    Ok(id_of(&Item::Object(ObjectItem { folder, object, occurrence })))
}

/// Returns the user's note in a response or a cancellation.
async fn comment(session: &Session, body: Option<&Element>) -> Result<Option<String>> {
    let Some(body) = body.cloned() else { return Ok(None) };
    let read = move |_: &CalendarService| {
        let text: String = body_text(&body, "").trim().chars().take(MAX_COMMENT_CHARS).collect();
        Ok((!text.is_empty()).then_some(text))
    };
    session.service.calendar.compute(false, read).await
}

/// Returns an event with the role that the calendar's owner has in it.
async fn with_role<'a>(session: &Session, target: &'a Item) -> Result<(&'a ObjectItem, Role)> {
    match target {
        Item::Object(item) if items::is_event(item) => {
            Ok((item, super::read(session, item, |_, event| Ok(event.role())).await?))
        }
        _ => Err(INVALID_REFERENCE),
    }
}

async fn cancel(
    session: &Session,
    action: &Element,
    target: &Item,
    sending: &Sending,
) -> Result<()> {
    let (item, role) = with_role(session, target).await?;
    if role == Role::Attendee {
        return Err(Error::from(NOT_ORGANIZER));
    }
    if !sending.sends() {
        let text = "A cancellation cannot be saved as a draft.";
        return Err(Error::of("ErrorInvalidOperation", text));
    }
    match comment(session, action.child_named("NewBodyContent").or(action.child_named("Body")))
        .await?
    {
        Some(reason) => remove(session, &add_reason(session, item, &reason).await?, sending).await,
        None => remove(session, item, sending).await,
    }
}

/// Removes an attendee's copy of a meeting, which the client may name by its cancellation.
async fn remove_cancelled(session: &Session, target: &Item) -> Result<()> {
    let linked = match target {
        Item::Object(_) => Some(target.clone()),
        Item::Message(item) => {
            let bytes = mail::read(session, &item.folder, &item.item).await?;
            let itip = mail::compute(session, &bytes, calendar_text).await?;
            let itip = itip.ok_or(INVALID_REFERENCE)?;
            let itip = meetings::readdressed(session, &item.item, itip).await?;
            let owner = meetings::addressee(session, &item.folder, &itip).await?.id;
            let mailbox = session.mailbox(owner).ok_or(Error::DENIED)?;
            let described = describe(session, owner, itip).await?;
            let described = described.filter(|one| one.message.kind == MessageKind::Cancellation);
            let Described { message, sequence, .. } = described.ok_or(INVALID_REFERENCE)?;
            match link(session, &mailbox, &message).await? {
                Some(one) if one.sequence > sequence => {
                    let text = "The organizer has sent the meeting again since this cancellation.";
                    return Err(Error::of("ErrorCalendarMeetingRequestIsOutOfDate", text));
                }
                linked => linked.map(|one| Item::Object(one.item)),
            }
        }
    };
    // Delivery may have removed the meeting already.
    let Some(linked) = linked else { return Ok(()) };
    match with_role(session, &linked).await? {
        (item, Role::Attendee) => remove(session, item, &Sending::Nothing).await,
        _ => Err(Error::of("ErrorCalendarIsOrganizerForRemove", "You organise this meeting.")),
    }
}
