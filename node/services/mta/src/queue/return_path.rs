//! Decides who gets an undeliverable message back, and records it as discarded if nobody does.

use posthouse_mime::Header;

use super::{active::ActiveEntry, bounce::EntryUpdate};
use crate::{
    mailboxes::postmaster_account,
    message::{DsnAction, DsnRecipient, LOOP_FIELD, ReturnedContent, strip_delivery_fields},
    tracking::{DiscardReason, EventKind, TrackingEvent},
};

/// The DSN for one spool update.
pub(super) struct PlannedDsn<'a> {
    pub(super) to: String,
    pub(super) recipients: &'a [DsnRecipient],
    pub(super) returned: ReturnedContent,
    pub(super) is_for_postmaster: bool,
}

/// Returns whether the message comes from a provider's mailbox. This server wrote the first
/// Received field, and it starts with `from` if it contains anything that the client chose.
fn is_collected(message: &[u8]) -> bool {
    let header = Header::parse(message);
    header.all("Received").next().is_some_and(|field| {
        let text = header.text(&field);
        let words: Vec<_> = text.split_ascii_whitespace().collect();
        matches!(words[..], ["by", _, "(Posthouse)", "with", "POP3" | "IMAP", ..])
    })
}

/// Returns whether a local mail rule has forwarded the message. Only such a message has the loop
/// field above this server's Received field.
pub(crate) fn is_redirected(message: &[u8]) -> bool {
    let header = Header::parse(strip_delivery_fields(message));
    header.fields().next().is_some_and(|field| field.is(LOOP_FIELD))
}

impl ActiveEntry<'_> {
    /// Plans the DSN. An author has a copy of the message, but the owner of a forwarding rule may
    /// not, and collected mail may have been deleted at the provider.
    pub(super) fn plan_dsn<'a>(&self, update: &'a EntryUpdate, original: &[u8]) -> PlannedDsn<'a> {
        let directory = &self.context.directory;
        if update.dsn_recipients.is_empty()
            && is_collected(original)
            && let Some(postmaster) = postmaster_account(directory)
            && let Some(to) = directory.addresses_of(postmaster).into_iter().next()
        {
            return PlannedDsn {
                to,
                recipients: &update.unreported,
                returned: ReturnedContent::Message,
                is_for_postmaster: true,
            };
        }
        PlannedDsn {
            to: self.entry.envelope.sender.clone(),
            recipients: &update.dsn_recipients,
            returned: match is_redirected(original) {
                true => ReturnedContent::Message,
                false => ReturnedContent::requested(self.entry.envelope.return_full),
            },
            is_for_postmaster: false,
        }
    }

    /// Records what became of the failed copies that did not go back to the sender.
    pub(super) fn track_unreturned(
        &self,
        update: &EntryUpdate,
        dsn: &PlannedDsn<'_>,
        is_sent: bool,
    ) {
        let Some(tracker) = &self.context.tracker else { return };
        let event = |recipients: &[DsnRecipient]| {
            let failed = recipients.iter().filter(|to| to.action == DsnAction::Failed);
            let to: Vec<_> = failed.map(|to| to.address.clone()).collect();
            let now = self.context.env.clock.now();
            (!to.is_empty())
                .then(|| TrackingEvent { to, ..TrackingEvent::for_entry(self.entry, now) })
        };
        if let Some(event) = event(dsn.recipients) {
            if !is_sent {
                tracker.record(event.discarded(DiscardReason::NoReturnPath));
            } else if dsn.is_for_postmaster {
                let text =
                    "Collected mail is not bounced, so the whole message was passed to postmaster.";
                tracker.record(TrackingEvent {
                    what: EventKind::Failed,
                    text: text.into(),
                    ..event
                });
            }
        }
        if let Some(event) = event(&update.unreported).filter(|_| !dsn.is_for_postmaster) {
            tracker.record(event.discarded(match dsn.to.is_empty() {
                true => DiscardReason::NoReturnPath,
                false => DiscardReason::BounceDeclined,
            }));
        }
    }
}
