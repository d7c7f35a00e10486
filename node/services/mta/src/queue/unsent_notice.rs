//! The notice that tells a user which scheduled message was not sent.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory};
use posthouse_smtp_proto::Address;
use posthouse_store::{LocalRecipient, NewDelivery, OutgoingMessage, Stores, Submission};
use serde_json::Value;

use super::delivery_id::derive_id;
use crate::{
    message::{Notification, date_time, with_sensitivity},
    notices::{Catalogue, Text},
};

/// The reason why a scheduled message is not sent.
#[derive(Clone, Copy, Debug)]
pub enum UnsentReason {
    /// The owner may not send the message at its send time.
    NotPermitted,
    /// A recipient address refuses the owner, or leads to other recipients than when it was used.
    RecipientChanged,
    /// A restore from a backup did not schedule the message again, usually because it was overdue.
    NotRestored,
    /// An administrator cancelled the message.
    Cancelled,
    /// This user, who manages the mailbox of the sender address, cancelled the message.
    CancelledBy(AccountId),
}

impl UnsentReason {
    /// Returns the subject and the explanation of the notice.
    fn texts(self) -> (Text, Text) {
        match self {
            Self::NotPermitted => (Text::NotPermittedSubject, Text::NotPermitted),
            Self::RecipientChanged => (Text::NotPermittedSubject, Text::RecipientChanged),
            Self::Cancelled => (Text::NotPermittedSubject, Text::ScheduledCancelled),
            Self::CancelledBy(_) => (Text::NotPermittedSubject, Text::CancelledByColleague),
            Self::NotRestored => (Text::NotRestoredSubject, Text::NotRestored),
        }
    }
}

/// Returns the notice for the owner of `held`, which must include its note. The mailbox receives it
/// once, however often it is delivered.
pub async fn unsent_notice(
    directory: &Directory,
    stores: &Stores,
    host: &str,
    at: Timestamp,
    held: &Submission,
    reason: UnsentReason,
) -> NewDelivery<LocalRecipient> {
    let delivery = derive_id(&format!("{:032x} unsent", held.id.0));
    let from = Address::postmaster(&directory.cluster_name()).to_string();
    // The sender address of a delegate's message belongs to another user.
    let own = directory.addresses_of(AccountId(held.owner.0)).into_iter().next();
    let to = own.unwrap_or_else(|| held.sender.clone());
    let (subject, explanation) = reason.texts();
    let texts = Catalogue::for_account(directory, stores, AccountId(held.owner.0)).await;
    let subject = texts.get(subject);
    let user = match reason {
        UnsentReason::CancelledBy(id) => directory.account(id),
        _ => None,
    };
    let name = user.as_ref().map_or("", |user| user.display_name_or_login());
    let explanation = texts.format(explanation, &[("name", name)]);
    let text = format!("{explanation}\n\n{}", describe(held, &texts));
    let notice =
        Notification { host, id: delivery.0, at, from: &from, to: &to, subject, text: &text };
    // The notice quotes the subject, and `held` does not say whether the message is private.
    let OutgoingMessage { envelope, message, .. } =
        OutgoingMessage::new(delivery.0, "", &[], with_sensitivity(notice.build(), true));
    let local = vec![LocalRecipient { mailbox: held.owner, address: to }];
    NewDelivery { delivery, envelope, local, relay: Vec::new(), message }
}

/// Returns the addresses that the user has given, if `held` includes its note.
pub(super) fn envelope_recipients(held: &Submission) -> Vec<String> {
    let note: Value = serde_json::from_str(&held.note).unwrap_or_default();
    let recipients = note["envelope"]["rcptTo"].as_array().into_iter().flatten();
    recipients.filter_map(|one| one["email"].as_str().map(str::to_owned)).collect()
}

/// Lists the details by which the user recognises the message, one per line.
fn describe(held: &Submission, texts: &Catalogue) -> String {
    let note: Value = serde_json::from_str(&held.note).unwrap_or_default();
    let recipients = envelope_recipients(held);
    let recipients = recipients.iter().map(|to| (Text::LabelRecipient, to.as_str()));
    let send_at = date_time(held.send_at);
    let subject = note["subject"].as_str().map(|subject| (Text::LabelSubject, subject));
    let details =
        [(Text::LabelScheduledFor, send_at.as_str()), (Text::LabelSender, held.sender.as_str())];
    let details = subject.into_iter().chain(details).chain(recipients);
    details
        .map(|(label, value)| format!("{}: {}\n", texts.get(label), value.replace('\n', " ")))
        .collect()
}
