//! Administrative operations for the web UI and the CLI: last logins and proxy grants.

use std::collections::HashSet;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, ChangeError};

use crate::{Authenticator, Origin, ProxyGrant, SignedOn, decide::acting, remember::last_sign_on};

impl Authenticator {
    /// Qualifies a login name with the domain that the setting `auth.domain_addresses` assigns to
    /// the local address, if any.
    pub fn full_name(&self, name: &str, origin: &Origin) -> String {
        self.inner.full_name(name, origin)
    }

    /// Returns the user's last login. Returns `None` if no login has been recorded in the last two
    /// years.
    pub fn last_sign_on(&self, account: AccountId) -> Option<SignedOn> {
        last_sign_on::of(&*self.inner.people, account)
    }

    /// Returns the accounts that have logged in since the given time.
    pub fn signed_on_since(&self, since: Timestamp) -> HashSet<AccountId> {
        last_sign_on::since(&*self.inner.people, since)
    }

    /// Returns all proxy grants.
    pub fn proxies(&self) -> Vec<(AccountId, ProxyGrant)> {
        acting::all(&*self.inner.people)
    }

    /// Grants the right to act as other users, or revokes it if `grant` is `None`. `account` is a
    /// user or a group.
    pub async fn set_proxy(
        &self,
        actor: Actor,
        account: AccountId,
        grant: Option<&ProxyGrant>,
    ) -> Result<(), ChangeError> {
        self.inner.people.change(actor, acting::granting(account, grant)?).await
    }
}
