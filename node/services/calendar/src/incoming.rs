//! Processes iTIP messages at delivery: invitations and replies update the recipient's calendar
//! automatically, and rooms reply to requests.
//!
//! The message stays in the spool until processing is complete, and all stored ids derive from the
//! delivery. A crash at any point therefore neither loses nor duplicates anything.

mod accepted_sender;
mod addresses;
mod delegated;
mod files;
mod invitation;
mod kept;
mod refresh;
mod room_booking;

use std::{collections::BTreeSet, sync::Arc};

use posthouse_cluster::Environment;
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Delegate, Directory, MeetingDelivery,
};
use posthouse_groupware::{
    Calendar, TimeZones, extract_metadata,
    itip::{self, IgnoreReason, ReceiveResult},
};
use posthouse_store::{
    CallError, DeliveryId, MailboxId, Message, Object, ObjectFolder, ObjectMetadata, ObjectPut,
    ObjectSelector, OutgoingMessage, Precondition, Refusal, Stores,
};

use crate::{
    CalendarError, folders::create_mailbox, participants::with_current_addresses,
    with_addresses_of, workers::WorkerPermits,
};

pub use invitation::{Invitation, MessageOrigin};
pub use kept::KeptMessage;
pub use room_booking::BookingResult;

/// The number of threads that process calendars concurrently.
const CALENDAR_WORKERS: usize = 2;
/// Maximum number of attempts at an update that conflicts with concurrent changes.
const MAX_CONFLICT_RETRIES: usize = 8;
/// Maximum length of a UID that is used as the object name. Longer UIDs are hashed.
const MAX_UID_NAME_LEN: usize = 200;

/// Returns the object name for a UID, which is also where clients look for the object. A hash is
/// used if the UID is unsuitable or the name is taken.
fn object_name(uid: &str, is_taken: bool) -> String {
    let is_plain =
        uid.len() <= MAX_UID_NAME_LEN && !uid.contains('/') && !uid.contains(char::is_control);
    match is_plain && !uid.starts_with('.') && !is_taken {
        true => format!("{uid}.ics"),
        false => format!("{}.ics", blake3::hash(uid.as_bytes()).to_hex()),
    }
}

/// Returns the tracking note for a message that leaves the calendar unchanged.
pub fn unchanged_note(reason: impl std::fmt::Display) -> String {
    format!("The calendar was not updated. {reason}")
}

/// The functions that scheduling needs from the MTA, which depends on this crate.
#[derive(Clone, Copy)]
pub struct MtaHooks {
    /// Returns whether a local user has sent mail to an address.
    pub is_known_correspondent: fn(&Directory, &str) -> bool,
    /// Returns whether `list` is the address of a mailing list to which `member` is subscribed.
    pub is_list_member: fn(directory: &Directory, list: &str, member: &str) -> bool,
    /// Derives a delivery id from a text. The result is the same on every node.
    pub derive_id: fn(&str) -> DeliveryId,
    /// Returns the iTIP message in a delivered mail. This function is CPU-intensive.
    pub read_invitation: fn(&[u8]) -> Option<Invitation>,
}

/// Applies delivered iTIP messages to calendars. It has its own worker threads, so that clients
/// cannot delay mail. Every error of its methods means that the delivery must be retried.
pub struct ItipReceiver {
    directory: Directory,
    stores: Stores,
    env: Environment,
    host: String,
    zones: TimeZones,
    mta: MtaHooks,
    workers: WorkerPermits,
}

/// The calendar update that results from a message.
struct CalendarUpdate {
    object: Vec<u8>,
    facts: ObjectMetadata,
    quiet: bool,
    mail: Vec<OutgoingMessage>,
}

/// The state needed to compute calendar updates on a blocking thread.
struct ItipProcessor {
    directory: Directory,
    zones: TimeZones,
    host: String,
    now: i64,
    mta: MtaHooks,
}

impl ItipProcessor {
    /// Returns the merged object and whether only attendee replies have changed in it.
    fn merge(
        &self,
        account: AccountId,
        incoming: &Calendar<'_>,
        stored: Option<&Calendar<'_>>,
        sender: &str,
    ) -> Result<(Vec<u8>, bool), IgnoreReason> {
        // The organizer's addresses prevail.
        let is_method = |method: &str| incoming.root().has_value("METHOD", method);
        let copy = stored.filter(|_| !is_method("REPLY") && !is_method("COUNTER"));
        let aligned = copy.and_then(|copy| with_addresses_of(&self.directory, copy, incoming));
        let aligned = aligned.as_deref().and_then(|text| Calendar::parse(text).ok());
        let stored = aligned.as_ref().or(stored);
        self.as_owner(account, (incoming, stored), |owner| {
            itip::receive(incoming, stored, sender, owner)
        })
    }

    /// Runs `receive` for the calendar of `account`, and returns its result like [`Self::merge`].
    fn as_owner(
        &self,
        account: AccountId,
        (incoming, stored): (&Calendar<'_>, Option<&Calendar<'_>>),
        receive: impl FnOnce(itip::CalendarOwner<'_>) -> ReceiveResult,
    ) -> Result<(Vec<u8>, bool), IgnoreReason> {
        let named = stored.into_iter().chain([incoming]).flat_map(itip::participants);
        let own = self.directory.own_addresses_among(account, named);
        let owner = itip::CalendarOwner {
            addresses: &own,
            zones: &self.zones,
            now: self.now,
            previous_stamp: None,
        };
        match receive(owner) {
            ReceiveResult::Store { object, only_replies } => Ok((object, only_replies)),
            ReceiveResult::Ignored(reason) => Err(reason),
        }
    }

    /// Builds the update for a merged object. The error explains why the object cannot be stored.
    fn build_update(&self, (object, quiet): (Vec<u8>, bool)) -> Result<CalendarUpdate, String> {
        let found =
            Calendar::parse(&object).and_then(|object| extract_metadata(&object, &self.zones));
        let facts = found.map_err(|error| error.to_string())?;
        Ok(CalendarUpdate { object, facts, quiet, mail: Vec::new() })
    }

    /// Merges `incoming`, which is the event of `invitation`, like [`Self::merge`].
    fn merge_message(
        &self,
        account: AccountId,
        invitation: &Invitation,
        incoming: Calendar<'_>,
        stored: Option<&[u8]>,
    ) -> Result<(Vec<u8>, bool), String> {
        let stored = stored.and_then(|text| Calendar::parse(text).ok());
        let sender =
            invitation.effective_sender(&self.directory).map_err(|reason| reason.to_string())?;
        let merged = match &stored {
            Some(stored) if invitation.is_reply && invitation.is_internal => {
                self.merge_internal_reply(account, &incoming, stored, sender)
            }
            _ if invitation.is_reply => self.merge(account, &incoming, stored.as_ref(), sender),
            _ => self.merge_for_attendee(
                account,
                (&incoming, stored.as_ref()),
                sender,
                invitation.is_internal,
            ),
        };
        merged.map_err(|reason| reason.to_string())
    }
}

impl ItipReceiver {
    /// Creates the receiver. `host` is the name of this node.
    pub fn new(
        directory: Directory,
        stores: Stores,
        env: Environment,
        host: String,
        mta: MtaHooks,
    ) -> Self {
        let workers = WorkerPermits::new(CALENDAR_WORKERS);
        Self { directory, stores, env, host, zones: TimeZones::default(), mta, workers }
    }

    /// Sets the time zones, with the default for events that specify none.
    pub fn with_zones(self, zones: TimeZones) -> Self {
        Self { zones, ..self }
    }

    /// Runs calendar work on a blocking thread, so that it does not delay other mail.
    pub async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CalendarError> {
        self.workers.run(&self.env, work).await
    }

    async fn run_calendar_task<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ItipProcessor) -> T + Send + 'static,
    ) -> Result<T, CalendarError> {
        let processor = ItipProcessor {
            directory: self.directory.clone(),
            zones: self.zones.clone(),
            host: self.host.clone(),
            now: i64::try_from(self.env.clock.now().0 / 1000).unwrap_or(0),
            mta: self.mta,
        };
        self.compute(move || work(&processor)).await
    }

    /// Returns the delegates who receive a copy of a user's scheduling message. Members of a shared
    /// mailbox get no copy, because they read it there.
    pub async fn delegates(
        &self,
        mailbox: MailboxId,
        invitation: &Invitation,
    ) -> Result<Vec<MailboxId>, CalendarError> {
        let is_trusted = invitation.is_internal || invitation.is_authenticated;
        if !is_trusted || invitation.audience.is_none() {
            return Ok(Vec::new());
        }
        let owner = AccountId(mailbox.0);
        let mut delegates = self.expand_delegates(owner);
        if delegates.is_empty() {
            return Ok(delegates);
        }
        if invitation.is_private || self.is_private_only_in_calendar(mailbox, invitation).await? {
            delegates.retain(|one| self.directory.sees_private_items(AccountId(one.0), owner));
        }
        Ok(delegates)
    }

    /// Returns whether a message concerns a private event of its recipient without saying so.
    /// Replies often lack CLASS, and an attendee can make their own copy of a meeting private.
    pub async fn is_private_only_in_calendar(
        &self,
        mailbox: MailboxId,
        invitation: &Invitation,
    ) -> Result<bool, CalendarError> {
        if invitation.is_private {
            return Ok(false);
        }
        let existing = self.find_event(mailbox, &invitation.uid).await?.and_then(|found| found.1);
        Ok(existing.is_some_and(|object| object.row.facts.flags & ObjectMetadata::PRIVATE != 0))
    }

    /// Returns a user's delegates who receive copies, including the members of delegate groups.
    fn expand_delegates(&self, owner: AccountId) -> Vec<MailboxId> {
        let mut pending = self.directory.delegates_of(owner);
        pending.retain(|id| self.meeting_delivery(owner, *id) != MeetingDelivery::OwnerOnly);
        let is_person =
            || self.directory.account(owner).is_some_and(|one| !one.is_shared_mailbox());
        if pending.is_empty() || !is_person() {
            return Vec::new();
        }
        let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
        while let Some(id) = pending.pop().filter(|_| found.len() < Delegate::MAX) {
            let Some(account) = self.directory.account(id).filter(|_| seen.insert(id)) else {
                continue;
            };
            match &account.kind {
                AccountKind::Group(group) => pending.extend(&group.members),
                AccountKind::User(_)
                    if account.state == AccountState::Enabled
                        && self.directory.acts_for(id, owner) =>
                {
                    found.push(MailboxId(id.0));
                }
                _ => {}
            }
        }
        found
    }

    /// Applies a scheduling message to the recipient's calendar and returns a tracking note.
    pub async fn apply_to_calendar(
        &self,
        mailbox: MailboxId,
        invitation: &Arc<Invitation>,
        is_junk: bool,
    ) -> Result<Option<String>, CalendarError> {
        let skip = |reason: &str| Ok(Some(unchanged_note(reason)));
        if is_junk {
            return skip("The message is in the Junk folder.");
        }
        if !invitation.is_internal && !invitation.is_authenticated {
            return skip("The sender is not authenticated.");
        }
        let (uid, mut is_kept) = (&invitation.uid, false);
        for attempt in 0..MAX_CONFLICT_RETRIES {
            let Some((folder, existing)) = self.find_event(mailbox, uid).await? else {
                create_mailbox(&self.stores, &self.directory, mailbox).await?;
                continue;
            };
            if !invitation.is_internal
                && existing.is_none()
                && !(self.mta.is_known_correspondent)(&self.directory, &invitation.address)
            {
                self.keep_open_invitation(AccountId(mailbox.0), invitation).await?;
                return skip("No local user has sent mail to this sender.");
            }
            if invitation.is_reply && existing.is_none() {
                if is_kept {
                    return skip("The reply is kept for a week, until the meeting is stored.");
                }
                is_kept = self.keep_early_reply(AccountId(mailbox.0), invitation).await?;
                // The meeting may have been stored in the meantime, without finding the reply.
                if is_kept {
                    continue;
                }
            }
            let stored = match &existing {
                Some(event) => self.content_with_sender(mailbox, event, invitation).await?,
                None => None,
            };
            let (account, message) = (AccountId(mailbox.0), invitation.clone());
            let space = self.space_for_files(mailbox, invitation).await?;
            let plan = move |processor: &ItipProcessor| {
                processor.plan(account, &message, stored.as_deref(), space)
            };
            let (change, note) = match self.run_calendar_task(plan).await? {
                Ok(planned) => planned,
                Err(reason) => return skip(&reason),
            };
            let precondition = existing
                .as_ref()
                .map_or(Precondition::NotExists, |object| Precondition::Body(object.body));
            let name =
                existing.map_or_else(|| object_name(uid, attempt > 0), |object| object.row.name);
            match self.store_update(mailbox, &folder, (name, precondition), change).await? {
                UpdateResult::Stored => return Ok(Some(note.to_owned())),
                UpdateResult::Conflict => {}
                UpdateResult::Rejected(reason) => return skip(&reason),
            }
        }
        Err(CalendarError::contended())
    }

    /// Returns the event with this UID and its calendar, or the default calendar if there is no
    /// such event. Returns `None` if the mailbox does not exist.
    async fn find_event(
        &self,
        mailbox: MailboxId,
        uid: &str,
    ) -> Result<Option<(ObjectFolder, Option<Object>)>, CalendarError> {
        let store = self.stores.mailbox(mailbox);
        let folders = match store.object_folders_with_defaults(None).await {
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => return Ok(None),
            found => found?,
        };
        let calendars = || folders.iter().filter(|folder| folder.is_ordinary_calendar());
        for folder in calendars() {
            let which = ObjectSelector::Uid(uid.to_owned());
            if let Some(object) = self.objects(mailbox, folder, which).await?.pop() {
                return Ok(Some((folder.clone(), Some(object))));
            }
        }
        let default_calendar = calendars().find(|folder| folder.slug == "calendar");
        Ok(default_calendar.or_else(|| calendars().next()).map(|folder| (folder.clone(), None)))
    }

    /// Reads objects with their content, in which participants have their current addresses.
    async fn objects(
        &self,
        mailbox: MailboxId,
        folder: &ObjectFolder,
        which: ObjectSelector,
    ) -> Result<Vec<Object>, CalendarError> {
        let objects = self.stores.mailbox(mailbox).objects(folder.id, which, true).await?;
        with_current_addresses(&self.directory, &self.env, &self.workers, objects).await
    }

    async fn store_update(
        &self,
        mailbox: MailboxId,
        folder: &ObjectFolder,
        (name, precondition): (String, Precondition),
        CalendarUpdate { object, facts, quiet: keep_schedule_tag, mail }: CalendarUpdate,
    ) -> Result<UpdateResult, CalendarError> {
        let (folder, object) = (folder.id, Message(object.into()));
        let put = ObjectPut {
            folder,
            name,
            object,
            facts,
            keep_schedule_tag,
            by: None,
            precondition,
            mail,
        };
        match self.stores.mailbox(mailbox).put_object(put).await {
            Ok(_) => Ok(UpdateResult::Stored),
            Err(CallError::Refused(Refusal::PreconditionFailed | Refusal::UidConflict(_))) => {
                Ok(UpdateResult::Conflict)
            }
            Err(CallError::Refused(refusal)) if !refusal.is_transient() => {
                Ok(UpdateResult::Rejected(format!("The update was rejected: {refusal}.")))
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// The result of storing a calendar update.
enum UpdateResult {
    Stored,
    /// A concurrent change came first, so the update must be recomputed.
    Conflict,
    /// The update was rejected permanently.
    Rejected(String),
}
