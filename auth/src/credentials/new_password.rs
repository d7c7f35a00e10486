//! Setting local passwords. All code that creates a user with a password or sets a password builds
//! a [`NewPassword`] and applies it.

use std::sync::Arc;

use posthouse_directory::{Account, AccountKind, Actor, Change, ChangeError, PasswordVerifier};

use super::{derived::DerivedCredentials, validate::Chooser};
use crate::{
    Authenticator, PasswordPolicy,
    context::AuthContext,
    state::password_record::{PasswordState, PasswordUse},
    verify::password::text::Password,
};

/// A password that is about to be set, with its derived credentials. It is computed once and can be
/// applied to any number of accounts.
pub struct NewPassword {
    ctx: Arc<AuthContext>,
    verifier: PasswordVerifier,
    derived: Option<Arc<DerivedCredentials>>,
    usage: PasswordUse,
}

impl NewPassword {
    /// Sets whether the user must change the password at the first login.
    pub fn must_change(self, must_change: bool) -> Self {
        let usage = if must_change { PasswordUse::Temporary } else { PasswordUse::Permanent };
        Self { usage, ..self }
    }

    /// Makes the password good only for choosing another one within three days.
    pub fn one_time(self) -> Self {
        Self { usage: PasswordUse::OneTime, ..self }
    }

    /// Marks the password as one that the user has chosen.
    pub(super) fn chosen(self) -> Self {
        Self { usage: PasswordUse::Chosen, ..self }
    }

    /// Sets the password on a stored local user, and returns the changes that store it.
    pub(super) fn replacement(&self, account: &mut Account) -> Vec<Change> {
        let set = Change::SetPassword { account: account.id, verifier: self.verifier.clone() };
        [vec![set], self.apply_to(account)].concat()
    }

    /// Sets the password on a local user. The returned changes must follow the change that stores
    /// the account (or [`Change::SetPassword`]) in the same [`Change::All`].
    pub fn apply_to(&self, account: &mut Account) -> Vec<Change> {
        let before = account.clone();
        let AccountKind::User(user) = &mut account.kind else { return Vec::new() };
        user.password = Some(self.verifier.clone());
        let record = self.ctx.new_record(&before, account, self.usage);
        let derived = self.derived.iter().flat_map(|derived| derived.changes(&self.ctx, account));
        record.into_iter().chain(derived).collect()
    }
}

impl Authenticator {
    /// Computes the Argon2id verifier and the derived credentials that the settings enable, waiting
    /// while the pool is overloaded. The caller must first check the password with
    /// [`Authenticator::new_password_problem`].
    pub async fn new_password(&self, password: &str) -> NewPassword {
        let verifier = self.hash_password(password).await;
        let derived = match Password::new(password) {
            Ok(password) => {
                let ctx = self.inner.ctx.clone();
                let derive = move || Arc::new(DerivedCredentials::derive(&ctx, &password));
                tokio::task::spawn_blocking(derive).await.ok()
            }
            Err(_) => None,
        };
        NewPassword {
            ctx: self.inner.ctx.clone(),
            verifier,
            derived,
            usage: PasswordUse::Permanent,
        }
    }

    /// Returns the password policy for local users.
    pub fn password_rules(&self) -> PasswordPolicy {
        PasswordPolicy::from_settings(&*self.inner.directory)
    }

    /// Returns why a new password is unacceptable for a local user, or `None` if it is acceptable.
    /// The account need not be stored yet.
    pub async fn new_password_problem(&self, account: &Account, password: &str) -> Option<String> {
        self.inner.new_password_problem(account, password, Chooser::Administrator).await
    }

    /// Sets a local user's password and derived credentials, which ends all sessions of the
    /// account. The caller must have checked the password policy.
    pub async fn set_password(
        &self,
        actor: Actor,
        account: &Account,
        password: &str,
    ) -> Result<(), ChangeError> {
        let password = self.new_password(password).await;
        self.put_password(actor, account, &password).await.map(|_| ())
    }

    /// Stores a new password and returns the updated account. Unlike [`Self::reset_password`], it
    /// keeps the user's other credentials.
    pub async fn put_password(
        &self,
        actor: Actor,
        account: &Account,
        password: &NewPassword,
    ) -> Result<Account, ChangeError> {
        let mut new = account.clone();
        let changes = password.replacement(&mut new);
        self.inner.directory.change(actor, Change::All(changes)).await?;
        Ok(new)
    }

    /// Returns the age and expiry status of a local user's password.
    pub fn password_state(&self, account: &Account) -> PasswordState {
        self.inner.password_state(account)
    }

    /// Sets or clears the requirement that a local user change the password at the next login.
    /// Returns `false` if the account has no local password.
    pub async fn set_must_change_password(
        &self,
        actor: Actor,
        account: &Account,
        must_change: bool,
    ) -> Result<bool, ChangeError> {
        match self.must_change_password_change(account, must_change) {
            Some(change) => self.inner.directory.change(actor, change).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// Returns the change that [`Self::set_must_change_password`] makes, so that it can be combined
    /// with others. Returns `None` if the account has no local password.
    pub fn must_change_password_change(
        &self,
        account: &Account,
        must_change: bool,
    ) -> Option<Change> {
        self.inner.set_must_change(account, must_change)
    }
}
