//! Calls for the data of a store that belongs to no single mailbox.

use bytes::Bytes;
use posthouse_cluster::Timestamp;

use super::{CallError, CallResult, StoreClient, call};
use crate::{
    ArchiveCapture, ArchiveChange, ArchiveEnvelope, ArchiveFilter, ArchiveQuery, ArchiveResponse,
    ArchiveRow, DeliveryId, DsnMessage, HeldSubmission, MailboxId, Message, OutgoingMessage,
    Request, Response, SpoolEntry, SpoolId, SpoolOutcome, Submission, SubmissionChange,
    SubmissionQuery, UidSet,
};

impl StoreClient<'_> {
    /// Sends [`Request::Spool`].
    pub async fn spool(
        self,
        after: SpoolId,
        limit: u32,
        due: Option<Timestamp>,
    ) -> CallResult<Vec<SpoolEntry>> {
        let request = Request::Spool { after, limit, due };
        call!(self, request, Response::Spool(entries) => entries)
    }

    /// Sends [`Request::SpoolBody`].
    pub async fn spool_body(self, id: SpoolId) -> CallResult<Bytes> {
        let request = Request::SpoolBody { id };
        call!(self, request, Response::Body(bytes) => bytes)
    }

    /// Sends [`Request::SpoolRetry`].
    pub async fn retry_spooled(self, id: Option<SpoolId>) -> CallResult<()> {
        let request = Request::SpoolRetry { id };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`Request::SpoolRemove`].
    pub async fn remove_spooled(self, id: SpoolId) -> CallResult<()> {
        let request = Request::SpoolRemove { id };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`Request::SpoolUpdate`].
    pub async fn update_spooled(
        self,
        id: SpoolId,
        outcomes: Vec<(String, SpoolOutcome)>,
        due: Timestamp,
        dsn: Option<DsnMessage>,
    ) -> CallResult<()> {
        let request = Request::SpoolUpdate { id, outcomes, due, dsn: dsn.map(Box::new) };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`SubmissionQuery::ByOwner`].
    pub async fn submissions(
        self,
        owner: MailboxId,
        key: Option<u128>,
        notes: bool,
    ) -> CallResult<Vec<Submission>> {
        let query = SubmissionQuery::ByOwner { owner, key, notes };
        let request = Request::Submissions(query);
        call!(self, request, Response::Submissions(found) => found)
    }

    /// Sends [`SubmissionQuery::Due`].
    pub async fn due_submissions(self, now: Timestamp) -> CallResult<Vec<Submission>> {
        let query = SubmissionQuery::Due(now);
        let request = Request::Submissions(query);
        call!(self, request, Response::Submissions(found) => found)
    }

    /// Sends [`SubmissionQuery::Held`].
    pub async fn held_submissions(self, after: u64) -> CallResult<Vec<HeldSubmission>> {
        let query = SubmissionQuery::Held { after };
        let request = Request::Submissions(query);
        call!(self, request, Response::HeldSubmissions(found) => found)
    }

    /// Sends [`SubmissionQuery::Body`].
    pub async fn submission_body(self, id: DeliveryId) -> CallResult<Bytes> {
        let query = SubmissionQuery::Body(id);
        let request = Request::Submissions(query);
        call!(self, request, Response::Body(bytes) => bytes)
    }

    /// Sends [`Request::ChangeSubmission`], and returns the submission in its new state.
    pub async fn change_submission(self, change: SubmissionChange) -> CallResult<Submission> {
        let request = Request::ChangeSubmission(change);
        let mut changed = call!(self, request, Response::Submissions(changed) => changed)?;
        changed.pop().ok_or_else(CallError::unexpected_response)
    }

    /// Schedules a saved submission again. `known` is as in [`crate::SubmissionOptions`].
    pub async fn restore_submission(
        self,
        held: HeldSubmission,
        message: Message,
        known: Vec<DeliveryId>,
    ) -> CallResult<()> {
        call!(self, held.into_request(message, known), Response::Submissions(_) => ())
    }

    /// Sends [`ArchiveQuery::Rows`], and returns the rows and the numbers not yet examined.
    pub async fn archive_rows(
        self,
        volume: MailboxId,
        numbers: UidSet,
        ascending: bool,
        filter: Option<ArchiveFilter>,
        limit: u32,
    ) -> CallResult<(Vec<ArchiveRow>, UidSet)> {
        let filter = filter.map(Box::new);
        let query = ArchiveQuery::Rows { volume, numbers, ascending, filter, limit };
        let request = Request::Archive(query);
        call!(self, request, Response::Archive(ArchiveResponse::Rows { rows, rest }) => {
            (rows, rest)
        })
    }

    /// Sends [`Request::ChangeArchive`].
    pub async fn change_archive(self, change: ArchiveChange) -> CallResult<()> {
        let request = Request::ChangeArchive(change);
        call!(self, request, Response::Done => ())
    }

    /// Archives a message without delivering it.
    pub async fn archive_message(
        self,
        envelope: ArchiveEnvelope,
        message: Message,
    ) -> CallResult<()> {
        // Without recipients, the request only carries the message to the archive.
        let request = Box::new(Request::SpoolBatches {
            delivery: envelope.delivery,
            envelope: OutgoingMessage::new(0, "", &[], Vec::new()).envelope,
            relay: Vec::new(),
            message,
        });
        let captures = vec![ArchiveCapture { message: 0, envelope }];
        let request = Request::Archived { request, captures };
        call!(self, request, Response::Accepted { .. } => ())
    }

    /// Sends [`Request::TransferMailbox`], and returns whether more batches remain.
    pub async fn transfer_mailbox(
        self,
        mailbox: MailboxId,
        to: MailboxId,
        under: &str,
    ) -> CallResult<bool> {
        let request = Request::TransferMailbox { mailbox, to, under: under.to_owned() };
        call!(self, request, Response::More(more) => more)
    }
}
