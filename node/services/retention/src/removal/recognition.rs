//! Recognises the copies of messages, and the events that removals have taken.
//!
//! A copy has the log id in a Received field. Scheduling mail that the server generated has no such
//! field, so it is recognised by the log id at the start of its Message-ID. No sender can imitate
//! that, because the field that marks such mail is stripped on arrival.

use std::collections::{HashMap, HashSet};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Directory, RemovedEvent, RemovedMessage};
use posthouse_groupware::global_object_id::unwrap_uid;
use posthouse_mime::Header;
use posthouse_store::{CallError, CallResult, FolderUse, MailboxClient, MailboxId, Query};
use uuid::Uuid;

const LOG_ID_LENGTH: usize = 16;
/// The text before the log id in a Received field.
const RECEIVED_MARKER: &str = "id ";
/// The name and the value of the field that marks scheduling mail from this server.
const GENERATED: (&str, &str) = ("x-posthouse-sender", "calendar");
/// The field that marks old collected mail, whose copies keep their arrival time at the provider.
const COLLECTED_LATE: &str = "x-posthouse-collected-late";
/// How much the clocks of two nodes may differ, in milliseconds.
const CLOCK_MARGIN_MS: u64 = 3 * 24 * 3_600_000;
/// The time within which nearly all copies are delivered, in milliseconds.
const USUAL_DELIVERY_MS: u64 = 3_600_000;

/// Returns a time before which no copy of these messages was received or deleted.
pub(super) fn earliest(messages: &[RemovedMessage]) -> Timestamp {
    let accepted = messages.iter().map(|message| message.accepted).min().unwrap_or_default();
    Timestamp(accepted.saturating_sub(CLOCK_MARGIN_MS))
}

/// Returns the query that matches the copies of these messages.
pub(super) fn query(messages: &[RemovedMessage]) -> Query {
    let any_with = |field: &str, marker: &str| {
        let has_id =
            |one: &RemovedMessage| Query::Header(field.into(), format!("{marker}{}", one.log_id));
        Query::Or(messages.iter().map(has_id).collect())
    };
    let is_generated = Query::Header(GENERATED.0.into(), GENERATED.1.into());
    Query::And(vec![
        Query::ReceivedSince(earliest(messages)),
        Query::Or(vec![
            any_with("received", RECEIVED_MARKER),
            Query::And(vec![any_with("message-id", "<"), is_generated]),
        ]),
    ])
}

/// Returns whether a mailbox has received this message. A reply or a report that only shares the log
/// id of its cause is never found.
pub async fn has_copy(
    mailbox: MailboxClient<'_>,
    message: &[u8],
    log_id: String,
    accepted: Timestamp,
) -> CallResult<bool> {
    if !log_ids(message).contains(&log_id) {
        return Ok(false);
    }
    let is_backdated = Header::parse(message).all(COLLECTED_LATE).next().is_some();
    let accepted = if is_backdated { 0 } else { accepted.0 };
    let query = query(&[RemovedMessage { log_id, accepted, ..RemovedMessage::default() }]);
    let mut folders = mailbox.folders().await?;
    folders
        .retain(|one| one.is_present() && one.purpose.is_mail() && one.purpose != FolderUse::Sent);
    for folder in folders {
        let matches = loop {
            match mailbox.search(folder.id, query.clone()).await {
                Err(CallError::Refused(refusal)) if refusal.is_unfinished() => {}
                found => break found?,
            }
        };
        if !matches.uids.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the log ids under which [`query`] finds a message. Only its header is needed.
pub(super) fn log_ids(message: &[u8]) -> Vec<String> {
    let header = Header::parse(message);
    let mut markers = vec![("received", RECEIVED_MARKER)];
    if header.all(GENERATED.0).any(|field| header.text(&field).trim() == GENERATED.1) {
        markers.push(("message-id", "<"));
    }
    let mut ids = Vec::new();
    for (name, marker) in markers {
        for field in header.all(name) {
            let text = header.text(&field);
            let found = text.split(marker).skip(1).filter_map(|rest| rest.get(..LOG_ID_LENGTH));
            ids.extend(found.map(str::to_owned));
        }
    }
    ids
}

pub(super) fn event_key(mailbox: MailboxId, uid: &str) -> (Uuid, Uuid) {
    RemovedEvent::key(mailbox.0, &unwrap_uid(uid))
}

/// What the removals that have not been undone keep out of all mailboxes. Whatever puts old items
/// back must leave these out.
pub struct RemovedMail {
    directory: Directory,
    /// The times of acceptance by log id.
    accepted: HashMap<String, u64>,
    /// The subjects of the messages whose copies may have any arrival time, such as old collected mail.
    undated: HashSet<String>,
}

impl RemovedMail {
    pub fn load(directory: &Directory) -> Self {
        let active = super::list(directory).into_iter().filter(|(_, removal)| !removal.is_undone);
        let messages: Vec<_> = active.flat_map(|(_, removal)| removal.messages).collect();
        let undated = messages.iter().filter(|message| message.accepted == 0);
        let undated = undated.map(|message| message.subject.trim().to_owned()).collect();
        let accepted = messages.into_iter().map(|one| (one.log_id, one.accepted)).collect();
        Self { directory: directory.clone(), accepted, undated }
    }

    /// Returns whether this is a copy of a removed message. Only its header is needed.
    pub fn has_message(&self, message: &[u8]) -> bool {
        !self.accepted.is_empty()
            && log_ids(message).iter().any(|id| self.accepted.contains_key(id))
    }

    /// Returns whether a removed message was accepted at about this time or, if it has no time, has
    /// this subject. An estimate needs to read only such messages.
    pub fn has_similar_message(&self, received: Timestamp, subject: &str) -> bool {
        self.undated.contains(subject)
            || self.accepted.values().any(|at| at.abs_diff(received.0) <= USUAL_DELIVERY_MS)
    }

    /// Returns whether a version of an event, which was stored at this time, has been removed from
    /// a mailbox. A later invitation may have created the event again.
    pub fn has_event(&self, mailbox: MailboxId, uid: &str, stored: Timestamp) -> bool {
        match self.directory.get::<RemovedEvent>(event_key(mailbox, uid)) {
            Ok(Some(event)) => {
                stored.0 <= event.at
                    && event.log_ids.iter().any(|id| self.accepted.contains_key(id))
            }
            Ok(None) => false,
            Err(_) => true,
        }
    }
}
