//! Executes the directives of a spool entry. Each uses a delivery id that derives from the entry, so
//! repeating it after a crash has no effect.

use posthouse_filter::verdict::DecidedBy;
use posthouse_mime::Header;
use posthouse_store::{
    DeliveryId, Envelope, HoldReason, HoldRecord, HoldTarget, MailboxId, Message, NewDelivery,
    QuarantineHold, RecipientKind, RelayRecipient,
};

use super::{
    QueueContext,
    active::ActiveEntry,
    delivery_id::delivery,
    local_delivery::STORE_TIMEOUT,
    retry::{DeliveryFailure, DeliveryOutcome},
    srs_key,
};
use crate::{
    directive::Directive,
    inbound::hold::{derive_id, request_hold},
    journal::{JournalReport, Journaling, first_field},
    mail_flow::rule_recipient,
    mailboxes::postmaster_account,
    tracking::{EventKind, TrackingEvent},
};

impl QueueContext {
    /// Returns what to do instead of delivering to `recipient`, if anything. Waiting journal reports
    /// follow the journal address, so that correcting a wrong address frees them.
    pub(super) fn directive_for(
        &self,
        recipient: &RelayRecipient,
    ) -> Option<serde_json::Result<Directive>> {
        match recipient.kind() {
            RecipientKind::Directive(directive) => Some(directive),
            RecipientKind::JournalReport => {
                let Journaling { address, .. } = Journaling::load(&self.directory).ok()?;
                (!address.is_empty() && address != recipient.address)
                    .then_some(Ok(Directive::Readdress(address)))
            }
            RecipientKind::Address | RecipientKind::Mailbox(_) | RecipientKind::SentCopy(_) => None,
        }
    }
}

impl ActiveEntry<'_> {
    pub(super) async fn execute(&self, directive: Directive, message: Message) -> DeliveryOutcome {
        let result = match directive {
            Directive::Copy(addresses) => self.copy(addresses, message).await,
            Directive::Hold { rule, recipients } => self.hold(rule, recipients, message).await,
            Directive::Journal { to, recipients } => self.journal(to, recipients, message).await,
            Directive::Readdress(to) => {
                let relay = vec![RelayRecipient::journal_report(to)];
                self.spool(self.derived_id("journal"), relay, message).await
            }
            Directive::Screen { origin, recipients } => {
                self.screen(origin, recipients, message).await
            }
            Directive::Reject { author, recipients } => {
                self.return_rejected(author, recipients, message).await
            }
        };
        match result {
            Ok(()) => DeliveryOutcome::Executed,
            Err(text) => DeliveryOutcome::StoreUnavailable(DeliveryFailure::local("4.3.0", text)),
        }
    }

    /// Returns an id that is unique to the entry, but has the log id of its message. Two entries
    /// have the same delivery id if a user sends a message again.
    pub(super) fn derived_id(&self, purpose: &str) -> DeliveryId {
        let entry = self.entry;
        let purpose = format!("{purpose} {} {} {}", self.store.0, entry.id.0, entry.accepted.0);
        derive_id(delivery(self.store, entry), &purpose)
    }

    /// Spools a message with the null sender, so that no server sends a bounce or an automatic
    /// reply to the sender of the original.
    async fn spool(
        &self,
        delivery: DeliveryId,
        relay: Vec<RelayRecipient>,
        message: Message,
    ) -> Result<(), String> {
        let envelope =
            Envelope { sender: String::new(), envelope_id: None, ..self.entry.envelope.clone() };
        let new = NewDelivery { delivery, envelope, local: Vec::new(), relay, message };
        let stores = self.context.stores.with_timeout(STORE_TIMEOUT).without_archiving();
        stores.in_store(self.store).deliver_once(new).await.map_err(|error| error.to_string())
    }

    /// Spools one copy for each address. The forwards and list posts that result from a message have
    /// its log id and its Message-ID, so an address gets no second copy of them.
    async fn copy(&self, addresses: Vec<String>, message: Message) -> Result<(), String> {
        let log_id = DeliveryId(delivery(self.store, self.entry).0 & !u128::from(u64::MAX));
        let message_id = first_field(&Header::parse(&message.0), "Message-ID");
        let journaling = self.context.journaling_for(&message.0)?;
        for address in addresses {
            let address = rule_recipient(&self.context.directory, &address);
            let id = derive_id(log_id, &format!("copy {message_id} {address}"));
            let mut relay = Vec::from_iter(journaling.directive(&self.context.directory, &address));
            relay.push(RelayRecipient::new(address, None, 0));
            self.spool(id, relay, message.clone()).await?;
        }
        Ok(())
    }

    async fn journal(
        &self,
        to: String,
        recipients: Vec<String>,
        message: Message,
    ) -> Result<(), String> {
        let context = self.context;
        let report = JournalReport {
            host: &context.host,
            id: self.derived_id("journal"),
            at: self.entry.accepted,
            from: &format!("postmaster@{}", context.directory.cluster_name()),
            to: &to,
            secret: context.auth.as_ref().and_then(srs_key),
            sender: &self.entry.envelope.sender,
            recipients: &recipients,
            message: &message.0,
        };
        let report = Message(report.build().into());
        self.spool(self.derived_id("journal"), vec![RelayRecipient::journal_report(to)], report)
            .await
    }

    async fn hold(
        &self,
        rule: String,
        recipients: Vec<RelayRecipient>,
        message: Message,
    ) -> Result<(), String> {
        let context = self.context;
        let custodian = postmaster_account(&context.directory)
            .ok_or("there is no postmaster mailbox that could store the held message")?;
        let decided_by = DecidedBy::Rule(rule.clone());
        let addressed = recipients.iter().filter(|to| !to.is_persistent());
        let event = TrackingEvent {
            what: EventKind::Held,
            to: addressed.map(|to| to.address.clone()).collect(),
            text: decided_by.explanation(),
            cause: decided_by.cause().to_owned(),
            ..TrackingEvent::for_entry(self.entry, context.env.clock.now())
        };
        let record = HoldRecord {
            release: self.derived_id("release"),
            reason: HoldReason::MailRule(rule),
            envelope: self.entry.envelope.clone(),
            target: HoldTarget::Recipients(recipients),
        };
        let copies = vec![(MailboxId(custodian.0), record)];
        let hold = QuarantineHold { delivery: self.derived_id("hold"), copies, message };
        let held = request_hold(&context.stores, &context.directory, hold).await;
        held.map_err(|reply| {
            format!("the quarantine did not take the message: {}", reply.parts().2)
        })?;
        if let Some(tracker) = &context.tracker {
            tracker.record(event);
        }
        Ok(())
    }
}
