//! The administrator who makes a change, and the state that the change applies to.

use posthouse_auth::Authenticator;
use posthouse_cluster::Environment;
use posthouse_directory::{AccountId, Actor, Directory, DomainId, Rights};
use posthouse_store::Stores;

use crate::AccountError;

/// The state of a node, and the administrator who acts on it.
pub struct AdminContext {
    pub directory: Directory,
    pub auth: Authenticator,
    pub stores: Stores,
    pub env: Environment,
    pub caller: Administrator,
}

/// What a domain administrator sees instead of the name of an account in another domain.
pub const FOREIGN_ACCOUNT: &str = "An account in another domain";

/// The originator of an administrative operation.
#[derive(Clone, Debug)]
pub struct Administrator {
    /// The actor that the audit log records.
    pub actor: Actor,
    /// The effective rights.
    pub rights: Rights,
    /// The only domain that the administrator can see, or `None` for all domains.
    pub domain_scope: Option<DomainId>,
}

impl Administrator {
    pub fn can_see(&self, domain: DomainId) -> bool {
        self.domain_scope.is_none_or(|own| own == domain)
    }

    /// Returns whether an account exists in a domain that the administrator cannot see.
    pub fn is_foreign(&self, directory: &Directory, account: AccountId) -> bool {
        directory.entry(account).is_some_and(|entry| !self.can_see(entry.view().domain))
    }

    /// Fails if the administrator acts through an API token of `account`. The token could otherwise
    /// be exchanged for credentials that outlive it.
    pub(crate) fn check_not_token_owner(&self, account: AccountId) -> Result<(), AccountError> {
        if matches!(self.actor, Actor::ApiToken { owner, .. } if owner == account) {
            return Err(AccountError::forbidden(
                "an API token cannot change the account of its owner or open its mailbox",
            ));
        }
        Ok(())
    }

    /// Fails if `rights` exceed the administrator's own. For the help desk, every role does.
    pub fn check_can_grant(&self, rights: Rights) -> Result<(), AccountError> {
        if self.rights == Rights::HelpDesk && rights != Rights::None {
            return Err(AccountError::forbidden(
                "the help desk cannot change administrators, service accounts or users who can \
                 search the archive",
            ));
        }
        if rights > self.rights {
            return Err(AccountError::forbidden(
                "domain administrators cannot modify or create administrators with more rights \
                 than their own",
            ));
        }
        Ok(())
    }
}
