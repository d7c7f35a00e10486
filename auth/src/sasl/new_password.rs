//! Tells a mapped user's new password from the previous one during a login.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{
    Account, Actor, Feature, PasswordSet, PasswordVerifier, SourceKind, SourcePassword,
};
use tokio::time::Instant;

use super::password::Proof;
use crate::{
    AuthError,
    auth_state::AuthState,
    credential::{fixed, put_credential},
    policy::source_access::ObservedPassword,
    verify::password::{VerifyError, account_source, by_kerberos, text::Password},
};

/// How long a login waits for a KDC to tell the new password from the previous one.
const KDC_TIMEOUT: Duration = Duration::from_secs(3);

impl AuthState {
    /// Refuses the previous password, which Active Directory accepts in a bind for an hour after a
    /// change. Its KDC never does.
    pub(crate) async fn check_password_is_current(
        &self,
        account: &Account,
        password: &Password,
    ) -> Result<Proof, VerifyError> {
        let has_grace_period = self.has_new_password(account.id)
            && account_source(self, account)
                .is_some_and(|source| source.kind == SourceKind::ActiveDirectory);
        if !has_grace_period {
            return Ok(Proof::Password);
        }
        match self.ask_kdc(account, password).await {
            Some(Ok(()) | Err(VerifyError::Rejected(AuthError::PasswordExpired))) => {
                Ok(Proof::Password)
            }
            Some(Err(wrong @ VerifyError::Rejected(AuthError::WrongPassword))) => Err(wrong),
            _ if self.stolen_password(account.id).is_some() => {
                Err(VerifyError::Rejected(AuthError::PasswordReported))
            }
            // Without a KDC, a routine change must not lock the user out for an hour.
            _ => Ok(Proof::PasswordInDoubt),
        }
    }

    async fn ask_kdc(
        &self,
        account: &Account,
        password: &Password,
    ) -> Option<Result<(), VerifyError>> {
        let (source, principal) =
            (account_source(self, account)?, account.user()?.principals.first()?);
        let (pool, deadline) = (&self.directories.controllers, Instant::now() + KDC_TIMEOUT);
        let password = password.as_sent();
        let Some(acceptor) = self.keytabs.acceptor() else {
            return Some(
                by_kerberos::check_password(pool, &source, principal, password, deadline).await,
            );
        };
        let verified =
            by_kerberos::verify_password(pool, &source, principal, password, acceptor, deadline);
        // A KDC that has not replicated the change still accepts the previous password.
        Some(verified.await.and_then(|client| {
            let is_current = self.check_ticket_password(account.id, client.password_set);
            is_current.map_err(|_| VerifyError::Rejected(AuthError::WrongPassword))
        }))
    }

    /// Notices a new password in Open Directory, which publishes no time of the last change. It shows
    /// when the directory accepts another password than at the previous login. Other LDAP directories
    /// are excluded, because their users can have several valid passwords.
    pub(crate) async fn observe_password(&self, account: &Account, password: &Password) {
        if !self.is_observed(account) || self.verifier_cache.is_fresh(account.id, password) {
            return;
        }
        let known: Option<ObservedPassword> = self.credential(account.id, fixed::OBSERVED);
        let context = format!("observed password {}", account.id.0);
        let is_new = match &known {
            Some(known) => self.differs(&context, known, password).await,
            // An administrator who has turned off cached credentials expects no new verifiers.
            None => !self.verifier_cache.ttl(account).is_zero(),
        };
        if !is_new {
            return;
        }
        let (known, now) = (known.map(|known| known.password), self.now());
        let PasswordVerifier(verifier) = self.hasher.hash(password.as_sent()).await;
        let observed = ObservedPassword {
            verifier: STANDARD.encode(self.vault.seal(&context, verifier.as_bytes())),
            password: SourcePassword::after_read(known, PasswordSet::At(now), now, false),
        };
        let Some(change) = put_credential(account.id, fixed::OBSERVED, Some(&observed)) else {
            return;
        };
        let actor = Actor::System("authentication".to_owned());
        if let Err(error) = self.directory.change(actor, change).await {
            tracing::warn!(target: "warning", %error, "cannot record a new password");
        }
    }

    async fn differs(&self, context: &str, known: &ObservedPassword, password: &Password) -> bool {
        let sealed = STANDARD.decode(&known.verifier).unwrap_or_default();
        let Some(verifier) = self.vault.unseal(context, &sealed) else { return false };
        let verifier = PasswordVerifier(String::from_utf8_lossy(&verifier).into_owned());
        matches!(self.hasher.verify(Some(&verifier), password).await, Ok(false))
    }

    fn is_observed(&self, account: &Account) -> bool {
        account_source(self, account).is_some_and(|source| source.kind == SourceKind::OpenDirectory)
            && self.directory.supports(Feature::SourceAccess)
            && self.directory.is_writable()
    }
}
