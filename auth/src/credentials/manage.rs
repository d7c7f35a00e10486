//! App password and second factor management for the web UI and the CLI.

use posthouse_directory::{Account, AccountId, Actor, ChangeError};
use zeroize::Zeroizing;

use crate::{
    AppPassword, AuthError, Authenticator, CredentialId, Identity, LoginOrigin, TotpEnrolment,
    TotpState, grant::SessionEpoch,
};

impl Authenticator {
    /// Returns the app passwords of an account, newest first.
    pub fn app_passwords(&self, account: AccountId) -> Vec<AppPassword> {
        self.inner.app_passwords(account)
    }

    /// Creates an app password for the given services, or for all if the list is empty. The
    /// plaintext is returned once and never stored.
    pub async fn create_app_password(
        &self,
        actor: Actor,
        account: AccountId,
        name: &str,
        services: Vec<String>,
    ) -> Result<(CredentialId, Zeroizing<String>), ChangeError> {
        self.inner.create_app_password(actor, account, name, services).await
    }

    /// Revokes an app password and ends the sessions that were authenticated with it. Returns
    /// `false` if it does not exist.
    pub async fn revoke_app_password(
        &self,
        actor: Actor,
        account: AccountId,
        id: CredentialId,
    ) -> Result<bool, ChangeError> {
        self.inner.revoke_app_password(actor, account, id).await
    }

    /// Returns the second factor status of an account.
    pub fn totp(&self, account: AccountId) -> TotpState {
        self.inner.totp_state(account)
    }

    /// Starts TOTP enrolment. The second factor takes effect once [`Authenticator::confirm_totp`]
    /// has accepted a code.
    pub async fn begin_totp(
        &self,
        actor: Actor,
        account: &Account,
        name: &str,
    ) -> Result<TotpEnrolment, ChangeError> {
        self.inner.totp_begin(actor, account, name).await
    }

    /// Enables the second factor if the code is valid, and ends all sessions of the account (see
    /// [`Authenticator::advance_session_epoch`]). Returns the recovery codes, which are shown only
    /// once, or `None` if the code is wrong.
    pub async fn confirm_totp(
        &self,
        actor: Actor,
        account: AccountId,
        code: &str,
    ) -> Result<Option<Vec<String>>, ChangeError> {
        self.inner.totp_confirm(actor, account, code).await
    }

    /// Moves an identity to the next session epoch. Call this after a change that ends all sessions
    /// of the account, such as enabling the second factor, so that the session that made the change
    /// survives.
    pub fn advance_session_epoch(&self, identity: Identity) -> Identity {
        let mut identity = identity;
        identity.grant.epoch = SessionEpoch { epoch: identity.grant.epoch }.next().epoch;
        identity
    }

    /// Disables the second factor. Returns `false` if the account has none.
    pub async fn remove_totp(&self, actor: Actor, account: AccountId) -> Result<bool, ChangeError> {
        self.inner.totp_disable(actor, account).await
    }

    /// Verifies a web UI login like [`Authenticator::verify_password`], including the second factor
    /// if the account has one. Returns [`AuthError::SecondFactorWanted`] if the password is correct
    /// and the code is missing.
    pub async fn verify_web_login(
        &self,
        name: &str,
        password: &str,
        code: Option<&str>,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        self.verify_password_and_code(name, password, code, origin).await
    }
}
