//! Resolves the references in an entry's mail attributes to account ids.

use std::collections::HashMap;

use posthouse_directory::{AccountId, Forward, ForwardTo, FromSource, Writers};

use super::Members;
use crate::mapped::{ForwardedTo, MailFacts, Mailbox, Member};

/// The changes to an account's mail settings, which are stored separately from the account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailChange {
    pub account: AccountId,
    /// The mail attributes according to the source.
    pub said: FromSource,
    /// Whether the address book shows the account, or `None` to leave that unchanged.
    pub published: Option<bool>,
    /// The maximum size of a message that a new user may send, in bytes.
    pub largest_message: Option<u64>,
}

/// Resolves references between entries to account ids.
pub(super) struct Named<'a> {
    pub(super) ids: &'a HashMap<&'a [u8], AccountId>,
    pub(super) members: &'a Members<'a>,
}

impl Named<'_> {
    /// Returns the resolved attributes, and whether every reference could be resolved.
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
        // For a user's mailbox, the directory may list delegates whose access has been revoked.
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
