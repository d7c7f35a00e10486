//! Extracts the iTIP content of a message and determines how well its author is authenticated.

#[cfg(test)]
mod encoding_tests;

use std::sync::Arc;

use posthouse_directory::{AccountId, AccountKind, DeliveryTarget, Directory};
use posthouse_filter::auth_results::AUTHENTICATED_DOMAIN_FIELD;
use posthouse_groupware::{
    Calendar,
    itip::{self, IgnoreReason},
    sharing,
};
use posthouse_mime::{
    Header, is_winmail_meeting, may_have_calendar, may_have_winmail, parse_addresses,
};

use super::unchanged_note;
use crate::queue::dkim::is_locally_submitted;

/// The calendar content of a message.
pub(crate) enum ItipContent {
    /// The message has no calendar content.
    Absent,
    /// The content cannot be applied to a calendar. The string is the tracking note.
    Unusable(String),
    Invitation(Arc<Invitation>),
}

/// An iTIP request, reply or cancellation.
pub(crate) struct Invitation {
    text: String,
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
    pub(super) is_private: bool,
    pub(super) is_internal: bool,
    pub(super) is_authenticated: bool,
}

impl ItipContent {
    /// Returns whether the message may have calendar content and is worth parsing.
    pub(super) fn may_be_present(message: &[u8]) -> bool {
        may_have_calendar(message) || may_have_winmail(message)
    }

    /// Parses the whole message.
    pub(super) fn parse(message: &[u8]) -> Self {
        let found = match posthouse_groupware::calendar_text(message) {
            Some(text) => Invitation::parse(&Header::parse(message), text),
            None if may_have_winmail(message) && is_winmail_meeting(message) => {
                Err("The meeting request is inside winmail.dat, which only Outlook can read. The \
                     sender must turn off Rich Text format."
                    .to_owned())
            }
            None => return Self::Absent,
        };
        match found {
            Ok(invitation) => Self::Invitation(Arc::new(invitation)),
            Err(reason) => Self::Unusable(format!("into the mailbox. {}", unchanged_note(reason))),
        }
    }
}

impl Invitation {
    fn parse(header: &Header<'_>, text: String) -> Result<Self, String> {
        let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
        let named = |name: &str| {
            let one = parse_addresses(&first(name)?, 1).into_iter().next()?;
            Some(format!("{}@{}", one.mailbox?, one.host?).to_lowercase())
        };
        let address = named("From").ok_or("The message has no From address.")?;
        let host = address.rsplit_once('@').map_or("", |(_, host)| host);
        let authenticated_domain = first(AUTHENTICATED_DOMAIN_FIELD)
            .map(|domain| domain.trim().trim_matches('"').to_lowercase());
        let is_authenticated = authenticated_domain.is_some_and(|domain| {
            host == domain || host.strip_suffix(&domain).is_some_and(|rest| rest.ends_with('.'))
        });
        // The From field of a resent message is not trusted, because submission verifies only its
        // Resent fields.
        let is_resent = first("Resent-From").is_some() || first("Resent-Sender").is_some();
        let by_user = is_locally_submitted(header);
        let calendar = Calendar::parse(text.as_bytes()).map_err(|error| error.to_string())?;
        let is_method = |method: &str| calendar.root().has_value("METHOD", method);
        // Tasks and journal entries from others are not applied to the calendar.
        let uid = calendar.uid().filter(|_| calendar.items().all(|item| item.is("VEVENT")));
        Ok(Self {
            uid: uid.ok_or_else(|| IgnoreReason::NoEvent.to_string())?,
            author: itip::author(&calendar),
            organizer: itip::organizer(&calendar),
            is_reply: is_method("REPLY"),
            invites_one: is_method("REQUEST") && itip::attendees(&calendar).len() < 2,
            is_scheduling: ["REQUEST", "ADD", "REPLY", "CANCEL"].into_iter().any(is_method),
            is_private: sharing::is_private(&calendar),
            sender: named("Sender"),
            is_internal: by_user && !is_resent,
            is_authenticated: is_authenticated && !by_user,
            address,
            text,
        })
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
    pub(crate) fn excluded_member(
        &self,
        directory: &Directory,
        recipient: &str,
    ) -> Option<AccountId> {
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
