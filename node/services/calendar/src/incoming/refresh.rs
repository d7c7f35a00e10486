//! Shows local attendees who else is invited and how they have replied, without sending them a
//! message (RFC 6638 §4.2).

use std::collections::BTreeSet;

use posthouse_directory::{AccountId, AccountKind, DeliveryTarget};
use posthouse_groupware::{Calendar, itip};
use posthouse_store::{MailboxId, Precondition};

use super::{
    CalendarUpdate, Invitation, ItipProcessor, ItipReceiver, MAX_CONFLICT_RETRIES, UpdateResult,
    invitation::account_at,
};
use crate::{CalendarError, with_addresses_of};

/// The maximum number of local attendees whose copies are refreshed. Each reply rewrites every
/// copy, so the cost of a meeting grows with the square of this number.
const MAX_REFRESHED_COPIES: usize = 50;

impl ItipProcessor {
    /// Returns the local attendees of a meeting that `organizer` organises, or `None` if their
    /// copies are not refreshed.
    fn local_attendees(&self, organizer: AccountId, text: &[u8]) -> Option<BTreeSet<AccountId>> {
        let (meeting, directory) = (Calendar::parse(text).ok()?, &self.directory);
        let attendees = itip::attendees(&meeting);
        if account_at(directory, &itip::organizer(&meeting)?) != Some(organizer) {
            return None;
        }
        let mut accounts = BTreeSet::new();
        for address in &attendees {
            let holder = directory.address_owner(address);
            match holder.filter(|holder| {
                matches!(holder.kind, AccountKind::User(_) | AccountKind::Resource(_))
            }) {
                Some(holder) => accounts.extend([holder.id]),
                None => accounts.extend(directory.resolve(address).targets.iter().filter_map(
                    |target| match target {
                        DeliveryTarget::Mailbox(account) => Some(*account),
                        DeliveryTarget::Remote(_) => None,
                    },
                )),
            }
            accounts.remove(&organizer);
            if accounts.len() > MAX_REFRESHED_COPIES {
                return None;
            }
        }
        Some(accounts)
    }

    fn plan_refresh(
        &self,
        account: AccountId,
        source: &[u8],
        copy: &[u8],
    ) -> Option<CalendarUpdate> {
        let (source, copy) = (Calendar::parse(source).ok()?, Calendar::parse(copy).ok()?);
        let aligned = with_addresses_of(&self.directory, &copy, &source);
        let copy = aligned.as_deref().map_or(Ok(copy), Calendar::parse).ok()?;
        let refreshed = self.as_owner(account, (&source, Some(&copy)), |owner| {
            itip::refresh_attendees(&source, &copy, owner)
        });
        self.build_update(refreshed.ok()?).ok()
    }
}

impl ItipReceiver {
    /// Refreshes the attendees' copies after a message has been delivered to `recipients`.
    ///
    /// The data comes from the organizer's calendar and not from the message. A failure does not
    /// defer the message, because the next one about the meeting repeats the refresh.
    pub async fn refresh_attendees(
        &self,
        invitation: &Invitation,
        recipients: &BTreeSet<MailboxId>,
    ) {
        let is_trusted =
            invitation.is_internal || (invitation.is_authenticated && invitation.is_reply);
        let is_needed = invitation.is_scheduling && !invitation.invites_one;
        if !is_trusted || !is_needed {
            return;
        }
        // Exchange omits ORGANIZER from replies.
        let organizer = match &invitation.organizer {
            Some(address) => account_at(&self.directory, address),
            None => recipients.first().map(|mailbox| AccountId(mailbox.0)),
        };
        if let Some(organizer) = organizer
            && let Err(error) = self.refresh_copies(organizer, &invitation.uid).await
        {
            tracing::warn!(target: "warning", %error, "cannot update the attendee lists of a meeting");
        }
    }

    async fn refresh_copies(&self, organizer: AccountId, uid: &str) -> Result<(), CalendarError> {
        let found = self.find_event(MailboxId(organizer.0), uid).await?;
        let Some(text) = found.and_then(|(_, object)| object?.content) else { return Ok(()) };
        let attendees =
            self.run_calendar_task(move |processor| processor.local_attendees(organizer, &text));
        let mut result = Ok(());
        for attendee in attendees.await?.unwrap_or_default() {
            result = result.and(self.refresh_copy(organizer, attendee, uid).await);
        }
        result
    }

    async fn refresh_copy(
        &self,
        organizer: AccountId,
        attendee: AccountId,
        uid: &str,
    ) -> Result<(), CalendarError> {
        let mailbox = MailboxId(attendee.0);
        for _ in 0..MAX_CONFLICT_RETRIES {
            let Some((folder, Some(copy))) = self.find_event(mailbox, uid).await? else { break };
            // The organizer's copy is read second, so that a concurrent refresh with newer replies
            // makes the precondition fail and is not overwritten.
            let found = self.find_event(MailboxId(organizer.0), uid).await?;
            let source = found.and_then(|(_, object)| object?.content);
            let Some((source, text)) = source.zip(copy.content) else { break };
            let plan = self.run_calendar_task(move |processor| {
                processor.plan_refresh(attendee, &source, &text)
            });
            let Some(update) = plan.await? else { break };
            let target = (copy.row.name, Precondition::Body(copy.body));
            match self.store_update(mailbox, &folder, target, update).await? {
                UpdateResult::Stored => break,
                UpdateResult::Conflict => {}
                UpdateResult::Rejected(reason) => return Err(CalendarError::Transient(reason)),
            }
        }
        Ok(())
    }
}
