//! Outlook for Windows, which mails its scheduling messages by SMTP and stores events through the
//! add-in CalDav Synchronizer. The server settles between the two, so that rooms reply in between.

use std::collections::BTreeSet;

use super::{
    Client, Refusal, Result, Wire,
    dav::Dav,
    imip::{self, Change},
    lines::Smtp,
};
use crate::script::{Action, Kind, Response, Role};

const OUTLOOK: &str = "-//Microsoft Corporation//Outlook 16.0 MIMEDIR//EN";
const ADD_IN: &str = "PRODID:-//ddaysoftware.com//NONSGML DDay.iCal 1.0//EN";

pub(super) struct Outlook {
    dav: Dav,
    is_mail_first: bool,
    /// The meetings whose Outlook item the add-in has related to a URL.
    related: BTreeSet<u32>,
}

/// A request of the add-in, without its body.
struct Save {
    href: String,
    uid: String,
    /// `None` for an item that the add-in takes for new.
    etag: Option<String>,
    sequence: u32,
}

/// Returns Outlook's identifier in hexadecimal (MS-OXOCAL §2.2.1.27).
fn global_id(data: &[u8]) -> String {
    let bytes = [&[0; 20][..], &(data.len() as u32).to_le_bytes(), data].concat();
    let digits = bytes.iter().map(|byte| format!("{byte:02X}"));
    format!("040000008200E00074C5B7101A82E008{}", Vec::from_iter(digits).concat())
}

impl Outlook {
    pub(super) fn connect(wire: Wire, is_mail_first: bool) -> Result<Self> {
        Ok(Self { dav: Dav::connect(wire)?, is_mail_first, related: BTreeSet::new() })
    }

    /// Returns the request for an action, and the UID that Outlook mails.
    fn plan(&mut self, action: &Action, change: &mut Change) -> Result<(Save, String)> {
        let (id, at) = imip::target(action);
        let folder = self.dav.wire.folder(at)?;
        let create =
            |uid: String| Save { href: format!("{folder}{uid}.ics"), uid, etag: None, sequence: 0 };
        let is_new = self.related.insert(id);
        if let Action::Invite { .. } = action {
            let uid = global_id(&id.to_le_bytes());
            return Ok((create(uid.clone()), uid));
        }
        let href = self.dav.wire.item(at, id)?;
        let stored = &self.dav.objects[&href];
        let uid = stored.get("UID").to_owned();
        let save = match action {
            // The user answers the invitation in the Inbox before the add-in has polled.
            Action::Answer { .. } if is_new && uid.starts_with("0400") => create(uid.clone()),
            Action::Answer { .. } if is_new => {
                create(global_id(format!("vCal-Uid\x01\0\0\0{uid}\0").as_bytes()))
            }
            _ => Save {
                href,
                uid: uid.clone(),
                etag: Some(stored.etag.clone()),
                sequence: stored.get("SEQUENCE").parse().unwrap_or(0) + 1,
            },
        };
        change.addresses = stored.participants();
        Ok((save, uid))
    }

    fn body(&self, save: &Save, change: &Change) -> String {
        let wire = &self.dav.wire;
        let event = &change.event;
        let mut lines = change.lines(&save.uid);
        lines.push(format!("SEQUENCE:{}", save.sequence));
        let address = |who| change.address(wire, who);
        let organizer = address(event.organizer.unwrap());
        lines.push(format!("ORGANIZER;SCHEDULE-AGENT=CLIENT:mailto:{organizer}"));
        lines.extend(event.attendees.iter().map(|(&who, &response)| {
            // Only the organizer's Outlook tracks the replies of others.
            let is_known = who == wire.user || event.organizer == Some(wire.user);
            let status = imip::partstat(if is_known { response } else { Response::Pending });
            let parameters = match who {
                Role::Room => "CUTYPE=RESOURCE;PARTSTAT=ACCEPTED".into(),
                _ => format!("PARTSTAT={status};RSVP=TRUE;SCHEDULE-AGENT=CLIENT"),
            };
            format!("ATTENDEE;{parameters}:mailto:{}", address(who))
        }));
        let alarm = |minutes| {
            format!("BEGIN:VALARM\r\nACTION:DISPLAY\r\nTRIGGER:-PT{minutes}M\r\nEND:VALARM")
        };
        lines.extend(event.reminder.map(alarm));
        imip::object(ADD_IN, &lines)
    }

    fn save(&self, save: &Save, change: &Change) -> Result {
        let condition =
            save.etag.as_deref().map_or(("if-none-match", "*"), |tag| ("if-match", tag));
        let headers = [
            ("user-agent", "CalDavSynchronizer/4.6"),
            ("content-type", "text/calendar"),
            condition,
        ];
        let result = match change.is_deleted {
            true => self.dav.wire.http(&format!("DELETE {}", save.href), &headers, ""),
            false => self.dav.wire.http(
                &format!("PUT {}", save.href),
                &headers,
                &self.body(save, change),
            ),
        };
        let is_conflict = |why: &str| why.starts_with("412") || why.starts_with("404");
        match result {
            // The server wins a conflict: the add-in discards the user's change.
            Err(Refusal(why)) if save.etag.is_some() && is_conflict(&why) => Ok(()),
            result => result.map(drop),
        }
    }

    fn mail(&self, uid: &str, change: &Change) -> Result {
        let wire = &self.dav.wire;
        let Some(email) = change.email(wire, OUTLOOK, uid) else { return Ok(()) };
        Smtp::send(wire, change.event.topic.unwrap().id, wire.user, &change.recipients(), &email)
    }
}

impl Client for Outlook {
    fn perform(&mut self, action: &Action) -> Result {
        let mut change =
            Change::new(action, self.dav.read(Kind::Calendar, &[imip::target(action).1])?)?;
        let (save, uid) = self.plan(action, &mut change)?;
        if self.is_mail_first {
            self.mail(&uid, &change)?;
            self.dav.wire.server.settle();
            self.save(&save, &change)
        } else {
            self.save(&save, &change)?;
            self.dav.wire.server.settle();
            self.mail(&uid, &change)
        }
    }
}
