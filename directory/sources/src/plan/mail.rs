//! What the directory says of an account's mail, with ids in place of names.

use std::collections::HashMap;

use posthouse_directory::{AccountId, Forward, ForwardTo, FromSource, Writers};

use super::Members;
use crate::mapped::{ForwardedTo, MailFacts, Mailbox, Member};

/// What changes besides the account itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailChange {
    /// Whose mail it is.
    pub account: AccountId,
    /// What the directory says of it.
    pub said: FromSource,
    /// Whether the address book shows the account; `None`: as it does now.
    pub published: Option<bool>,
    /// Largest message that a new user may send, in bytes.
    pub largest_message: Option<u64>,
}

/// Finds accounts by the names that entries have for each other.
pub(super) struct Named<'a> {
    pub(super) ids: &'a HashMap<&'a [u8], AccountId>,
    pub(super) members: &'a Members<'a>,
}

impl Named<'_> {
    /// What an entry says, and whether all whom it names are known here.
    pub(super) fn said(&self, facts: &MailFacts) -> (FromSource, bool) {
        let mut complete = true;
        let mut find = |members: &[Member]| -> Vec<AccountId> {
            let mut found: Vec<_> = members.iter().filter_map(|member| self.id(member)).collect();
            complete &= found.len() == members.len();
            found.sort_unstable();
            found.dedup();
            found
        };
        let writers = Writers {
            inside: facts.inside,
            only: facts.only.as_deref().map(&mut find),
            never: find(&facts.never),
        };
        // of a person's mailbox the directory lists people whose right may have ended
        let delegates = match facts.mailbox {
            Mailbox::Shared => find(&facts.delegates),
            Mailbox::Own | Mailbox::Linked => Vec::new(),
        };
        let to = match &facts.forward {
            Some(ForwardedTo::Member(member)) => {
                find(std::slice::from_ref(member)).first().copied().map(ForwardTo::Account)
            }
            Some(ForwardedTo::Address(address)) => Some(ForwardTo::Address(address.clone())),
            None => None,
        };
        let forward = to.map(|to| Forward { to, copy: facts.copy });
        let nickname = facts.nickname.clone();
        let hidden = facts.hidden;
        let said =
            FromSource { hidden, nickname, writers, forward, delegates, ..FromSource::default() };
        (said, complete)
    }

    fn id(&self, member: &Member) -> Option<AccountId> {
        self.ids.get(self.members.key(member)?).copied()
    }
}
