//! Saves a copy of mail sent by a delegate or a shared mailbox member in the Sent folder of the
//! mailbox that owns the address.

use posthouse_directory::AccountId;
use posthouse_store::{
    DeliveryId, Flags, FolderUse, LocalRecipient, MailboxId, Message, Place, Placed, Refusal,
    RelayRecipient, Request, Response, SpoolEntry,
};

use super::{
    SenderContext,
    local::{PATIENCE, derived, out_of_reach},
    outcome::{Failure, Outcome},
};

impl SenderContext {
    /// Delivers the copy to the Sent folder. The copy has its own delivery id, because the same
    /// mailbox may also be a recipient.
    pub(super) async fn keep_sent(
        &self,
        (delivery, entry): (DeliveryId, &SpoolEntry),
        copy: &RelayRecipient,
        message: &Message,
    ) -> Outcome {
        let author = copy.original.as_ref().and_then(|id| id.parse().ok()).map(AccountId);
        let Some(author) = author.filter(|id| self.directory.account(*id).is_some()) else {
            return Outcome::Failed(Failure::own("5.1.1", "there is no such mailbox"));
        };
        let mailbox = MailboxId(author.0);
        let recipient = LocalRecipient { mailbox, address: copy.address.clone() };
        let flags = Flags { system: Flags::SEEN, keywords: Vec::new() };
        let request = Request::DeliverTo {
            delivery: derived(&format!("{:032x} sent", delivery.0)),
            envelope: entry.envelope.clone(),
            local: vec![Placed { recipient, place: Place::Use(FolderUse::Sent), flags }],
            relay: Vec::new(),
            message: message.clone(),
        };
        let store = self.stores.store_of(mailbox);
        match self.stores.patient(PATIENCE).passing_on().request_in(store, request).await {
            Ok(Response::Refused(Refusal::OverQuota(_))) => {
                Outcome::Deferred(Failure::own("4.2.2", "the mailbox is full"))
            }
            Ok(Response::Refused(refusal)) => {
                Outcome::Waiting(Failure::own("4.3.0", refusal.to_string()))
            }
            Ok(_) => Outcome::Delivered(None),
            Err(error) => out_of_reach(&error),
        }
    }
}
