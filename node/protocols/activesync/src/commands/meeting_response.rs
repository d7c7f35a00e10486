//! The MeetingResponse command (MS-ASCMD §2.2.1.11), which responds to an invitation in a mail
//! folder or to a meeting in a calendar.
//!
//! A client before 16.1 sends the reply itself. With 16.1 the server sends it, but only if the
//! request has `SendResponse`. An earlier client can reply only in its user's name, so the server
//! sends the reply for a delegate. An invitation that has been answered as a whole leaves the Inbox.

use posthouse_exchange::message::html_to_text;
use posthouse_groupware::itip::ParticipationStatus;
use posthouse_items::{
    ItemError,
    mail::invitation,
    meetings::{self, Answer, Meeting, Occurrence},
};

use crate::{
    collection::{Collection, MailIds, ObjectIds, collection_of},
    error::{Error, Result, status},
    items::{calendar::original_start, mail::locate, rtf, text_fields::sent_body},
    options::BodyType,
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

/// Reads one `Request` element.
fn parse(request: &Element, version: Version) -> Result<Answer> {
    let response = match request.parse::<u8>(tags::UserResponse) {
        Some(1) => ParticipationStatus::Accepted,
        Some(2) => ParticipationStatus::Tentative,
        Some(3) => ParticipationStatus::Declined,
        _ => return Err(Error::Malformed),
    };
    let instance = request.text_of(tags::InstanceId).filter(|id| !id.is_empty()).map(str::to_owned);
    let occurrence = instance.map(|id| {
        Occurrence::by(move |series| original_start(series, &id).map_err(|_| ItemError::Malformed))
    });
    let reply = request.child(tags::SendResponse).filter(|_| version == Version::V16_1);
    // Every meeting is sent with `DisallowNewTimeProposal`.
    if reply
        .and_then(|reply| reply.text_of(tags::ProposedStartTime))
        .is_some_and(|time| !time.is_empty())
    {
        return Err(Error::Denied);
    }
    let reply = reply.map(rtf::convert_bodies).transpose()?;
    let comment = reply.as_deref().and_then(sent_body).map(|(kind, text)| match kind {
        BodyType::Html => html_to_text(text),
        _ => text.to_owned(),
    });
    let comment = comment.filter(|text| !text.trim().is_empty());
    Ok(Answer { response, occurrence, sends_reply: reply.is_some(), comment })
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
    let item = request.text_of(tags::RequestId).or_else(|| request.text_of(search::LongId));
    let item = item.ok_or(Error::Malformed)?;
    let mut answer = parse(request, session.version())?;
    // The item is looked up by its id alone, because Outlook sends the `CollectionId` of the calendar
    // with the id of a message.
    let collection = session.collection(collection_of(item)).await?;
    let message;
    let meeting = match &collection {
        Collection::Mail(folder) => {
            message = locate(session, folder, folder.uid(item)?).await?;
            Meeting::Invitation(&message.folder, message.item.uid)
        }
        Collection::Objects(folder) => Meeting::Event(folder, folder.object_id(item)?),
        Collection::Empty(_) => return Err(Error::NoSuchItem),
    };
    let target = meetings::find(session, meeting).await?;
    let is_delegate = target.calendar.view.access.is_some() && target.calendar.view.may_send;
    answer.sends_reply |= is_delegate && session.version() < Version::V16_1;
    let (calendar, id) = meetings::respond_to(session, target, &answer).await?;
    // After a response to one occurrence, the series has yet to be answered.
    if let (Meeting::Invitation(folder, uid), None) = (meeting, &answer.occurrence) {
        invitation::discard(session, folder, uid).await?;
    }
    Ok((answer.response != ParticipationStatus::Declined).then(|| calendar.server_id(id)))
}

#[cfg(test)]
mod tests {
    use posthouse_exchange::appointment::{Appointment, Response};
    use posthouse_items::objects::OwnerContext;

    use super::*;
    use crate::{dates, items::text_fields::tests::context};

    fn request(more: impl IntoIterator<Item = Element>) -> Element {
        tags::Request.of([tags::UserResponse.text(3), tags::RequestId.text("7:1")]).with_all(more)
    }

    #[test]
    fn the_server_sends_the_reply_only_in_16_and_on_request() {
        let sends = |version, more| parse(&request(more), version).unwrap().sends_reply;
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
            OwnerContext { owner_addresses: vec!["anna@example.org".into()], ..context().owner };
        for id in ["2027-03-01T23:00:00.000Z", "2027-03-02T00:00:00.000Z"] {
            let answer = parse(&request([tags::InstanceId.text(id)]), Version::V14_1).unwrap();
            let changed = answer.apply(&context, Some(stored), None).unwrap();
            let read = Appointment::read(&changed, context.model()).unwrap();
            let second = read.occurrence(dates::parse("20270302T000000Z").unwrap());
            assert_eq!(
                (read.details.response, second.response),
                (Response::Accepted, Response::Declined)
            );
        }
    }
}
