//! A phone with ActiveSync 14.1, which uploads whole events and then mails its own scheduling
//! messages. Like Android, it leaves the user's response out of the upload.

use posthouse_activesync::wbxml::{
    Element,
    tags::{air_sync, calendar, compose},
};

use super::{PRIVATE, Phone, SUCCESS, all, check, text};
use crate::{
    client::{
        Client, Result, Wire,
        content::compact_time,
        imip::{self, Change},
    },
    script::{Action, Kind},
};

const MEETING: u8 = 1;
const RECEIVED_MEETING: u8 = 3;

pub(crate) struct Phone14(Phone);

impl Phone14 {
    pub(crate) fn connect(wire: Wire) -> Result<Self> {
        Phone::with_version(wire, "14.1").map(Self)
    }

    fn fields(&self, uid: &str, change: &Change) -> Vec<Element> {
        let (wire, event) = (&self.0.wire, &change.event);
        let attendees = event.attendees.keys().map(|who| {
            calendar::Attendee.of([
                calendar::Email.text(change.address(wire, *who)),
                calendar::AttendeeType.text(1),
            ])
        });
        let status = if event.organizer == Some(wire.user) { MEETING } else { RECEIVED_MEETING };
        let mut fields = vec![
            calendar::UID.text(uid),
            calendar::Subject.text(event.topic.unwrap()),
            calendar::StartTime.text(compact_time(event.hour)),
            calendar::EndTime.text(compact_time(event.hour + 1)),
            calendar::Sensitivity.text(if event.is_private { PRIVATE } else { 0 }),
            calendar::MeetingStatus.text(status),
            calendar::Attendees.of(attendees),
        ];
        fields.extend(event.location.map(|location| calendar::Location.text(location)));
        fields.extend(event.reminder.map(|minutes| calendar::Reminder.text(minutes)));
        fields
    }

    /// Uploads the change, and returns the UID of the meeting.
    fn upload(&mut self, action: &Action, change: &mut Change) -> Result<String> {
        let (id, at) = imip::target(action);
        if let Action::Invite { .. } = action {
            let uid = format!("meeting-{id}");
            let fields = self.fields(&uid, change);
            return self.0.add(at, id, fields).map(|()| uid);
        }
        let item = self.0.wire.item(at, id)?;
        let known = &self.0.synced[&self.0.wire.folder(at)?].items[&item];
        let uid = text(known, calendar::UID).to_owned();
        let attendees = all(known, calendar::Attendee).into_iter();
        let emails = attendees.map(|one| text(one, calendar::Email));
        change.addresses =
            emails.chain([text(known, calendar::OrganizerEmail)]).map(str::to_owned).collect();
        let item = air_sync::ServerId.text(item);
        let command = match change.is_deleted {
            true => air_sync::Delete.of([item]),
            false => {
                air_sync::Change.of([item, air_sync::ApplicationData.of(self.fields(&uid, change))])
            }
        };
        self.0.upload(at, command).map(|()| uid)
    }
}

impl Client for Phone14 {
    fn perform(&mut self, action: &Action) -> Result {
        let mut change =
            Change::new(action, self.0.read(Kind::Calendar, &[imip::target(action).1])?)?;
        let uid = self.upload(action, &mut change)?;
        let Some(email) = change.email(&self.0.wire, "AndroidEmail", &uid) else { return Ok(()) };
        let fields = [compose::ClientId.text(rand::random::<u64>()), compose::Mime.opaque(email)];
        check(&self.0.send(compose::SendMail.of(fields))?, compose::Status, SUCCESS)
    }
}
