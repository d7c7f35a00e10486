//! Verifies the tokens of the identity provider, and maps their users to accounts.

use std::sync::Arc;

use posthouse_directory::{
    Account, AccountId, AccountOrigin, AccountState, Actor, Change, ChangeError, Document,
    DocumentKey, DocumentSpace, Rights,
};

use crate::{
    AuthError, Authenticator, Identity, LoginOrigin, Mechanism, OidcLink, OidcProvider,
    auth_state::AuthState,
    error::escaped,
    verify::oidc::{
        Claims,
        client::{MAX_AGE, MIN_AGE, Metadata},
        jwt::Jwt,
        rejected,
    },
};

/// The account that a token's user signs in to.
pub(crate) struct AccountMatch {
    pub(crate) account: Arc<Account>,
    /// The link to store, if this is the user's first sign-in.
    new_link: Option<OidcLink>,
}

impl AuthState {
    /// Returns the provider, whether it is enabled or not.
    pub(crate) fn oidc_provider(&self) -> Option<OidcProvider> {
        self.directory.get(OidcProvider::KEY).ok().flatten()
    }

    pub(crate) async fn oidc_metadata(
        &self,
        provider: &OidcProvider,
    ) -> Result<Arc<Metadata>, AuthError> {
        self.oidc_metadata.get(provider, MAX_AGE, self.clock.monotonic()).await
    }

    /// Verifies the signature of a token. The keys are fetched again if none fits, because the
    /// provider may have rotated them.
    pub(crate) async fn verify_signature(
        &self,
        provider: &OidcProvider,
        token: &str,
    ) -> Result<(Claims, Arc<Metadata>), AuthError> {
        let jwt = Jwt::parse(token)?;
        let mut metadata = self.oidc_metadata(provider).await?;
        if !jwt.is_signed_by(&metadata.keys) {
            metadata = self.oidc_metadata.get(provider, MIN_AGE, self.clock.monotonic()).await?;
        }
        Ok((jwt.verify(&metadata.keys)?, metadata))
    }

    /// Verifies a mail client's access token, apart from its scope.
    pub(crate) async fn verify_access_token(
        &self,
        provider: &OidcProvider,
        token: &str,
    ) -> Result<Claims, AuthError> {
        let (claims, metadata) = self.verify_signature(provider, token).await?;
        let issuer = metadata.access_token_issuer.as_ref().unwrap_or(&provider.issuer);
        claims.check(issuer, &provider.mail_audience, self.now())?;
        Ok(claims)
    }

    /// Returns the accounts that have this link.
    pub(crate) fn linked_accounts(&self, link: &OidcLink) -> Vec<AccountId> {
        // Searching the text first avoids decoding every document.
        let subject = serde_json::Value::from(link.subject.as_str()).to_string();
        let documents = self.directory.documents(OidcLink::SPACE, &[]).into_iter();
        documents
            .filter(|(_, text)| text.contains(&subject))
            .filter(|(_, text)| serde_json::from_str(text).is_ok_and(|it: OidcLink| it == *link))
            .filter_map(|(key, _)| <AccountId as DocumentKey>::decode(&key))
            .collect()
    }

    /// Returns the subject that is linked to an account under the provider's current settings.
    pub(crate) fn linked_subject(
        &self,
        provider: &OidcProvider,
        account: AccountId,
    ) -> Result<Option<String>, AuthError> {
        let link =
            self.directory.get::<OidcLink>(account).map_err(|it| rejected(it.to_string()))?;
        Ok(link.filter(|link| *link == provider.link(&link.subject)).map(|link| link.subject))
    }

    /// Returns whether an account has an administrative role, or can read other users' mail as a
    /// service account or in the archive.
    fn is_privileged(&self, account: AccountId) -> bool {
        let has_grant = |id: AccountId| {
            [DocumentSpace::Proxy, DocumentSpace::ArchiveRight]
                .into_iter()
                .any(|space| !self.directory.documents(space, id.0.as_bytes()).is_empty())
        };
        self.directory.rights(account) > Rights::None
            || self.directory.groups(account).into_iter().chain([account]).any(has_grant)
    }

    /// Returns whether the token and the account both have a SID, and they differ.
    fn has_other_sid(&self, account: &Account, claims: &Claims) -> bool {
        let sids = self.directory.sid_of(account.id).zip(claims.windows_sid());
        sids.is_some_and(|(own, claimed)| own.to_string() != claimed)
    }

    /// Returns whether a subject that is derived from a name still belongs to the linked account. A
    /// directory user must still have that name. A local account can be linked to any name.
    fn still_owns_name(&self, account: &Account, provider: &OidcProvider, claims: &Claims) -> bool {
        let name = claims.login_name(&provider.login_claim).ok();
        let owner = name.and_then(|name| self.directory.login(name));
        match owner {
            Some(owner) if owner.id == account.id => !self.has_other_sid(account, claims),
            _ => account.origin == AccountOrigin::Local && account.state == AccountState::Enabled,
        }
    }

    /// Finds the account of a token's user. A name can be reassigned at the provider, so it selects
    /// only an account that has no link yet, and never a privileged one.
    pub(crate) fn match_account(
        &self,
        provider: &OidcProvider,
        claims: &Claims,
    ) -> Result<AccountMatch, AuthError> {
        let claim = &provider.subject_claim;
        let subject =
            claims.text(claim).ok_or_else(|| rejected(format!("it has no claim {claim}")))?;
        let link = provider.link(subject);
        let refused = |why: String| rejected(format!("{why} ({claim} {})", escaped(subject)));
        match self.linked_accounts(&link)[..] {
            [] => {}
            [id] => {
                let account = self.directory.account(id).ok_or(AuthError::UnknownUser)?;
                if !provider.reuses_subjects() || self.still_owns_name(&account, provider, claims) {
                    return Ok(AccountMatch { account, new_link: None });
                }
            }
            _ => return Err(refused("its user is linked to several accounts".to_owned())),
        }
        let name = claims.login_name(&provider.login_claim)?;
        let (account, name) = (self.directory.login(name), escaped(name));
        let account = account.ok_or_else(|| refused(format!("no account has the name {name}")))?;
        if self.has_other_sid(&account, claims) {
            return Err(refused(format!(
                "the account {name} belongs to a former user of that name"
            )));
        }
        if self.linked_subject(provider, account.id)?.is_some() {
            return Err(refused(format!("the account {name} is linked to another user")));
        }
        if self.is_privileged(account.id) {
            return Err(refused(format!("the privileged account {name} has not been linked")));
        }
        Ok(AccountMatch { account, new_link: Some(link) })
    }

    /// Admits the user of a verified token, and stores the link at the first sign-in.
    pub(crate) async fn admit_token_user(
        &self,
        provider: &OidcProvider,
        claims: &Claims,
        mechanism: Mechanism,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        let AccountMatch { account, new_link } = self.match_account(provider, claims)?;
        let is_multi_factor = provider.enforces_mfa || claims.is_multi_factor();
        let identity =
            self.admission.admit_federated(account, mechanism, origin, is_multi_factor)?;
        if let Some(link) = new_link {
            let (account, subject) = (&identity.account, escaped(&link.subject));
            let text = format!("linked {} to the identity provider's user {subject}", account.name);
            let former = self.linked_accounts(&link).into_iter().map(Change::remove::<OidcLink>);
            let new = [Change::put(account.id, &link), Change::Audit(text)];
            let changes = Change::All(former.chain(new).collect());
            let stored = self.directory.change(Actor::Account(account.id), changes).await;
            stored.map_err(|error| AuthError::DirectoryDown(error.to_string()))?;
        }
        Ok(identity)
    }
}

impl Authenticator {
    /// Unlinks the disabled accounts if the provider gives their subjects to whoever gets their
    /// names next. Otherwise, enabling such an account would open it to that person.
    pub async fn unlink_disabled_accounts(&self) -> Result<(), ChangeError> {
        let directory = &*self.inner.directory;
        if !self.oidc_provider().is_some_and(|provider| provider.reuses_subjects()) {
            return Ok(());
        }
        let linked = directory.get_all::<OidcLink>().into_iter();
        let accounts = linked.filter_map(|(id, _)| directory.account(id));
        for account in accounts.filter(|account| account.state != AccountState::Enabled) {
            let text =
                format!("unlinked the disabled user {} from the identity provider", account.name);
            let changes = vec![Change::remove::<OidcLink>(account.id), Change::Audit(text)];
            directory
                .change(Actor::System("authentication".to_owned()), Change::All(changes))
                .await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
