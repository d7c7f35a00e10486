//! Returns outbound and internal mail that nobody has released. Inbound mail is not returned, because
//! its sender may be forged.

use std::collections::BTreeSet;

use posthouse_store::{
    HeldMessage, HoldTarget, NOTIFY_FAILURE, NewDelivery, OutgoingMessage, RelayRecipient,
};

use super::{Quarantine, Result};
use crate::{
    inbound::hold::derive_id,
    mail_flow::{BounceRoute, may_answer},
    message::{DsnAction, DsnRecipient, DsnSpec, ReturnedContent, build_dsn},
    notices::Catalogue,
    queue::is_redirected,
};

impl Quarantine {
    /// Queues the bounce for an expired message. A repeated call has no effect.
    pub(super) async fn bounce_expired(&self, held: &HeldMessage) -> Result<()> {
        let HoldTarget::Recipients(all) = &held.record.target else { return Ok(()) };
        let envelope = &held.record.envelope;
        let recipients = failures(all);
        if envelope.sender.is_empty() || recipients.is_empty() {
            return Ok(());
        }
        let mta = &self.0;
        let delivery = derive_id(held.record.release, "bounce");
        let original = self.body(held).await?;
        if !may_answer(&mta.directory, &envelope.sender, &original) {
            return Ok(());
        }
        let texts = Catalogue::for_address(&mta.directory, &mta.stores, &envelope.sender).await;
        // The owner of a forward may have kept no copy.
        let returned = match is_redirected(&original) {
            true => ReturnedContent::Message,
            false => ReturnedContent::requested(envelope.return_full),
        };
        let dsn = build_dsn(&DsnSpec {
            host: &mta.host,
            to: &envelope.sender,
            texts: &texts,
            envelope_id: envelope.envelope_id.as_deref(),
            arrival: held.received,
            expires: self.expiry(held),
            at: mta.env.clock.now(),
            id: &format!("{:032x}", delivery.0),
            returned,
            original: &original,
            recipients: &recipients,
        });
        let returns_message = returned != ReturnedContent::Header;
        let relay = match BounceRoute::new(&mta.directory, &envelope.sender, returns_message) {
            BounceRoute::Screened(directive) => vec![directive],
            BounceRoute::Direct(journal) => {
                let sender = RelayRecipient::new(envelope.sender.clone(), None, 0);
                journal.into_iter().chain([sender]).collect()
            }
        };
        let OutgoingMessage { envelope, message, .. } =
            OutgoingMessage::new(delivery.0, "", &[], dsn);
        let new = NewDelivery { delivery, envelope, local: Vec::new(), relay, message };
        mta.stores.in_store(mta.stores.store_of(held.mailbox)).deliver_once(new).await?;
        Ok(())
    }
}

/// Returns the recipients to report, under the addresses that the sender has used.
fn failures(recipients: &[RelayRecipient]) -> Vec<DsnRecipient> {
    let reported = recipients.iter().filter(|to| to.notify() & NOTIFY_FAILURE != 0);
    let addresses: BTreeSet<&str> =
        reported.map(|to| to.original_address().unwrap_or(&to.address)).collect();
    let failure = |address: &str| DsnRecipient {
        address: address.to_owned(),
        original: None,
        action: DsnAction::Failed,
        status: "5.7.1".to_owned(),
        remote: None,
        diagnostic: "a mail flow rule held the message, and it was not released".to_owned(),
    };
    addresses.into_iter().map(failure).collect()
}
