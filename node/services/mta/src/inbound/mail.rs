//! The state of a message while it passes through the inbound pipeline.

use posthouse_cluster::Timestamp;
use posthouse_filter::verdict::Verdict;
use posthouse_store::{
    DeliveryId, MailboxId, SharedMailboxAuditEntry, Submission, SubmissionOptions,
};

use super::{
    collected::CollectedMail, delivery_plan::DeliveryPlan, disclaimer::DisclaimerOutcome,
    routing_rules::RuleEffects,
};
use crate::{
    message::date_time,
    transaction::{AuthenticatedUser, Peer, Transaction},
};

/// A message in the pipeline, with the results of the steps that it has passed.
pub(super) struct InboundMail<'a> {
    pub(super) peer: &'a Peer,
    pub(super) user: Option<&'a AuthenticatedUser>,
    pub(super) transaction: Transaction,
    /// The state of a submission that arrives through [`posthouse_store::SubmissionService`].
    pub(super) submission: Option<&'a mut SubmissionState>,
    /// The origin of a message that was collected from a provider's mailbox.
    pub(super) collected: Option<CollectedMail<'a>>,
    /// The size of the message as it was received, in bytes.
    pub(super) size: usize,
    pub(super) plan: DeliveryPlan,
    pub(super) delivery: DeliveryId,
    /// The recipients outside the local domains.
    pub(super) external: Vec<String>,
    /// The external addresses whose copies are held because the message is spam.
    pub(super) held_forwards: Vec<String>,
    /// Identifies a user's outbound message to the rate limiter. It is taken before the filter adds
    /// header fields.
    pub(super) fingerprint: Option<u64>,
    pub(super) verdict: Option<Verdict>,
    pub(super) rules: RuleEffects,
    pub(super) disclaimer: Option<DisclaimerOutcome>,
    /// The entry for the audit log of a shared mailbox in whose name the user sends.
    pub(super) audit_entry: Option<(MailboxId, SharedMailboxAuditEntry)>,
    /// The record of the author for the team inbox of that mailbox.
    pub(super) sent_message: Option<posthouse_mailbox::team::SentMessage>,
}

impl<'a> InboundMail<'a> {
    pub(super) fn new(
        peer: &'a Peer,
        user: Option<&'a AuthenticatedUser>,
        transaction: Transaction,
        submission: Option<&'a mut SubmissionState>,
    ) -> Self {
        Self {
            peer,
            user,
            size: transaction.message.len(),
            transaction,
            submission,
            collected: None,
            plan: DeliveryPlan::default(),
            delivery: DeliveryId(0),
            external: Vec::new(),
            held_forwards: Vec::new(),
            fingerprint: None,
            verdict: None,
            rules: RuleEffects::default(),
            disclaimer: None,
            audit_entry: None,
            sent_message: None,
        }
    }

    /// Returns what message tracking records about an accepted message in addition to the reply.
    pub(super) fn tracking_detail(&self) -> Option<String> {
        let hold = self.submission.as_ref().and_then(|submission| submission.hold_detail());
        let disclaimer = self.disclaimer.map(|outcome| outcome.to_string());
        let hold = hold.or(self.collected.as_ref().map(CollectedMail::tracking_detail));
        hold.into_iter()
            .chain(self.rules.notes.clone())
            .chain(disclaimer)
            .reduce(|all, next| format!("{all}; {next}"))
    }
}

/// The extra input and the result of a submission that does not use SMTP.
pub(super) struct SubmissionState {
    pub(super) options: SubmissionOptions,
    /// The mailbox that already has the message in its Sent folder and needs no copy.
    pub(super) filed_in: Option<MailboxId>,
    /// The time to write into the message, if it is not the current time.
    pub(super) date_override: Option<Timestamp>,
    pub(super) stored: Option<Submission>,
}

impl SubmissionState {
    /// Returns whether this delivery was released immediately, as opposed to being held or being a
    /// duplicate of an earlier submission.
    pub(super) fn was_sent_now(&self, delivery: DeliveryId) -> bool {
        self.options.hold_until.is_none()
            && self.stored.as_ref().is_some_and(|one| one.id == delivery)
    }

    /// Returns the tracking detail for a held message.
    pub(super) fn hold_detail(&self) -> Option<String> {
        self.options
            .hold_until
            .map(|until| format!("scheduled by the sender for {}", date_time(until)))
    }
}
