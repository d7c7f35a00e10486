//! Automatic booking: rooms and equipment reply to invitations from internal users.

use std::sync::Arc;

use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Kind};
use posthouse_groupware::{
    Calendar,
    booking::{self, Room},
    filter::Span,
    itip::{self, Answer, Ignored},
    message,
};
use posthouse_store::{MailboxId, Object, Only, Outgoing, Request, Response, SpoolEntry, Which};

use super::{Change, Invitation, Kept, Planner, TRIES, name_of};
use crate::sender::{
    SenderContext,
    local::derived,
    outcome::{Failure, Outcome},
};

const HELD: &str = "The time is held until those who look after it have decided.";
const NOT_ALLOWED: &str = "Only some people may book it, and the organiser is none of them.";

/// The result of a room's processing of a message.
pub(crate) enum Booked {
    Done(Outcome),
    /// The message is delivered to the room's managers. The string is the tracking note.
    ForManagers(String),
}

impl Booked {
    fn answered(what: &str) -> Self {
        Self::Done(Outcome::Delivered(Some(format!("to the room. {what}"))))
    }

    fn passed_on(why: impl std::fmt::Display) -> Self {
        Self::ForManagers(format!("to those who look after the room. {why}"))
    }
}

/// A message to a room, with the room's stored copy of the same meeting.
#[derive(Clone)]
struct Asked {
    room: AccountId,
    invitation: Arc<Invitation>,
    known: Option<Object>,
    /// A stable id, so that repeating the request after a lost response sends the reply only once.
    id: u128,
}

/// The next step in processing a booking.
enum Step {
    /// No further action is needed.
    Over(Booked),
    /// The room's bookings in this time span must be loaded first.
    Look(Span),
    /// The room replies without changing its calendar.
    Answer(Vec<Outgoing>, Booked),
    Keep(Change, Booked),
}

impl Planner {
    /// Computes the next step. `others` holds the room's bookings once they are loaded. The error
    /// explains why the room cannot process the message.
    fn book(&self, asked: &Asked, others: Option<&[Object]>) -> Result<Step, String> {
        let parse = |text| Calendar::parse(text).map_err(|error| error.to_string());
        let arrived = asked.invitation.event()?;
        let sender = asked.invitation.speaker(&self.directory).map_err(|why| why.to_string())?;
        let stored = asked.known.as_ref().and_then(|object| object.content.as_deref());
        let stored = stored.and_then(|text| Calendar::parse(text).ok());
        let named = stored.iter().chain([&arrived]).flat_map(itip::people);
        let own = self.directory.own_among(asked.room, named);
        let mut all = self.directory.addresses_of(asked.room);
        all.iter_mut().for_each(|address| *address = address.to_lowercase());
        all.extend(own.iter().cloned());
        let room = Room { addresses: &all, zones: &self.zones, now: self.now };
        let is_request = arrived.whole().says("METHOD", "REQUEST");
        let merged = match self.merged(asked.room, &arrived, stored.as_ref(), sender) {
            Ok(merged) => merged,
            // The previous attempt may have ended before the managers received the message.
            Err(Ignored::Same) if stored.as_ref().is_some_and(|one| room.is_pending(one)) => {
                return Ok(Step::Over(Booked::passed_on(HELD)));
            }
            Err(why @ (Ignored::Same | Ignored::Older | Ignored::Unknown)) => {
                return Ok(Step::Over(Booked::answered(&why.to_string())));
            }
            Err(why) => return Err(why.to_string()),
        };
        if !is_request {
            return Ok(Step::Keep(self.change(merged)?, Booked::answered("Its calendar has it.")));
        }
        let open = parse(&merged.0)?;
        let previous = asked.known.as_ref().map(posthouse_calendar::modified);
        let owner = itip::Owner { addresses: &own, zones: &self.zones, now: self.now, previous };
        let saying =
            |answer| answered(&arrived, &open, owner, answer).ok_or("There is no such date.");
        // The conflict check uses the object that would be stored, whatever the message claims.
        let wanted = booking::kept(&saying(Answer::Accepted)?);
        let wanted = parse(&wanted)?;
        let Some(others) = others else {
            return Ok(Step::Look(booking::reach(&wanted, &self.zones, self.now)));
        };
        let (answer, why) = self.decide((asked, sender), room, (&wanted, stored.as_ref()), others);
        let said = saying(answer)?;
        let explained = booking::explained(&said, &why);
        let scheduled = itip::stored(Some(&open), &parse(&explained)?, owner);
        let mail = self.letters(&scheduled.map_err(|error| error.to_string())?.messages, asked.id);
        let booked = match answer {
            Answer::Accepted => Booked::answered("It accepts."),
            Answer::Tentative => Booked::passed_on(HELD),
            Answer::Declined => Booked::answered(&format!("It declines. {why}")),
        };
        let stamp = itip::next_stamp(Some(&open), owner);
        let mut kept = if answer == Answer::Declined {
            // A meeting whose move is declined does not keep its previous time slot.
            let off = booking::called_off(&arrived);
            match self.merged(asked.room, &parse(&off)?, stored.as_ref(), sender) {
                Ok(off) => off,
                Err(_) => return Ok(Step::Answer(mail, booked)),
            }
        } else {
            (booking::kept(&said), false)
        };
        let recorded = Calendar::parse(&kept.0).ok();
        let recorded = recorded.and_then(|object| itip::with_last_sent(&object, stamp, self.now));
        kept.0 = recorded.unwrap_or(kept.0);
        Ok(Step::Keep(Change { mail, ..self.change(kept)? }, booked))
    }

    /// Returns the room's response and the reason for it.
    fn decide(
        &self,
        (asked, speaker): (&Asked, &str),
        room: Room<'_>,
        (wanted, stored): (&Calendar<'_>, Option<&Calendar<'_>>),
        others: &[Object],
    ) -> (Answer, String) {
        let directory = &self.directory;
        let terms = directory.booking(asked.room);
        let is_read = |address: &String| !directory.resolve(address).targets.is_empty();
        let can_ask = terms.ask_managers && room.addresses.iter().any(is_read);
        let is_granted = stored.is_some_and(|stored| room.has_granted(wanted, stored));
        let writers = asked.invitation.writers(directory, speaker);
        let is_allowed = is_granted
            || terms.bookers.is_none()
            || writers.iter().any(|one| directory.may_book(*one, asked.room));
        if !is_allowed && !can_ask {
            return (Answer::Declined, NOT_ALLOWED.to_owned());
        }
        let others = others.iter().filter(|other| other.row.facts.ident != asked.invitation.uid);
        let others = others.filter_map(|other| Calendar::parse(other.content.as_deref()?).ok());
        let others =
            others.filter(|other| !posthouse_calendar::is_left_over(&self.directory, other));
        let days = terms.window_days.map_or(booking::WINDOW_DAYS, i64::from);
        match room.answer(wanted, others, days) {
            booking::Answer::Accepted if is_allowed => (Answer::Accepted, String::new()),
            booking::Answer::TooFar { .. } if is_granted => (Answer::Accepted, String::new()),
            booking::Answer::Accepted | booking::Answer::TooFar { .. } if can_ask => {
                (Answer::Tentative, HELD.to_owned())
            }
            other => (Answer::Declined, other.to_string()),
        }
    }

    /// Builds the iMIP messages that the server sends for a calendar. Their ids derive from the id
    /// of the change.
    fn letters(&self, messages: &[itip::Outgoing], id: u128) -> Vec<Outgoing> {
        let letter = |(number, one): (usize, &itip::Outgoing)| {
            let id = derived(&format!("{id:032x} {number}")).0;
            let named = format!("<{id:032x}@{}>", self.host);
            Outgoing::new(id, &one.from, &one.to, message::mail(one, &self.zones, self.now, &named))
        };
        messages.iter().enumerate().map(letter).collect()
    }
}

impl SenderContext {
    /// Returns the room or equipment account with this address.
    pub(in crate::sender) fn booked_room(&self, address: &str) -> Option<AccountId> {
        let found = self.directory.holder_of(address)?;
        matches!(found.kind, Kind::Resource(_)).then_some(found.id)
    }

    /// Processes a scheduling message addressed to a room.
    pub(in crate::sender) async fn book(
        &self,
        room: AccountId,
        (store, entry): (GroupId, &SpoolEntry),
        invitation: &Arc<Invitation>,
    ) -> Booked {
        if self.stores.level() < Request::OBJECTS_LEVEL || !invitation.is_colleague {
            return Booked::passed_on("It does not answer this by itself.");
        }
        let id = derived(&format!("{} {} {} room", store.0, entry.id.0, room.0)).0;
        let asked = Asked { room, invitation: invitation.clone(), known: None, id };
        let booked = self.try_to_book(asked, store).await;
        booked.unwrap_or_else(|error| Booked::Done(Outcome::Waiting(Failure::own("4.3.0", error))))
    }

    async fn step(&self, asked: &Asked, others: Option<Vec<Object>>) -> Result<Step, String> {
        let asked = asked.clone();
        let step = self.planning(move |planner| planner.book(&asked, others.as_deref())).await?;
        Ok(step.unwrap_or_else(|why| Step::Over(Booked::passed_on(why))))
    }

    async fn try_to_book(&self, mut asked: Asked, store: GroupId) -> Result<Booked, String> {
        let (mailbox, uid) = (MailboxId(asked.room.0), asked.invitation.uid.clone());
        for attempt in 0..TRIES {
            let Some((folder, known)) = self.calendar_with(mailbox, &uid).await? else {
                self.make_mailbox(mailbox).await?;
                continue;
            };
            asked.known = known;
            let mut others = None;
            let (change, booked) = loop {
                match self.step(&asked, others.take()).await? {
                    Step::Look(Span { from, to }) => {
                        let which = Which::Span { from, to };
                        others = Some(self.objects(mailbox, &folder, which).await?);
                    }
                    Step::Over(booked) => return Ok(booked),
                    Step::Answer(mail, booked) => {
                        return self.send_letters(store, mail).await.map(|()| booked);
                    }
                    Step::Keep(change, booked) => break (change, booked),
                }
            };
            // The modseq precondition ensures that no other booking was made since the calendar was
            // read.
            let only = Only::Folder(folder.modseq);
            let name = asked.known.take().map(|object| object.row.name);
            let name = name.unwrap_or_else(|| name_of(&uid, attempt > 0));
            match self.keep(mailbox, &folder, (name, only), change).await? {
                Kept::Done => return Ok(booked),
                Kept::Changed => {}
                Kept::Never(why) => return Ok(Booked::passed_on(why)),
            }
        }
        Err("others book the same room all the time".to_owned())
    }

    /// Queues the replies in the store of the incoming message, which deduplicates them.
    async fn send_letters(&self, store: GroupId, mail: Vec<Outgoing>) -> Result<(), String> {
        for Outgoing { delivery, envelope, recipients: relay, message } in mail {
            let local = Vec::new();
            let request = Request::DeliverOnce { delivery, envelope, local, relay, message };
            match self.stores.request_in(store, request).await {
                Ok(Response::Accepted { .. }) => {}
                Ok(other) => return Err(format!("the answer is not sent: {other:?}")),
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(())
    }
}

/// Applies a room's response to the requested occurrences: either the whole recurrence set, except
/// for occurrences that the room declined earlier, or the single occurrences in the message.
fn answered(
    arrived: &Calendar<'_>,
    asked: &Calendar<'_>,
    owner: itip::Owner<'_>,
    answer: Answer,
) -> Option<Vec<u8>> {
    let dates: Vec<(Answer, Option<i64>)> = match itip::single_dates(arrived, asked, owner.zones) {
        Some(dates) => dates.into_iter().map(|date| (answer, Some(date))).collect(),
        None => {
            let before = itip::declined_dates(arrived, owner).into_iter();
            let before = before.map(|date| (Answer::Declined, Some(date)));
            std::iter::once((answer, None)).chain(before).collect()
        }
    };
    let mut text = asked.to_bytes();
    for (answer, date) in dates {
        text = itip::answered(&Calendar::parse(&text).ok()?, owner, answer, date)?;
    }
    Some(text)
}
