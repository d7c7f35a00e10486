//! The limits of a domain: its number of users and the size of the messages that they send.

use serde::{Deserialize, Serialize};

use crate::{
    Account, AccountId, Change, ChangeRefusedError, Directory, Document, DocumentSpace, DomainId,
    UnreadableDocument,
};

/// The limits that a full administrator has set for a domain. `None` means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DomainLimits {
    /// The maximum number of users, including disabled users and shared mailboxes. Users from a
    /// source count towards it, but a synchronisation is never refused, because mail to the missing
    /// users would bounce.
    pub max_users: Option<u32>,
    /// The maximum size in bytes of a message from a user who has no size limit of their own.
    pub message_bytes: Option<u64>,
}

impl Document for DomainLimits {
    const SPACE: DocumentSpace = DocumentSpace::DomainLimits;
    type Key = DomainId;
}

impl Directory {
    /// Returns the limits of a domain.
    pub fn domain_limits(&self, domain: DomainId) -> Result<DomainLimits, UnreadableDocument> {
        Ok(self.get(domain)?.unwrap_or_default())
    }

    /// Returns the size limit for the messages that a user sends: the user's own, or else that of
    /// the rules, or else that of the domain. The global limit applies in addition.
    pub fn outgoing_size_limit(&self, user: &Account) -> Result<Option<u64>, UnreadableDocument> {
        let own = self.own_mail_limits(user.id)?.message_bytes;
        match own.or(self.rule_outcome(user.id)?.message_bytes()) {
            Some(bytes) => Ok(Some(bytes)),
            None => Ok(self.domain_limits(user.domain)?.message_bytes),
        }
    }

    /// Appends a [`Change::IfUsersAtMost`] for each limited domain that the change adds a user to.
    /// The state machine then counts the users, so concurrent requests cannot exceed the limit.
    pub(crate) fn with_user_limits(&self, change: Change) -> Result<Change, ChangeRefusedError> {
        let mut users = Vec::new();
        collect_users(&change, &mut users);
        users.retain(|(user, domain)| {
            self.read(|index| index.view(*user).is_none_or(|before| before.domain != *domain))
        });
        users.dedup_by_key(|(_, domain)| *domain);
        let mut conditions = Vec::new();
        for (_, domain) in users {
            let limits = self.domain_limits(domain);
            let limits = limits.map_err(|error| ChangeRefusedError::Invalid(error.to_string()))?;
            conditions.extend(limits.max_users.map(|max| Change::IfUsersAtMost { domain, max }));
        }
        Ok(match change {
            change if conditions.is_empty() => change,
            Change::All(changes) => Change::All(changes.into_iter().chain(conditions).collect()),
            change => Change::All(std::iter::once(change).chain(conditions).collect()),
        })
    }
}

/// Collects the users that a change creates or replaces, except those of a synchronisation.
fn collect_users(change: &Change, users: &mut Vec<(AccountId, DomainId)>) {
    match change {
        Change::All(changes) => changes.iter().for_each(|change| collect_users(change, users)),
        Change::PutAccount(account) | Change::PutAccountIn { account, .. } => {
            users.extend(account.user().map(|_| (account.id, account.domain)));
        }
        _ => {}
    }
}
