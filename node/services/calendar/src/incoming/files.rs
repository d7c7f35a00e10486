//! Decides whether the files of an invitation are copied to the event. The change to the meeting and
//! the delivery of the mail take precedence over them.

use posthouse_directory::AccountId;
use posthouse_groupware::{Calendar, MAX_SIZE, attachment};
use posthouse_store::{MailboxId, QuotaUsage};

use super::{CalendarUpdate, Invitation, ItipProcessor, ItipReceiver};
use crate::CalendarError;

/// An allowance for the header fields that delivery adds to the mail.
const HEADER_BYTES: usize = 1024;

const UPDATED: &str = "The calendar was updated.";
const INCOMPLETE: &str = "The calendar was updated. An attachment was not copied to the event, \
    because it exceeds the event's size limit or is missing from the message.";
const TOO_LARGE: &str = "The calendar was updated. The attachments are only in the message, because \
    the event would exceed its size limit.";
const OVER_QUOTA: &str = "The calendar was updated. The attachments are only in the message, because \
    a copy would exceed the mailbox quota.";
const NOT_KEPT: &str = "The calendar was updated. The attachments were not copied to the new \
    version, because it would exceed the size limit or the mailbox quota.";

/// Returns the tracking note for an iTIP message that is applied in this form.
fn note_for(message: &Calendar<'_>) -> &'static str {
    let sets_files = ["REQUEST", "ADD"].iter().any(|one| message.root().has_value("METHOD", one));
    let mut lines = message.items().flat_map(|item| item.properties_named("ATTACH"));
    let has_reference = lines.any(|line| {
        line.value().trim_start().get(..4).is_some_and(|start| start.eq_ignore_ascii_case("cid:"))
    });
    if sets_files && has_reference { INCOMPLETE } else { UPDATED }
}

impl ItipReceiver {
    /// Returns the number of bytes that files may add to a mailbox. The mail is stored after the
    /// event, and must still fit.
    pub(super) async fn space_for_files(
        &self,
        mailbox: MailboxId,
        invitation: &Invitation,
    ) -> Result<u64, CalendarError> {
        if invitation.with_files.is_none() && !invitation.keeps_files && !invitation.is_reply {
            return Ok(0);
        }
        let QuotaUsage { usage, quota } = self.stores.mailbox(mailbox).quota().await?;
        let needed = usage.bytes + (invitation.mail_size + HEADER_BYTES) as u64;
        Ok(quota.bytes.unwrap_or(u64::MAX).saturating_sub(needed))
    }
}

impl ItipProcessor {
    /// Returns the update that a message makes to an account's calendar and its tracking note, or
    /// the reason why it makes none.
    pub(super) fn plan(
        &self,
        account: AccountId,
        invitation: &Invitation,
        stored: Option<&[u8]>,
        space_for_files: u64,
    ) -> Result<(CalendarUpdate, &'static str), String> {
        let event = invitation.event()?;
        let mut note = note_for(&event);
        if let Some(Ok(complete)) = invitation.with_files.as_deref().map(Calendar::parse) {
            note = note_for(&complete);
            let merged = self.merge_message(account, invitation, complete, stored)?;
            let size = merged.0.len();
            let growth = size.saturating_sub(stored.unwrap_or_default().len()) as u64;
            if size <= MAX_SIZE && growth <= space_for_files {
                return Ok((self.build_update(merged)?, note));
            }
            note = if size > MAX_SIZE { TOO_LARGE } else { OVER_QUOTA };
        }
        let (mut object, only_replies) = self.merge_message(account, invitation, event, stored)?;
        if let Some(stored) = stored.filter(|_| invitation.keeps_files) {
            let limit = space_for_files.saturating_add(stored.len() as u64).min(MAX_SIZE as u64);
            if !self.restore_files(&mut object, stored, limit) {
                note = NOT_KEPT;
            }
        }
        if let Some(stored) = stored.filter(|_| invitation.is_reply)
            && object.len().saturating_sub(stored.len()) as u64 > space_for_files
            && let (Ok(new), Ok(old)) = (Calendar::parse(&object), Calendar::parse(stored))
        {
            let reduced = attachment::omit_from_new_overrides(&new, &old, &self.zones);
            return Ok((self.build_update((reduced, only_replies))?, note));
        }
        Ok((self.build_update((object, only_replies))?, note))
    }

    /// Adds the files of `stored` to `object`. Returns false if the result would exceed `limit` bytes.
    fn restore_files(&self, object: &mut Vec<u8>, stored: &[u8], limit: u64) -> bool {
        let restored = Calendar::parse(object.as_slice())
            .and_then(|new| attachment::restore(&new, &Calendar::parse(stored)?, &self.zones));
        match restored {
            Ok(Some(complete)) if complete.len() as u64 <= limit => {
                *object = complete;
                true
            }
            Ok(None) => true,
            _ => false,
        }
    }
}
