//! Resolves the references in an entry's mail attributes to account ids.

use std::collections::HashMap;

use posthouse_directory::{AccountId, Forward, ForwardTo, SenderRestrictions, SourceAttributes};

use super::MemberResolver;
use crate::mapped::{ForwardTarget, MailAttributes, MailboxType, MemberRef, Purpose};

/// The changes to an account's mail settings, which are stored separately from the account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailChange {
    pub account: AccountId,
    /// The mail attributes according to the source.
    pub source_mail: SourceAttributes,
    /// Whether the address book shows the account, or `None` to leave that unchanged.
    pub published: Option<bool>,
    /// The maximum size of a message that a new user may send, in bytes.
    pub max_send_size: Option<u64>,
}

/// Resolves references between entries to account ids.
pub(super) struct MailResolver<'a> {
    pub(super) ids: &'a HashMap<&'a [u8], AccountId>,
    pub(super) members: &'a MemberResolver<'a>,
}

impl MailResolver<'_> {
    /// Returns the resolved attributes, and whether every reference could be resolved.
    pub(super) fn resolve(&self, attrs: &MailAttributes) -> (SourceAttributes, bool) {
        let mut complete = true;
        let mut find = |members: &[MemberRef]| -> Vec<AccountId> {
            let mut found: Vec<_> = members.iter().filter_map(|member| self.id(member)).collect();
            complete &= found.len() == members.len();
            found.sort_unstable();
            found.dedup();
            found
        };
        let sender_restrictions = SenderRestrictions {
            authenticated_only: attrs.require_auth,
            only: attrs.allowed_senders.as_deref().map(&mut find),
            never: find(&attrs.blocked_senders),
            external: Vec::new(),
        };
        // Only shared mailboxes take their delegates from the directory. For a user's mailbox, the
        // directory may still list delegates whose access has been revoked.
        let delegates = match attrs.mailbox {
            MailboxType::Shared => find(&attrs.delegates),
            MailboxType::User | MailboxType::Linked => Vec::new(),
        };
        let to = match &attrs.forward {
            Some(ForwardTarget::Member(member)) => {
                find(std::slice::from_ref(member)).first().copied().map(ForwardTo::Account)
            }
            Some(ForwardTarget::Address(address)) => Some(ForwardTo::Address(address.clone())),
            None => None,
        };
        let forward = to.map(|to| Forward { to, copy: attrs.keep_copy });
        let nickname = attrs.nickname.clone();
        let hidden = attrs.hidden;
        let source_mail = SourceAttributes {
            hidden,
            nickname,
            sender_restrictions,
            forward,
            delegates,
            without_mailbox: attrs.purpose == Purpose::ADMINISTRATION,
            site_attribute: attrs.site_attribute.clone(),
            // A manager who is not synchronised is no fault, and affects no mail.
            manager: attrs.manager.as_ref().and_then(|manager| self.id(manager)),
            ..SourceAttributes::default()
        };
        (source_mail, complete)
    }

    fn id(&self, member: &MemberRef) -> Option<AccountId> {
        self.ids.get(self.members.resolve(member)?).copied()
    }
}
