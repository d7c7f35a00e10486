//! Processes iMIP messages at delivery: invitations and replies update the recipient's calendar
//! automatically, and rooms reply to requests.
//!
//! The message stays in the spool until processing is complete, and all stored ids derive from the
//! delivery. A crash at any point therefore neither loses nor duplicates anything.

mod invitation;
mod rooms;

use std::{collections::BTreeSet, sync::Arc};

use posthouse_directory::{AccountId, Deputy, Directory, Kind, State};
use posthouse_filter::lessons::is_known;
use posthouse_groupware::{
    Calendar, Zones, facts,
    itip::{self, Ignored, Received},
};
use posthouse_store::{
    Facts, FolderUse, MailboxId, Message, Object, ObjectChange, ObjectFolder, Only, Outgoing,
    Refusal, Request, Response, Which,
};

use super::SenderContext;
use crate::serve::create_mailboxes;
pub(super) use invitation::{Found, Invitation};
pub(super) use rooms::Booked;

/// The number of threads that process calendars concurrently.
pub(super) const PLANNERS: usize = 2;
/// Maximum number of attempts at an update that conflicts with concurrent changes.
const TRIES: usize = 8;
/// Maximum length of a UID that is used as the object name. Longer UIDs are hashed.
const MAX_NAME: usize = 200;

/// Returns the object name for a UID, which is also where clients look for the object. A hash is
/// used if the UID is unsuitable or the name is taken.
fn name_of(uid: &str, is_taken: bool) -> String {
    let is_plain = uid.len() <= MAX_NAME && !uid.contains('/') && !uid.contains(char::is_control);
    match is_plain && !uid.starts_with('.') && !is_taken {
        true => format!("{uid}.ics"),
        false => format!("{}.ics", blake3::hash(uid.as_bytes()).to_hex()),
    }
}

/// Returns the tracking note for a message that leaves the calendar unchanged.
fn unchanged(why: impl std::fmt::Display) -> String {
    format!("The calendar stays as it is. {why}")
}

/// The calendar update that results from a message.
struct Change {
    object: Vec<u8>,
    facts: Facts,
    quiet: bool,
    mail: Vec<Outgoing>,
}

/// The state needed to compute calendar updates on a blocking thread.
struct Planner {
    directory: Directory,
    zones: Zones,
    host: String,
    now: i64,
}

impl Planner {
    /// Returns the merged object and whether only attendee replies have changed in it.
    fn merged(
        &self,
        account: AccountId,
        arrived: &Calendar<'_>,
        stored: Option<&Calendar<'_>>,
        sender: &str,
    ) -> Result<(Vec<u8>, bool), Ignored> {
        let named = stored.into_iter().chain([arrived]).flat_map(itip::people);
        let own = self.directory.own_among(account, named);
        let owner =
            itip::Owner { addresses: &own, zones: &self.zones, now: self.now, previous: None };
        match itip::receive(arrived, stored, sender, owner) {
            Received::Store { object, only_answers } => Ok((object, only_answers)),
            Received::Nothing(why) => Err(why),
        }
    }

    /// Builds the update for a merged object. The error explains why the object cannot be stored.
    fn change(&self, (object, quiet): (Vec<u8>, bool)) -> Result<Change, String> {
        let found = Calendar::parse(&object).and_then(|object| facts(&object, &self.zones));
        let facts = found.map_err(|error| error.to_string())?;
        Ok(Change { object, facts, quiet, mail: Vec::new() })
    }

    /// Returns the update that a message makes to an account's calendar, or the reason why it makes
    /// none.
    fn plan(
        &self,
        account: AccountId,
        invitation: &Invitation,
        stored: Option<&[u8]>,
    ) -> Result<Change, String> {
        let arrived = invitation.event()?;
        let stored = stored.and_then(|text| Calendar::parse(text).ok());
        let sender = invitation.speaker(&self.directory).map_err(|why| why.to_string())?;
        let merged = self.merged(account, &arrived, stored.as_ref(), sender);
        self.change(merged.map_err(|why| why.to_string())?)
    }
}

impl SenderContext {
    /// Runs calendar work on a blocking thread, so that it does not delay other mail.
    async fn planning<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Planner) -> T + Send + 'static,
    ) -> Result<T, String> {
        let turn =
            self.planners.clone().acquire_owned().await.map_err(|error| error.to_string())?;
        let planner = Planner {
            directory: self.directory.clone(),
            zones: self.zones.clone(),
            host: self.host.clone(),
            now: i64::try_from(self.env.clock.now().0 / 1000).unwrap_or(0),
        };
        let work = move || {
            let _turn = turn;
            work(&planner)
        };
        self.env.blocking(work).await
    }

    /// Extracts the iTIP content of a message.
    pub(super) async fn invitation(&self, message: &Message) -> Found {
        if !Found::is_possible(&message.0) {
            return Found::Nothing;
        }
        let message = message.0.clone();
        self.planning(move |_| Found::of(&message)).await.unwrap_or(Found::Nothing)
    }

    /// Returns the delegates who receive a copy of a user's scheduling message. Members of a shared
    /// mailbox get no copy, because they read it there. An error is temporary.
    pub(super) async fn deputies(
        &self,
        mailbox: MailboxId,
        invitation: &Invitation,
    ) -> Result<Vec<MailboxId>, String> {
        let is_believed = invitation.is_colleague || invitation.is_proven;
        if !is_believed || !invitation.is_scheduling || invitation.is_private {
            return Ok(Vec::new());
        }
        let deputies = self.acting_for(AccountId(mailbox.0));
        if deputies.is_empty() {
            return Ok(deputies);
        }
        // Replies and cancellations need not state that the meeting is private, so the stored event
        // is checked.
        let known = self.calendar_with(mailbox, &invitation.uid).await?.and_then(|found| found.1);
        let is_private = known.is_some_and(|object| object.row.facts.flags & Facts::PRIVATE != 0);
        Ok(if is_private { Vec::new() } else { deputies })
    }

    /// Returns a user's delegates, including the members of delegate groups.
    fn acting_for(&self, owner: AccountId) -> Vec<MailboxId> {
        let mut open = self.directory.deputies(owner);
        let is_person =
            || self.directory.account(owner).is_some_and(|one| !one.is_shared_mailbox());
        if open.is_empty() || !is_person() {
            return Vec::new();
        }
        let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
        while let Some(id) = open.pop().filter(|_| found.len() < Deputy::MAX) {
            let Some(account) = self.directory.account(id).filter(|_| seen.insert(id)) else {
                continue;
            };
            match &account.kind {
                Kind::Group(group) => open.extend(&group.members),
                Kind::User(_)
                    if account.state == State::Enabled && self.directory.acts_for(id, owner) =>
                {
                    found.push(MailboxId(id.0));
                }
                _ => {}
            }
        }
        found
    }

    /// Applies a scheduling message to the recipient's calendar and returns a tracking note. An
    /// error means that delivery must be retried.
    pub(super) async fn schedule(
        &self,
        mailbox: MailboxId,
        invitation: &Arc<Invitation>,
        is_junk: bool,
    ) -> Result<Option<String>, String> {
        if self.stores.level() < Request::OBJECTS_LEVEL {
            return Ok(None);
        }
        let not = |why: &str| Ok(Some(unchanged(why)));
        if is_junk {
            return not("The message is in Junk.");
        }
        if !invitation.is_colleague && !invitation.is_proven {
            return not("Nothing proves who has sent the message.");
        }
        let uid = &invitation.uid;
        for attempt in 0..TRIES {
            let Some((folder, known)) = self.calendar_with(mailbox, uid).await? else {
                self.make_mailbox(mailbox).await?;
                continue;
            };
            if !invitation.is_colleague
                && known.is_none()
                && !is_known(&self.directory, &invitation.address)
            {
                return not("Nobody here has written to its sender.");
            }
            let stored = known.as_ref().and_then(|object| object.content.clone());
            let (account, message) = (AccountId(mailbox.0), invitation.clone());
            let plan = move |planner: &Planner| planner.plan(account, &message, stored.as_deref());
            let change = match self.planning(plan).await? {
                Ok(change) => change,
                Err(why) => return not(&why),
            };
            let only = known.as_ref().map_or(Only::New, |object| Only::Body(object.body));
            let name = known.map_or_else(|| name_of(uid, attempt > 0), |object| object.row.name);
            match self.keep(mailbox, &folder, (name, only), change).await? {
                Kept::Done => return Ok(Some("The calendar has it.".to_owned())),
                Kept::Changed => {}
                Kept::Never(why) => return not(&why),
            }
        }
        // Repeated conflicts do not delay the message itself.
        not("Others change the same event all the time.")
    }

    async fn make_mailbox(&self, mailbox: MailboxId) -> Result<(), String> {
        let made = create_mailboxes(&self.stores, &self.directory, [mailbox].into_iter());
        made.await.map_err(|error| error.to_string())
    }

    /// Returns the event with this UID and its calendar, or the default calendar if there is no
    /// such event. Returns `None` if the mailbox does not exist.
    async fn calendar_with(
        &self,
        mailbox: MailboxId,
        uid: &str,
    ) -> Result<Option<(ObjectFolder, Option<Object>)>, String> {
        let found = self.stores.object_folders(mailbox, None).await;
        let folders = match found.map_err(|error| error.to_string())? {
            Ok(folders) => folders,
            Err(Refusal::NoSuchMailbox(_)) => return Ok(None),
            Err(refusal) => return Err(refusal.to_string()),
        };
        let calendars = || folders.iter().filter(|folder| folder.purpose == FolderUse::Calendar);
        for folder in calendars() {
            let which = Which::Ident(uid.to_owned());
            if let Some(object) = self.objects(mailbox, folder, which).await?.into_iter().next() {
                return Ok(Some((folder.clone(), Some(object))));
            }
        }
        let usual = calendars().find(|folder| folder.slug == "calendar");
        Ok(usual.or_else(|| calendars().next()).map(|folder| (folder.clone(), None)))
    }

    async fn objects(
        &self,
        mailbox: MailboxId,
        folder: &ObjectFolder,
        which: Which,
    ) -> Result<Vec<Object>, String> {
        let (folder, mut after, mut all) = (folder.id, String::new(), Vec::new());
        loop {
            let (which, from) = (which.clone(), after.clone());
            let request = Request::Objects { mailbox, folder, which, after: from, content: true };
            match self.stores.request(request).await {
                Ok(Response::Objects { objects, more }) => {
                    after = objects.last().map(|last| last.row.name.clone()).unwrap_or_default();
                    let is_end = !more || objects.is_empty();
                    all.extend(objects);
                    if is_end {
                        return Ok(all);
                    }
                }
                Ok(other) => return Err(format!("the calendar cannot be read: {other:?}")),
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    async fn keep(
        &self,
        mailbox: MailboxId,
        folder: &ObjectFolder,
        (name, only): (String, Only),
        Change { object, facts, quiet, mail }: Change,
    ) -> Result<Kept, String> {
        let (folder, object) = (folder.id, Message(object.into()));
        let change = ObjectChange::Put { folder, name, object, facts, quiet, by: None, only, mail };
        match self.stores.request(Request::ChangeObjects { mailbox, change }).await {
            Ok(Response::Stored { .. }) => Ok(Kept::Done),
            Ok(Response::Refused(Refusal::Changed | Refusal::SameIdent(_))) => Ok(Kept::Changed),
            Ok(Response::Refused(refusal)) if refusal.is_passing() => Err(refusal.to_string()),
            Ok(Response::Refused(refusal)) => Ok(Kept::Never(format!("It is refused: {refusal}."))),
            Ok(other) => Ok(Kept::Never(format!("{other:?}"))),
            Err(error) => Err(error.to_string()),
        }
    }
}

/// The result of storing a calendar update.
enum Kept {
    Done,
    /// A concurrent change came first, so the update must be recomputed.
    Changed,
    /// The update was rejected permanently.
    Never(String),
}
