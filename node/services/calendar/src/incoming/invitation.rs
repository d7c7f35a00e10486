//! A received iTIP message, and the accounts on whose behalf it acts.

use posthouse_directory::{AccountId, AccountKind, DeliveryTarget, Directory};
use posthouse_groupware::{
    Calendar, PRODID, attachment,
    itip::{self, IgnoreReason},
    sharing,
};

use crate::delegation::Audience;

/// What the MTA has established about the mail that carried an iTIP message.
pub struct MessageOrigin {
    /// The address in the From field, in lower case.
    pub from: String,
    /// The address in the Sender field, in lower case.
    pub sender: Option<String>,
    /// A local user submitted the mail, and was allowed to use these addresses.
    pub is_internal: bool,
    /// The mail is external, and the domain in its From field is authenticated.
    pub is_authenticated: bool,
}

/// An iTIP request, reply or cancellation.
pub struct Invitation {
    text: String,
    /// The object with the files of the mail, if it refers to any. Rooms do not store them.
    pub(super) with_files: Option<Vec<u8>>,
    /// The size of the mail from which the files were taken.
    pub(super) mail_size: usize,
    /// A local user's client has composed this REQUEST without files, of which it may be unaware.
    pub(super) keeps_files: bool,
    pub(super) uid: String,
    /// The address in the From field.
    pub(super) address: String,
    /// The address in the Sender field.
    sender: Option<String>,
    /// The calendar user on whose behalf the iTIP message is sent.
    author: Option<String>,
    pub(super) organizer: Option<String>,
    pub(super) is_reply: bool,
    /// The message is a REQUEST with at most one attendee, so no other attendee's copy is affected.
    pub(super) invites_one: bool,
    /// The method is REQUEST, ADD, REPLY or CANCEL, as opposed to an attached file that contains
    /// an event.
    pub(super) is_scheduling: bool,
    /// Also set for the methods that change no calendar, such as COUNTER.
    pub(super) audience: Option<Audience>,
    pub(super) is_private: bool,
    pub(super) is_internal: bool,
    pub(super) is_authenticated: bool,
}

impl Invitation {
    /// Parses an iTIP message. The error explains why it cannot be applied to a calendar.
    pub fn parse(text: String, origin: MessageOrigin) -> Result<Self, String> {
        let calendar = Calendar::parse(text.as_bytes()).map_err(|error| error.to_string())?;
        let is_method = |method: &str| calendar.root().has_value("METHOD", method);
        // Tasks and journal entries from others are not applied to the calendar.
        let uid = calendar.uid().filter(|_| calendar.items().all(|item| item.is("VEVENT")));
        let keeps_files = origin.is_internal
            && is_method("REQUEST")
            && !calendar.root().has_value("PRODID", PRODID)
            && calendar.items().all(|item| item.properties_named("ATTACH").next().is_none());
        Ok(Self {
            keeps_files,
            uid: uid.ok_or_else(|| IgnoreReason::NoEvent.to_string())?,
            author: itip::author(&calendar),
            organizer: itip::organizer(&calendar),
            is_reply: is_method("REPLY"),
            invites_one: is_method("REQUEST") && itip::attendees(&calendar).len() < 2,
            is_scheduling: ["REQUEST", "ADD", "REPLY", "CANCEL"].into_iter().any(is_method),
            audience: Audience::of(&calendar),
            is_private: sharing::is_private(&calendar),
            sender: origin.sender,
            is_internal: origin.is_internal,
            is_authenticated: origin.is_authenticated,
            address: origin.from,
            with_files: None,
            mail_size: 0,
            text,
        })
    }

    /// Adds the parts of the mail to which the event refers as its attachments.
    pub fn with_files_of(self, mail: &[u8]) -> Self {
        let with_files = attachment::embed_parts(self.text.as_bytes(), mail);
        Self { with_files, mail_size: mail.len(), ..self }
    }

    pub fn uid(&self) -> &str {
        &self.uid
    }

    /// Returns the iCalendar text.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn event(&self) -> Result<Calendar<'_>, String> {
        Calendar::parse(self.text.as_bytes()).map_err(|error| error.to_string())
    }

    /// Returns the address on whose behalf the message acts. For internal senders, the directory
    /// determines delegation regardless of SENT-BY.
    pub(super) fn effective_sender(&self, directory: &Directory) -> Result<&str, IgnoreReason> {
        let author = self.author.as_ref().filter(|author| **author != self.address);
        let Some(author) = author.filter(|_| self.is_internal) else { return Ok(&self.address) };
        match (account_at(directory, &self.address), account_at(directory, author)) {
            (Some(from), Some(owner)) if from == owner || directory.acts_for(from, owner) => {
                Ok(author)
            }
            (_, Some(_)) if !self.is_reply => Err(IgnoreReason::NotTheOrganizer),
            _ => Ok(&self.address),
        }
    }

    /// Returns the local organizer who sent this message, if `recipient` is a group or an alias.
    /// That account needs no copy of its own invitations and cancellations.
    pub fn excluded_member(&self, directory: &Directory, recipient: &str) -> Option<AccountId> {
        if !self.is_internal || !self.is_scheduling || self.is_reply {
            return None;
        }
        let holder = directory.address_owner(recipient)?;
        let is_expanded = matches!(holder.kind, AccountKind::Group(_) | AccountKind::Alias(_));
        let organizer = self.organizer.as_deref().filter(|_| is_expanded)?;
        account_at(directory, organizer)
            .filter(|_| self.effective_sender(directory) == Ok(organizer))
    }

    /// Returns the local accounts responsible for the message: the account on whose behalf it was
    /// sent, and the delegate who sent it.
    pub(super) fn responsible_accounts(
        &self,
        directory: &Directory,
        sender: &str,
    ) -> Vec<AccountId> {
        let Some(owner) = account_at(directory, sender) else { return Vec::new() };
        let others = [Some(&self.address), self.sender.as_ref()].into_iter().flatten();
        let others = others.filter_map(|address| account_at(directory, address));
        others.filter(|one| directory.acts_for(*one, owner)).chain([owner]).collect()
    }
}

/// Returns the account that owns `address`, directly or through an alias.
pub(super) fn account_at(directory: &Directory, address: &str) -> Option<AccountId> {
    directory.address_owner(address).map(|holder| holder.id).or_else(|| {
        match directory.resolve(address).targets[..] {
            [DeliveryTarget::Mailbox(only)] => Some(only),
            _ => None,
        }
    })
}
