//! Self-service password changes. A local user's password is changed in Posthouse, and a mapped
//! user's password in the external directory. An expired password is accepted for changing the
//! password, but for nothing else.

use std::sync::Arc;

use posthouse_directory::{Account, AccountOrigin, Actor, Change, ChangeError};
use zeroize::Zeroizing;

use super::validate::is_password_changeable;
use crate::{
    AuthError, Authenticator, Identity, LoginOrigin, Mechanism,
    credential::verifier_hash,
    grant::SessionGrant,
    sasl::password::PasswordAttempt,
    verify::password::{self, text::Password},
};

/// The reason why a password was not changed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PasswordChangeError {
    /// The old password failed verification, or the new one was rejected with
    /// [`AuthError::NewPassword`].
    #[error(transparent)]
    Refused(#[from] AuthError),
    /// The new password could not be stored.
    #[error(transparent)]
    Failed(#[from] ChangeError),
}

impl Authenticator {
    /// Returns whether the user can change the password through Posthouse: it is local, or its
    /// source allows changes.
    pub fn can_change_password(&self, account: &Account) -> bool {
        is_password_changeable(&self.inner, account)
    }

    /// Changes a password from the web UI. The user authenticates with the old password, which may
    /// have expired, and with the second factor if there is one. All sessions of the account end,
    /// and the returned identity can start a new one.
    pub async fn change_password(
        &self,
        name: &str,
        old: &str,
        new: &str,
        code: Option<&str>,
        origin: &LoginOrigin,
    ) -> Result<Identity, PasswordChangeError> {
        let attempt = PasswordAttempt {
            mechanism: Mechanism::Password,
            origin: origin.clone(),
            name: name.to_owned(),
            password: Password::new(old),
            authzid: String::new(),
            new_password: Some(Zeroizing::new(new.to_owned())),
        };
        let code = code.map(str::to_owned);
        let identity = self.verify_credentials(attempt, code).await?;
        // The change runs in its own task so that it completes if the browser disconnects.
        // Otherwise the password could change without the sessions being ended.
        let (auth, old, new) = (self.clone(), Password::new(old)?, Zeroizing::new(new.to_owned()));
        let change = async move {
            match identity.account.origin {
                AccountOrigin::Local => auth.change_local_password(identity, &new).await,
                AccountOrigin::Mapped { .. } => {
                    auth.change_directory_password(identity, &old, &new).await
                }
            }
        };
        tokio::spawn(change).await.unwrap_or(Err(PasswordChangeError::Refused(AuthError::Busy)))
    }

    async fn change_local_password(
        &self,
        identity: Identity,
        new: &str,
    ) -> Result<Identity, PasswordChangeError> {
        let (new, before) = (self.new_password(new).await.chosen(), &identity.account);
        let actor = Actor::Account(before.id);
        // A temporary password starts no session, so it cannot have created a credential.
        let account = match self.password_state(before).must_change {
            true => self.put_password(actor, before, &new).await?,
            false => self.reset_password(actor, before, &new).await?,
        };
        let grant = SessionGrant { password: verifier_hash(&account), ..identity.grant };
        Ok(Identity { account: Arc::new(account), grant, ..identity })
    }

    async fn change_directory_password(
        &self,
        mut identity: Identity,
        old: &Password,
        new: &str,
    ) -> Result<Identity, PasswordChangeError> {
        let (inner, account) = (&self.inner, identity.account.clone());
        let new = Password::new(new)?;
        password::change::change(&inner.directories, &account, old, &new).await?;
        identity.grant.own_password_change = Some(inner.now());
        inner.verifier_cache.invalidate(account.id).await;
        // The remembered wrong passwords are cleared, because one of them may be the new password.
        inner.upstream.reset(account.id).await;
        inner.observe_password(&account, &new).await;
        inner.verifier_cache.store(&account, &new);
        let audit_entry =
            Change::Audit(format!("changed the password of {} in the directory", account.name));
        let recorded = [inner.record_own_password_change(account.id), audit_entry];
        let changes = inner.next_epoch_change(account.id).into_iter().chain(recorded).collect();
        let ended = inner.directory.change(Actor::Account(account.id), Change::All(changes)).await;
        match ended {
            Ok(()) => Ok(self.advance_session_epoch(identity)),
            // The old sessions could not be ended. The password change is still reported as
            // successful, because the external directory already has the new password and that
            // cannot be rolled back.
            Err(error) => {
                tracing::warn!(target: "warning", %error,
                    "cannot end the sessions that were opened with the previous password");
                Ok(identity)
            }
        }
    }
}
