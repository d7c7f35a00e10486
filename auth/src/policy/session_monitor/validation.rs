//! Checks whether an open session may continue, by comparing the state recorded at login (its
//! grant) with the current state of the account.

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_directory::{Account, AccountId, Change, DocumentSpace};

use crate::{
    AuthError, Mechanism, Passkey, Service,
    context::AuthContext,
    credential::{document_key, fixed, put_credential, verifier_hash},
    grant::{SessionEpoch, SessionGrant},
    identity::{check_proxy_target, check_usable},
    policy::{access::AccessRules, proxy_authz},
};

/// How long a session with a client certificate lasts. Only a login checks the certificate's CA,
/// revocation and expiry, and clients repeat it without asking the user.
const CERTIFICATE_SESSION: Duration = Duration::from_hours(1);

/// The reason why an authenticated session is ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum SessionEndReason {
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
    /// The external directory must confirm the user by another login.
    #[error("the directory must confirm the user again")]
    Unconfirmed,
    /// The client must present its certificate again.
    #[error("the client certificate must be checked again")]
    CertificateCheckDue,
    /// The app password or registered certificate used for the login was revoked.
    #[error("the app password was revoked")]
    CredentialRevoked,
    /// The user or an administrator ended all sessions.
    #[error("all sessions of the account were ended")]
    SignedOut,
    /// An access rule denies the service from this address.
    #[error("the service is no longer allowed from this address")]
    NotAllowedHere,
    /// An administrator has turned off the service for this user.
    #[error("the protocol was turned off for this user")]
    ProtocolDisabled,
    /// The proxy user has lost the right to act as this user, or its own credentials have become
    /// invalid.
    #[error("the service account is no longer authorised to act as this user")]
    ProxyRevoked,
    /// The passkey used for the login was removed.
    #[error("the passkey was removed")]
    PasskeyRemoved,
    /// The login had one factor, and the two-factor policy now applies to the account.
    #[error("two-factor authentication is now required")]
    SecondFactorRequired,
    /// This node's configuration is stale, so the account may have been disabled.
    #[error("the configuration of this node is out of date")]
    StaleConfiguration,
}

impl SessionEndReason {
    /// Returns the message sent to the client on disconnect. It gives the reason but omits any text
    /// written by an administrator.
    pub fn client_message(&self) -> &'static str {
        match self {
            Self::Removed | Self::Disabled(_) => "the account is no longer enabled",
            Self::Expired => "the account has expired",
            Self::StaleConfiguration => "the server is temporarily unavailable, try again later",
            Self::PasswordChanged => "the password was changed, sign in again",
            Self::Unconfirmed | Self::CertificateCheckDue => {
                "the session has expired, sign in again"
            }
            Self::CredentialRevoked => "the app password was revoked",
            Self::SignedOut => "all sessions of the account were ended, sign in again",
            Self::NotAllowedHere => "the service is no longer allowed from this address",
            Self::ProtocolDisabled => "the protocol was turned off for this account",
            Self::ProxyRevoked => "the right to act as another user was revoked",
            Self::PasskeyRemoved => "the passkey was removed",
            Self::SecondFactorRequired => "two-factor authentication is now required",
        }
    }
}

impl AuthContext {
    /// Returns the account if a session with this grant may continue. `access` holds the access
    /// rules, the service and the client address.
    pub(crate) fn validate_session(
        &self,
        grant: &SessionGrant,
        access: (&AccessRules, Service, IpAddr),
    ) -> Result<Arc<Account>, SessionEndReason> {
        if self.directory.is_stale() {
            return Err(SessionEndReason::StaleConfiguration);
        }
        self.validate_login(grant, access)
    }

    /// Like [`Self::validate_session`], but never fails temporarily.
    pub(crate) fn validate_login(
        &self,
        grant: &SessionGrant,
        access: (&AccessRules, Service, IpAddr),
    ) -> Result<Arc<Account>, SessionEndReason> {
        let account = self.validate_grant(grant)?;
        let (rules, service, address) = access;
        if let Some(acting) = &grant.acting {
            let is_valid = self.validate_grant(acting).is_ok();
            if !is_valid
                || !proxy_authz::may_act_as(self, acting.account, &account, (service, address))
            {
                return Err(SessionEndReason::ProxyRevoked);
            }
        }
        if self.lacks_second_factor(grant, service) {
            return Err(SessionEndReason::SecondFactorRequired);
        }
        let allowed = rules.check(&*self.directory, grant.account, service, address);
        allowed.map_err(|error| match error {
            AuthError::ProtocolDisabled(_) => SessionEndReason::ProtocolDisabled,
            _ => SessionEndReason::NotAllowedHere,
        })?;
        Ok(account)
    }

    /// Returns the account if it is usable and the credentials of the grant are still valid.
    pub(crate) fn validate_grant(
        &self,
        grant: &SessionGrant,
    ) -> Result<Arc<Account>, SessionEndReason> {
        let account = self.directory.account(grant.account).ok_or(SessionEndReason::Removed)?;
        let check_state = if grant.acting.is_some() { check_proxy_target } else { check_usable };
        if check_state(&account, self.now()).is_err() {
            return Err(match (account.state.reason(), account.user()) {
                (_, None) => SessionEndReason::Removed,
                (Some(reason), _) => SessionEndReason::Disabled(reason.to_owned()),
                (None, _) => SessionEndReason::Expired,
            });
        }
        if grant.password != verifier_hash(&account) {
            return Err(SessionEndReason::PasswordChanged);
        }
        self.check_source_grant(grant)?;
        // An unreadable session epoch ends the session, because the epoch may have been incremented
        // to revoke it.
        if self.session_epoch(grant.account) != Ok(SessionEpoch { epoch: grant.epoch }) {
            return Err(SessionEndReason::SignedOut);
        }
        if let Some(id) = grant.credential
            && self
                .directory
                .document(DocumentSpace::Credential, &document_key(grant.account, id))
                .is_none()
        {
            return Err(SessionEndReason::CredentialRevoked);
        }
        if let Some(id) = grant.passkey
            && !matches!(self.directory.get::<Passkey>((grant.account.0, id)), Ok(Some(_)))
        {
            return Err(SessionEndReason::PasskeyRemoved);
        }
        if grant.mechanism == Mechanism::External
            && self.now().since(grant.logged_in_at) >= CERTIFICATE_SESSION
        {
            return Err(SessionEndReason::CertificateCheckDue);
        }
        Ok(account)
    }

    /// Returns the change that ends all sessions of an account.
    pub(crate) fn next_epoch_change(&self, account: AccountId) -> Option<Change> {
        let before = self.session_epoch(account).unwrap_or_default();
        put_credential(account, fixed::SESSIONS, Some(&before.next()))
    }
}
