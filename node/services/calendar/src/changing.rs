//! Storing and removing an object, with the invitations and answers that follow from it.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_directory::{Account, AccountId};
use posthouse_groupware::{Calendar, Card, Zones, address, facts, itip, message, sharing};
use posthouse_store::{
    BodyHash, Facts, Message, ModSeq, Object, ObjectChange, ObjectId, Only, Outgoing, Request,
    Response, Which,
};

use crate::{Fault, Place, Planner, are_light, is_light, modified};

/// How often a change is tried anew that somebody else came before.
pub const TRIES: usize = 5;

/// Who hears of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Telling {
    /// Guests, or the organiser.
    All,
    /// Guests; no answer goes to an organiser.
    Guests,
    /// Nobody.
    Nobody,
}

/// What somebody wants to store.
pub struct Keeping {
    /// Its name in the folder.
    pub name: String,
    /// What it replaces, with its bytes. If that is no longer so, the store refuses with `Changed`.
    pub before: Option<Object>,
    /// The new text.
    pub text: Bytes,
    /// Whether invitations and answers go out.
    pub tells: bool,
}

/// What is to be stored, and what follows from it.
pub struct Planned {
    /// Its bytes.
    pub text: Bytes,
    /// It is another text than was sent.
    pub is_changed: bool,
    /// What the store has to know.
    pub facts: Facts,
    /// Nothing changes that guests have to know.
    pub quiet: bool,
    /// Goes out with it.
    pub mail: Vec<Outgoing>,
}

/// What became of it.
pub struct Kept {
    /// Its id.
    pub id: ObjectId,
    /// `None`: another text was stored than was sent.
    pub body: Option<BodyHash>,
    /// When something changed that guests have to know.
    pub schedule: ModSeq,
    /// There was none of that name.
    pub is_new: bool,
}

impl Planner {
    /// Stores an object for a viewer who may write there.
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

    /// Stores what has been checked.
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

    /// Removes an object for a viewer who may write there, if it still has these bytes.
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

    /// The same meeting in another calendar of its owner. Thunderbird moves an event by storing it in the new calendar, and removing it from
    /// the old one: nobody has to hear of that.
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

    /// What storing an event leads to: its guests are told, and what its owner's program may not change stays.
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
            // the alarms are the owner's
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

    /// Nobody would hear of a meeting that somebody calls in his own name into the calendar of somebody else.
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

    /// Who has to hear that an event is gone from this calendar.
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

    /// Mails that go out together with the change of an event. They name who has written them, if that is not the owner.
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

    /// Refuses letters that the viewer may not write in the owner's name, or not to these people.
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
