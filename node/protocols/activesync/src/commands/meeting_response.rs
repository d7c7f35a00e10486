//! The MeetingResponse command (MS-ASCMD §2.2.1.11), which responds to an invitation in a mail
//! folder or to a meeting in a calendar.
//!
//! A client before 16.1 sends the reply itself. With 16.1 the server sends it, but only if the
//! request has `SendResponse`.

use bytes::Bytes;
use posthouse_calendar::{CalendarService, MAX_ATTEMPTS, PutRequest, are_cheap};
use posthouse_exchange::{appointment::Appointment, meeting};
use posthouse_groupware::{Calendar, calendar_text, itip::ParticipationStatus};
use posthouse_store::{Object, ObjectSelector};

use crate::{
    collection::{Class, Collection, MailFolder, ObjectFolder, collection_of},
    error::{Error, Result, status},
    items::{
        ObjectContext,
        calendar::{model_context, original_start},
        mail,
    },
    options::Options,
    request_line::Version,
    session::Session,
    wbxml::{
        Element,
        tags::{meeting_response as tags, search},
    },
};

const MAX_REQUESTS: usize = 100;
const INVALID_MEETING_REQUEST: u16 = 2;
const MAILBOX_ERROR: u16 = 3;

/// One `Request` element.
#[derive(Clone)]
struct Answer {
    /// The id of the message or the calendar item.
    item: String,
    response: ParticipationStatus,
    instance: Option<String>,
    sends_reply: bool,
}

impl Answer {
    fn parse(request: &Element, version: Version) -> Result<Self> {
        let item = request.text_of(tags::RequestId).or_else(|| request.text_of(search::LongId));
        let response = match request.parse::<u8>(tags::UserResponse) {
            Some(1) => ParticipationStatus::Accepted,
            Some(2) => ParticipationStatus::Tentative,
            Some(3) => ParticipationStatus::Declined,
            _ => return Err(Error::Malformed),
        };
        Ok(Self {
            item: item.ok_or(Error::Malformed)?.to_owned(),
            response,
            instance: request
                .text_of(tags::InstanceId)
                .filter(|id| !id.is_empty())
                .map(str::to_owned),
            sends_reply: version == Version::V16_1 && request.has(tags::SendResponse),
        })
    }
}

/// The meeting that a request concerns.
struct Target {
    calendar: ObjectFolder,
    /// The user's copy of the meeting, if the calendar has one.
    stored: Option<Object>,
    /// The iTIP message, if the request names a message.
    invitation: Option<String>,
}

pub(crate) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    if !(1..=MAX_REQUESTS).contains(&request.all(tags::Request).count()) {
        return Err(Error::Status(status::INVALID_XML));
    }
    let mut results = Vec::new();
    for request in request.all(tags::Request) {
        let (status, calendar_id) = match respond(session, request).await {
            Ok(calendar_id) => (status::SUCCESS, calendar_id),
            Err(error @ (Error::Unavailable(_) | Error::Http(_))) => return Err(error),
            Err(Error::OverQuota | Error::Conflict) => (MAILBOX_ERROR, None),
            Err(_) => (INVALID_MEETING_REQUEST, None),
        };
        let instance = request
            .child(tags::InstanceId)
            .filter(|id| session.version() == Version::V16_1 && !id.as_text().is_empty());
        results.push(
            tags::Result
                .of(request.child(tags::RequestId).cloned())
                .with(tags::Status.text(status))
                .with_all(calendar_id.map(|id| tags::CalendarId.text(id)))
                .with_all(instance.cloned()),
        );
    }
    Ok(tags::MeetingResponse.of(results))
}

/// Records a response, and returns the id of the calendar item unless the meeting is declined.
async fn respond(session: &Session, request: &Element) -> Result<Option<String>> {
    let answer = Answer::parse(request, session.version())?;
    for _ in 0..MAX_ATTEMPTS {
        match store(session, find(session, &answer.item).await?, &answer).await {
            // Delivery or another client has changed the meeting in the meantime.
            Err(Error::Conflict) => {}
            stored => {
                return Ok(
                    Some(stored?).filter(|_| answer.response != ParticipationStatus::Declined)
                );
            }
        }
    }
    Err(Error::Conflict)
}

/// Looks up an item by its id alone, because Outlook sends the `CollectionId` of the calendar with
/// the id of a message.
async fn find(session: &Session, item: &str) -> Result<Target> {
    match session.collection(collection_of(item)).await? {
        Collection::Mail(folder) => find_by_invitation(session, &folder, item).await,
        Collection::Objects(calendar) if calendar.class() == Class::Calendar => {
            let stored = calendar.object(session, calendar.object_id(item)?).await?;
            Ok(Target { calendar, stored: Some(stored), invitation: None })
        }
        _ => Err(Error::NoSuchItem),
    }
}

/// Finds the meeting in the calendars of the mailbox that received the invitation.
async fn find_by_invitation(session: &Session, folder: &MailFolder, item: &str) -> Result<Target> {
    let message =
        mail::read(session, folder, &folder.item(session, folder.uid(item)?).await?).await?;
    let read = move |_: &_| {
        let text = calendar_text(&message).ok_or(Error::NoSuchItem)?;
        let uid = Calendar::parse(text.as_bytes()).ok().and_then(|calendar| calendar.uid());
        Ok::<_, Error>((uid.ok_or(Error::NoSuchItem)?, Some(text)))
    };
    let (uid, invitation) = session.server.calendar.compute(false, read).await?;
    let mut calendars = match &folder.view.shared_access {
        None => session.own_object_folders().await?,
        Some(access) => session.shared_object_folders(access).await?,
    };
    calendars.retain(|one| one.class() == Class::Calendar);
    for calendar in &calendars {
        if let Some(stored) =
            calendar.objects(session, ObjectSelector::Uid(uid.clone()), true).await?.pop()
        {
            return Ok(Target { calendar: calendar.clone(), stored: Some(stored), invitation });
        }
    }
    let calendar =
        calendars.into_iter().find(|one| one.view.is_default).ok_or(Error::NoSuchFolder)?;
    Ok(Target { calendar, stored: None, invitation })
}

/// Stores the meeting with the response, and returns its id. A repeated request changes nothing, and
/// so sends no second reply.
async fn store(session: &Session, target: Target, answer: &Answer) -> Result<String> {
    let Target { calendar, stored, invitation } = target;
    calendar.check_writable()?;
    stored.as_ref().map_or(Ok(()), |object| calendar.view.check_modifiable(object))?;
    let service = &session.server.calendar;
    let mut context = ObjectContext::new(session, &calendar, &Options::default());
    let content = stored.as_ref().and_then(|object| object.content.clone());
    let (is_cheap, request) = (invitation.is_none() && are_cheap(&stored), answer.clone());
    let owner = calendar.view.owner;
    let change = move |service: &CalendarService| {
        // The meeting may name the user by an alias or a subaddress.
        let text = content.as_deref().or(invitation.as_deref().map(str::as_bytes));
        let meeting = Calendar::parse(text.unwrap_or_default()).map_err(|_| Error::NoSuchItem)?;
        context.owner_addresses.extend(service.addresses_in(owner, &[&meeting]));
        with_response(&context, content.as_deref(), invitation.as_deref(), &request)
    };
    let text = Bytes::from(service.compute(is_cheap, change).await?);
    let name = match &stored {
        Some(object) if object.content.as_ref() == Some(&text) => {
            return Ok(calendar.server_id(object.row.id));
        }
        Some(object) => object.row.name.clone(),
        None => format!("{:032x}.ics", session.server.env.random.u128()),
    };
    let request = PutRequest { name, existing: stored, text, send_messages: answer.sends_reply };
    Ok(calendar.server_id(service.put_object(session.account(), &calendar.view, request).await?.id))
}

fn with_response(
    context: &ObjectContext,
    stored: Option<&[u8]>,
    invitation: Option<&str>,
    answer: &Answer,
) -> Result<Vec<u8>> {
    let context = model_context(context);
    Ok(match (invitation, stored, &answer.instance) {
        (_, Some(stored), Some(id)) => {
            let occurrence = original_start(&Appointment::read(stored, context)?, id)?;
            meeting::respond(stored, answer.response, Some(occurrence), context)?
        }
        (Some(text), _, _) => {
            meeting::respond_to_invitation(text.as_bytes(), stored, answer.response, context)?
        }
        (None, stored, _) => {
            meeting::respond(stored.ok_or(Error::NoSuchItem)?, answer.response, None, context)?
        }
    })
}

#[cfg(test)]
mod tests {
    use posthouse_exchange::appointment::Response;

    use super::*;
    use crate::{dates, items::text_fields::tests::context};

    fn request(more: impl IntoIterator<Item = Element>) -> Element {
        tags::Request.of([tags::UserResponse.text(3), tags::RequestId.text("7:1")]).with_all(more)
    }

    #[test]
    fn the_server_sends_the_reply_only_in_16_and_on_request() {
        let sends = |version, more| Answer::parse(&request(more), version).unwrap().sends_reply;
        assert!(sends(Version::V16_1, Some(tags::SendResponse.empty())));
        assert!(!sends(Version::V16_1, None));
        assert!(!sends(Version::V14_1, Some(tags::SendResponse.empty())));
    }

    #[test]
    fn an_instance_id_limits_the_response_to_one_occurrence() {
        let stored =
            b"BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:m1\r\nDTSTART;VALUE=DATE:20270301\r\n\
            RRULE:FREQ=DAILY\r\nORGANIZER:mailto:olga@example.org\r\n\
            ATTENDEE;PARTSTAT=ACCEPTED:mailto:anna@example.org\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
        let context =
            ObjectContext { owner_addresses: vec!["anna@example.org".into()], ..context() };
        for id in ["2027-03-01T23:00:00.000Z", "2027-03-02T00:00:00.000Z"] {
            let answer =
                Answer::parse(&request([tags::InstanceId.text(id)]), Version::V14_1).unwrap();
            let changed = with_response(&context, Some(stored), None, &answer).unwrap();
            let read = Appointment::read(&changed, model_context(&context)).unwrap();
            let second = read.occurrence(dates::parse("20270302T000000Z").unwrap());
            assert_eq!(
                (read.details.response, second.response),
                (Response::Accepted, Response::Declined)
            );
        }
    }
}
