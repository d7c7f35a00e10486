//! Holds the copies of spam that aliases, groups and forwards would send to external addresses.
//! They would leave with a local envelope sender, so receivers would count them against this domain.

use std::collections::HashSet;

use bytes::Bytes;
use posthouse_directory::{DeliveryTarget, key};
use posthouse_smtp_proto::Reply;
use posthouse_store::{HoldRecord, HoldTarget, Message, QuarantineChange, RelayRecipient, Request};

use super::{
    Mta,
    commit::envelope,
    hold::{deciding_check, derive_id},
    mail::InboundMail,
};
use crate::{
    folder_selector::FolderSelector,
    spool_flags::NOTIFY_SUCCESS,
    tracking::{EventKind, TrackingEvent},
};

/// Below this cluster level, an administrator could not turn the behaviour off.
const MIN_LEVEL: u32 = 33;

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
        let envelope = envelope(&mail.transaction, message);
        let held = mail.plan.relay.extract_if(.., |to| forwards.contains(&to.address));
        let records = held.map(|to| HoldRecord {
            release: derive_id(mail.delivery, &format!("release {}", to.address)),
            reason: deciding_check(verdict),
            envelope: envelope.clone(),
            // A success DSN would confirm the address to a spammer.
            target: HoldTarget::Remote(RelayRecipient {
                notify: to.notify & !NOTIFY_SUCCESS,
                ..to
            }),
        });
        let change = QuarantineChange::Hold {
            delivery: derive_id(mail.delivery, "hold forwards"),
            copies: records.map(|record| (custodian, record)).collect(),
            message: Message(Bytes::copy_from_slice(message)),
        };
        self.hold_in_store(Request::ChangeQuarantine(change)).await?;
        mail.held_forwards = forwards.into_iter().collect();
        Ok(())
    }

    /// Returns the external addresses to which the message would be forwarded although it is junk.
    fn spam_forwards(&self, mail: &InboundMail<'_>) -> HashSet<String> {
        if mail.user.is_some()
            || mail.external.is_empty()
            || self.stores.level() < MIN_LEVEL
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
            text: "Spam is not forwarded to external addresses.".to_owned(),
            cause: String::new(),
            ..result.clone()
        })
    }
}
