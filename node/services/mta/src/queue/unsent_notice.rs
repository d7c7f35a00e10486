//! The notice that tells a user which scheduled message was not sent.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory};
use posthouse_smtp_proto::Address;
use posthouse_store::{LocalRecipient, OutgoingMessage, Request, Submission};
use serde_json::Value;

use super::delivery_id::derive_id;
use crate::message::{Notification, date_time};

/// The reason why a scheduled message is not sent.
#[derive(Clone, Copy, Debug)]
pub enum UnsentReason {
    /// The owner may not send the message at its send time.
    NotPermitted,
    /// A restore from a backup did not schedule the message again, usually because it was overdue.
    NotRestored,
}

impl UnsentReason {
    /// Returns the subject and the explanation of the notice.
    fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::NotPermitted => (
                "A scheduled message was not sent",
                "Your scheduled message was not sent to any recipient. At the scheduled time your \
                 account was disabled or locked for sending, or you were no longer allowed to use \
                 the sender address.\n\n\
                 The message is still in your Sent folder. Contact your administrator, then send \
                 it again.",
            ),
            Self::NotRestored => (
                "A scheduled message may not have been sent",
                "The server was restored from a backup that was made before your scheduled message \
                 was due. The server cannot tell whether the message was sent, and does not send \
                 it again.\n\n\
                 The message is still in your Sent folder. Send it again if the recipients have \
                 not received it.",
            ),
        }
    }
}

/// Returns the request that delivers the notice to the owner of `held`, which must include its note.
/// The request is idempotent.
pub fn unsent_notice(
    directory: &Directory,
    host: &str,
    at: Timestamp,
    held: &Submission,
    reason: UnsentReason,
) -> Request {
    let delivery = derive_id(&format!("{:032x} unsent", held.id.0));
    let from = Address::postmaster(&directory.cluster_name()).to_string();
    // The sender address of a delegate's message belongs to another user.
    let own = directory.addresses_of(AccountId(held.owner.0)).into_iter().next();
    let to = own.unwrap_or_else(|| held.sender.clone());
    let (subject, explanation) = reason.texts();
    let text = format!("{explanation}\n\n{}", describe(held));
    let notice =
        Notification { host, id: delivery.0, at, from: &from, to: &to, subject, text: &text };
    let OutgoingMessage { envelope, message, .. } =
        OutgoingMessage::new(delivery.0, "", &[], notice.build());
    let local = vec![LocalRecipient { mailbox: held.owner, address: to }];
    Request::DeliverOnce { delivery, envelope, local, relay: Vec::new(), message }
}

/// Lists the details by which the user recognises the message, one per line.
fn describe(held: &Submission) -> String {
    let note: Value = serde_json::from_str(&held.note).unwrap_or_default();
    let recipients = note["envelope"]["rcptTo"].as_array().into_iter().flatten();
    let recipients = recipients.filter_map(|one| Some(("Recipient", one["email"].as_str()?)));
    let send_at = date_time(held.send_at);
    let subject = note["subject"].as_str().map(|subject| ("Subject", subject));
    let details = [("Scheduled for", send_at.as_str()), ("Sender", held.sender.as_str())];
    let details = subject.into_iter().chain(details).chain(recipients);
    details.map(|(name, value)| format!("{name}: {}\n", value.replace('\n', " "))).collect()
}
