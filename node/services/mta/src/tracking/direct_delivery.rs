//! Records the deliveries that are part of a message's acceptance and so bypass the queue.

use posthouse_directory::{AccountId, Directory};
use posthouse_store::MailboxId;

use super::{DeliveryRef, EventKind, MessageTracker, TrackingEvent};
use crate::message::log_id;

impl MessageTracker {
    /// Records one event for all of these mailboxes, so that a large group cannot fill the log.
    /// Each mailbox comes with the address that the sender used for it.
    pub(crate) fn record_direct_delivery(
        &self,
        directory: &Directory,
        recipients: &[(MailboxId, &str)],
        delivery_ref: DeliveryRef<'_>,
    ) {
        if recipients.is_empty() {
            return;
        }
        let (delivery, envelope, at) = delivery_ref;
        let primary_address = |(mailbox, used): &(MailboxId, &str)| {
            let owner = directory.account(AccountId(mailbox.0));
            owner.and_then(|one| directory.address_of(&one)).unwrap_or_else(|| (*used).to_owned())
        };
        let mut event = TrackingEvent {
            id: log_id(delivery),
            at: at.0,
            what: EventKind::Delivered,
            from: envelope.sender.clone(),
            to: recipients.iter().map(primary_address).collect(),
            text: "into the mailbox".to_owned(),
            ..TrackingEvent::default()
        };
        event.groups = event.unnamed(recipients.iter().map(|(_, used)| (*used).to_owned()));
        // These are the mailboxes beyond the limit on recipients.
        event.mailboxes = event.unnamed(event.to.iter().cloned());
        self.record(event);
    }
}
