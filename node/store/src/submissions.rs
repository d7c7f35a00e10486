//! Messages that users hand in by a program that wants to know what became of them (RFC 8621 §7). One may be held: until its time it is
//! beside the spool, where no attempt, retry or report knows of it. Then it enters the spool for all its recipients, as if it were accepted
//! at that moment.
//!
//! A submission stays in the store that took it, as entries of the spool do, also when its owner's mailbox moves.

use std::{net::IpAddr, time::Duration};

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use posthouse_cluster::{GroupId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    DeliveryId, Envelope, MailboxId, Message, RelayRecipient, Request, Response, StoreError, Stores,
};

/// How long stores are waited for in which the mailbox is not.
const OTHERS: Duration = Duration::from_secs(2);

/// Whether a submission can be called back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndoStatus {
    /// It is held.
    Pending,
    /// It went into the spool.
    Final,
    /// Nobody gets it.
    Cancelled,
}

/// A message that was handed in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// The delivery that it is or becomes.
    pub id: DeliveryId,
    /// Who has handed it in.
    pub owner: MailboxId,
    /// Envelope sender.
    pub sender: String,
    /// What became of it.
    pub status: UndoStatus,
    /// When it goes or went.
    pub send_at: Timestamp,
    /// When it was made, by a counter of its store.
    pub made: u64,
    /// When it changed last, by the same counter.
    pub changed: u64,
    /// Its owner does not want to see it any more.
    pub forgotten: bool,
    /// [`Holding::note`], if asked for.
    pub note: String,
    /// What is to be noted in a shared mailbox when it goes, if asked for.
    pub deed: String,
}

impl Submission {
    /// Level of the cluster from which on there are any.
    pub const LEVEL: u32 = 11;
    /// Most that wait for one owner.
    pub const MAX_PENDING: u32 = 100;
    /// Most bytes of these; a single message may be larger.
    pub const MAX_PENDING_BYTES: u64 = 500_000_000;
    /// Most others that are kept for one owner.
    pub const MAX_KEPT: u32 = 400;
    /// For how long.
    pub const KEPT: Duration = Duration::from_secs(7 * 24 * 3600);
    /// Longest note in bytes.
    pub const MAX_NOTE: usize = 256 << 10;
}

/// When a message goes, and how it is known if it comes again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Holding {
    /// Who hands it in.
    pub owner: MailboxId,
    /// The same for the same message to the same people.
    pub key: u128,
    /// Submissions with this key that the caller has seen, and means to add to. If there is another one, that is the answer.
    pub known: Vec<DeliveryId>,
    /// `None`: at once.
    pub until: Option<Timestamp>,
    /// Kept for whoever asks.
    pub note: String,
}

/// What [`Request::Submissions`] asks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum WhichSubmissions {
    /// Those of somebody, the oldest first.
    Of {
        /// Whose.
        owner: MailboxId,
        /// Only with this key.
        key: Option<u128>,
        /// With notes.
        notes: bool,
    },
    /// Some of those that are held and whose time has come by then.
    Due(Timestamp),
}

/// What [`Request::ChangeSubmission`] does. The answer is the submission, without notes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum SubmissionChange {
    /// Accepts a message.
    Add {
        /// Its id.
        id: DeliveryId,
        /// When it goes.
        holding: Box<Holding>,
        /// [`Submission::deed`].
        deed: String,
        /// Envelope.
        envelope: Envelope,
        /// All who get it.
        recipients: Vec<RelayRecipient>,
        /// The message as it is to be stored.
        message: Message,
    },
    /// Puts it into the spool. [`crate::Refusal::Changed`] unless it is held and its time has come.
    Release(DeliveryId),
    /// Nobody gets it. [`crate::Refusal::Changed`] if it went.
    Cancel(DeliveryId),
    /// Hides it from its owner. It goes all the same.
    Forget(DeliveryId),
}

/// Somebody's submissions.
#[derive(Clone, Debug, Default)]
pub struct Submissions {
    /// Each with the store that has it.
    pub all: Vec<(GroupId, Submission)>,
    /// A store did not answer, in which the mailbox may have been before.
    pub some_missing: bool,
}

impl Stores {
    /// Somebody's submissions in all stores. The store of the mailbox has to answer.
    pub async fn submissions(
        &self,
        owner: MailboxId,
        key: Option<u128>,
        notes: bool,
    ) -> Result<Submissions, StoreError> {
        let (home, hasty) = (self.store_of(owner), self.patient(OTHERS));
        let ask = async |store: GroupId| {
            let request = Request::Submissions(WhichSubmissions::Of { owner, key, notes });
            let answer = match store == home {
                true => Some(self.request_in(store, request).await),
                false if self.answers(store) => Some(hasty.request_in(store, request).await),
                false => None,
            };
            (store, answer)
        };
        let mut found = Submissions::default();
        for (store, answer) in join_all(self.all().into_iter().map(ask)).await {
            match answer {
                Some(Ok(Response::Submissions(all))) => {
                    found.all.extend(all.into_iter().map(|one| (store, one)));
                }
                Some(Err(error)) if store == home => return Err(error),
                _ => found.some_missing = true,
            }
        }
        Ok(found)
    }
}

/// An address of an envelope with its parameters of SMTP, not encoded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvelopeAddress {
    /// As the user gave it.
    pub address: String,
    /// Names and values.
    pub parameters: Vec<(String, Option<String>)>,
}

/// A message of a user who has signed on by another protocol than SMTP. Nothing of it is checked yet.
#[derive(Clone, Debug)]
pub struct Letter {
    /// Who sends it, and when it goes.
    pub holding: Holding,
    /// Who has signed on, if the account is somebody else's.
    pub acting: Option<MailboxId>,
    /// From where.
    pub client: IpAddr,
    /// MAIL.
    pub from: EnvelopeAddress,
    /// RCPT.
    pub to: Vec<EnvelopeAddress>,
    /// The message.
    pub message: Bytes,
    /// The user's program puts it among the sent mail of this mailbox, which needs no further copy.
    pub filed_in: Option<MailboxId>,
}

/// Why a [`Letter`] is not taken. The texts are for its writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unsent {
    /// The envelope's sender is not the user's.
    Sender(String),
    /// From or Sender is not.
    From(String),
    /// These recipients, each with the reason.
    Recipients(Vec<(String, String)>),
    /// More recipients than this.
    TooMany(usize),
    /// More bytes than this.
    TooLarge(u64),
    /// The message is malformed.
    Malformed(String),
    /// A parameter is not known.
    Parameter(String),
    /// Too much for now.
    Limit(String),
    /// It may not be sent.
    Forbidden(String),
    /// Something does not answer. It may have been taken all the same: the same letter can be handed in again.
    NotNow(String),
}

/// Takes mail of users as SMTP does.
pub trait PostOffice: Send + Sync {
    /// Accepts a letter, or says why not. On return a majority has it on disk.
    fn submit(&self, letter: Letter) -> BoxFuture<'_, Result<Submission, Unsent>>;

    /// Notes for administrators that its owner has called a message back.
    fn note_cancelled(&self, submission: &Submission);
}
