//! Restores queued and scheduled mail. The store recognises the ids of messages that it has
//! accepted before, so mail that it has sent in the meantime is not sent again.

use std::collections::BTreeMap;

use posthouse_store::{
    DeliveryId, HeldSubmission, Request, Response, SpoolEntry, SpoolId, Submission, SubmissionQuery,
};

use super::{DivergedReport, Restore, Result, derived_delivery};
use crate::restore::{RestoreError, live::unexpected_response};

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
            let request = Request::Spool { after, limit: u32::MAX, due: None };
            let Response::Spool(page) = self.read(request).await? else {
                return Err(unexpected_response());
            };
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
        // A DSN has no delivery id.
        if entry.delivery.is_none() && self.has_body(self.store, entry.body).await? {
            return Ok(());
        }
        let message = self.read_message(Request::SpoolBody { id: entry.id }).await?;
        let relay = entry.recipients.into_iter().map(|pending| pending.recipient).collect();
        let request = Request::SpoolBatches { delivery, envelope: entry.envelope, relay, message };
        if let Response::Accepted { spool: Some(_) } = self.send(request).await? {
            report.restored += 1;
        }
        Ok(())
    }

    pub(super) async fn scheduled_mail(&self, report: &mut DivergedReport) -> Result<()> {
        let mut after = 0;
        loop {
            let request = Request::Submissions(SubmissionQuery::Held { after });
            let Response::HeldSubmissions(page) = self.read(request).await? else {
                return Err(unexpected_response());
            };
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
        let query = SubmissionQuery::ByOwner { owner, key: Some(held.key), notes: false };
        let Response::Submissions(same) = self.send(Request::Submissions(query)).await? else {
            return Err(unexpected_response());
        };
        let known: Vec<_> = same.iter().map(|submission| submission.id).collect();
        if known.contains(&id) {
            return Ok(());
        }
        if send_at.after(Submission::RETENTION) < self.directory.environment().clock.now() {
            let reason = "it was due too long ago to determine whether it has been sent";
            return Err(RestoreError::Folder(reason.into()));
        }
        let message = self.read_message(Request::Submissions(SubmissionQuery::Body(id))).await?;
        self.send(held.into_request(message, known)).await?;
        report.restored += 1;
        Ok(())
    }
}
