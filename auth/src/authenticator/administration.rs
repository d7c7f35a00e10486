//! Administrative operations for the web UI and the CLI: last logins, lockouts and proxy grants.

use std::{collections::HashSet, net::IpAddr};

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, ChangeError};

use crate::{
    Authenticator, DisabledServices, LastLogin, LoginOrigin, ProxyGrant, Service,
    policy::{lockout::LockoutSubject, proxy_authz},
    state::last_login,
};

impl Authenticator {
    /// Qualifies a login name with the domain that the setting `auth.domain_addresses` assigns to
    /// the local address, if any.
    pub fn qualify_name(&self, name: &str, origin: &LoginOrigin) -> String {
        self.inner.qualify_name(name, origin)
    }

    /// Returns the user's last login. Returns `None` if no login has been recorded in the last two
    /// years.
    pub fn last_login(&self, account: AccountId) -> Option<LastLogin> {
        last_login::get(&*self.inner.directory, account)
    }

    /// Returns the time of the user's last login to a service. The actual last login may be up to a
    /// day later.
    pub fn last_login_to(&self, account: AccountId, service: Service) -> Option<Timestamp> {
        last_login::for_service(&*self.inner.directory, account, service)
    }

    /// Returns the addresses from which the user has signed in during the last 30 days.
    pub fn known_addresses(&self, account: AccountId) -> Vec<IpAddr> {
        self.inner.last_logins.known_addresses(account, self.inner.now())
    }

    /// Returns the services that are turned off for a user.
    pub fn disabled_services(&self, account: AccountId) -> DisabledServices {
        DisabledServices::of(&*self.inner.directory, account)
    }

    /// Works like [`Self::disabled_services`], but ignores the account rules.
    pub fn own_disabled_services(&self, account: AccountId) -> DisabledServices {
        DisabledServices::own(&*self.inner.directory, account)
    }

    /// Returns the end of the lockout that wrong passwords or second-factor codes have caused.
    pub fn locked_until(&self, account: AccountId) -> Option<Timestamp> {
        let until = |subject| self.inner.lockout.locked_until(subject, self.inner.now());
        LockoutSubject::all_of(account).into_iter().filter_map(until).max()
    }

    /// Returns the accounts that have logged in since the given time.
    pub fn logged_in_since(&self, since: Timestamp) -> HashSet<AccountId> {
        last_login::since(&*self.inner.directory, since)
    }

    /// Returns all proxy grants, which allow an account or a group's members to act as other users.
    pub fn proxies(&self) -> Vec<(AccountId, ProxyGrant)> {
        proxy_authz::list_grants(&*self.inner.directory)
    }

    /// Grants the right to act as other users, or revokes it if `grant` is `None`. `account` is a
    /// user or a group.
    pub async fn set_proxy(
        &self,
        actor: Actor,
        account: AccountId,
        grant: Option<&ProxyGrant>,
    ) -> Result<(), ChangeError> {
        self.inner.directory.change(actor, proxy_authz::grant_change(account, grant)).await
    }
}
