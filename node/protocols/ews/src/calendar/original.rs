//! Presents a calendar item as the original message of a reply or a forward.

use posthouse_exchange::{
    appointment::{Appointment, AppointmentError, AttendeeKind, Event, Person, Sensitivity},
    message::{BodyFormat, DraftPatch, Mailbox, Message, NewAttachment},
};
use posthouse_groupware::{Calendar, sharing};

use super::{ViewerZone, Zone, read};
use crate::{
    error::{Error, Result},
    lookup::ObjectItem,
    session::Session,
    xml::format_time,
};

/// Returns a message from the organizer to the attendees, to which the event is attached.
pub(crate) async fn as_message(session: &Session, item: &ObjectItem) -> Result<Vec<u8>> {
    let viewer = ViewerZone::new(session, &item.folder);
    let compose = move |item: &ObjectItem, event: &Event<'_>| {
        let appointment = match item.occurrence {
            Some(start) => event.occurrence(start).ok_or(Error::NO_SUCH_ITEM)?.appointment,
            None => event.appointment(),
        };
        let exported = event.export(&appointment, item.occurrence)?;
        let exported = Calendar::parse(exported.as_bytes()).map_err(AppointmentError::from)?;
        let file = NewAttachment {
            name: "event.ics".to_owned(),
            media_type: "text/calendar".to_owned(),
            content: sharing::for_recipients(&exported, None),
            ..NewAttachment::default()
        };
        let zone = viewer.for_event(event);
        let patch = DraftPatch { added_attachments: vec![file], ..summary(&appointment, &zone) };
        Ok(patch.apply(&Message::parse(&[])))
    };
    read(session, item, compose).await
}

fn summary(Appointment { details, organizer, .. }: &Appointment, zone: &Zone) -> DraftPatch {
    let mailbox = |one: &Person| Mailbox { name: one.name.clone(), address: one.address.clone() };
    let attendees = |kind| {
        let listed = details.attendees.iter().filter(|one| one.kind == Some(kind));
        Some(listed.map(|one| mailbox(&one.person)).collect::<Vec<_>>())
    };
    let (start, _) = zone.instants(details.times);
    let local = format_time(zone.to_local(start)).replace('T', " ");
    let mut text = match details.times.is_all_day {
        true => format!("When: {local:.10}\r\n"),
        false => format!("When: {local:.16} ({})\r\n", zone.rule(start).name),
    };
    if !details.location.is_empty() {
        text += &format!("Where: {}\r\n", details.location);
    }
    let is_private = details.sensitivity != Sensitivity::Normal;
    DraftPatch {
        from: Some(vec![mailbox(organizer)]),
        to: attendees(AttendeeKind::Required),
        cc: attendees(AttendeeKind::Optional),
        subject: Some(details.subject.clone()),
        body: Some((BodyFormat::Text, format!("{text}\r\n{}", details.body))),
        fields: Vec::from_iter(is_private.then(|| ("Sensitivity", "Private".to_owned()))),
        ..DraftPatch::default()
    }
}
