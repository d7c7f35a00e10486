//! Holds the copies of spam that aliases, groups and forwards would send to external addresses.
//! They would leave with a local envelope sender, so receivers would count them against this domain.

use std::collections::HashSet;

use bytes::Bytes;
use posthouse_directory::{DeliveryTarget, Directory, key};
use posthouse_smtp_proto::Reply;
use posthouse_store::{
    DeliveryId, Envelope, HoldReason, HoldRecord, HoldTarget, MailboxId, Message, NOTIFY_SUCCESS,
    QuarantineHold, RelayRecipient, Stores,
};

use super::{
    Mta,
    commit::envelope,
    hold::{deciding_check, derive_id, hold_reason, recorded_reason, request_hold},
    mail::InboundMail,
};
use crate::{
    folder_selector::FolderSelector,
    mailboxes::postmaster_account,
    tracking::{EventKind, TrackingEvent},
};

/// The copies of a junk message for external addresses.
pub(crate) struct SpamForwards {
    pub(crate) delivery: DeliveryId,
    pub(crate) envelope: Envelope,
    pub(crate) recipients: Vec<RelayRecipient>,
    pub(crate) message: Message,
}

impl SpamForwards {
    /// The explanation in message tracking.
    pub(crate) const NOTE: &str = "Spam is not forwarded to external addresses.";

    /// Holds the copies of a queued message, for the reason that its header records.
    pub(crate) async fn hold_queued(
        self,
        stores: &Stores,
        directory: &Directory,
    ) -> Result<(), Reply> {
        let custodian = postmaster_account(directory).ok_or(Reply::StoreUnavailable)?;
        let reason = recorded_reason(&self.message.0);
        request_hold(stores, directory, self.into_hold(MailboxId(custodian.0), &reason)).await
    }

    fn into_hold(self, custodian: MailboxId, reason: &HoldReason) -> QuarantineHold {
        let Self { delivery, envelope, recipients, message } = self;
        let records = recipients.into_iter().map(|to| HoldRecord {
            release: derive_id(delivery, &format!("release {}", to.address)),
            reason: reason.clone(),
            envelope: envelope.clone(),
            // A success DSN would confirm the address to a spammer.
            target: HoldTarget::Remote(RelayRecipient::new(
                to.address.clone(),
                to.original().map(str::to_owned),
                to.notify() & !NOTIFY_SUCCESS,
            )),
        });
        QuarantineHold {
            delivery: derive_id(delivery, "hold forwards"),
            copies: records.map(|record| (custodian, record)).collect(),
            message,
        }
    }
}

impl Mta {
    /// Moves the external forwards of a junk message from its plan to the quarantine.
    pub(super) async fn hold_forwarded_spam(
        &self,
        mail: &mut InboundMail<'_>,
        message: &[u8],
    ) -> Result<(), Reply> {
        let forwards = self.spam_forwards(mail);
        let Some(verdict) = mail.verdict.as_ref().filter(|_| !forwards.is_empty()) else {
            return Ok(());
        };
        let custodian = self.custodian(&mail.plan).ok_or(Reply::SpamRejected)?;
        let held = SpamForwards {
            delivery: mail.delivery,
            envelope: envelope(&mail.transaction, message),
            recipients: mail
                .plan
                .relay
                .extract_if(.., |to| forwards.contains(&to.address))
                .collect(),
            message: Message(Bytes::copy_from_slice(message)),
        };
        let reason = deciding_check(&verdict.decided_by, verdict.points);
        self.hold_in_store(held.into_hold(custodian, &reason)).await?;
        mail.held_forwards = forwards.into_iter().collect();
        Ok(())
    }

    /// Returns the external addresses to which the message would be forwarded although it is junk.
    fn spam_forwards(&self, mail: &InboundMail<'_>) -> HashSet<String> {
        if mail.user.is_some()
            || mail.external.is_empty()
            || mail.verdict.as_ref().and_then(hold_reason).is_some()
            || !self.directory.flag(key::QUARANTINE_FORWARDED_SPAM)
        {
            return HashSet::new();
        }
        let selector = FolderSelector::new(&mail.transaction.message);
        let external: HashSet<&String> = mail.external.iter().collect();
        let recipients = mail.transaction.recipients.iter().filter(|to| {
            let domain = to.address.domain();
            // A device that names an external recipient itself relays the message.
            let is_forward =
                mail.collected.is_some() || self.directory.domain_by_name(domain).is_some();
            is_forward && selector.is_junk_in(&self.directory, domain)
        });
        let forwards = recipients.flat_map(|to| &to.targets).filter_map(|target| match target {
            DeliveryTarget::Remote(address) if external.contains(address) => Some(address.clone()),
            _ => None,
        });
        forwards.collect()
    }
}

impl InboundMail<'_> {
    /// Returns the event that follows `result` if forwards of the message were held.
    pub(super) fn held_forwards_event(&self, result: &TrackingEvent) -> Option<TrackingEvent> {
        (!self.held_forwards.is_empty()).then(|| TrackingEvent {
            what: EventKind::Held,
            to: self.held_forwards.clone(),
            text: SpamForwards::NOTE.to_owned(),
            cause: String::new(),
            ..result.clone()
        })
    }
}
