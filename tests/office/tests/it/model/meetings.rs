//! The rules for meetings. The model stores each meeting once, so all of its copies must agree.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Inapplicable, Model, Result, allowed, applies,
    mail::{Content, Message},
};
use crate::{
    facts::{Event, Item, Topic},
    markers::Marker,
    script::{Access, Action, Field, Folder, Kind, Place, Protocol, Response, Role},
};

#[derive(Clone)]
pub(super) struct Meeting {
    event: Event,
    /// The calendars that have the meeting, each with its owner's reminder.
    copies: BTreeMap<Place, Option<u32>>,
    /// The attendees who replied, deleted their copy, and then got a new one that has no response.
    /// An organiser cannot accept for an attendee, and a client's own message names no replies.
    asked_again: BTreeSet<Role>,
    is_cancelled: bool,
    has_removed_attendee: bool,
}

impl Meeting {
    pub(super) fn new(id: u32, at: Place, to: &[Role], hour: u32, is_private: bool) -> Self {
        let event = Event {
            topic: Some(Topic::new(id)),
            hour,
            is_private,
            organizer: Some(at.mailbox),
            attendees: to.iter().map(|who| (*who, Response::Pending)).collect(),
            ..Event::default()
        };
        Self {
            event,
            copies: [(at, None)].into(),
            asked_again: BTreeSet::new(),
            is_cancelled: false,
            has_removed_attendee: false,
        }
    }

    pub(super) fn forget(&mut self, who: Role) {
        self.copies.retain(|at, _| at.mailbox != who);
        self.event.organizer.take_if(|organizer| *organizer == who);
        self.has_removed_attendee |= self.event.attendees.remove(&who).is_some();
    }

    fn copy_of(&self, who: Role) -> Event {
        let mut event = self.event.clone();
        if self.asked_again.contains(&who) {
            event.attendees.insert(who, Response::Pending);
        }
        event
    }

    /// Returns what the room's calendar shows.
    fn booking(&self) -> Event {
        let organizer = self.event.organizer.filter(|_| !self.event.is_private);
        Event { hour: self.event.hour, organizer, ..Event::default() }
    }

    fn is_open(&self) -> bool {
        !self.is_cancelled && self.event.organizer.is_some()
    }

    fn has_room(&self) -> bool {
        self.event.attendees.get(&Role::Room) == Some(&Response::Accepted)
    }

    fn message(&self) -> Message {
        let ordinary = Message::ordinary(0, self.event.is_private);
        Message { topic: self.event.topic.unwrap(), content: Content::OtherScheduling, ..ordinary }
    }
}

impl Model {
    fn meeting(&mut self, id: u32) -> &mut Meeting {
        self.meetings.get_mut(&id).unwrap()
    }

    pub(super) fn invite(&mut self, actor: Role, at: Place, meeting: Meeting) -> Result {
        applies(meeting.event.attendees.keys().all(|who| self.exists(*who) && *who != at.mailbox))?;
        self.check_writable(actor, at)?;
        allowed(self.acts_for(actor, at.mailbox))?;
        let id = meeting.event.topic.unwrap().id;
        if meeting.event.attendees.contains_key(&Role::Outsider) {
            self.passing.push((at.mailbox, Marker::Address(id)));
        }
        self.meetings.insert(id, meeting);
        self.request(id);
        Ok(())
    }

    /// Returns whether the model covers an action of a client that mails its own messages. The
    /// server reconciles these only with the sender's own calendars.
    pub(super) fn can_mail(&self, actor: Role, by: Protocol, action: &Action) -> bool {
        let (id, at) = match *action {
            // Outlook deletes a meeting that its user declines.
            Action::Answer { response: Response::Declined, .. } if by != Protocol::ActiveSync14 => {
                return false;
            }
            Action::Invite { id, at, .. }
            | Action::Edit { id, at, .. }
            | Action::Answer { id, at, .. }
            | Action::Cancel { id, at } => (id, at),
            _ => return false,
        };
        // The clients of this test know no address of a removed user.
        at.mailbox == actor && self.meetings.get(&id).is_none_or(|one| !one.has_removed_attendee)
    }

    /// Returns whether all copies agree although a room has replied before the meeting was stored.
    /// The server then recovers only an acceptance, and only for the organiser's copy.
    pub(super) fn keeps_early_reply(&self, id: u32) -> bool {
        let meeting = &self.meetings[&id];
        let attendees = &meeting.event.attendees;
        !attendees.contains_key(&Role::Room) || (attendees.len() == 1 && meeting.has_room())
    }

    /// Delivers one scheduling message to its recipients and their delegates.
    fn notify(&mut self, id: u32, to: &[Role], content: fn(Role) -> Content) {
        let message = self.meetings[&id].message();
        let mut deliveries: Vec<_> = to.iter().map(|who| (*who, *who)).collect();
        for (&(owner, delegate), &sees_private) in &self.delegates {
            let is_entitled = self.is_active(delegate) && self.acts_for(delegate, owner);
            if to.contains(&owner) && is_entitled && (sees_private || !message.is_private) {
                deliveries.push((delegate, owner));
            }
        }
        let mut served = BTreeSet::from([Role::Room]);
        for (reader, owner) in deliveries.into_iter().filter(|pair| served.insert(pair.0)) {
            self.store(reader.at(Folder::Inbox), Message { content: content(owner), ..message });
        }
    }

    fn notify_attendees(&mut self, id: u32, content: fn(Role) -> Content) {
        for earlier in self.messages.iter_mut().filter(|one| one.topic.id == id) {
            if let Content::Invitation(_) = earlier.content {
                earlier.content = Content::OtherScheduling;
            }
        }
        let meeting = self.meetings[&id].clone();
        self.notify(id, &Vec::from_iter(meeting.event.attendees.keys().copied()), content);
        if meeting.has_removed_attendee {
            self.bounce(meeting.event.organizer.unwrap(), meeting.message());
        }
    }

    /// Sends an invitation or an update. The room accepts unless another meeting has it at that hour.
    fn request(&mut self, id: u32) {
        self.notify_attendees(id, Content::Invitation);
        let Event { attendees, hour, .. } = self.meetings[&id].event.clone();
        let meeting = self.meeting(id);
        for (&who, &response) in attendees.iter().filter(|(who, _)| **who != Role::Outsider) {
            let at = who.at(Folder::Calendar);
            let has_accepted = matches!(response, Response::Accepted | Response::Tentative);
            if has_accepted && !meeting.copies.contains_key(&at) {
                meeting.asked_again.insert(who);
            }
            meeting.copies.entry(at).or_default();
        }
        if attendees.contains_key(&Role::Room) {
            let is_taken = self.meetings.iter().any(|(other, meeting)| {
                *other != id
                    && meeting.is_open()
                    && meeting.has_room()
                    && meeting.event.hour == hour
            });
            let response = if is_taken { Response::Declined } else { Response::Accepted };
            self.respond(id, Role::Room, response);
        }
    }

    fn respond(&mut self, id: u32, attendee: Role, response: Response) {
        self.meeting(id).asked_again.remove(&attendee);
        let event = &mut self.meeting(id).event;
        if event.attendees.insert(attendee, response) != Some(response) {
            let organizer = event.organizer.unwrap();
            self.notify(id, &[organizer], |_| Content::OtherScheduling);
        }
    }

    /// Returns the meeting of which `at` has a copy.
    fn open_event(&self, id: u32, at: Place) -> Result<Event> {
        let meeting = self.meetings.get(&id).ok_or(Inapplicable)?;
        applies(meeting.is_open() && meeting.copies.contains_key(&at) && at.mailbox != Role::Room)?;
        Ok(meeting.event.clone())
    }

    fn check_schedules(&self, actor: Role, at: Place, event: &Event) -> Result {
        self.check_item(actor, at, event.is_private)?;
        allowed(self.acts_for(actor, at.mailbox))
    }

    fn shares_reminders(&self, user: Role, at: Place) -> bool {
        self.acts_for(user, at.mailbox) && self.access(user, at) == Access::Write
    }

    pub(super) fn edit(
        &mut self,
        (actor, by): (Role, Protocol),
        id: u32,
        at: Place,
        field: Field,
        value: u32,
    ) -> Result {
        let before = self.open_event(id, at)?;
        let mut event = before.clone();
        match field {
            Field::Hour => event.hour = value,
            Field::Title => event.topic = Some(Topic { id, version: value }),
            Field::Location => event.location = Some(value),
            Field::Reminder => {
                self.check_item(actor, at, event.is_private)?;
                self.meeting(id).copies.insert(at, Some(value));
                return applies(self.shares_reminders(actor, at));
            }
        }
        applies(event != before && event.organizer == Some(at.mailbox))?;
        self.check_schedules(actor, at, &event)?;
        if field == Field::Hour {
            event.attendees.values_mut().for_each(|response| *response = Response::Pending);
        }
        // A client's own message names no replies, and a room has no copy of what it has declined.
        if let Some(response @ Response::Declined) = event.attendees.get_mut(&Role::Room)
            && Protocol::OWN_MAIL.contains(&by)
        {
            *response = Response::Pending;
        }
        let meeting = self.meeting(id);
        for (who, response) in &event.attendees {
            let has_copy = meeting.copies.contains_key(&who.at(Folder::Calendar));
            if *response == Response::Declined && !has_copy && Protocol::OWN_MAIL.contains(&by) {
                meeting.asked_again.insert(*who);
            }
        }
        meeting.event = event;
        self.request(id);
        Ok(())
    }

    /// The earlier messages become private too, in every mailbox that has the meeting.
    pub(super) fn conceal(&mut self, actor: Role, id: u32, at: Place) -> Result {
        let event = self.open_event(id, at)?;
        applies(!event.is_private && event.organizer == Some(at.mailbox))?;
        applies(!self.meetings[&id].has_removed_attendee)?;
        self.check_schedules(actor, at, &event)?;
        applies(self.sees_private(actor, at.mailbox))?;
        self.meeting(id).event.is_private = true;
        self.request(id);
        let copies = &self.meetings[&id].copies;
        for message in self.messages.iter_mut().filter(|one| one.topic.id == id) {
            message.is_private |= copies.keys().any(|copy| copy.mailbox == message.at.mailbox);
        }
        Ok(())
    }

    pub(super) fn answer(&mut self, actor: Role, id: u32, at: Place, response: Response) -> Result {
        let event = self.open_event(id, at)?;
        applies(event.attendees.get(&at.mailbox).is_some_and(|before| *before != response))?;
        self.check_schedules(actor, at, &event)?;
        self.respond(id, at.mailbox, response);
        Ok(())
    }

    /// The answer is that of the invited user, also if it is given on a delegate's copy.
    pub(super) fn answer_invitation(
        &mut self,
        actor: Role,
        by: Protocol,
        id: u32,
        at: Place,
        response: Response,
    ) -> Result {
        let index = self.find_message(id, at)?;
        let message = self.messages[index];
        let Content::Invitation(attendee) = message.content else { return Err(Inapplicable) };
        applies(self.may_read(actor, at, message.is_private))?;
        let calendar = attendee.at(Folder::Calendar);
        if at.mailbox != attendee {
            // With several invited owners, the copy stands for any of them. After the delegation has
            // ended, it is a forwarded invitation, and the model has no uninvited attendees.
            let invited = self.open_event(id, calendar)?.attendees.into_keys();
            let owners = invited.filter(|who| who.is_person() && self.acts_for(actor, *who));
            applies(at.mailbox == actor && owners.eq([attendee]))?;
        }
        self.answer(actor, id, calendar, response)?;
        if by == Protocol::ActiveSync && at == actor.at(Folder::Inbox) {
            self.messages.remove(index);
            self.trash.insert((actor, id));
        }
        Ok(())
    }

    pub(super) fn cancel(&mut self, actor: Role, by: Protocol, id: u32, at: Place) -> Result {
        let event = self.open_event(id, at)?;
        self.meeting(id).copies.remove(&at);
        match self.meetings[&id].copy_of(at.mailbox).attendees.get(&at.mailbox) {
            None => self.call_off(id, at),
            // An EWS client declines with a separate request.
            Some(Response::Accepted | Response::Tentative) if by != Protocol::Ews => {
                self.respond(id, at.mailbox, Response::Declined)
            }
            // Nothing is sent, so the actor need not be a delegate.
            Some(_) => return self.check_item(actor, at, event.is_private),
        }
        self.check_schedules(actor, at, &event)
    }

    /// Removes the organiser's copy.
    fn call_off(&mut self, id: u32, at: Place) {
        let meeting = self.meeting(id);
        meeting.copies.remove(&at);
        meeting.is_cancelled = true;
        self.notify_attendees(id, |_| Content::OtherScheduling);
    }

    pub(super) fn call_off_meetings_of(&mut self, who: Role) {
        for (id, at) in self.all_events().into_iter().filter(|(_, at)| at.mailbox == who) {
            let meeting = &self.meetings[&id];
            if meeting.event.organizer == Some(who) && !meeting.is_cancelled {
                self.call_off(id, at);
            }
        }
    }

    pub(super) fn remove_calendar(&mut self, actor: Role, at: Place) -> Result {
        applies(self.manages(actor, at) && at.folder == Folder::Projects)?;
        self.shares.retain(|(place, _), _| *place != at);
        self.publications.remove(&at);
        for (id, _) in self.all_events().into_iter().filter(|(_, place)| *place == at) {
            self.call_off(id, at);
        }
        applies(self.folders.remove(&at))
    }

    pub(super) fn publish(&mut self, actor: Role, at: Place, has_details: bool) -> Result {
        applies(actor == at.mailbox && at.kind() == Kind::Calendar && self.folders.contains(&at))?;
        applies(self.publications.insert(at, has_details) != Some(has_details))
    }

    /// Returns the published calendars whose links work.
    pub(crate) fn published(&self) -> Vec<Place> {
        self.publications.keys().copied().filter(|at| self.is_active(at.mailbox)).collect()
    }

    /// Returns whether the link of a calendar shows the title of a meeting.
    pub(super) fn publishes(&self, at: Place, id: u32) -> bool {
        let is_shown = |one: &Meeting| one.copies.contains_key(&at) && !one.event.is_private;
        self.publications.get(&at) == Some(&true) && self.meetings.get(&id).is_some_and(is_shown)
    }

    pub(super) fn events_in(&self, user: Role, at: Place) -> Vec<Item> {
        let show = |meeting: &Meeting| {
            let reminder = meeting.copies.get(&at)?.filter(|_| self.shares_reminders(user, at));
            let event = match self.may_read(user, at, meeting.event.is_private) {
                true => Event { reminder, ..meeting.copy_of(at.mailbox) },
                false if at.mailbox == Role::Room => meeting.booking(),
                false => Event { hour: meeting.event.hour, is_private: true, ..Event::default() },
            };
            let is_shown =
                !meeting.is_cancelled && (at.mailbox != Role::Room || meeting.has_room());
            is_shown.then_some(Item::Event(event))
        };
        self.meetings.values().filter_map(show).collect()
    }

    /// Returns the owners of the copies that a user may read.
    pub(super) fn readable_copies(&self, user: Role, id: u32) -> Vec<Role> {
        let Some(meeting) = self.meetings.get(&id) else { return Vec::new() };
        let is_readable = |at: &&Place| self.may_read(user, **at, meeting.event.is_private);
        meeting.copies.keys().filter(is_readable).map(|at| at.mailbox).collect()
    }

    /// A category stays in the organiser's copy.
    pub(super) fn may_know_category(&self, user: Role, id: u32) -> bool {
        let organizer = self.meetings.get(&id).and_then(|meeting| meeting.event.organizer);
        organizer.is_some_and(|who| self.readable_copies(user, id).contains(&who))
    }

    /// Returns every copy of a meeting, with whether it is private.
    pub(super) fn all_copies(&self) -> impl Iterator<Item = (Place, Topic, bool)> {
        self.meetings.values().flat_map(|Meeting { event, copies, .. }| {
            copies.keys().map(move |at| (*at, event.topic.unwrap(), event.is_private))
        })
    }

    pub(crate) fn all_events(&self) -> Vec<(u32, Place)> {
        let open = self.meetings.iter().filter(|(_, meeting)| meeting.is_open());
        open.flat_map(|(id, meeting)| meeting.copies.keys().map(|at| (*id, *at))).collect()
    }
}
