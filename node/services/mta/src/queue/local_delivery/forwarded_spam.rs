//! Holds junk mail that was accepted for a mailbox whose mail has since been forwarded externally.

use posthouse_directory::key;
use posthouse_filter::rules::is_external;
use posthouse_store::{NOTIFY_SUCCESS, RelayRecipient};

use super::SpooledMessage;
use crate::{
    folder_selector::FolderSelector,
    inbound::forwarded_spam::SpamForwards,
    queue::{QueueContext, retry::DeliveryFailure},
};

impl QueueContext {
    /// Moves the external forwards of a junk message from `relay` to the quarantine. Returns a
    /// tracking note if there were any.
    pub(super) async fn hold_forwarded_spam(
        &self,
        spooled: SpooledMessage<'_>,
        recipient: &RelayRecipient,
        relay: &mut Vec<RelayRecipient>,
    ) -> Result<Option<String>, DeliveryFailure> {
        let directory = &self.directory;
        let domain = recipient.address.rsplit('@').next().unwrap_or_default();
        // Other recipients come from scripts and lists, which apply their own rules to junk mail.
        let was_mailbox = recipient.is_mailbox() || recipient.notify() & NOTIFY_SUCCESS != 0;
        let must_hold = was_mailbox
            && relay.iter().any(|to| is_external(directory, &to.address))
            && directory.flag(key::QUARANTINE_FORWARDED_SPAM)
            && FolderSelector::new(&spooled.message.0).is_junk_in(directory, domain);
        if !must_hold {
            return Ok(None);
        }
        let recipients = relay.extract_if(.., |to| is_external(directory, &to.address)).collect();
        let forwards = SpamForwards {
            delivery: self.forward_id(spooled.delivery, &recipient.address),
            envelope: spooled.entry.envelope.clone(),
            recipients,
            message: spooled.message.clone(),
        };
        match forwards.hold_queued(&self.stores, directory).await {
            Ok(()) => Ok(Some(format!("into the quarantine. {}", SpamForwards::NOTE))),
            Err(_) => Err(DeliveryFailure::local("4.3.0", "the quarantine is full or unavailable")),
        }
    }
}
