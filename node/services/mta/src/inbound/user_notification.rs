//! Sends the server's own notifications to users.

use posthouse_directory::Account;
use posthouse_smtp_proto::Address;
use posthouse_store::{DeliveryId, Envelope, LocalRecipient, MailboxId, Message, NewDelivery};

use super::Mta;
use crate::message::{Notification, with_sensitivity};

impl Mta {
    /// Delivers a notification to a user's inbox, bypassing forwarding and mail rules. A mailbox
    /// receives each `delivery` once, however often and from whichever node it is sent.
    pub async fn notify_user(
        &self,
        account: &Account,
        delivery: DeliveryId,
        subject: &str,
        text: &str,
    ) -> Result<(), String> {
        self.deliver_notification(account, delivery, subject, text, false).await
    }

    /// Like [`Self::notify_user`], for a notification that may be private.
    pub(super) async fn deliver_notification(
        &self,
        account: &Account,
        delivery: DeliveryId,
        subject: &str,
        text: &str,
        is_private: bool,
    ) -> Result<(), String> {
        let to = self.directory.address_of(account).ok_or("the user has no address")?;
        let from = Address::postmaster(&self.directory.cluster_name()).to_string();
        let (id, at) = (delivery.0, self.env.clock.now());
        let message =
            Notification { host: &self.host, id, at, from: &from, to: &to, subject, text }.build();
        let envelope = Envelope {
            sender: String::new(),
            envelope_id: None,
            return_full: false,
            eight_bit: true,
            utf8: false,
        };
        let new = NewDelivery {
            delivery,
            envelope,
            local: vec![LocalRecipient { mailbox: MailboxId(account.id.0), address: to }],
            relay: Vec::new(),
            message: Message(with_sensitivity(message, is_private).into()),
        };
        self.stores.by_recipient().deliver_once(new).await.map_err(|error| error.to_string())
    }
}
