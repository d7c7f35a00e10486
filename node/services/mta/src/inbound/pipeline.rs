//! The inbound pipeline: the steps between the end of a message and the reply to its client.

use posthouse_filter::verdict::Verdict;
use posthouse_smtp_proto::{Rejection, Reply};
use posthouse_store::{DeliveryId, MailboxId, SharedMailboxAuditEntry};

use super::{Mta, plan::DeliveryPlan, submit::SubmissionState};
use crate::{
    message::log_id,
    transaction::{AuthenticatedUser, Peer, Transaction},
};

/// The result of accepting a message.
#[derive(Debug)]
pub struct Accepted {
    pub reply: Reply,
    /// The id of the message in the log and in message tracking.
    pub id: String,
}

/// A message in the pipeline, with the results of the steps that it has passed.
pub(super) struct InboundMail<'a> {
    pub(super) peer: &'a Peer,
    pub(super) user: Option<&'a AuthenticatedUser>,
    pub(super) transaction: Transaction,
    /// The state of a submission that arrives through [`posthouse_store::SubmissionService`].
    pub(super) submission: Option<&'a mut SubmissionState>,
    /// The size of the message as it was received, in bytes.
    pub(super) size: usize,
    pub(super) plan: DeliveryPlan,
    pub(super) delivery: DeliveryId,
    /// The recipients outside the local domains.
    pub(super) external: Vec<String>,
    /// Identifies a user's outbound message to the rate limiter. It is taken before the filter adds
    /// header fields.
    pub(super) fingerprint: Option<u64>,
    pub(super) verdict: Option<Verdict>,
    /// The entry for the audit log of a shared mailbox in whose name the user sends.
    pub(super) audit_entry: Option<(MailboxId, SharedMailboxAuditEntry)>,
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
            plan: DeliveryPlan::default(),
            delivery: DeliveryId(0),
            external: Vec::new(),
            fingerprint: None,
            verdict: None,
            audit_entry: None,
        }
    }
}

impl Mta {
    /// Accepts or rejects a message. It is accepted only after a quorum has it on disk.
    pub async fn accept(
        &self,
        peer: &Peer,
        user: Option<&AuthenticatedUser>,
        transaction: Transaction,
    ) -> Result<Accepted, Rejection> {
        self.process(InboundMail::new(peer, user, transaction, None)).await
    }

    /// The steps of the pipeline. The first one that fails determines the reply.
    async fn run_steps(&self, mail: &mut InboundMail<'_>) -> Result<Reply, Rejection> {
        self.resolve_recipients(mail)?;
        self.filter(mail).await?;
        self.apply_rate_limit(mail).await?;
        let message = self.transform(mail).await?;
        let reply = self.commit(mail, message).await;
        if reply.is_error() { Err(reply.into()) } else { Ok(reply) }
    }

    /// Runs the pipeline and records its result.
    pub(super) async fn process(&self, mut mail: InboundMail<'_>) -> Result<Accepted, Rejection> {
        let result = self.run_steps(&mut mail).await;
        let reply = result.inspect_err(|rejection| self.log_transaction(&mail, rejection))?;
        let detail = mail.submission.as_ref().and_then(|submission| submission.hold_detail());
        self.log_transaction(&mail, &Rejection { reply, detail });
        let id = log_id(mail.delivery);
        self.after_acceptance(mail);
        Ok(Accepted { reply, id })
    }

    /// Counts the external recipients of a user's message against the outbound rate limit.
    async fn apply_rate_limit(&self, mail: &mut InboundMail<'_>) -> Result<(), Rejection> {
        let Some((user, fingerprint)) = mail.user.zip(mail.fingerprint) else { return Ok(()) };
        let recipients = mail.external.len() as u64;
        let result = self.outbound_limiter.count(user.account, recipients, fingerprint).await;
        // Message tracking must not attribute this rejection to the filter.
        result.inspect_err(|_| mail.verdict = None)
    }

    fn after_acceptance(&self, mail: InboundMail<'_>) {
        let Some(user) = mail.user else { return self.harvest_guard.reset(mail.peer.address) };
        self.train_on_outbound(user, mail.external, &mail.transaction);
        let was_sent =
            mail.submission.is_none_or(|submission| submission.was_sent_now(mail.delivery));
        if let Some(audit_entry) = mail.audit_entry.filter(|_| was_sent) {
            self.record_audit_entry(audit_entry);
        }
    }
}
