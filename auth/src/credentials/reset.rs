//! The replacement of a local password. The old password may have been stolen, so the credentials
//! that it could have created end with it.

use posthouse_directory::{Account, AccountId, Actor, Change, ChangeError, DocumentSpace};

use crate::{
    Authenticator, NewPassword,
    api_tokens::StoredApiToken,
    credential::{parse_random_key, verifier_hash},
    verify::certificates::is_registered_by_administrator,
};

impl Authenticator {
    /// Sets a local user's password, and revokes the app passwords, API tokens and own certificates.
    /// Passkeys need the new password once. Second factors stay, or a reset would bypass them.
    /// Returns the updated account.
    pub async fn reset_password(
        &self,
        actor: Actor,
        account: &Account,
        password: &NewPassword,
    ) -> Result<Account, ChangeError> {
        let mut updated = account.clone();
        let mut changes = password.replacement(&mut updated);
        changes.extend(self.revocations(account.id));
        self.inner.directory.change(actor.clone(), Change::All(changes)).await?;
        // A credential may have been created while the change was being replicated.
        self.revoke_credentials(actor, account.id).await.map(|()| updated)
    }

    /// Completes a reset that has overtaken the creation of a credential by the user, and returns
    /// whether there was one. `authenticated` is the account as the request found it.
    pub async fn revoke_if_reset(&self, authenticated: &Account) -> Result<bool, ChangeError> {
        let current = self.inner.directory.account(authenticated.id);
        if current.is_none_or(|current| verifier_hash(&current) == verifier_hash(authenticated)) {
            return Ok(false);
        }
        let actor = Actor::System("authentication".to_owned());
        self.revoke_credentials(actor, authenticated.id).await.map(|()| true)
    }

    async fn revoke_credentials(
        &self,
        actor: Actor,
        account: AccountId,
    ) -> Result<(), ChangeError> {
        let changes = self.revocations(account);
        if changes.is_empty() {
            return Ok(());
        }
        self.inner.directory.change(actor, Change::All(changes)).await
    }

    fn revocations(&self, account: AccountId) -> Vec<Change> {
        let (space, owner) = (DocumentSpace::Credential, self.inner.account_name(account));
        let mut changes = Vec::new();
        for (key, text) in self.inner.directory.documents(space, account.0.as_bytes()) {
            if parse_random_key(&key).is_some() && !is_registered_by_administrator(&text) {
                changes.push(Change::PutDocument { space, key, value: None });
            }
        }
        for token in self.api_tokens(account) {
            changes.push(Change::remove::<StoredApiToken>((account.0, token.id.0)));
            changes
                .push(Change::Audit(format!("revoked the API token {:?} of {owner}", token.name)));
        }
        for (id, mut passkey) in self.passkeys(account) {
            if !passkey.needs_password {
                let text = format!("suspended the passkey {:?} of {owner}", passkey.name);
                passkey.needs_password = true;
                changes.extend([Change::put((account.0, id), &passkey), Change::Audit(text)]);
            }
        }
        changes
    }
}
