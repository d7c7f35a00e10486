//! Mail that somebody sends with the address of a shared mailbox, or as the deputy of a colleague.

use std::sync::Arc;

use posthouse_directory::{Account, AccountId};
use posthouse_mime::{Header, MailAddress, addresses, decode_words};
use posthouse_store::{Deed, MailboxId, RelayRecipient, Request};

use super::{
    Context,
    accept::{MAILBOX, SENT},
};
use crate::{
    codec::{Refused, Reply},
    session::User,
};

impl Context {
    /// Whether an address is the user's to send from, or that of somebody for whom he acts.
    pub(super) fn may_send_from(&self, user: AccountId, address: &str) -> bool {
        self.directory.may_send_as(user, address)
            || self.directory.sends_for(user, address).is_some()
    }

    /// Who writes for a person is named as the sender (RFC 5322 §3.6.2). A shared mailbox is nobody else than its members.
    pub(super) fn with_sender(
        &self,
        user: AccountId,
        claimed: &[String],
        message: Vec<u8>,
    ) -> Result<Vec<u8>, Refused> {
        let directory = &self.directory;
        let others = claimed.iter().filter_map(|address| directory.sends_for(user, address));
        let is_person = |id| directory.account(id).is_some_and(|one| !one.is_shared_mailbox());
        if !{ others }.any(is_person) {
            return Ok(message);
        }
        let header = Header::of(&message);
        let named = header
            .all("Sender")
            .next()
            .map(|field| addresses(&header.text(&field), 1).pop().and_then(written));
        match (named, directory.addresses_of(user).first()) {
            (Some(Some(named)), _) if directory.is_address_of(user, &named) => Ok(message),
            (None, Some(own)) => Ok([format!("Sender: <{own}>\r\n").as_bytes(), &message].concat()),
            _ => {
                let text = "who writes for somebody else has his own address as Sender";
                Err(Refused::new(Reply::BadHeader, text))
            }
        }
    }

    /// The account other than the user's own that a message is from.
    pub(super) fn author(&self, user: &User, message: &[u8]) -> Option<Arc<Account>> {
        let header = Header::of(message);
        let from = addresses(&header.text(&header.all("From").next()?), usize::MAX);
        let mut from = from.into_iter().filter_map(written);
        self.directory.account(from.find_map(|one| self.directory.sends_for(user.account, &one))?)
    }

    /// What puts a copy among the sent mail of its author, with the command that accepts the message.
    pub(super) fn sent_copy(&self, author: &Account) -> Option<RelayRecipient> {
        if author.user().is_none() || self.stores.level() < Request::OBJECTS_LEVEL {
            return None;
        }
        // for the queue and the history, and another one than it has as a recipient
        let address = format!("Sent/{}", self.directory.address_of(author)?);
        let original = Some(author.id.0.to_string());
        Some(RelayRecipient { address, original, notify: MAILBOX | SENT })
    }

    /// What the members of a shared mailbox are told of a message that one of them sends.
    pub(super) fn deed(
        &self,
        user: &User,
        author: Option<&Account>,
        message: &[u8],
    ) -> Option<(MailboxId, Deed)> {
        let (mailbox, person) = match (author, user.acting) {
            (Some(author), _) => (author.id, user.account),
            (None, Some(person)) => (user.account, person),
            (None, None) => return None,
        };
        let is_shared = self.directory.account(mailbox).is_some_and(|one| one.is_shared_mailbox());
        let person = self.directory.account(person).filter(|_| is_shared)?;
        let header = Header::of(message);
        let subject = header.all("Subject").next().map(|field| header.text(&field));
        let deed = Deed {
            name: person.shown_name().to_owned(),
            address: self.directory.address_of(&person).unwrap_or_default(),
            what: "Sent".to_owned(),
            subjects: subject.iter().map(|text| decode_words(text).trim().to_owned()).collect(),
            count: 1,
        };
        Some((MailboxId(mailbox.0), deed))
    }

    /// Nobody waits for that.
    pub(super) fn note_sent(&self, (mailbox, deed): (MailboxId, Deed)) {
        let (stores, now) = (self.stores.clone(), self.env.clock.now());
        let note = async move { stores.note_deed(mailbox, &deed, now).await };
        self.env.spawner.spawn("note-sent", Box::pin(note));
    }
}

fn written(address: MailAddress) -> Option<String> {
    Some(format!("{}@{}", address.mailbox?, address.host?))
}
