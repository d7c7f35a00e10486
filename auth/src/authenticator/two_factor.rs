//! The second step of a web login whose account needs two factors.

use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;

use crate::{
    AuthError, Authenticator, DeviceKind, Identity, LoginOrigin, Service, TwoFactorPolicy,
    auth_state::LoginFailure, grant::SessionGrant, identity::RECENT_LOGIN,
};

const PENDING_LOGIN_PURPOSE: &str = "pending login";

/// What a user must do to satisfy the two-factor policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecondStep {
    /// Enter a code from the authenticator app.
    Code,
    /// Start again with a passkey, which is the user's only second factor.
    Passkey,
    /// Set up an authenticator app.
    Enrolment,
}

/// A login that awaits its [`SecondStep`]. It cannot start a session.
pub struct PendingLogin {
    pub identity: Identity,
    pub device: DeviceKind,
}

impl Authenticator {
    pub fn two_factor_policy(&self) -> TwoFactorPolicy {
        self.inner.two_factor_policy()
    }

    /// Returns the time from which the policy requires two factors of an account, if it does.
    pub fn two_factor_deadline(&self, account: AccountId) -> Option<Timestamp> {
        self.inner.two_factor_deadline(account)
    }

    /// Returns whether the policy applies to an account and its grace period has ended.
    pub fn is_two_factor_enforced(&self, account: AccountId) -> bool {
        self.inner.is_two_factor_enforced(account)
    }

    /// Returns how the owner of an account can provide a second factor.
    pub fn second_step(&self, account: AccountId) -> SecondStep {
        if self.inner.totp_state(account).enabled {
            SecondStep::Code
        } else if self.passkeys(account).is_empty() {
            SecondStep::Enrolment
        } else {
            SecondStep::Passkey
        }
    }

    /// Returns the step that is missing before `identity` can start a web session.
    pub fn missing_step(&self, identity: &Identity) -> Option<SecondStep> {
        let is_lacking = self.inner.lacks_second_factor(&identity.grant, Service::Http);
        is_lacking.then(|| self.second_step(identity.account.id))
    }

    /// Returns a token with which any node can resume the login for a few minutes.
    pub fn suspend_login(&self, login: &PendingLogin) -> String {
        self.inner.seal_token(PENDING_LOGIN_PURPOSE, &(&login.identity.grant, login.device))
    }

    /// Returns a suspended login, unless it has timed out or its credentials are no longer valid.
    pub fn resume_login(&self, token: &str, origin: &LoginOrigin) -> Option<PendingLogin> {
        let (grant, device): (SessionGrant, _) =
            self.inner.open_token(PENDING_LOGIN_PURPOSE, token)?;
        let account = self.inner.validate_grant(&grant).ok()?;
        self.inner.admission.check_access_rules(account.id, origin).ok()?;
        let (mechanism, rights) = (grant.mechanism, self.inner.directory.rights(account.id));
        let identity = Identity { account, mechanism, rights, grant, proxy_user: None };
        Some(PendingLogin { identity, device })
    }

    /// Completes a login with a code from the authenticator app or a recovery code.
    pub async fn complete_login(
        &self,
        identity: Identity,
        code: &str,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        let (auth, code, origin) = (self.clone(), code.to_owned(), origin.clone());
        // As for a password, the attempt counts even if the client disconnects, and only a few can
        // run before the lockout takes effect.
        let attempt = async move {
            let (account, mechanism) = (identity.account.clone(), identity.mechanism);
            let queue = auth.inner.attempt_queue("", Some(&account)).ok_or(AuthError::Busy)?;
            let _permit = queue.acquire().await.map_err(|_| AuthError::Busy)?;
            auth.inner.verify_second_factor(identity, Some(&code)).await.map_err(|reason| {
                let failure = LoginFailure::new(reason, &account.name, Some(account.clone()));
                auth.inner.record_failure(failure, mechanism, &origin)
            })
        };
        tokio::spawn(attempt).await.unwrap_or(Err(AuthError::Busy))
    }

    /// Returns the identity with which a user continues after [`Authenticator::confirm_totp`] has
    /// accepted a code and ended the account's sessions.
    pub fn after_totp_enrolment(&self, identity: Identity) -> Identity {
        let mut identity = self.advance_session_epoch(identity);
        identity.grant.is_multi_factor = true;
        identity
    }

    /// Returns whether the user has just signed in with a passkey or at the identity provider. Such
    /// a user may have no password with which to confirm a sensitive change.
    pub fn is_recent_passwordless(&self, identity: &Identity) -> bool {
        identity.grant.passwordless_at.is_some_and(|at| self.inner.now().since(at) < RECENT_LOGIN)
    }
}
