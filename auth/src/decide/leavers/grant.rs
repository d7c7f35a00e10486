//! Checks whether the grant of an open session is still valid.

use std::{net::IpAddr, sync::Arc};

use posthouse_directory::{Account, AccountId, Change, Space, State};

use crate::{
    Service,
    credential::{document_key, fixed, put, verifier_hash},
    decide::{access::Rules, acting},
    grant::{Epoch, Grant},
    ground::Ground,
    identity::{openable, usable},
};

/// The reason why an authenticated session is ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Ended {
    /// The account was deleted.
    #[error("the account was removed")]
    Removed,
    /// The account was disabled, locally or in the external directory, for the given cause.
    #[error("the account is disabled: {0}")]
    Disabled(String),
    /// The account has expired.
    #[error("the account has expired")]
    Expired,
    /// The password was changed after the login.
    #[error("the password was changed")]
    PasswordChanged,
    /// The app password or registered certificate used for the login was revoked.
    #[error("the application password was taken back")]
    CredentialRevoked,
    /// The user or an administrator ended all sessions.
    #[error("all sessions of the account were ended")]
    SignedOut,
    /// An access rule denies the service from this address.
    #[error("the service is not allowed from this address any more")]
    NotAllowedHere,
    /// The proxy user has lost the right to act as this user, or its own credentials have become
    /// invalid.
    #[error("the service account may not act as somebody else any more")]
    ProxyRevoked,
}

impl Ended {
    /// Returns the message sent to the client on disconnect. It gives the reason but omits any text
    /// written by an administrator.
    pub fn public(&self) -> &'static str {
        match self {
            Self::Removed | Self::Disabled(_) => "the account is no longer enabled",
            Self::Expired => "the account has expired",
            Self::PasswordChanged => "the password was changed, sign on anew",
            Self::CredentialRevoked => "the application password was taken back",
            Self::SignedOut => "all sessions of the account were ended, sign on anew",
            Self::NotAllowedHere => "the service is not allowed from this address any more",
            Self::ProxyRevoked => "the right to act as somebody else is over",
        }
    }
}

impl Ground {
    /// Returns the account if a session with this grant may continue. `access` holds the access
    /// rules, the service and the client address.
    pub(crate) fn judge(
        &self,
        grant: &Grant,
        place: (&Rules, Service, IpAddr),
    ) -> Result<Arc<Account>, Ended> {
        let account = self.still_proven(grant)?;
        let (rules, service, address) = place;
        if let Some(acting) = &grant.acting {
            let proven = self.still_proven(acting).is_ok();
            if !proven || !acting::may_act(self, acting.account, &account, (service, address)) {
                return Err(Ended::ProxyRevoked);
            }
        }
        let allowed = rules.allow(&*self.people, grant.account, service, address);
        allowed.map_err(|_| Ended::NotAllowedHere)?;
        Ok(account)
    }

    /// Returns the account if it is usable and the credentials of the grant are still valid.
    fn still_proven(&self, grant: &Grant) -> Result<Arc<Account>, Ended> {
        let account = self.people.account(grant.account).ok_or(Ended::Removed)?;
        let may_go_on = if grant.acting.is_some() { openable } else { usable };
        if may_go_on(&account, self.now()).is_err() {
            return Err(match (&account.state, account.user()) {
                (_, None) => Ended::Removed,
                (State::Disabled(cause), _) => Ended::Disabled(cause.clone()),
                (State::Enabled, _) => Ended::Expired,
            });
        }
        if grant.password != verifier_hash(&account) {
            return Err(Ended::PasswordChanged);
        }
        let epoch: Epoch = self.credential(grant.account, fixed::SESSIONS).unwrap_or_default();
        if epoch.epoch != grant.epoch {
            return Err(Ended::SignedOut);
        }
        if let Some(id) = grant.credential
            && self.people.document(Space::Credential, &document_key(grant.account, id)).is_none()
        {
            return Err(Ended::CredentialRevoked);
        }
        Ok(account)
    }

    /// Returns the change that ends all sessions of an account.
    pub(crate) fn next_epoch(&self, account: AccountId) -> Option<Change> {
        let before: Epoch = self.credential(account, fixed::SESSIONS).unwrap_or_default();
        put(account, fixed::SESSIONS, Some(&before.next()))
    }
}
