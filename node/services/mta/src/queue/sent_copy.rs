//! Saves a copy of mail sent by a delegate or a shared mailbox member in the Sent folder of the
//! mailbox that owns the address.

use posthouse_directory::AccountId;
use posthouse_store::{
    CallError, DeliveryFolder, DeliveryId, Flags, FolderDelivery, FolderUse, LocalRecipient,
    MailboxId, Message, NewDelivery, Refusal, SpoolEntry,
};

use super::{
    QueueContext,
    delivery_id::derive_id,
    local_delivery::{STORE_TIMEOUT, store_error_outcome},
    retry::{DeliveryFailure, DeliveryOutcome},
};

impl QueueContext {
    /// Delivers the copy to the Sent folder. The copy has its own delivery id, because the same
    /// mailbox may also be a recipient.
    pub(super) async fn save_sent_copy(
        &self,
        (delivery, entry): (DeliveryId, &SpoolEntry),
        (mailbox, address): (Option<MailboxId>, String),
        message: &Message,
    ) -> DeliveryOutcome {
        let Some(mailbox) = mailbox.filter(|id| self.directory.account(AccountId(id.0)).is_some())
        else {
            return DeliveryOutcome::Failed(DeliveryFailure::local(
                "5.1.1",
                "the mailbox does not exist",
            ));
        };
        let recipient = LocalRecipient { mailbox, address };
        let flags = Flags { system: Flags::SEEN, keywords: Vec::new() };
        let new = NewDelivery {
            delivery: derive_id(&format!("{:032x} sent", delivery.0)),
            envelope: entry.envelope.clone(),
            local: vec![FolderDelivery {
                recipient,
                destination: DeliveryFolder::SpecialUse(FolderUse::Sent),
                flags,
            }],
            relay: Vec::new(),
            message: message.clone(),
        };
        let stores = self.stores.with_timeout(STORE_TIMEOUT).without_archiving();
        match stores.in_store(stores.store_of(mailbox)).deliver_to(new).await {
            Err(CallError::Refused(Refusal::OverQuota(_))) => {
                DeliveryOutcome::Deferred(DeliveryFailure::local("4.2.2", "the mailbox is full"))
            }
            Err(CallError::Refused(refusal)) => DeliveryOutcome::StoreUnavailable(
                DeliveryFailure::local("4.3.0", refusal.to_string()),
            ),
            Ok(()) => DeliveryOutcome::Delivered(None),
            Err(error) => store_error_outcome(&error),
        }
    }
}
