//! Email submissions, whose status the client can track (RFC 8621 §7). A submission may be held
//! until its send time. While held it is outside the spool, so no delivery attempt, retry or DSN
//! concerns it. On release it enters the spool for all recipients, as if it had been accepted at
//! that moment.
//!
//! Like a spool entry, a submission stays in the store that accepted it, even if its owner's
//! mailbox moves.

use std::{net::IpAddr, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use posthouse_cluster::{GroupId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    ArchiveCapture, ArchiveEnvelope, DeliveryId, Envelope, MailboxId, Message, RelayRecipient,
    Request,
};

/// Whether a submission can be cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndoStatus {
    /// The submission is held.
    Pending,
    /// The message has been spooled.
    Final,
    /// The submission was cancelled and is not delivered.
    Cancelled,
}

/// A submitted message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// The id under which the message is or will be delivered.
    pub id: DeliveryId,
    /// The user who submitted the message.
    pub owner: MailboxId,
    /// The envelope sender.
    pub sender: String,
    pub status: UndoStatus,
    /// The time at which the message is or was released.
    pub send_at: Timestamp,
    /// The value of the store's submission counter at creation.
    pub created: u64,
    /// The value of the same counter at the last change.
    pub changed: u64,
    /// The owner has removed the submission from view.
    pub hidden: bool,
    /// The [`SubmissionOptions::note`], if requested.
    pub note: String,
    /// The audit entry to be recorded in a shared mailbox on release, if requested.
    pub audit_entry: String,
}

impl Submission {
    /// The maximum number of held submissions per owner.
    pub const MAX_PENDING: u32 = 100;
    /// The maximum total size of an owner's held submissions. A single message may be larger.
    pub const MAX_PENDING_BYTES: u64 = 500_000_000;
    /// The maximum number of released or cancelled submissions that are retained per owner.
    pub const MAX_RETAINED: u32 = 400;
    /// The time for which released or cancelled submissions are retained.
    pub const RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
    pub const MAX_NOTE_BYTES: usize = 256 << 10;
}

/// A held submission with everything that is needed to hold it in another store, except for its
/// message. Backups contain this type, so the order of its fields is part of their format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldSubmission {
    pub submission: Submission,
    /// See [`SubmissionOptions::key`].
    pub key: u128,
    pub envelope: Envelope,
    pub recipients: Vec<RelayRecipient>,
    /// The envelope with which the message is archived on release.
    pub archive: Option<ArchiveEnvelope>,
}

impl HeldSubmission {
    /// Returns the request that holds `message` again. See [`SubmissionOptions::known`].
    pub(crate) fn into_request(self, message: Message, known: Vec<DeliveryId>) -> Request {
        let Self { submission, key, envelope, recipients, archive } = self;
        let Submission { id, owner, send_at, note, audit_entry, .. } = submission;
        let options =
            Box::new(SubmissionOptions { owner, key, known, hold_until: Some(send_at), note });
        let add = SubmissionChange::Add { id, options, audit_entry, envelope, recipients, message };
        let request = Request::ChangeSubmission(add);
        match archive {
            Some(envelope) => Request::Archived {
                request: Box::new(request),
                captures: vec![ArchiveCapture { message: 0, envelope }],
            },
            None => request,
        }
    }
}

/// The send time of a submission and the key by which duplicates are detected.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SubmissionOptions {
    /// The user who submits the message.
    pub owner: MailboxId,
    /// A key that is the same for the same message to the same recipients.
    pub key: u128,
    /// The earlier submissions with this key that the caller knows of and intends to send again. If
    /// any other submission has this key, the new one counts as a duplicate, and the existing
    /// submission is returned instead.
    pub known: Vec<DeliveryId>,
    /// The send time. `None` sends the message immediately.
    pub hold_until: Option<Timestamp>,
    /// JSON that is stored for the caller. A notice that the message was not sent quotes its
    /// fields `subject` and `envelope.rcptTo`. The latter is also resolved again at the send time.
    pub note: String,
}

/// The operations of [`crate::Request::Submissions`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum SubmissionQuery {
    /// Lists the submissions of one owner, oldest first.
    ByOwner {
        owner: MailboxId,
        /// Restricts the list to submissions with this key.
        key: Option<u128>,
        /// Whether to include the notes.
        notes: bool,
    },
    /// Lists a batch of the held submissions that are due at this time.
    Due(Timestamp),
    /// Lists the next batch of held submissions whose [`Submission::created`] is above `after`.
    /// Returns [`crate::Response::HeldSubmissions`].
    Held { after: u64 },
    /// Reads the message of a held submission. Returns [`crate::Response::Body`].
    Body(DeliveryId),
}

/// The operations of [`crate::Request::ChangeSubmission`]. Each returns the submission without its notes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum SubmissionChange {
    /// Accepts a message.
    Add {
        id: DeliveryId,
        options: Box<SubmissionOptions>,
        /// See [`Submission::audit_entry`].
        audit_entry: String,
        envelope: Envelope,
        recipients: Vec<RelayRecipient>,
        /// The message as it is to be stored.
        message: Message,
    },
    /// Spools the message. Refused with [`crate::Refusal::PreconditionFailed`] unless the
    /// submission is held and due.
    Release(DeliveryId),
    /// Cancels the submission. Refused with [`crate::Refusal::PreconditionFailed`] if it has been
    /// released.
    Cancel(DeliveryId),
    /// Hides the submission from its owner. The message is still sent.
    Hide(DeliveryId),
    /// Like [`Self::Release`], without the spool recipients that have these addresses.
    ReleaseWithout { id: DeliveryId, addresses: Vec<String> },
}

/// The submissions of one owner.
#[derive(Clone, Debug, Default)]
pub struct Submissions {
    /// The submissions, each with the store that holds it.
    pub all: Vec<(GroupId, Submission)>,
    /// A store that may have held the mailbox earlier did not respond.
    pub is_incomplete: bool,
}

/// The held submissions of all users.
#[derive(Default)]
pub struct ScheduledListing {
    /// The messages with their stores, in the order of their send times.
    pub messages: Vec<(GroupId, HeldSubmission)>,
    /// Whether all stores were read.
    pub is_complete: bool,
}

/// An envelope address with its decoded SMTP parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvelopeAddress {
    /// The address as the user gave it.
    pub address: String,
    /// The parameter names and values.
    pub parameters: Vec<(String, Option<String>)>,
}

/// A message submitted by a user who authenticated through a protocol other than SMTP. It has not
/// been validated yet.
#[derive(Clone, Debug)]
pub struct SubmissionRequest {
    pub options: SubmissionOptions,
    /// The authenticated user, if that is not the owner of the sending account.
    pub delegate: Option<MailboxId>,
    /// The client's IP address.
    pub client: IpAddr,
    /// The MAIL FROM address.
    pub from: EnvelopeAddress,
    /// The RCPT TO addresses.
    pub to: Vec<EnvelopeAddress>,
    pub message: Bytes,
    /// The mailbox in which the client saves the sent message itself, so that the server need not
    /// add a copy.
    pub sent_copy_mailbox: Option<MailboxId>,
}

/// The reason why a [`SubmissionRequest`] is rejected. The texts are shown to the sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubmissionError {
    /// The user may not use the envelope sender.
    Sender(String),
    /// The user may not use the From or Sender address.
    From(String),
    /// These recipients are rejected, each with the reason.
    Recipients(Vec<(String, String)>),
    /// The number of recipients exceeds this limit.
    TooManyRecipients(usize),
    /// The size in bytes exceeds this limit.
    TooLarge(u64),
    /// The message is malformed.
    Malformed(String),
    /// An SMTP parameter is not supported.
    Parameter(String),
    /// A limit has been reached for the time being.
    Limit(String),
    /// The message may not be sent.
    Forbidden(String),
    /// A service is unavailable. The message may still have been accepted, and it is safe to submit
    /// the same request again.
    Unavailable(String),
}

/// Accepts messages from users under the same rules as SMTP submission.
pub trait SubmissionService: Send + Sync {
    /// Accepts or rejects a message. On success, the message is durable on a quorum.
    fn submit(
        &self,
        request: SubmissionRequest,
    ) -> BoxFuture<'_, Result<Submission, SubmissionError>>;

    /// Records for administrators that the owner has cancelled a submission.
    fn record_cancellation(&self, submission: &Submission);

    /// Records that another user has cancelled a submission, and notifies its owner. The submission
    /// must include its note.
    fn report_cancellation_by<'a>(
        &'a self,
        submission: &'a Submission,
        user: MailboxId,
    ) -> BoxFuture<'a, ()>;
}
