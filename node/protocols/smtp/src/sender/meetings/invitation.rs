//! Extracts the iTIP content of a message and determines how well its author is authenticated.

use std::sync::Arc;

use posthouse_directory::{AccountId, Directory, Target};
use posthouse_filter::results::PROVEN;
use posthouse_groupware::{
    Calendar,
    itip::{self, Ignored},
    sharing,
};
use posthouse_mime::{Header, addresses, has_calendar, has_winmail, is_winmail_meeting};

use super::unchanged;
use crate::sender::signing::is_of_user;

/// The calendar content of a message.
pub(crate) enum Found {
    /// The message has no calendar content.
    Nothing,
    /// The content cannot be applied to a calendar. The string is the tracking note.
    Unread(String),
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
    is_answer: bool,
    /// The method is REQUEST, REPLY or CANCEL, as opposed to an attached file that contains an
    /// event.
    pub(super) is_scheduling: bool,
    pub(super) is_private: bool,
    pub(super) is_colleague: bool,
    pub(super) is_proven: bool,
}

impl Found {
    /// Returns whether the message may have calendar content and is worth parsing.
    pub(super) fn is_possible(message: &[u8]) -> bool {
        has_calendar(message) || has_winmail(message)
    }

    /// Parses the whole message.
    pub(super) fn of(message: &[u8]) -> Self {
        let found = match posthouse_mime::calendar(message) {
            Some(text) => Invitation::of(&Header::of(message), text),
            None if has_winmail(message) && is_winmail_meeting(message) => {
                Err("The meeting is inside winmail.dat, which only Outlook reads: \
                     its sender has to turn Rich Text off."
                    .to_owned())
            }
            None => return Self::Nothing,
        };
        match found {
            Ok(invitation) => Self::Invitation(Arc::new(invitation)),
            Err(why) => Self::Unread(format!("into the mailbox. {}", unchanged(why))),
        }
    }
}

impl Invitation {
    fn of(header: &Header<'_>, text: String) -> Result<Self, String> {
        let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
        let named = |name: &str| {
            let one = addresses(&first(name)?, 1).into_iter().next()?;
            Some(format!("{}@{}", one.mailbox?, one.host?).to_lowercase())
        };
        let address = named("From").ok_or("The message is from nobody.")?;
        let host = address.rsplit_once('@').map_or("", |(_, host)| host);
        let proven = first(PROVEN).map(|domain| domain.trim().trim_matches('"').to_lowercase());
        let is_proven = proven.is_some_and(|domain| {
            host == domain || host.strip_suffix(&domain).is_some_and(|rest| rest.ends_with('.'))
        });
        // A user who resends a message is responsible only for the Resent fields, so From has not
        // been verified.
        let is_resent = first("Resent-From").is_some() || first("Resent-Sender").is_some();
        let by_user = is_of_user(header);
        let calendar = Calendar::parse(text.as_bytes()).map_err(|error| error.to_string())?;
        let is_method = |method: &str| calendar.whole().says("METHOD", method);
        // Tasks and journal entries from others are not applied to the calendar.
        let uid = calendar.uid().filter(|_| calendar.items().all(|item| item.is("VEVENT")));
        Ok(Self {
            uid: uid.ok_or_else(|| Ignored::NoEvent.to_string())?,
            author: itip::author(&calendar),
            is_answer: is_method("REPLY"),
            is_scheduling: is_method("REQUEST") || is_method("REPLY") || is_method("CANCEL"),
            is_private: sharing::is_private(&calendar),
            sender: named("Sender"),
            is_colleague: by_user && !is_resent,
            is_proven: is_proven && !by_user,
            address,
            text,
        })
    }

    pub(super) fn event(&self) -> Result<Calendar<'_>, String> {
        Calendar::parse(self.text.as_bytes()).map_err(|error| error.to_string())
    }

    /// Returns the address on whose behalf the message acts. For internal senders, the directory
    /// determines delegation regardless of SENT-BY.
    pub(super) fn speaker(&self, directory: &Directory) -> Result<&str, Ignored> {
        let author = self.author.as_ref().filter(|author| **author != self.address);
        let Some(author) = author.filter(|_| self.is_colleague) else { return Ok(&self.address) };
        match (account_at(directory, &self.address), account_at(directory, author)) {
            (Some(from), Some(owner)) if from == owner || directory.acts_for(from, owner) => {
                Ok(author)
            }
            (_, Some(_)) if !self.is_answer => Err(Ignored::NotTheOrganizer),
            _ => Ok(&self.address),
        }
    }

    /// Returns the local accounts responsible for the message: the account on whose behalf it was
    /// sent, and the delegate who sent it.
    pub(super) fn writers(&self, directory: &Directory, speaker: &str) -> Vec<AccountId> {
        let Some(owner) = account_at(directory, speaker) else { return Vec::new() };
        let others = [Some(&self.address), self.sender.as_ref()].into_iter().flatten();
        let others = others.filter_map(|address| account_at(directory, address));
        others.filter(|one| directory.acts_for(*one, owner)).chain([owner]).collect()
    }
}

/// Returns the account that owns `address`, directly or through an alias.
fn account_at(directory: &Directory, address: &str) -> Option<AccountId> {
    directory.holder_of(address).map(|holder| holder.id).or_else(|| {
        match directory.resolve(address).targets[..] {
            [Target::Mailbox(only)] => Some(only),
            _ => None,
        }
    })
}
