//! Calls that accept a message for mailboxes, the spool or the quarantine, and the quarantine's
//! other calls.

use posthouse_cluster::Timestamp;

use super::{CallResult, MailboxClient, StoreClient, call};
use crate::{
    DeliveryId, Envelope, FolderDelivery, HeldMessage, HoldRecord, LocalRecipient, MailboxId,
    Message, QuarantineChange, QuarantineQuery, RelayRecipient, Request, Response, SpoolId, Uid,
    UidSet,
};

/// A message with its recipients. `L` is [`LocalRecipient`] or [`FolderDelivery`].
#[derive(Clone, Debug)]
pub struct NewDelivery<L> {
    pub delivery: DeliveryId,
    pub envelope: Envelope,
    /// The recipients in the store that accepts the message.
    pub local: Vec<L>,
    /// The recipients for whom the message is spooled.
    pub relay: Vec<RelayRecipient>,
    pub message: Message,
}

/// The fields of [`QuarantineChange::Hold`].
#[derive(Clone, Debug)]
pub struct QuarantineHold {
    pub delivery: DeliveryId,
    pub copies: Vec<(MailboxId, HoldRecord)>,
    pub message: Message,
}

impl StoreClient<'_> {
    /// Sends [`Request::DeliverOnce`].
    pub async fn deliver_once(self, new: NewDelivery<LocalRecipient>) -> CallResult<()> {
        let NewDelivery { delivery, envelope, local, relay, message } = new;
        let request = Request::DeliverOnce { delivery, envelope, local, relay, message };
        call!(self, request, Response::Accepted { .. } => ())
    }

    /// Sends [`Request::DeliverTo`].
    pub async fn deliver_to(self, new: NewDelivery<FolderDelivery>) -> CallResult<()> {
        self.deliver_backdated(new, None).await
    }

    /// Sends [`Request::DeliverTo`], for a message that arrived elsewhere at `received`.
    pub async fn deliver_backdated(
        self,
        new: NewDelivery<FolderDelivery>,
        received: Option<Timestamp>,
    ) -> CallResult<()> {
        let NewDelivery { delivery, envelope, local, relay, message } = new;
        let request = Request::DeliverTo { delivery, envelope, local, relay, message };
        call!(self, backdated(request, received), Response::Accepted { .. } => ())
    }

    /// Sends [`Request::DeliverRepeatable`], and returns the mailboxes that had the message.
    pub async fn deliver_repeatable(
        self,
        new: NewDelivery<FolderDelivery>,
        received: Option<Timestamp>,
    ) -> CallResult<Vec<MailboxId>> {
        let NewDelivery { delivery, envelope, local, relay, message } = new;
        let request = Request::DeliverRepeatable { delivery, envelope, local, relay, message };
        call!(self, backdated(request, received), Response::Delivered { duplicates } => duplicates)
    }

    /// Sends [`Request::SpoolBatches`].
    pub async fn spool_batches(
        self,
        delivery: DeliveryId,
        envelope: Envelope,
        relay: Vec<RelayRecipient>,
        message: Message,
    ) -> CallResult<Option<SpoolId>> {
        let request = Request::SpoolBatches { delivery, envelope, relay, message };
        call!(self, request, Response::Accepted { spool } => spool)
    }

    /// Sends [`QuarantineChange::Hold`].
    pub async fn hold(self, hold: QuarantineHold) -> CallResult<()> {
        let QuarantineHold { delivery, copies, message } = hold;
        let change = QuarantineChange::Hold { delivery, copies, message };
        let request = Request::ChangeQuarantine(change);
        call!(self, request, Response::Done => ())
    }

    /// Sends [`QuarantineQuery::Mailboxes`].
    pub async fn quarantine_mailboxes(self) -> CallResult<Vec<MailboxId>> {
        let query = QuarantineQuery::Mailboxes;
        let request = Request::Quarantine(query);
        call!(self, request, Response::QuarantineMailboxes(mailboxes) => mailboxes)
    }
}

impl MailboxClient<'_> {
    /// Sends [`QuarantineQuery::Messages`].
    pub async fn held_messages(self, uid: Option<Uid>) -> CallResult<Vec<HeldMessage>> {
        let query = QuarantineQuery::Messages { mailbox: self.mailbox, uid };
        let request = Request::Quarantine(query);
        call!(self, request, Response::HeldMessages(messages) => messages)
    }

    /// Sends [`QuarantineChange::Remove`].
    pub async fn remove_held(self, uids: Vec<Uid>) -> CallResult<UidSet> {
        let change = QuarantineChange::Remove { mailbox: self.mailbox, uids };
        let request = Request::ChangeQuarantine(change);
        call!(self, request, Response::Expunged { uids, .. } => uids)
    }

    /// Sends [`QuarantineChange::MarkAnnounced`].
    pub async fn mark_announced(self, uids: Vec<Uid>) -> CallResult<()> {
        let change = QuarantineChange::MarkAnnounced { mailbox: self.mailbox, uids };
        let request = Request::ChangeQuarantine(change);
        call!(self, request, Response::Done => ())
    }
}

fn backdated(request: Request, received: Option<Timestamp>) -> Request {
    match received {
        Some(received) => Request::Backdated { received, request: Box::new(request) },
        None => request,
    }
}
