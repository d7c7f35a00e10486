//! Sending as a shared mailbox, or as a delegate on behalf of another user.

use std::sync::Arc;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId};
use posthouse_filter::rules::MailScope;
use posthouse_mailbox::{PRIVATE_SUBJECT, team::SentMessage};
use posthouse_mime::{Header, MailAddress, parse_addresses, privacy::is_private};
use posthouse_smtp_proto::{Rejection, Reply};
use posthouse_store::{MailboxId, RelayRecipient, SharedMailboxAuditEntry};

use super::{Mta, mail::InboundMail, resent::Resender};
use crate::{
    mail_flow::is_in_scope,
    message::{CompletedMessage, complete_submission, log_id},
    transaction::AuthenticatedUser,
};

impl Mta {
    /// Returns whether the user may send as `address` or on behalf of its owner.
    pub fn may_send_from(&self, user: AccountId, address: &str) -> bool {
        self.directory.may_send_as(user, address)
            || self.directory.sends_for(user, address).is_some()
    }

    /// Completes the header of a user's message (RFC 6409 §8), and ensures that it names nobody as
    /// its sender whom the user may not represent. Every kind of submission passes through here.
    pub(super) fn complete_for_user(
        &self,
        mail: &InboundMail<'_>,
        user: &AuthenticatedUser,
        at: Timestamp,
    ) -> Result<Vec<u8>, Rejection> {
        let (transaction, id) = (&mail.transaction, log_id(mail.delivery));
        let sender = transaction.sender().map(ToString::to_string);
        let CompletedMessage { originators, resender, mut message } =
            complete_submission(&transaction.message, sender.as_deref(), &self.host, &id, at)?;
        if let Some(unowned) = originators.iter().find(|a| !self.may_send_from(user.account, a)) {
            tracing::info!(target: "security", user = ?user.name, claimed = ?unowned, "From or Sender address not owned by the user");
            let detail = self.explain_unowned_address(user.account, unowned);
            return Err(Rejection::new(Reply::FromNotOwned, detail));
        }
        if let Some(address) = &resender {
            let mut targets = transaction.recipients.iter().flat_map(|to| &to.targets);
            let has_local_recipient =
                targets.any(|target| is_in_scope(&self.directory, target, MailScope::Internal));
            let resender = Resender { user: user.account, address };
            message = self.attribute_resent(resender, has_local_recipient, message);
        }
        self.ensure_sender_field(user.account, &originators, message)
    }

    /// Returns whether the user sends from `address` as the delegate of a person.
    pub(super) fn is_on_behalf_of_person(&self, user: AccountId, address: &str) -> bool {
        let owner = self.directory.sends_for(user, address);
        owner.and_then(|id| self.directory.account(id)).is_some_and(|one| !one.is_shared_mailbox())
    }

    /// Ensures that a delegate is named in the Sender field (RFC 5322 §3.6.2). Members who send as
    /// a shared mailbox need no Sender field.
    fn ensure_sender_field(
        &self,
        user: AccountId,
        originators: &[String],
        message: Vec<u8>,
    ) -> Result<Vec<u8>, Rejection> {
        let directory = &self.directory;
        if !originators.iter().any(|address| self.is_on_behalf_of_person(user, address)) {
            return Ok(message);
        }
        let header = Header::parse(&message);
        let named = header
            .all("Sender")
            .next()
            .map(|field| parse_addresses(&header.text(&field), 1).pop().and_then(format_address));
        match (named, directory.addresses_of(user).first()) {
            (Some(Some(named)), _) if directory.is_address_of(user, &named) => Ok(message),
            (None, Some(own)) => Ok([format!("Sender: <{own}>\r\n").as_bytes(), &message].concat()),
            _ => {
                let text = "when sending on behalf of another user, the Sender field must \
                            contain your own address";
                Err(Rejection::new(Reply::BadHeader, text))
            }
        }
    }

    /// Returns the account on whose behalf the user sends the message, if any.
    pub(super) fn author(&self, user: &AuthenticatedUser, message: &[u8]) -> Option<Arc<Account>> {
        let header = Header::parse(message);
        let from = parse_addresses(&header.text(&header.all("From").next()?), usize::MAX);
        let mut from = from.into_iter().filter_map(format_address);
        self.directory.account(from.find_map(|one| self.directory.sends_for(user.account, &one))?)
    }

    /// Returns a spool recipient that saves a copy in the author's Sent folder, as part of the
    /// request that accepts the message.
    pub(super) fn sent_copy(&self, author: &Account) -> Option<RelayRecipient> {
        author.user()?;
        // This address appears in the queue and in message tracking. The prefix keeps it distinct
        // from the author's own address, which may also be a recipient.
        let address = format!("Sent/{}", self.directory.address_of(author)?);
        Some(RelayRecipient::sent_copy(address, MailboxId(author.id.0)))
    }

    /// Returns the shared mailbox from which a message is sent, and the member who sends it.
    pub(super) fn sending_member(
        &self,
        user: &AuthenticatedUser,
        author: Option<&Account>,
    ) -> Option<(AccountId, Arc<Account>)> {
        let (mailbox, person) = match (author, user.acting) {
            (Some(author), _) => (author.id, user.account),
            (None, Some(person)) => (user.account, person),
            (None, None) => return None,
        };
        let is_shared = self.directory.account(mailbox).is_some_and(|one| one.is_shared_mailbox());
        Some((mailbox, self.directory.account(person).filter(|_| is_shared)?))
    }

    /// Returns the audit entry for a message that a member sends from a shared mailbox.
    pub(super) fn audit_entry(&self, person: &Account, message: &[u8]) -> SharedMailboxAuditEntry {
        let subject = if is_private(message) {
            Some(PRIVATE_SUBJECT.to_owned())
        } else {
            Header::parse(message).subject()
        };
        SharedMailboxAuditEntry {
            name: person.display_name_or_login().to_owned(),
            address: self.directory.address_of(person).unwrap_or_default(),
            what: "Sent".to_owned(),
            subjects: subject.into_iter().collect(),
            count: 1,
        }
    }

    /// Tells the team inbox in the background who sent a message.
    pub(super) fn record_author(&self, sent: SentMessage) {
        let directory = self.directory.clone();
        let stores = self.stores.clone();
        let write = async move {
            if let Err(error) = sent.record(&directory, &stores).await {
                tracing::warn!(target: "warning", %error,
                    "the author of a message from a shared mailbox was not recorded");
            }
        };
        self.env.spawner.spawn("record-author", Box::pin(write));
    }

    /// Writes the audit entry in the background.
    pub(super) fn record_audit_entry(
        &self,
        (mailbox, audit_entry): (MailboxId, SharedMailboxAuditEntry),
    ) {
        let (stores, now) = (self.stores.clone(), self.env.clock.now());
        let write = async move { stores.record_audit_entry(mailbox, &audit_entry, now).await };
        self.env.spawner.spawn("note-sent", Box::pin(write));
    }
}

fn format_address(address: MailAddress) -> Option<String> {
    Some(format!("{}@{}", address.mailbox?, address.host?))
}
