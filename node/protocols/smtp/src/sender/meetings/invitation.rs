//! What a message says about a meeting, and who has written it, as far as that is proven.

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

/// What is in a message.
pub(crate) enum Found {
    /// Nothing for calendars.
    Nothing,
    /// Something that no calendar gets, and what the history says of that.
    Unread(String),
    Invitation(Arc<Invitation>),
}

/// An invitation, an answer or a cancellation.
pub(crate) struct Invitation {
    text: String,
    pub(super) uid: String,
    /// What From says.
    pub(super) address: String,
    /// What Sender says.
    sender: Option<String>,
    /// In whose name the event speaks.
    author: Option<String>,
    is_answer: bool,
    /// It invites, answers or cancels, and is not just a file with an event.
    pub(super) is_scheduling: bool,
    pub(super) is_private: bool,
    pub(super) is_colleague: bool,
    pub(super) is_proven: bool,
}

impl Found {
    /// Whether it is worth taking a message apart.
    pub(super) fn is_possible(message: &[u8]) -> bool {
        has_calendar(message) || has_winmail(message)
    }

    /// Takes the whole message apart.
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
        // who sends a message again answers for the Resent fields alone: nobody has checked its From
        let is_resent = first("Resent-From").is_some() || first("Resent-Sender").is_some();
        let by_user = is_of_user(header);
        let calendar = Calendar::parse(text.as_bytes()).map_err(|error| error.to_string())?;
        let is_method = |method: &str| calendar.whole().says("METHOD", method);
        // tasks and notes of others are only shown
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

    /// The address that the message speaks for. Between colleagues the directory says who acts for whom, whatever SENT-BY claims.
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

    /// Colleagues who stand behind it: in whose name it is written, and the deputy who did that.
    pub(super) fn writers(&self, directory: &Directory, speaker: &str) -> Vec<AccountId> {
        let Some(owner) = account_at(directory, speaker) else { return Vec::new() };
        let others = [Some(&self.address), self.sender.as_ref()].into_iter().flatten();
        let others = others.filter_map(|address| account_at(directory, address));
        others.filter(|one| directory.acts_for(*one, owner)).chain([owner]).collect()
    }
}

/// Whose address this is, also by an alias.
fn account_at(directory: &Directory, address: &str) -> Option<AccountId> {
    directory.holder_of(address).map(|holder| holder.id).or_else(|| {
        match directory.resolve(address).targets[..] {
            [Target::Mailbox(only)] => Some(only),
            _ => None,
        }
    })
}
