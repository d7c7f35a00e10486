//! Registration of passkeys, and sign-in with them. `host` is always the relying party ID.

use std::sync::Arc;

use posthouse_directory::{Account, AccountId, Actor, Change, Document};
use uuid::Uuid;

use crate::{
    AuthError, Authenticator, Identity, LoginOrigin, Mechanism, Passkey, PasskeyAssertion,
    PasskeyRegistration,
    sasl::password::{self, Proof},
    verify::passkey::rejected,
};

const CHALLENGE_PURPOSE: &str = "passkey challenge";

impl Authenticator {
    /// Returns the passkeys of an account with their ids, oldest first.
    pub fn passkeys(&self, account: AccountId) -> Vec<(Uuid, Passkey)> {
        let directory = &*self.inner.directory;
        let decode = |(key, text): (Vec<u8>, Arc<str>)| {
            let id = Uuid::from_slice(key.get(16..)?).ok()?;
            Some((id, directory.decode(Passkey::SPACE, &key, &text).ok()?))
        };
        let documents = directory.documents(Passkey::SPACE, account.0.as_bytes());
        documents.into_iter().filter_map(decode).collect()
    }

    /// Returns a challenge in Base64url that allows one registration for `account` or, without an
    /// account, one sign-in.
    pub fn passkey_challenge(&self, account: Option<AccountId>) -> String {
        self.inner.seal_token(CHALLENGE_PURPOSE, &account)
    }

    async fn consume_challenge(
        &self,
        challenge: &str,
        account: Option<AccountId>,
    ) -> Result<(), AuthError> {
        if self.inner.open_token(CHALLENGE_PURPOSE, challenge) != Some(account) {
            return Err(rejected("the challenge is invalid or has expired"));
        }
        let is_unused = self.inner.consume_token(&self.inner.used_values, challenge).await;
        if is_unused { Ok(()) } else { Err(rejected("the challenge was replayed")) }
    }

    /// Verifies a registration and returns the passkey, which the caller stores.
    pub async fn register_passkey(
        &self,
        account: AccountId,
        name: &str,
        host: &str,
        registration: PasskeyRegistration,
    ) -> Result<Passkey, AuthError> {
        let challenge = registration.response.challenge("webauthn.create", host)?;
        let mut passkey = Passkey::new(name, host, registration, self.inner.now())?;
        passkey.password_generation = self.inner.password_generation(account);
        self.consume_challenge(&challenge, Some(account)).await?;
        Ok(passkey)
    }

    /// Verifies a sign-in with a passkey, which counts as two factors.
    pub async fn verify_passkey(
        &self,
        host: &str,
        assertion: &PasskeyAssertion,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        let id = Uuid::from_slice(&assertion.user_handle).ok();
        let account = id.and_then(|id| self.inner.directory.account(AccountId(id)));
        let result = self.admit_by_passkey(account.clone(), host, assertion, origin).await;
        self.inner.record_outcome(result, account, Mechanism::Passkey, origin)
    }

    async fn admit_by_passkey(
        &self,
        account: Option<Arc<Account>>,
        host: &str,
        assertion: &PasskeyAssertion,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        let unknown = || rejected("it is not registered");
        let challenge = assertion.response.challenge("webauthn.get", host)?;
        let account = account.ok_or_else(unknown)?;
        let mut passkeys = self.passkeys(account.id).into_iter();
        let found = passkeys.find(|(_, one)| one.credential_id == assertion.response.credential_id);
        let (id, passkey) = found.ok_or_else(unknown)?;
        // The signature is checked first, so that only the owner can cause a replicated write.
        passkey.verify(assertion)?;
        self.consume_challenge(&challenge, None).await?;
        let is_outdated = passkey.needs_password
            || self.inner.is_outdated(account.id, passkey.password_generation);
        let mut is_in_doubt = false;
        // It is not simply refused like an app password, because it may be the only second factor.
        if is_outdated || self.inner.source_access(account.id).is_state_unreadable {
            if assertion.password.is_empty() {
                return Err(AuthError::OutdatedCredential);
            }
            let proof = password::confirm(&self.inner, &account, &assertion.password, origin);
            is_in_doubt = proof.await? == Proof::PasswordInDoubt;
        }
        if is_outdated && !is_in_doubt {
            self.renew_passkey(&account, id, passkey).await?;
        }
        let mut identity =
            self.inner.admission.admit_federated(account, Mechanism::Passkey, origin, true)?;
        identity.grant.passkey = Some(id);
        if is_in_doubt {
            identity.grant.doubt_password(&self.inner.ctx);
        }
        Ok(identity)
    }

    /// Keeps an outdated passkey for a user who has proved the new password.
    async fn renew_passkey(
        &self,
        account: &Account,
        id: Uuid,
        mut passkey: Passkey,
    ) -> Result<(), AuthError> {
        let (directory, key) = (&self.inner.directory, (account.id.0, id));
        // It may have been removed while the directory was verifying the password.
        if !matches!(directory.get::<Passkey>(key), Ok(Some(_))) {
            return Err(rejected("it is not registered"));
        }
        passkey.password_generation = self.inner.password_generation(account.id);
        passkey.needs_password = false;
        if directory.is_writable()
            && let Err(error) =
                directory.change(Actor::Account(account.id), Change::put(key, &passkey)).await
        {
            tracing::warn!(target: "warning", %error, "cannot renew a passkey");
        }
        Ok(())
    }
}
