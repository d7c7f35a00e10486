//! Restores queued and scheduled mail. The store recognises the ids of messages that it has
//! accepted before, so mail that it has sent in the meantime is not sent again.

use std::collections::BTreeMap;

use posthouse_store::{DeliveryId, HeldSubmission, Message, SpoolEntry, SpoolId, Submission};

use super::{DivergedReport, Restore, Result, derived_delivery};
use crate::restore::RestoreError;

impl Restore<'_> {
    pub(super) async fn queued_mail(&self, report: &mut DivergedReport) -> Result<()> {
        for (delivery, entry) in self.spooled_messages().await? {
            let outcome = self.enqueue(delivery, entry, report).await;
            report.note("the queue", outcome);
        }
        Ok(())
    }

    /// Returns the spool, in which the batches of a mailing list post are merged.
    async fn spooled_messages(&self) -> Result<BTreeMap<DeliveryId, SpoolEntry>> {
        let mut messages = BTreeMap::<_, SpoolEntry>::new();
        let mut after = SpoolId(0);
        loop {
            let page = self.source().spool(after, u32::MAX, None).await?;
            let Some(last) = page.last() else { return Ok(messages) };
            after = last.id;
            for mut entry in page {
                let delivery = entry.delivery.unwrap_or_else(|| derived_delivery(&entry.body.0));
                let recipients = std::mem::take(&mut entry.recipients);
                messages.entry(delivery).or_insert(entry).recipients.extend(recipients);
            }
        }
    }

    async fn enqueue(
        &self,
        delivery: DeliveryId,
        entry: SpoolEntry,
        report: &mut DivergedReport,
    ) -> Result<()> {
        if self.directory.is_message_removed(&delivery.log_id()) {
            return Ok(());
        }
        // A DSN has no delivery id.
        if entry.delivery.is_none() && self.has_body(self.store, entry.body).await? {
            return Ok(());
        }
        let message = Message(self.source().spool_body(entry.id).await?);
        let relay = entry.recipients.into_iter().map(|pending| pending.recipient).collect();
        let spooled = self.destination().spool_batches(delivery, entry.envelope, relay, message);
        if spooled.await?.is_some() {
            report.restored += 1;
        }
        Ok(())
    }

    pub(super) async fn scheduled_mail(&self, report: &mut DivergedReport) -> Result<()> {
        let mut after = 0;
        loop {
            let page = self.source().held_submissions(after).await?;
            let Some(last) = page.last() else { return Ok(()) };
            after = last.submission.created;
            for held in page {
                let part = format!("a scheduled message of {}", held.submission.sender);
                let outcome = self.schedule(held, report).await;
                report.note(&part, outcome);
            }
        }
    }

    async fn schedule(&self, held: HeldSubmission, report: &mut DivergedReport) -> Result<()> {
        let Submission { id, owner, send_at, .. } = held.submission;
        let same = self.destination().submissions(owner, Some(held.key), false).await?;
        let known: Vec<_> = same.iter().map(|submission| submission.id).collect();
        if known.contains(&id) {
            return Ok(());
        }
        if send_at.after(Submission::RETENTION) < self.directory.environment().clock.now() {
            let reason = "it was due too long ago to determine whether it has been sent";
            return Err(RestoreError::Folder(reason.into()));
        }
        let message = Message(self.source().submission_body(id).await?);
        self.destination().restore_submission(held, message, known).await?;
        report.restored += 1;
        Ok(())
    }
}
