//! Decides whether the owner leaves a scheduling message to the delegates.

use posthouse_directory::{AccountId, MeetingDelivery, ShareAccess};
use posthouse_store::MailboxId;

use super::{Invitation, ItipReceiver};
use crate::CalendarError;

impl ItipReceiver {
    pub(super) fn meeting_delivery(
        &self,
        owner: AccountId,
        delegate: AccountId,
    ) -> MeetingDelivery {
        self.directory.delegate_options(owner, delegate).unwrap_or_default().meeting_delivery
    }

    /// Returns whether the owner does not need to see a message of which `recipients` get a copy.
    /// That requires that no delegation asks for both, and that one of them can respond.
    pub async fn is_left_to_delegates(
        &self,
        mailbox: MailboxId,
        invitation: &Invitation,
        recipients: &[MailboxId],
    ) -> Result<bool, CalendarError> {
        let owner = AccountId(mailbox.0);
        let asks_for_both = |id| self.meeting_delivery(owner, id) == MeetingDelivery::Both;
        if recipients.is_empty()
            || self.directory.delegates_of(owner).into_iter().any(asks_for_both)
        {
            return Ok(false);
        }
        let Some((calendar, _)) = self.find_event(mailbox, &invitation.uid).await? else {
            return Ok(false);
        };
        Ok(recipients.iter().any(|delegate| {
            let shares = self.directory.mailbox_access(AccountId(delegate.0), owner);
            shares.and_then(|shares| shares.access(calendar.id.0)) >= Some(ShareAccess::Write)
        }))
    }
}
