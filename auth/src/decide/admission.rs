//! Decides whether an authenticated user is admitted, based on the account state, access rules,
//! password expiry and second factor. Every mechanism ends with this check.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_directory::{Account, AccountId, key};

use crate::{
    CredentialId, Identity, Mechanism, Origin, Reason, Service,
    decide::access::{self, Rules},
    grant::Grant,
    ground::Ground,
    identity::{openable, usable},
};

pub(crate) struct Admission {
    pub(crate) ground: Arc<Ground>,
    rules: Mutex<Arc<Rules>>,
}

/// Returns whether the login can prompt for the second factor. Only the web UI's login form can.
pub(crate) fn asks_for_code(mechanism: Mechanism, service: Service) -> bool {
    service == Service::Http && mechanism == Mechanism::Password
}

impl Admission {
    pub(crate) fn new(ground: Arc<Ground>) -> Self {
        Self { ground, rules: Mutex::default() }
    }

    /// Returns the identity of an authenticated account if it may be used from this origin.
    pub(crate) fn identity(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &Origin,
    ) -> Result<Identity, Reason> {
        self.identity_by(account, mechanism, origin, None)
    }

    /// Works like [`Admission::admit`] for a login that may have used an app password or a
    /// registered certificate.
    pub(crate) fn identity_by(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &Origin,
        credential: Option<CredentialId>,
    ) -> Result<Identity, Reason> {
        let identity = self.named(account, mechanism, origin, credential)?;
        let by_password = credential.is_none() && mechanism.is_by_password();
        if by_password && self.ground.password_state(&identity.account).is_over(self.ground.now()) {
            return Err(Reason::PasswordExpired);
        }
        if by_password && !asks_for_code(mechanism, origin.service) {
            self.allow_password_alone(identity.account.id, origin.service)?;
        }
        Ok(identity)
    }

    /// Checks only the account state and the access rules, regardless of how the user
    /// authenticated.
    pub(crate) fn named(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &Origin,
        credential: Option<CredentialId>,
    ) -> Result<Identity, Reason> {
        usable(&account, self.ground.now())?;
        self.there(account, mechanism, origin, credential)
    }

    /// Checks that another user may act as this account from this origin.
    pub(crate) fn opened(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &Origin,
    ) -> Result<Identity, Reason> {
        openable(&account, self.ground.now())?;
        self.there(account, mechanism, origin, None)
    }

    fn there(
        &self,
        account: Arc<Account>,
        mechanism: Mechanism,
        origin: &Origin,
        credential: Option<CredentialId>,
    ) -> Result<Identity, Reason> {
        self.allow_here(account.id, origin)?;
        let rights = self.ground.people.rights(account.id);
        let grant = Grant::new(&self.ground, &account, mechanism, credential);
        Ok(Identity { account, mechanism, rights, grant, acting: None })
    }

    /// Rejects a password-only login to an account that has a second factor. Mail clients cannot
    /// prompt for a code, so they must use an app password or Kerberos. The setting that relaxes
    /// this does not apply to HTTP, where the password alone never starts a session.
    fn allow_password_alone(&self, account: AccountId, service: Service) -> Result<(), Reason> {
        let strict =
            service == Service::Http || self.ground.people.flag(key::TOTP_APP_PASSWORDS_ONLY);
        if strict && self.ground.totp_state(account).on {
            Err(Reason::AppPasswordNeeded)
        } else {
            Ok(())
        }
    }

    /// Returns the current access rules, which are parsed again only after a change.
    pub(crate) fn rules(&self) -> Arc<Rules> {
        let texts = access::texts(&*self.ground.people);
        let mut known = self.rules.lock();
        if !known.is_of(&texts) {
            *known = Arc::new(Rules::read(&*self.ground.people, texts));
        }
        known.clone()
    }

    /// Checks a new session against the access rules.
    pub(crate) fn allow_here(&self, account: AccountId, origin: &Origin) -> Result<(), Reason> {
        self.rules().allow(&*self.ground.people, account, origin.service, origin.address)
    }
}
