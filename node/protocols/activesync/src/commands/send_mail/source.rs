//! The message or event to which SmartReply and SmartForward refer.

use bytes::Bytes;
use posthouse_exchange::message::ResponseKind;
use posthouse_groupware::{
    Calendar, imip,
    itip::{self, CalendarOwner, ForwardError, ItipMessage, ItipMethod},
    sharing,
};
use posthouse_items::mail;
use posthouse_store::Uid;

use super::submission::SUBMISSION_FAILED;
use crate::{
    collection::{Class, Collection, MailFolder, MailIds, ObjectFolder, ObjectIds, collection_of},
    error::{Error, Result},
    items::mail::{Located, locate},
    session::Session,
    wbxml::{Element, tags::compose},
};

pub(super) struct Source<'a> {
    /// The id of the item, which includes that of its folder.
    pub(super) item: &'a str,
    is_occurrence: bool,
}

pub(super) struct Original {
    /// The message to include. It is empty for a reply to an event.
    pub(super) bytes: Bytes,
    /// The location of the message, or `None` for an event.
    pub(super) stored: Option<(MailFolder, Uid)>,
}

impl<'a> Source<'a> {
    pub(super) fn parse(request: &'a Element) -> Result<Self> {
        let source = request.child(compose::Source).ok_or(Error::Malformed)?;
        let item = source.text_of(compose::LongId).or_else(|| source.text_of(compose::ItemId));
        Ok(Self {
            item: item.ok_or(Error::Malformed)?,
            is_occurrence: source.has(compose::InstanceId),
        })
    }

    pub(super) async fn load(&self, session: &Session, kind: ResponseKind) -> Result<Original> {
        match session.collection(collection_of(self.item)).await? {
            Collection::Mail(folder) => {
                let Located { folder, item, .. } =
                    locate(session, &folder, folder.uid(self.item)?).await?;
                let bytes = mail::read(session, &folder, &item).await?;
                Ok(Original { bytes, stored: Some((folder, item.uid)) })
            }
            Collection::Objects(folder) if folder.class() == Class::Calendar => {
                let bytes = match kind {
                    ResponseKind::Reply => Bytes::new(),
                    // Forwarding the series would disclose more than the user has selected.
                    ResponseKind::Forward if self.is_occurrence => {
                        return Err(Error::Status(SUBMISSION_FAILED));
                    }
                    ResponseKind::Forward => invitation(session, folder, self.item).await?,
                };
                Ok(Original { bytes, stored: None })
            }
            _ => Err(Error::NoSuchItem),
        }
    }
}

/// Builds the invitation for an event, as far as the user may see the event.
async fn invitation(session: &Session, folder: ObjectFolder, server_id: &str) -> Result<Bytes> {
    let object = folder.object(session, folder.object_id(server_id)?).await?;
    let now = session.now();
    let build = move |service: &posthouse_calendar::CalendarService| {
        let content = folder.view.visible_content(&object);
        let event =
            Calendar::parse(&content).map_err(|_| Error::conversion("the event is not valid"))?;
        let own_address = || service.addresses(folder.view.owner).into_iter().next();
        let addresses = &service.addresses_in(folder.view.owner, &[&event]);
        let zones = &service.time_zones(&folder.view);
        let owner = CalendarOwner { addresses, zones, now, previous_stamp: None };
        let request = ItipMessage {
            method: ItipMethod::Request,
            is_update: false,
            from: itip::organizer(&event).or_else(own_address).unwrap_or_default(),
            sent_by: None,
            to: itip::attendees(&event),
            object: forwarded_object(&event, owner)?,
        };
        Ok(imip::build_email(&request, zones, now, "").into())
    };
    session.server.calendar.compute(false, build).await
}

/// Returns the REQUEST for a stored event, which has none of the owner's own settings.
fn forwarded_object(event: &Calendar<'_>, owner: CalendarOwner<'_>) -> Result<Vec<u8>> {
    match itip::forward_message(event, &[], owner) {
        Ok(message) => Ok(message.object),
        Err(ForwardError::Prohibited) => Err(Error::Status(SUBMISSION_FAILED)),
        Err(_) => Ok(sharing::for_recipients(event, Some(ItipMethod::Request))),
    }
}

#[cfg(test)]
mod tests {
    use posthouse_groupware::TimeZones;

    use super::*;

    #[test]
    fn an_attendee_forwards_no_own_settings_and_only_if_the_organizer_allows_it() {
        let forward = |line: &str| {
            let stored = format!(
                "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20900313T090000Z\r\n\
                 SUMMARY:Tea\r\n{line}\r\nORGANIZER:mailto:olga@far.test\r\n\
                 ATTENDEE:mailto:anna@example.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
            );
            let addresses = &["anna@example.test".to_owned()];
            let zones = &TimeZones::default();
            let owner = CalendarOwner { addresses, zones, now: 0, previous_stamp: None };
            let event = Calendar::parse(stored.as_bytes()).unwrap();
            let object = forwarded_object(&event, owner).ok()?;
            Some(String::from_utf8(object).unwrap())
        };
        let request = forward("CATEGORIES:Dull").unwrap();
        assert!(request.contains("METHOD:REQUEST") && request.contains("Tea"), "{request}");
        assert!(!request.contains("Dull"), "{request}");
        assert_eq!(forward("X-MICROSOFT-DONOTFORWARDMEETING:TRUE"), None);
    }

    #[test]
    fn a_forwarded_event_is_a_request_without_alarms_and_categories() {
        let stored = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nBEGIN:VALARM\r\nTRIGGER:-PT5M\r\n\
                      END:VALARM\r\nCategories:Du\r\n ll\r\nUID:1\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
        let zones = &TimeZones::default();
        let owner = CalendarOwner { addresses: &[], zones, now: 0, previous_stamp: None };
        let request = forwarded_object(&Calendar::parse(stored.as_bytes()).unwrap(), owner).ok();
        assert_eq!(
            String::from_utf8(request.unwrap()).unwrap(),
            "BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:1\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
        );
    }
}
