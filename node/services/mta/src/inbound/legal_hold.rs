//! The step that keeps a message for the legal holds on its senders, and on the recipients whose
//! mailboxes it bypasses.

use std::collections::{BTreeSet, HashSet};

use bytes::Bytes;
use posthouse_directory::{AccountId, DeliveryTarget};
use posthouse_mime::Header;
use posthouse_smtp_proto::Reply;
use posthouse_store::{CallError, FolderUse, MailboxId, Message, Refusal};

use super::{Mta, mail::InboundMail, recipient::store_error_reply};
use crate::{legal_hold::preserve, transaction::Transaction};

impl Mta {
    /// Runs before the message is accepted, so that no crash can send it without a trace. Whether a
    /// client also files a copy in Sent is unknown here.
    pub(super) async fn preserve_for_holds(
        &self,
        mail: &InboundMail<'_>,
        message: &[u8],
    ) -> Result<(), Reply> {
        let senders = (self.senders(mail, message), FolderUse::Sent);
        for (accounts, origin) in [senders, (self.bypassed(mail), FolderUse::Inbox)] {
            let mut held: Vec<_> = accounts.into_iter().map(|id| MailboxId(id.0)).collect();
            held.retain(|mailbox| self.stores.preserves(*mailbox));
            if held.is_empty() {
                continue;
            }
            let copy = Message(match origin {
                FolderUse::Sent => with_hidden_recipients(message, &mail.transaction),
                _ => Bytes::copy_from_slice(message),
            });
            let kept = preserve(&self.stores, &self.directory, (held, origin), &copy).await;
            kept.map_err(|error| failure_reply(&error))?;
        }
        Ok(())
    }

    /// Returns the signed-in user and those in whose name the user sends.
    fn senders(&self, mail: &InboundMail<'_>, message: &[u8]) -> BTreeSet<AccountId> {
        let Some(user) = mail.user else { return BTreeSet::new() };
        let author = self.author(user, message).filter(|author| author.user().is_some());
        [Some(user.account), user.acting, author.map(|author| author.id)]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the users to whom the message is addressed, but whose mail goes only elsewhere.
    fn bypassed(&self, mail: &InboundMail<'_>) -> BTreeSet<AccountId> {
        // Finding them expands every group again.
        if !self.stores.may_have_holds() {
            return BTreeSet::new();
        }
        let mailbox = |target: &DeliveryTarget| match target {
            DeliveryTarget::Mailbox(user) => Some(*user),
            DeliveryTarget::Remote(_) => None,
        };
        let mut users: BTreeSet<_> = mail.rules.replaced.iter().filter_map(mailbox).collect();
        for recipient in &mail.transaction.recipients {
            let resolution = self.directory.resolve(&recipient.address.to_string());
            users.extend(resolution.diverted);
            if mail.rules.is_redirected {
                users.extend(resolution.targets.iter().filter_map(mailbox));
            }
        }
        if !users.is_empty() {
            let targets = mail.transaction.recipients.iter().flat_map(|to| &to.targets);
            for user in targets.filter_map(mailbox) {
                users.remove(&user);
            }
        }
        users
    }
}

/// Returns the reply for a message that a hold could not keep.
fn failure_reply(error: &CallError) -> Reply {
    match error {
        CallError::Refused(Refusal::Limit(_)) => Reply::RecoverableItemsFull,
        other => store_error_reply(other),
    }
}

/// Adds a field for each envelope recipient that the header does not show. Most messages have none,
/// and so share their body with the delivered copies.
fn with_hidden_recipients(message: &[u8], transaction: &Transaction) -> Bytes {
    let header = Header::parse(message);
    let shown: HashSet<String> = header
        .addresses("To")
        .chain(header.addresses("Cc"))
        .filter_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?).to_lowercase()))
        .collect();
    let mut copy = Vec::with_capacity(message.len());
    for address in transaction.recipients.iter().map(|to| to.address.to_string()) {
        if !shown.contains(&address.to_lowercase()) {
            copy.extend_from_slice(format!("X-Envelope-To: <{address}>\r\n").as_bytes());
        }
    }
    copy.extend_from_slice(message);
    copy.into()
}

#[cfg(test)]
mod tests {
    use posthouse_store::StoreError;

    use super::*;

    #[test]
    fn full_hold_is_not_reported_as_an_outage() {
        let full = CallError::Refused(Refusal::Limit("room for deleted items".into()));
        assert_eq!(failure_reply(&full), Reply::RecoverableItemsFull);
        let outage = CallError::Failed(StoreError::Unavailable("no quorum".into()));
        assert_eq!(failure_reply(&outage), Reply::StoreUnavailable);
    }
}
