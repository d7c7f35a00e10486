//! Logins that are stored so that the server can later act for the user, as it does for a push
//! subscription.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{Authenticator, Identity, Service, grant::SessionGrant};

/// The record of a login. It has no timeout, but it becomes invalid in the same way as a session,
/// for example when the account is disabled or the credential is revoked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredLogin {
    grant: SessionGrant,
    /// The client address to which the access rules apply.
    pub address: IpAddr,
}

impl StoredLogin {
    pub fn new(identity: &Identity, address: IpAddr) -> Self {
        Self { grant: identity.grant.clone(), address }
    }

    /// Returns whether `identity` authenticated as the same user and, if the login used an app
    /// password or a certificate, with the same one.
    pub fn has_credential_of(&self, identity: &Identity) -> bool {
        let credential = |grant: &SessionGrant| {
            let authenticated = grant.acting.as_deref().unwrap_or(grant);
            (authenticated.account, authenticated.credential)
        };
        credential(&self.grant) == credential(&identity.grant)
    }
}

impl Authenticator {
    /// Returns the identity of a stored login if it is still valid for `service`.
    pub fn validate_stored_login(&self, login: &StoredLogin, service: Service) -> Option<Identity> {
        let access = (&*self.inner.admission.rules(), service, login.address);
        let account = self.inner.validate_login(&login.grant, access).ok()?;
        let (rights, grant) = (self.inner.directory.rights(account.id), login.grant.clone());
        Some(Identity { account, mechanism: grant.mechanism, rights, grant, proxy_user: None })
    }
}
