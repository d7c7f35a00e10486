//! Automatic booking: rooms and equipment reply to invitations from internal users.

use std::sync::Arc;

use posthouse_directory::{AccountId, AccountKind};
use posthouse_groupware::{
    Calendar,
    booking::{self, Room, ToleratedConflicts},
    filter::TimeRange,
    imip,
    itip::{self, IgnoreReason, ParticipationStatus},
};
use posthouse_store::{
    DeliveryId, MailboxId, Object, ObjectSelector, OutgoingMessage, Precondition,
};

use super::{
    CalendarUpdate, Invitation, ItipProcessor, ItipReceiver, MAX_CONFLICT_RETRIES, UpdateResult,
    object_name,
};
use crate::{
    CalendarError, folders::create_mailbox, is_orphaned_booking, modified, screening::screened,
};

const TENTATIVE_NOTE: &str = "The booking is tentative until a manager of the room approves it.";
const NOT_ALLOWED_NOTE: &str = "Booking is restricted, and the organiser does not have permission.";

/// The result of a room's processing of a message.
pub struct BookingResult {
    /// Whether the message must be delivered to the room's managers.
    pub is_for_managers: bool,
    /// The tracking note.
    pub note: String,
    /// The replies that accompany no change of the calendar. The caller must queue them.
    pub replies: Vec<OutgoingMessage>,
}

impl BookingResult {
    fn handled(note: &str) -> Self {
        Self { is_for_managers: false, note: format!("to the room. {note}"), replies: Vec::new() }
    }

    fn for_managers(reason: impl std::fmt::Display) -> Self {
        let note = format!("to the managers of the room. {reason}");
        Self { is_for_managers: true, note, replies: Vec::new() }
    }
}

/// A message to a room, with the room's stored copy of the same meeting.
#[derive(Clone)]
struct BookingRequest {
    room: AccountId,
    invitation: Arc<Invitation>,
    existing: Option<Object>,
    /// A stable id, so that repeating the request after a lost response sends the reply only once.
    id: u128,
}

/// A [`BookingRequest`] whose calendar objects are parsed.
#[derive(Clone, Copy)]
struct ParsedBooking<'a> {
    request: &'a BookingRequest,
    sender: &'a str,
    room: Room<'a>,
    /// The room's addresses that the meeting names as participants.
    own: &'a [String],
    incoming: &'a Calendar<'a>,
    stored: Option<&'a Calendar<'a>>,
}

/// The next step in processing a booking.
enum BookingStep {
    /// The calendar does not change.
    Done(BookingResult),
    /// The room's bookings in this time span must be loaded first.
    FetchBookings(TimeRange),
    Store(CalendarUpdate, BookingResult),
}

fn parse(text: &[u8]) -> Result<Calendar<'_>, String> {
    Calendar::parse(text).map_err(|error| error.to_string())
}

impl ItipProcessor {
    /// Computes the next step. `others` holds the room's bookings once they are loaded. The error
    /// explains why the room cannot process the message.
    fn book(
        &self,
        request: &BookingRequest,
        others: Option<&[Object]>,
    ) -> Result<BookingStep, String> {
        let incoming = request.invitation.event()?;
        // Only a REQUEST is checked for conflicts, so an ADD could book the room twice.
        if incoming.root().has_value("METHOD", "ADD") {
            return Err(IgnoreReason::DisplayOnly.to_string());
        }
        let sender = request
            .invitation
            .effective_sender(&self.directory)
            .map_err(|reason| reason.to_string())?;
        let stored = request.existing.as_ref().and_then(|object| object.content.as_deref());
        let stored = stored.and_then(|text| Calendar::parse(text).ok());
        let named = stored.iter().chain([&incoming]).flat_map(itip::participants);
        let own = self.directory.own_addresses_among(request.room, named);
        let mut all = self.directory.own_addresses(request.room);
        all.iter_mut().for_each(|address| *address = address.to_lowercase());
        all.extend(own.iter().cloned());
        let account = self.directory.account(request.room);
        let name = account.as_ref().map_or("The room", |one| one.display_name_or_login());
        let room = Room { name, addresses: &all, zones: &self.zones, now: self.now };
        let is_request = incoming.root().has_value("METHOD", "REQUEST");
        let merged = match self.merge(request.room, &incoming, stored.as_ref(), sender) {
            Ok(merged) => merged,
            // The booking is already stored as pending, but the previous attempt may have ended
            // before the room's managers received the message, so it is passed to them again.
            Err(IgnoreReason::Unchanged)
                if stored.as_ref().is_some_and(|one| room.is_pending(one)) =>
            {
                return Ok(BookingStep::Done(BookingResult::for_managers(TENTATIVE_NOTE)));
            }
            Err(
                reason @ (IgnoreReason::Unchanged
                | IgnoreReason::Outdated
                | IgnoreReason::UnknownEvent),
            ) => {
                return Ok(BookingStep::Done(BookingResult::handled(&reason.to_string())));
            }
            Err(reason) => return Err(reason.to_string()),
        };
        if !is_request {
            return Ok(BookingStep::Store(
                self.build_update(merged)?,
                BookingResult::handled("The room's calendar was updated."),
            ));
        }
        let parsed = ParsedBooking {
            request,
            sender,
            room,
            own: &own,
            incoming: &incoming,
            stored: stored.as_ref(),
        };
        self.answer_request(parsed, &parse(&merged.0)?, others)
    }

    /// Computes the next step for an iTIP REQUEST. `open` is the meeting without the room's
    /// response.
    fn answer_request(
        &self,
        parsed: ParsedBooking<'_>,
        open: &Calendar<'_>,
        others: Option<&[Object]>,
    ) -> Result<BookingStep, String> {
        let ParsedBooking { request, sender, own, incoming, stored, .. } = parsed;
        let previous_stamp = request.existing.as_ref().map(modified);
        let owner = itip::CalendarOwner {
            addresses: own,
            zones: &self.zones,
            now: self.now,
            previous_stamp,
        };
        let respond = |answer, conflicts: &[i64]| {
            apply_response(incoming, open, owner, answer, conflicts)
                .ok_or("The occurrence does not exist.")
        };
        // Conflicts are checked for the meeting as it would be stored on acceptance. It is marked
        // as busy even if the request claims that the time is free.
        let requested = booking::mark_busy(&respond(ParticipationStatus::Accepted, &[])?);
        let requested = parse(&requested)?;
        let Some(others) = others else {
            return Ok(BookingStep::FetchBookings(booking::conflict_range(
                &requested,
                &self.zones,
                self.now,
            )));
        };
        let tolerated = self.tolerated_conflicts(parsed, (open, &requested), others, owner);
        let conflicts = tolerated.as_ref().map_or(&[][..], |found| &found.recurrence_ids);
        // The decision checks what remains for conflicts again, so it alone rules out a double
        // booking.
        let remaining = booking::mark_busy(&respond(ParticipationStatus::Accepted, conflicts)?);
        let (answer, mut reason) = self.decide(parsed, &parse(&remaining)?, others);
        if let Some(found) = tolerated.as_ref().filter(|_| answer != ParticipationStatus::Declined)
        {
            reason = format!("{reason} {}", found.note).trim_start().to_owned();
        }
        let response = respond(answer, conflicts)?;
        let explained = booking::with_comment(&response, &reason);
        let scheduled = itip::on_store(Some(open), &parse(&explained)?, owner);
        let mail =
            self.build_replies(&scheduled.map_err(|error| error.to_string())?.messages, request.id);
        let result = match answer {
            ParticipationStatus::Accepted => BookingResult::handled(
                format!("The room accepted the booking. {reason}").trim_end(),
            ),
            ParticipationStatus::Tentative => BookingResult::for_managers(TENTATIVE_NOTE),
            ParticipationStatus::Declined => {
                BookingResult::handled(&format!("The room declined the booking. {reason}"))
            }
        };
        let stamp = itip::next_stamp(Some(open), owner);
        let mut to_store = if answer == ParticipationStatus::Declined {
            // A meeting whose move is declined does not keep its previous time slot.
            let cancellation = booking::to_cancel(incoming);
            match self.merge(request.room, &parse(&cancellation)?, stored, sender) {
                Ok(cancellation) => cancellation,
                Err(_) => return Ok(BookingStep::Done(BookingResult { replies: mail, ..result })),
            }
        } else {
            (booking::mark_busy(&response), false)
        };
        let recorded = Calendar::parse(&to_store.0).ok();
        let recorded = recorded.and_then(|object| itip::with_last_sent(&object, stamp, self.now));
        to_store.0 = recorded.unwrap_or(to_store.0);
        Ok(BookingStep::Store(CalendarUpdate { mail, ..self.build_update(to_store)? }, result))
    }

    /// Returns the occurrences of a requested series that the room declines individually.
    fn tolerated_conflicts(
        &self,
        parsed: ParsedBooking<'_>,
        (open, requested): (&Calendar<'_>, &Calendar<'_>),
        others: &[Object],
        owner: itip::CalendarOwner<'_>,
    ) -> Option<ToleratedConflicts> {
        let ParsedBooking { request, room, incoming, .. } = parsed;
        let limit = self.directory.booking_policy(request.room).max_conflicts as usize;
        let declined = itip::declined_instances(open, owner);
        let is_series = itip::recurrence_ids(incoming, open, owner.zones).is_none();
        if !is_series || (limit == 0 && declined.is_empty()) {
            return None;
        }
        room.tolerated_conflicts(requested, self.other_bookings(request, others), limit, &declined)
    }

    /// Parses the bookings with which a request can conflict.
    fn other_bookings<'a>(
        &'a self,
        request: &'a BookingRequest,
        others: &'a [Object],
    ) -> impl Iterator<Item = Calendar<'a>> {
        let others = others.iter().filter(|other| other.row.facts.ident != request.invitation.uid);
        let others = others.filter_map(|other| Calendar::parse(other.content.as_deref()?).ok());
        others.filter(|other| !is_orphaned_booking(&self.directory, other))
    }

    /// Returns the room's response and the reason for it.
    fn decide(
        &self,
        parsed: ParsedBooking<'_>,
        requested: &Calendar<'_>,
        others: &[Object],
    ) -> (ParticipationStatus, String) {
        let ParsedBooking { request, sender, room, stored, .. } = parsed;
        let directory = &self.directory;
        let policy = directory.booking_policy(request.room);
        let has_recipients = |address: &String| !directory.resolve(address).targets.is_empty();
        let can_ask = policy.ask_managers && room.addresses.iter().any(has_recipients);
        let is_granted = stored.is_some_and(|stored| room.has_accepted(requested, stored));
        if policy.is_unavailable && !is_granted {
            let reason = format!("{} is not available. {}", room.name, policy.unavailable_reason);
            return (ParticipationStatus::Declined, reason.trim_end().to_owned());
        }
        let writers = request.invitation.responsible_accounts(directory, sender);
        let is_allowed = is_granted
            || policy.bookers.is_none()
            || writers.iter().any(|one| directory.may_book(*one, request.room));
        if !is_allowed && !can_ask {
            return (ParticipationStatus::Declined, NOT_ALLOWED_NOTE.to_owned());
        }
        let days = policy.window_days.map_or(booking::DEFAULT_WINDOW_DAYS, i64::from);
        match room.decide(requested, self.other_bookings(request, others), days) {
            booking::BookingDecision::Accepted if is_allowed => {
                (ParticipationStatus::Accepted, String::new())
            }
            booking::BookingDecision::OutsideWindow { .. } if is_granted => {
                (ParticipationStatus::Accepted, String::new())
            }
            booking::BookingDecision::Accepted | booking::BookingDecision::OutsideWindow { .. }
                if can_ask =>
            {
                (ParticipationStatus::Tentative, TENTATIVE_NOTE.to_owned())
            }
            other => (ParticipationStatus::Declined, other.to_string()),
        }
    }

    /// Builds the iMIP messages that the server sends for a calendar. Their ids derive from the id
    /// of the change.
    fn build_replies(&self, messages: &[itip::ItipMessage], id: u128) -> Vec<OutgoingMessage> {
        let build = |(number, one): (usize, &itip::ItipMessage)| {
            let id = (self.mta.derive_id)(&format!("{id:032x} {number}")).0;
            let named = format!("<{id:032x}@{}>", self.host);
            OutgoingMessage::new(
                id,
                &one.from,
                &one.to,
                imip::build_email(one, &self.zones, self.now, &named),
            )
        };
        screened(&self.directory, messages.iter().enumerate().map(build).collect())
    }
}

impl ItipReceiver {
    /// Returns the room or equipment account with this address.
    pub fn room_for_address(&self, address: &str) -> Option<AccountId> {
        let found = self.directory.address_owner(address)?;
        matches!(found.kind, AccountKind::Resource(_)).then_some(found.id)
    }

    /// Processes a scheduling message addressed to a room. The ids of the replies derive from `id`,
    /// which must be the same for each attempt at a delivery.
    pub async fn book(
        &self,
        room: AccountId,
        invitation: &Arc<Invitation>,
        id: DeliveryId,
    ) -> Result<BookingResult, CalendarError> {
        if !invitation.is_internal {
            return Ok(BookingResult::for_managers(
                "The room does not respond to this message automatically.",
            ));
        }
        let invitation = invitation.clone();
        self.try_to_book(BookingRequest { room, invitation, existing: None, id: id.0 }).await
    }

    async fn step(
        &self,
        request: &BookingRequest,
        others: Option<Vec<Object>>,
    ) -> Result<BookingStep, CalendarError> {
        let request = request.clone();
        let step = self
            .run_calendar_task(move |planner| planner.book(&request, others.as_deref()))
            .await?;
        Ok(step.unwrap_or_else(|reason| BookingStep::Done(BookingResult::for_managers(reason))))
    }

    async fn try_to_book(
        &self,
        mut request: BookingRequest,
    ) -> Result<BookingResult, CalendarError> {
        let (mailbox, uid) = (MailboxId(request.room.0), request.invitation.uid.clone());
        for attempt in 0..MAX_CONFLICT_RETRIES {
            let Some((folder, existing)) = self.find_event(mailbox, &uid).await? else {
                create_mailbox(&self.stores, &self.directory, mailbox).await?;
                continue;
            };
            request.existing = existing;
            let mut others = None;
            let (change, result) = loop {
                match self.step(&request, others.take()).await? {
                    BookingStep::FetchBookings(TimeRange { from, to }) => {
                        let which = ObjectSelector::TimeRange { from, to };
                        others = Some(self.objects(mailbox, &folder, which).await?);
                    }
                    BookingStep::Done(result) => return Ok(result),
                    BookingStep::Store(change, result) => break (change, result),
                }
            };
            // The modseq precondition ensures that no other booking was made since the calendar was
            // read.
            let precondition = Precondition::Folder(folder.modseq);
            let name = request.existing.take().map(|object| object.row.name);
            let name = name.unwrap_or_else(|| object_name(&uid, attempt > 0));
            match self.store_update(mailbox, &folder, (name, precondition), change).await? {
                UpdateResult::Stored => return Ok(result),
                UpdateResult::Conflict => {}
                UpdateResult::Rejected(reason) => return Ok(BookingResult::for_managers(reason)),
            }
        }
        let reason = "the booking repeatedly conflicted with other changes to the room's calendar";
        Err(CalendarError::Transient(reason.to_owned()))
    }
}

/// Applies a room's response to the requested occurrences: either the whole recurrence set, except
/// for `conflicts` and the occurrences that the room declined earlier, or the single occurrences in
/// the message.
fn apply_response(
    incoming: &Calendar<'_>,
    current: &Calendar<'_>,
    owner: itip::CalendarOwner<'_>,
    answer: ParticipationStatus,
    conflicts: &[i64],
) -> Option<Vec<u8>> {
    let dates: Vec<(ParticipationStatus, Option<i64>)> =
        match itip::recurrence_ids(incoming, current, owner.zones) {
            Some(dates) => dates.into_iter().map(|date| (answer, Some(date))).collect(),
            None => {
                let mut declined = itip::declined_instances(incoming, owner);
                // A refusal of the series covers its conflicts.
                declined
                    .extend(conflicts.iter().filter(|_| answer != ParticipationStatus::Declined));
                let declined = declined.iter().map(|id| (ParticipationStatus::Declined, Some(*id)));
                std::iter::once((answer, None)).chain(declined).collect()
            }
        };
    let mut text = current.to_bytes();
    for (answer, date) in dates {
        text = itip::with_partstat(&Calendar::parse(&text).ok()?, owner, answer, date)?;
    }
    Some(text)
}
