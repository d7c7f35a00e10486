//! Submits a message exactly once, and saves its copy exactly once.
//!
//! The two are separate writes. A failure between them is [`ItemError::Unavailable`], and the
//! repeated request finds the submission and completes the rest.

mod repetition;
mod report;

use std::time::Duration;

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::MoveState;
use posthouse_exchange::message::{Mailbox, Message, Origin, complete_header};
use posthouse_store::{
    BodyHash, CallError, DeliveryFolder, DeliveryId, Envelope, EnvelopeAddress, Flags,
    FolderDelivery, FolderUse, LocalRecipient, MailboxId, NewDelivery, OutgoingMessage, Refusal,
    Submission, SubmissionError, SubmissionOptions, SubmissionRequest,
};

pub use self::repetition::{AnonymousRequest, AnsweredRequests};
use self::repetition::{Earlier, Note, Verdict, classify, recent_client_id};
use crate::{ItemError, ItemSession, MailFolder, Result, mail::compute};

/// The time after a mailbox move during which nothing is sent while the former store is unavailable.
const MOVE_WINDOW: Duration = Duration::from_secs(15 * 60);

/// The folder that receives the sender's copy of a message.
#[derive(Clone, Copy)]
pub enum SentCopy<'a> {
    None,
    /// The user's own Sent folder.
    Sent,
    Folder(&'a MailFolder),
}

/// How a message is delivered.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendOptions {
    /// The time until which the message is held. Its copy is saved at once.
    pub hold_until: Option<Timestamp>,
    /// The sender also gets a DSN for each successful delivery.
    pub notifies_success: bool,
}

/// A request to send a message, and what is known about earlier ones.
pub struct Attempt {
    key: u128,
    note: Note,
    /// The earlier submissions with the same key.
    known: Vec<DeliveryId>,
    verdict: Verdict,
    /// When the request began, if it has no id.
    anonymous_since: Option<Timestamp>,
    options: SendOptions,
    reports_refusals: bool,
    copy_flags: Flags,
}

impl Attempt {
    /// Looks for earlier submissions of the client's own message. `context` identifies the original
    /// of a reply or forward. `client_id` is empty if the request has no id.
    pub async fn begin(
        session: &ItemSession,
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
        let mut note = Note {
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
        let (earlier, now): (Vec<_>, _) = (earlier.collect(), session.service.env.clock.now());
        if client_id.is_empty() {
            let new = || session.service.env.random.u128() as u64;
            let recent = recent_client_id(note, &earlier, now);
            let unanswered = recent.filter(|id| !session.service.answered.contains(*id));
            note.client_id = unanswered.unwrap_or_else(new);
        }
        let verdict = classify(note, fingerprint.meeting.is_some(), &earlier, now);
        let known = found.iter().map(|one| one.id).collect();
        Ok(Self {
            key,
            note,
            known,
            verdict,
            anonymous_since: client_id.is_empty().then_some(now),
            options: SendOptions::default(),
            reports_refusals: false,
            copy_flags: Flags::default(),
        })
    }

    pub fn with_options(self, options: SendOptions) -> Self {
        Self { options, ..self }
    }

    /// Makes a refused recipient cause a non-delivery report instead of an error. The other
    /// recipients then get the message.
    pub fn reporting_refusals(self) -> Self {
        Self { reports_refusals: true, ..self }
    }

    /// Gives the sender's copy the follow-up flag and the keywords of its draft.
    pub fn with_copy_flags(self, draft: Flags) -> Self {
        Self { copy_flags: Flags { system: draft.system & Flags::FLAGGED, ..draft }, ..self }
    }

    /// Returns what the caller must pass to [`AnsweredRequests::add`] when it responds.
    pub fn anonymous_request(&self) -> Option<AnonymousRequest> {
        Some(AnonymousRequest { client_id: self.note.client_id, began: self.anonymous_since? })
    }

    pub fn is_repetition(&self) -> bool {
        matches!(self.verdict, Verdict::Repeats(_))
    }

    /// Sends the message unless it has been sent already, and saves its copy.
    pub async fn send(
        self,
        session: &ItemSession,
        message: Bytes,
        copy: SentCopy<'_>,
    ) -> Result<()> {
        self.send_and_identify(session, message, copy).await.map(drop)
    }

    /// Like [`Self::send`], and returns the hash of the copy.
    pub async fn send_and_identify(
        self,
        session: &ItemSession,
        message: Bytes,
        copy: SentCopy<'_>,
    ) -> Result<BodyHash> {
        if let SentCopy::Folder(folder) = copy {
            folder.check_writable()?;
        }
        let Note { client_id, content, .. } = self.note;
        let origin =
            origin(session, self.key ^ (u128::from(client_id) << 64 | u128::from(content)));
        let complete = move |bytes: &[u8]| {
            let message = Message::parse(bytes);
            let cleaned = message.without_ordinals();
            let message = cleaned.as_deref().map_or(message, Message::parse);
            let from = message.envelope_sender().filter(|from| from.address.contains('@'));
            let sender = from.as_ref().unwrap_or(&origin.author).address.clone();
            (Bytes::from(complete_header(&message, &origin)), sender, message.recipients())
        };
        let (message, sender, recipients) = compute(session, &message, complete).await?;
        let hash = compute(session, &message, |bytes| BodyHash(blake3::hash(bytes).into())).await?;
        let mut flags = self.copy_flags.clone();
        flags.system |= Flags::SEEN;
        let submission = match self.verdict {
            Verdict::Repeats(id) => id,
            Verdict::New => {
                self.submit(session, message.clone(), &sender, recipients, copy).await?
            }
            Verdict::OverLimit => return Err(ItemError::TooManyMeetingMessages),
        };
        save_copy(session, submission, sender, message, flags, copy).await?;
        Ok(hash)
    }

    /// The submission service checks the sender and removes Bcc. If another node accepts the same
    /// request concurrently, the store returns that submission instead of adding a second one.
    async fn submit(
        self,
        session: &ItemSession,
        message: Bytes,
        sender: &str,
        recipients: Vec<String>,
        copy: SentCopy<'_>,
    ) -> Result<DeliveryId> {
        if recipients.is_empty() {
            return Err(ItemError::NoRecipients);
        }
        let notify = || ("NOTIFY".to_owned(), Some("SUCCESS,FAILURE,DELAY".to_owned()));
        let parameters = Vec::from_iter(self.options.notifies_success.then(notify));
        let recipient = |address| EnvelopeAddress { address, parameters: parameters.clone() };
        let mut note = serde_json::to_value(self.note).map_err(ItemError::conversion)?;
        // The queue checks the recipients of a scheduled message again at its send time.
        if self.options.hold_until.is_some() {
            let all = recipients.iter().map(|address| serde_json::json!({"email": address}));
            note["envelope"] = serde_json::json!({"rcptTo": Vec::from_iter(all)});
        }
        let mut request = SubmissionRequest {
            options: SubmissionOptions {
                owner: own_mailbox(session),
                key: self.key,
                known: self.known,
                hold_until: self.options.hold_until,
                note: note.to_string(),
            },
            delegate: session.identity.proxy_user.as_ref().map(|user| MailboxId(user.id.0)),
            client: session.client,
            from: EnvelopeAddress { address: sender.to_owned(), parameters: Vec::new() },
            to: recipients.into_iter().map(recipient).collect(),
            message,
            sent_copy_mailbox: match copy {
                SentCopy::Folder(one) if one.folder.purpose == FolderUse::Sent => {
                    Some(one.mailbox())
                }
                _ => None,
            },
        };
        let submission = &session.service.submission;
        let refused = match submission.submit(request.clone()).await {
            Err(SubmissionError::Recipients(refused)) if self.reports_refusals => refused,
            result => return Ok(result?.id),
        };
        // The report comes first, because a repeated request that finds the submission ends there.
        let Note { client_id, message_id, content } = self.note;
        let request_id = message_id.unwrap_or(client_id).to_be_bytes();
        let id = session.operation_id(&[
            b"report",
            &self.key.to_be_bytes(),
            &request_id,
            &content.to_be_bytes(),
        ]);
        report::deliver(session, DeliveryId(id), &request, &refused).await?;
        request.to.retain(|one| refused.iter().all(|(address, _)| *address != one.address));
        match request.to.is_empty() {
            true => Ok(DeliveryId(id)),
            false => Ok(submission.submit(request).await?.id),
        }
    }
}

/// Returns the user's submissions with this key, oldest first. Submissions do not move with a
/// mailbox, so all stores are asked, and one that the mailbox has just left must respond.
async fn submissions(session: &ItemSession, key: u128) -> Result<Vec<Submission>> {
    let (service, owner) = (&session.service, own_mailbox(session));
    let found = service.stores.submissions(owner, Some(key), true).await?;
    let mut all: Vec<_> = found.all.into_iter().map(|(_, one)| one).collect();
    let moves = if found.is_incomplete { service.directory.moves() } else { Vec::new() };
    for moved in moves.iter().filter(|one| one.account == session.account().id) {
        let store = GroupId(moved.from.0);
        if moved.state != MoveState::Done
            || moved.changed.after(MOVE_WINDOW) < service.env.clock.now()
            || service.stores.is_lost(store)
            || !service.stores.all().contains(&store)
        {
            continue;
        }
        all.extend(service.stores.in_store(store).submissions(owner, Some(key), true).await?);
    }
    all.sort_by_key(|one| (one.send_at, one.created));
    all.dedup_by_key(|one| one.id);
    Ok(all)
}

/// Returns the header values for a message from the user. `id` makes its Message-ID unique.
pub fn origin(session: &ItemSession, id: u128) -> Origin {
    let (service, account) = (&session.service, session.account());
    let address = service.directory.address_of(account).unwrap_or_default();
    let domain = address.rsplit_once('@').map_or(service.host.as_str(), |(_, domain)| domain);
    Origin {
        message_id: format!("{id:032x}@{domain}"),
        now: service.env.clock.now().seconds(),
        author: Mailbox { name: account.display_name_or_login().to_owned(), address },
    }
}

fn own_mailbox(session: &ItemSession) -> MailboxId {
    MailboxId(session.account().id.0)
}

/// Saves the copies of scheduling messages that have been queued. A failure is only logged, because
/// a repeated request finds its change stored and sends nothing.
pub async fn save_meeting_copies(
    session: &ItemSession,
    sent: Vec<OutgoingMessage>,
    copy: SentCopy<'_>,
) {
    for OutgoingMessage { delivery, envelope, message, .. } in sent {
        let flags = Flags { system: Flags::SEEN, keywords: Vec::new() };
        let saved = save_copy(session, delivery, envelope.sender, message.0, flags, copy).await;
        if let Err(error) = saved {
            tracing::warn!(target: "warning", user = ?session.account().name, ?error,
                "a meeting message was sent, but its copy cannot be saved in Sent");
        }
    }
}

/// Delivers the copy. A mailbox remembers its delivery ids, also after it has moved.
async fn save_copy(
    session: &ItemSession,
    submission: DeliveryId,
    sender: String,
    message: Bytes,
    flags: Flags,
    copy: SentCopy<'_>,
) -> Result<()> {
    let (mailbox, destination) = match copy {
        SentCopy::None => return Ok(()),
        SentCopy::Sent => (own_mailbox(session), DeliveryFolder::SpecialUse(FolderUse::Sent)),
        SentCopy::Folder(one) => (one.mailbox(), DeliveryFolder::Folder(one.folder.id)),
    };
    let copy = FolderDelivery {
        recipient: LocalRecipient { mailbox, address: sender.clone() },
        destination,
        flags,
    };
    let (eight_bit, utf8) = (!message.is_ascii(), !sender.is_ascii());
    let new = NewDelivery {
        delivery: DeliveryId(session.operation_id(&[b"sent copy", &submission.0.to_be_bytes()])),
        envelope: Envelope { sender, envelope_id: None, return_full: false, eight_bit, utf8 },
        local: vec![copy],
        relay: Vec::new(),
        message: posthouse_store::Message(message),
    };
    match session.service.stores.without_archiving().by_recipient().deliver_to(new).await {
        Err(CallError::Refused(refusal @ (Refusal::OverQuota(_) | Refusal::Limit(_)))) => {
            // An error would make the user send the message again.
            tracing::warn!(target: "warning", user = ?session.account().name, %refusal,
                "a message was sent, but its copy cannot be saved in Sent");
            Ok(())
        }
        Err(CallError::Refused(refusal)) => Err(ItemError::Unavailable(refusal.to_string())),
        result => Ok(result?),
    }
}
