//! Decides whether an authenticated user is admitted, based on the account state, access rules,
//! password expiry and second factor. Every mechanism ends with this check.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_directory::{Account, AccountId, key};

use crate::{
    AuthError, CredentialId, Identity, LoginOrigin, Mechanism, Service,
    context::AuthContext,
    grant::SessionGrant,
    identity::{check_proxy_target, check_usable},
    policy::access::{self, AccessRules},
};

pub(crate) struct Admission {
    pub(crate) ctx: Arc<AuthContext>,
    rules: Mutex<Arc<AccessRules>>,
}

/// Returns whether the login can prompt for the second factor. Only the web UI's login form can.
pub(crate) fn prompts_for_totp(mechanism: Mechanism, service: Service) -> bool {
    service == Service::Http && mechanism == Mechanism::Password
}

impl Admission {
    pub(crate) fn new(ctx: Arc<AuthContext>) -> Self {
        Self { ctx, rules: Mutex::default() }
    }

    /// Returns the identity of an authenticated account if it may be used from this origin.
    pub(crate) fn admit(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        self.admit_with_credential(account, mechanism, origin, None)
    }

    /// Works like [`Admission::admit`] for a login that may have used an app password or a
    /// registered certificate.
    pub(crate) fn admit_with_credential(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &LoginOrigin,
        credential: Option<CredentialId>,
    ) -> Result<Identity, AuthError> {
        let identity = self.admit_account(account, mechanism, origin, credential)?;
        let by_password = credential.is_none() && mechanism.is_password_based();
        if by_password && self.ctx.password_state(&identity.account).is_expired(self.ctx.now()) {
            return Err(AuthError::PasswordExpired);
        }
        if by_password && !prompts_for_totp(mechanism, origin.service) {
            self.check_password_only_login(identity.account.id, origin.service)?;
        }
        self.check_two_factor_policy(identity, origin)
    }

    /// Works like [`Admission::admit`] for a login whose factors were counted by an identity provider
    /// or an authenticator.
    pub(crate) fn admit_federated(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &LoginOrigin,
        is_multi_factor: bool,
    ) -> Result<Identity, AuthError> {
        let mut identity = self.admit_account(account, mechanism, origin, None)?;
        identity.grant.is_multi_factor = is_multi_factor;
        identity.grant.passwordless_at = Some(self.ctx.now());
        self.check_two_factor_policy(identity, origin)
    }

    /// Rejects a login that does not satisfy the two-factor policy, unless the web UI can ask for
    /// the second factor. It gets no session before it has done so.
    fn check_two_factor_policy(
        &self,
        identity: Identity,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        let can_continue = origin.service == Service::Http
            && matches!(
                identity.mechanism,
                Mechanism::Password | Mechanism::Negotiate | Mechanism::OpenId
            );
        if !can_continue && self.ctx.lacks_second_factor(&identity.grant, origin.service) {
            return Err(AuthError::AppPasswordNeeded);
        }
        Ok(identity)
    }

    /// Checks only the account state and the access rules, regardless of how the user
    /// authenticated.
    pub(crate) fn admit_account(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &LoginOrigin,
        credential: Option<CredentialId>,
    ) -> Result<Identity, AuthError> {
        check_usable(&account, self.ctx.now())?;
        self.ctx.check_source_login(account.id, mechanism, credential)?;
        self.build_identity(account, mechanism, origin, credential)
    }

    /// Checks that another user may act as this account from this origin.
    pub(crate) fn admit_proxy_target(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        check_proxy_target(&account, self.ctx.now())?;
        self.build_identity(account, mechanism, origin, None)
    }

    fn build_identity(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &LoginOrigin,
        credential: Option<CredentialId>,
    ) -> Result<Identity, AuthError> {
        self.check_access_rules(account.id, origin)?;
        let rights = self.ctx.directory.rights(account.id);
        let grant = SessionGrant::new(&self.ctx, &account, mechanism, credential);
        Ok(Identity { account, mechanism, rights, grant, proxy_user: None })
    }

    /// Rejects a password-only login to an account that has a second factor. Mail clients cannot
    /// prompt for a code, so they must use an app password or Kerberos. Turning off
    /// `TOTP_APP_PASSWORDS_ONLY` allows such logins, except over HTTP, where the password alone
    /// never starts a session.
    fn check_password_only_login(
        &self,
        account: AccountId,
        service: Service,
    ) -> Result<(), AuthError> {
        let strict =
            service == Service::Http || self.ctx.directory.flag(key::TOTP_APP_PASSWORDS_ONLY);
        if strict && self.ctx.totp_state(account).enabled {
            Err(AuthError::AppPasswordNeeded)
        } else {
            Ok(())
        }
    }

    /// Returns the current access rules, which are parsed again only after a change.
    pub(crate) fn rules(&self) -> Arc<AccessRules> {
        let documents = access::documents(&*self.ctx.directory);
        let mut cached = self.rules.lock();
        if !cached.is_current(&documents) {
            *cached = Arc::new(AccessRules::load(&*self.ctx.directory, documents));
        }
        cached.clone()
    }

    /// Checks a new session against the access rules. A node with stale configuration admits nobody.
    pub(crate) fn check_access_rules(
        &self,
        account: AccountId,
        origin: &LoginOrigin,
    ) -> Result<(), AuthError> {
        if self.ctx.directory.is_stale() {
            return Err(AuthError::stale_configuration());
        }
        self.rules().check(&*self.ctx.directory, account, origin.service, origin.address)
    }
}
