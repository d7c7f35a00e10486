//! Stores and removes objects, together with the scheduling messages that result.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_directory::{Account, AccountId};
use posthouse_groupware::{Calendar, Card, Zones, address, facts, itip, message, sharing};
use posthouse_store::{
    BodyHash, Facts, Message, ModSeq, Object, ObjectChange, ObjectId, Only, Outgoing, Request,
    Response, Which,
};

use crate::{Fault, Place, Planner, are_light, is_light, modified};

/// The number of attempts at a write that conflicts with concurrent changes.
pub const TRIES: usize = 5;

/// The recipients who are notified of a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Telling {
    /// The attendees, or the organizer.
    All,
    /// Only attendees. No reply is sent to an organizer.
    Guests,
    Nobody,
}

/// A request to store an object.
pub struct Keeping {
    /// The resource name within the folder.
    pub name: String,
    /// The object to replace, with its content. If it has changed in the meantime, the store
    /// refuses with `Changed`.
    pub before: Option<Object>,
    /// The new content.
    pub text: Bytes,
    /// Whether scheduling messages are sent.
    pub tells: bool,
}

/// A validated object that is ready to be stored, with its scheduling messages.
pub struct Planned {
    /// The content to store.
    pub text: Bytes,
    /// Whether the content differs from what the client sent.
    pub is_changed: bool,
    /// The metadata that the store indexes.
    pub facts: Facts,
    /// Whether the change is insignificant for scheduling, so that `Schedule-Tag` stays the same.
    pub quiet: bool,
    /// The messages that are queued together with the change.
    pub mail: Vec<Outgoing>,
}

/// The result of storing an object.
pub struct Kept {
    pub id: ObjectId,
    /// The content hash, or `None` if the stored content differs from what the client sent.
    pub body: Option<BodyHash>,
    /// The modseq of the last change that was significant for scheduling.
    pub schedule: ModSeq,
    /// Whether the object was created rather than replaced.
    pub is_new: bool,
}

impl Planner {
    /// Stores an object. The caller must have checked that the viewer has write access.
    pub async fn keep(
        self: &Arc<Self>,
        viewer: &Arc<Account>,
        place: &Place,
        keeping: Keeping,
    ) -> Result<Kept, Fault> {
        let Keeping { name, before, text, tells } = keeping;
        let mut only = before.as_ref().map_or(Only::New, |object| Only::Body(object.body));
        let before = match before {
            None if place.access.is_none() => self.twin_of(place, &text).await?,
            before => before,
        };
        let is_light = is_light(&text) && are_light(&before);
        let (who, at) = (viewer.clone(), place.clone());
        let plan = move |context: &Self| match at.is_cards() {
            true => context.plan_card(&text),
            false => context.plan_event(&who, &at, before.as_ref(), text),
        };
        let mut planned = self.work(is_light, plan).await?;
        planned.mail.retain(|_| tells);
        check_deputy(place, &planned.mail)?;
        if self.is_of_room(place) {
            self.check_booking(place, (&name, &planned.text, &planned.facts)).await?;
            only = Only::Folder(place.folder.modseq);
        }
        self.check_letters(viewer, place, &planned.mail).await?;
        self.store(place, &name, planned, only).await
    }

    /// Writes a prepared object to the store.
    pub async fn store(
        &self,
        place: &Place,
        name: &str,
        planned: Planned,
        only: Only,
    ) -> Result<Kept, Fault> {
        let Planned { text, is_changed, facts, quiet, mail } = planned;
        let body = (!is_changed).then(|| BodyHash(*blake3::hash(&text).as_bytes()));
        let (folder, name, object) = (place.folder.id, name.to_owned(), Message(text));
        let change = ObjectChange::Put { folder, name, object, facts, quiet, by: None, only, mail };
        match self.ask(Request::ChangeObjects { mailbox: place.mailbox(), change }).await? {
            Response::Stored { id, schedule, is_new, .. } => {
                Ok(Kept { id, body, schedule, is_new })
            }
            other => Err(Fault::Later(format!("{other:?}"))),
        }
    }

    /// Removes an object, unless its content has changed. The caller must have checked that the
    /// viewer has write access.
    pub async fn remove(
        self: &Arc<Self>,
        viewer: &Arc<Account>,
        place: &Place,
        object: &Object,
        telling: Telling,
    ) -> Result<(), Fault> {
        place.check_change(object)?;
        let facts = &object.row.facts;
        let is_quiet = telling == Telling::Nobody
            || facts.flags & Facts::MEETING > 0 && self.twin(place, &facts.ident).await?.is_some();
        let mail = match is_quiet {
            true => Vec::new(),
            false => self.farewell(place, object, telling == Telling::All).await?,
        };
        self.check_letters(viewer, place, &mail).await?;
        let (folder, name) = (place.folder.id, object.row.name.clone());
        let change = ObjectChange::Remove { folder, name, only: Only::Body(object.body), mail };
        self.ask(Request::ChangeObjects { mailbox: place.mailbox(), change }).await?;
        Ok(())
    }

    fn plan_card(&self, text: &[u8]) -> Result<Planned, Fault> {
        let mut card = Card::parse(text)?;
        let uid = posthouse_directory::fresh_id().to_string();
        let is_changed = card.ensure_uid(&uid);
        let (facts, text) = (card.facts()?, card.to_bytes().into());
        Ok(Planned { text, is_changed, facts, quiet: false, mail: Vec::new() })
    }

    /// Returns the meeting with the same UID in another calendar of the owner.
    ///
    /// Thunderbird moves an event by storing it in the new calendar and deleting it from the old
    /// one, which must not send scheduling messages.
    async fn twin(&self, place: &Place, uid: &str) -> Result<Option<Object>, Fault> {
        let mut other = place.clone();
        for folder in &place.others {
            other.folder.id = *folder;
            let which = (Which::Ident(uid.to_owned()), true);
            if let Some(found) = self.portion(&other, which, String::new()).await?.0.pop() {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    async fn twin_of(
        self: &Arc<Self>,
        place: &Place,
        text: &Bytes,
    ) -> Result<Option<Object>, Fault> {
        if place.is_cards() || place.others.is_empty() {
            return Ok(None);
        }
        let (is_light, text) = (is_light(text), text.clone());
        let meeting = move |_: &Self| {
            let calendar = Calendar::parse(&text)?;
            Ok::<_, Fault>(calendar.uid().filter(|_| !itip::people(&calendar).is_empty()))
        };
        match self.work(is_light, meeting).await? {
            Some(uid) => self.twin(place, &uid).await,
            None => Ok(None),
        }
    }

    /// Validates an event, generates its scheduling messages, and restores the data that the client
    /// may not change.
    fn plan_event(
        &self,
        viewer: &Arc<Account>,
        place: &Place,
        before: Option<&Object>,
        sent: Bytes,
    ) -> Result<Planned, Fault> {
        before.map_or(Ok(()), |before| place.check_change(before))?;
        let zones = self.zones_of(place);
        let old = before.and_then(|object| object.content.as_deref());
        let old = old.and_then(|old| Calendar::parse(old).ok());
        let mut new = Calendar::parse(&sent)?;
        let has_repeats = new.drop_repeats();
        let other = match (place.access, &old) {
            // Alarms belong to the owner.
            (Some(_), Some(old)) => Some(sharing::with_own_alarms(&new, old, &zones)),
            (Some(_), None) => Some(sharing::without_alarms(&new)),
            (None, _) => has_repeats.then(|| new.to_bytes()),
        };
        let other = other.map(Bytes::from);
        let calendar = other.as_deref().map_or(Ok(new), Calendar::parse)?;
        let mut found = facts(&calendar, &zones)?;
        if !place.folder.takes(found.kind) {
            return Err(Fault::OtherKind);
        }
        let seen: Vec<&Calendar<'_>> = old.iter().chain([&calendar]).collect();
        let is_meeting =
            seen.iter().flat_map(|one| one.items()).any(|item| item.first("ORGANIZER").is_some());
        let mut scheduled = itip::Scheduled::default();
        if is_meeting {
            let addresses = self.addresses_in(place.owner, &seen);
            if place.access.is_some() && old.is_none() {
                self.check_organizer(viewer, &calendar, &addresses)?;
            }
            let removed = self.memory.removals.last_sent(place.owner, &found.ident);
            let (now, previous) = (self.now(), before.map(modified).max(removed));
            let owner = itip::Owner { addresses: &addresses, zones: &zones, now, previous };
            scheduled = itip::stored(old.as_ref(), &calendar, owner)?;
        }
        if let Some(instead) = &scheduled.instead {
            found = facts(&Calendar::parse(instead)?, &zones)?;
        }
        let other = scheduled.instead.map(Bytes::from).or_else(|| other.clone());
        Ok(Planned {
            is_changed: other.is_some(),
            text: other.unwrap_or_else(|| sent.clone()),
            facts: found,
            quiet: scheduled.only_answers,
            mail: self.letters(place, scheduled.messages, &zones),
        })
    }

    /// Rejects a meeting that the viewer organises in another user's calendar, because no
    /// invitations would be sent for it.
    fn check_organizer(
        &self,
        viewer: &Arc<Account>,
        calendar: &Calendar<'_>,
        owner: &[String],
    ) -> Result<(), Fault> {
        let organizers = calendar.items().filter_map(|item| address(item.first("ORGANIZER")?));
        let mine = self.addresses_in(viewer.id, &[calendar]);
        match organizers.into_iter().any(|one| mine.contains(&one) && !owner.contains(&one)) {
            false => Ok(()),
            true => Err(Fault::OtherOrganizer),
        }
    }

    /// Returns the messages to send when an event is removed from this calendar.
    pub async fn farewell(
        self: &Arc<Self>,
        place: &Place,
        object: &Object,
        answer: bool,
    ) -> Result<Vec<Outgoing>, Fault> {
        if object.row.facts.flags & Facts::MEETING == 0 {
            return Ok(Vec::new());
        }
        let (place, text) = (place.clone(), object.content.clone().unwrap_or_default());
        let (uid, previous) = (object.row.facts.ident.clone(), Some(modified(object)));
        let write = move |context: &Self| {
            let Ok(calendar) = Calendar::parse(&text) else { return Ok(Vec::new()) };
            let zones = context.zones_of(&place);
            let addresses = context.addresses_in(place.owner, &[&calendar]);
            let now = context.now();
            let owner = itip::Owner { addresses: &addresses, zones: &zones, now, previous };
            let messages = itip::removed(&calendar, owner, answer)?;
            if !messages.is_empty() {
                let stamp = itip::next_stamp(Some(&calendar), owner);
                context.memory.removals.record(place.owner, uid, stamp, now);
            }
            Ok(context.letters(&place, messages, &zones))
        };
        self.work(are_light([object]), write).await
    }

    /// Builds the emails for iTIP messages. If the viewer is not the owner, the emails name the
    /// viewer as their sender.
    fn letters(
        &self,
        place: &Place,
        messages: Vec<itip::Outgoing>,
        zones: &Zones,
    ) -> Vec<Outgoing> {
        let deputy =
            place.access.and_then(|_| self.addresses(AccountId(place.viewer)).into_iter().next());
        let letter = |one: itip::Outgoing| {
            let one = match &deputy {
                Some(deputy) => one.sent_by(deputy),
                None => one,
            };
            let id = self.env.random.u128();
            let named = format!("<{id:032x}@{}>", self.host);
            Outgoing::new(id, &one.from, &one.to, message::mail(&one, zones, self.now(), &named))
        };
        messages.into_iter().map(letter).collect()
    }

    /// Checks that the viewer may send these messages on behalf of the owner, and to these
    /// recipients.
    pub async fn check_letters(
        &self,
        viewer: &Arc<Account>,
        place: &Place,
        mail: &[Outgoing],
    ) -> Result<(), Fault> {
        check_deputy(place, mail)?;
        let to = mail.iter().flat_map(|one| &one.recipients);
        let to: Vec<String> = to.map(|recipient| recipient.address.clone()).collect();
        if to.is_empty() {
            return Ok(());
        }
        (self.may_write)(viewer.clone(), to).await.map_err(Fault::MayNotWrite)
    }
}

fn check_deputy(place: &Place, mail: &[Outgoing]) -> Result<(), Fault> {
    if mail.is_empty() || place.may_send { Ok(()) } else { Err(Fault::NoDeputy) }
}
