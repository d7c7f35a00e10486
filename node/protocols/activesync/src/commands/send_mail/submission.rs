//! Submits a message exactly once, and saves its copy in Sent exactly once.
//!
//! The two are separate writes. A failure between them is answered with HTTP 503, and the repeated
//! request finds the submission and completes the rest.

use std::time::Duration;

use bytes::Bytes;
use posthouse_cluster::GroupId;
use posthouse_directory::MoveState;
use posthouse_exchange::message::{Mailbox, Message, Origin, complete_header};
use posthouse_store::{
    DeliveryFolder, DeliveryId, Envelope, EnvelopeAddress, Flags, FolderDelivery, FolderUse,
    LocalRecipient, MailboxId, Refusal, Request, Response, Submission, SubmissionError,
    SubmissionOptions, SubmissionQuery, SubmissionRequest,
};

use super::repetition::{Earlier, Note, Verdict, classify};
use crate::{
    error::{Error, Result, status},
    items::mail::compute,
    session::Session,
};

/// The time after a mailbox move during which nothing is sent while the former store is unavailable.
const MOVE_WINDOW: Duration = Duration::from_secs(15 * 60);

// The status codes for sending (MS-ASCMD §2.2.2).
const INVALID_MIME: u16 = 107;
const SEND_QUOTA_EXCEEDED: u16 = 115;
const RECIPIENT_UNRESOLVED: u16 = 116;
const NO_RECIPIENT: u16 = 119;
pub(super) const SUBMISSION_FAILED: u16 = 120;
const ATTACHMENT_TOO_LARGE: u16 = 122;

/// A request to send a message, and what is known about earlier ones.
pub(crate) struct Attempt {
    key: u128,
    note: Note,
    /// The earlier submissions with the same key.
    known: Vec<DeliveryId>,
    verdict: Verdict,
}

impl Attempt {
    /// Looks for earlier submissions of the client's own message. `context` identifies the original
    /// of a reply or forward.
    pub(crate) async fn begin(
        session: &Session,
        client_id: &[u8],
        context: &str,
        own: &Bytes,
    ) -> Result<Self> {
        let identify = |bytes: &[u8]| {
            let message = Message::parse(bytes);
            (message.fingerprint(), message.message_id().map(str::to_owned))
        };
        let (fingerprint, message_id) = compute(session, own, identify).await?;
        let hash = |bytes: &[u8]| session.operation_id(&[bytes]) as u64;
        let note = Note {
            client_id: hash(client_id),
            message_id: message_id.map(|id| hash(id.as_bytes())),
            content: hash(&fingerprint.content),
        };
        let topic = fingerprint.meeting.unwrap_or(fingerprint.content);
        let key = session.operation_id(&[b"submission", context.as_bytes(), &topic]);
        let found = submissions(session, key).await?;
        let earlier = found.iter().filter_map(|one| {
            Some(Earlier {
                id: one.id,
                sent: one.send_at,
                note: serde_json::from_str(&one.note).ok()?,
            })
        });
        let (earlier, now): (Vec<_>, _) = (earlier.collect(), session.server.env.clock.now());
        let verdict = classify(note, fingerprint.meeting.is_some(), &earlier, now);
        Ok(Self { key, note, known: found.iter().map(|one| one.id).collect(), verdict })
    }

    pub(super) fn is_repetition(&self) -> bool {
        matches!(self.verdict, Verdict::Repeats(_))
    }

    /// Sends the message unless it has been sent already, and saves it in Sent if `save` is set.
    pub(crate) async fn send(self, session: &Session, message: Bytes, save: bool) -> Result<()> {
        let Note { client_id, content, .. } = self.note;
        let origin =
            origin(session, self.key ^ (u128::from(client_id) << 64 | u128::from(content)));
        let complete = move |bytes: &[u8]| {
            let message = Message::parse(bytes);
            let from = message.from.as_ref().filter(|from| from.address.contains('@'));
            let sender = from.unwrap_or(&origin.author).address.clone();
            (Bytes::from(complete_header(&message, &origin)), sender, message.recipients())
        };
        let (message, sender, recipients) = compute(session, &message, complete).await?;
        let submission = match self.verdict {
            Verdict::Repeats(id) => id,
            Verdict::New => self.submit(session, message.clone(), &sender, recipients).await?,
            Verdict::OverLimit => {
                tracing::warn!(target: "warning", user = ?session.account().name, device = ?session.line.device_id,
                    "a device has sent too many messages about one event; further ones are refused");
                return Err(Error::Status(SUBMISSION_FAILED));
            }
        };
        if save { save_copy(session, submission, sender, message).await } else { Ok(()) }
    }

    /// The submission service checks the sender and removes Bcc. If another node accepts the same
    /// request concurrently, the store returns that submission instead of adding a second one.
    async fn submit(
        self,
        session: &Session,
        message: Bytes,
        sender: &str,
        recipients: Vec<String>,
    ) -> Result<DeliveryId> {
        if recipients.is_empty() {
            return Err(Error::Status(NO_RECIPIENT));
        }
        let address = |address| EnvelopeAddress { address, parameters: Vec::new() };
        let request = SubmissionRequest {
            options: SubmissionOptions {
                owner: own_mailbox(session),
                key: self.key,
                known: self.known,
                hold_until: None,
                note: serde_json::to_string(&self.note).map_err(Error::conversion)?,
            },
            delegate: session.identity.proxy_user.as_ref().map(|user| MailboxId(user.id.0)),
            client: session.client,
            from: address(sender.to_owned()),
            to: recipients.into_iter().map(address).collect(),
            message,
            sent_copy_mailbox: None,
        };
        let result = session.server.submission.submit(request).await;
        result.map(|accepted| accepted.id).map_err(|error| {
            // A status carries no text, so the log is the only place where the reason appears.
            tracing::info!(target: "mail", user = ?session.account().name, ?error,
                "a message from an ActiveSync device was not accepted");
            to_error(error)
        })
    }
}

/// Returns the user's submissions with this key, oldest first. Submissions do not move with a
/// mailbox, so all stores are asked, and one that the mailbox has just left must respond.
async fn submissions(session: &Session, key: u128) -> Result<Vec<Submission>> {
    let (server, owner) = (&session.server, own_mailbox(session));
    let found = server.stores.submissions(owner, Some(key), true).await?;
    let mut all: Vec<_> = found.all.into_iter().map(|(_, one)| one).collect();
    let moves = if found.is_incomplete { server.directory.moves() } else { Vec::new() };
    for moved in moves.iter().filter(|one| one.account == session.account().id) {
        let store = GroupId(moved.from.0);
        if moved.state != MoveState::Done
            || moved.changed.after(MOVE_WINDOW) < server.env.clock.now()
            || server.stores.is_lost(store)
            || !server.stores.all().contains(&store)
        {
            continue;
        }
        let query = SubmissionQuery::ByOwner { owner, key: Some(key), notes: true };
        match server.stores.request_in(store, Request::Submissions(query)).await? {
            Response::Submissions(more) => all.extend(more),
            _ => return Err(Error::unexpected_response()),
        }
    }
    all.sort_by_key(|one| (one.send_at, one.created));
    all.dedup_by_key(|one| one.id);
    Ok(all)
}

/// Returns the header values for a message from the user. `id` makes its Message-ID unique.
pub(crate) fn origin(session: &Session, id: u128) -> Origin {
    let (server, account) = (&session.server, session.account());
    let address = server.directory.address_of(account).unwrap_or_default();
    let domain = address.rsplit_once('@').map_or(server.host.as_str(), |(_, domain)| domain);
    Origin {
        message_id: format!("{id:032x}@{domain}"),
        now: server.env.clock.now().seconds(),
        author: Mailbox { name: account.display_name_or_login().to_owned(), address },
    }
}

fn own_mailbox(session: &Session) -> MailboxId {
    MailboxId(session.account().id.0)
}

/// Delivers the copy to Sent. A mailbox remembers its delivery ids, also after it has moved.
async fn save_copy(
    session: &Session,
    submission: DeliveryId,
    sender: String,
    message: Bytes,
) -> Result<()> {
    let copy = FolderDelivery {
        recipient: LocalRecipient { mailbox: own_mailbox(session), address: sender.clone() },
        destination: DeliveryFolder::SpecialUse(FolderUse::Sent),
        flags: Flags { system: Flags::SEEN, keywords: Vec::new() },
    };
    let (eight_bit, utf8) = (!message.is_ascii(), !sender.is_ascii());
    let request = Request::DeliverTo {
        delivery: DeliveryId(session.operation_id(&[b"sent copy", &submission.0.to_be_bytes()])),
        envelope: Envelope { sender, envelope_id: None, return_full: false, eight_bit, utf8 },
        local: vec![copy],
        relay: Vec::new(),
        message: posthouse_store::Message(message),
    };
    match session.server.stores.without_archiving().request(request).await? {
        Response::Refused(refusal @ (Refusal::OverQuota(_) | Refusal::Limit(_))) => {
            // An error would make the user send the message again.
            tracing::warn!(target: "warning", user = ?session.account().name, %refusal,
                "a message was sent, but its copy cannot be saved in Sent");
            Ok(())
        }
        Response::Refused(refusal) => Err(Error::Unavailable(refusal.to_string())),
        _ => Ok(()),
    }
}

fn to_error(error: SubmissionError) -> Error {
    Error::Status(match error {
        SubmissionError::Unavailable(reason) => return Error::Unavailable(reason),
        SubmissionError::Sender(_) | SubmissionError::From(_) => status::ACCESS_DENIED,
        SubmissionError::Recipients(_) => RECIPIENT_UNRESOLVED,
        SubmissionError::TooLarge(_) => ATTACHMENT_TOO_LARGE,
        SubmissionError::Malformed(_) => INVALID_MIME,
        SubmissionError::Limit(_) => SEND_QUOTA_EXCEEDED,
        SubmissionError::TooManyRecipients(_)
        | SubmissionError::Parameter(_)
        | SubmissionError::Forbidden(_) => SUBMISSION_FAILED,
    })
}
