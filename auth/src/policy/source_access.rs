//! Applies what an external directory reports about a mapped user: a new password, or an entry
//! that is missing. It also keeps a stolen password out while Active Directory still accepts it.
//!
//! A new password ends what the old one has given: sessions, cached verifiers and Kerberos tickets.
//! App passwords, passkeys and certificates do not depend on it, as with a local password.

#[cfg(test)]
mod tests;

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, Actor, Change, ChangeError, PasswordSet, SourceAccess, SourceKind,
    SourcePassword,
};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::{
    AuthError, Authenticator, CredentialId, Mechanism, SessionEndReason,
    auth_state::AuthState,
    context::AuthContext,
    credential::{fixed, put_credential},
    grant::SessionGrant,
    verify::password::{VerifyError, account_source, by_kerberos, text::Password},
};

/// Why a user is refused whose entry cannot be found.
const MISSING: &str = "it is missing from the directory, and its removal is not confirmed yet";
/// The ephemeral space of the users who have changed their password here within the grace period.
const OWN_CHANGE_SPACE: &str = "own-password-change";
/// How far a domain controller's clock may be ahead, which is the limit of Kerberos.
const MAX_CLOCK_SKEW: Duration = Duration::from_mins(5);
/// How long after a report every change counts as its remedy, because a reset is often followed by
/// the user's own change.
const REMEDY_PERIOD: Duration = Duration::from_hours(24);
/// How long a login waits for a KDC to tell the new password from the previous one.
const KDC_TIMEOUT: Duration = Duration::from_secs(3);

/// The record that a mapped user's password was reported as stolen.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ReportedPassword {
    /// [`posthouse_directory::SourcePassword::changes`] at the time of the report.
    changes: u64,
    at: Timestamp,
}

/// What a stolen password is still good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StolenPassword {
    /// It has not been replaced.
    Current,
    /// It has been replaced, but a domain controller may still accept it.
    InGracePeriod,
}

impl AuthContext {
    /// Returns what the source has reported, including a password change that is still pending.
    pub(crate) fn source_access(&self, account: AccountId) -> SourceAccess {
        // A block is removed only after the directory has its change, so it is read first.
        let pending = self.blocks.new_password(account);
        let stored = self.directory.source_access(account);
        let password = pending.into_iter().chain(stored.password).max_by_key(|one| one.changes);
        SourceAccess { password, ..stored }
    }

    /// Returns how often the user's password has changed in the source.
    pub(crate) fn password_changes(&self, account: AccountId) -> u64 {
        self.source_access(account).password.map_or(0, |password| password.changes)
    }

    /// Returns the change that starts the grace period before the sync reports the new password.
    pub(crate) fn record_own_password_change(&self, account: AccountId) -> Change {
        Change::PutEphemeral {
            space: OWN_CHANGE_SPACE.to_owned(),
            key: account.0.as_bytes().to_vec(),
            value: Some(Vec::new()),
            expires: self.now().after(SourcePassword::GRACE_PERIOD),
            only_new: false,
        }
    }

    fn has_new_password(&self, account: AccountId) -> bool {
        let known = self.source_access(account).password;
        known.is_some_and(|known| known.is_in_grace_period(self.now()))
            || self.directory.ephemeral(OWN_CHANGE_SPACE, account.0.as_bytes()).is_some()
    }

    fn stolen_password(&self, account: AccountId) -> Option<StolenPassword> {
        let password = self.source_access(account).password?;
        let report: ReportedPassword = match self.try_credential(account, fixed::REPORTED) {
            Ok(report) => report?,
            Err(_) => return Some(StolenPassword::Current),
        };
        if password.changes <= report.changes {
            return Some(StolenPassword::Current);
        }
        let is_remedy = password.changes == report.changes + 1
            || password.noticed < Some(report.at.after(REMEDY_PERIOD));
        (is_remedy && password.is_in_grace_period(self.now()))
            .then_some(StolenPassword::InGracePeriod)
    }

    /// Refuses a user whose entry is missing.
    pub(crate) fn check_not_missing(&self, account: AccountId) -> Result<(), AuthError> {
        match self.source_access(account).missing_since {
            Some(_) => Err(AuthError::Disabled(MISSING.to_owned())),
            None => Ok(()),
        }
    }

    /// Checks a verified login against what the source has reported.
    pub(crate) fn check_source_login(
        &self,
        account: AccountId,
        mechanism: Mechanism,
        credential: Option<CredentialId>,
    ) -> Result<(), AuthError> {
        // The directory has just accepted such a login, so the entry still exists.
        let by_password = credential.is_none() && mechanism.is_password_based();
        if !by_password {
            self.check_not_missing(account)?;
        }
        let by_ticket =
            matches!(mechanism, Mechanism::Gssapi | Mechanism::GssSpnego | Mechanism::Negotiate);
        match self.stolen_password(account) {
            Some(StolenPassword::Current) if by_password || by_ticket => {
                Err(AuthError::PasswordReported)
            }
            // An NTLM response does not show which of the two passwords made it.
            Some(StolenPassword::InGracePeriod) if mechanism == Mechanism::Ntlm => {
                Err(AuthError::PasswordReported)
            }
            _ => Ok(()),
        }
    }

    /// Refuses a ticket that was obtained with a previous password, which was set at `set_at`.
    pub(crate) fn check_ticket_password(
        &self,
        account: AccountId,
        set_at: Option<Timestamp>,
    ) -> Result<(), AuthError> {
        match self.source_access(account).password.zip(set_at) {
            Some((password, set_at)) if password.has_replaced(set_at) => {
                Err(AuthError::OutdatedTicket)
            }
            _ => Ok(()),
        }
    }

    /// Checks a session against what the source has reported since the login.
    pub(crate) fn check_source_grant(&self, grant: &SessionGrant) -> Result<(), SessionEndReason> {
        let SourceAccess { password, missing_since } = self.source_access(grant.account);
        if missing_since.is_some() && missing_since != grant.missing_since {
            return Err(SessionEndReason::Disabled(MISSING.to_owned()));
        }
        let Some(password) = password else { return Ok(()) };
        let is_own_change = |at: Timestamp| {
            password.changes == grant.password_changes + 1
                && matches!(password.set, PasswordSet::At(set) if set <= at.after(MAX_CLOCK_SKEW))
        };
        match password.changes == grant.password_changes
            || grant.own_password_change.is_some_and(is_own_change)
        {
            true => Ok(()),
            false => Err(SessionEndReason::PasswordChanged),
        }
    }
}

impl AuthState {
    /// Refuses the previous password, which Active Directory accepts in a bind for an hour after a
    /// change. Its KDC never does.
    pub(crate) async fn check_password_is_current(
        &self,
        account: &Account,
        password: &Password,
    ) -> Result<(), VerifyError> {
        let has_grace_period = self.has_new_password(account.id)
            && account_source(self, account)
                .is_some_and(|source| source.kind == SourceKind::ActiveDirectory);
        if !has_grace_period {
            return Ok(());
        }
        match self.ask_kdc(account, password).await {
            Some(Ok(())) => Ok(()),
            Some(Err(wrong @ VerifyError::Rejected(AuthError::WrongPassword))) => Err(wrong),
            _ if self.stolen_password(account.id).is_some() => {
                Err(VerifyError::Rejected(AuthError::PasswordReported))
            }
            // Without a KDC, a routine change must not lock the user out for an hour.
            _ => Ok(()),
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
}

impl Authenticator {
    /// Returns what the source has reported about a user, as this node enforces it.
    pub fn source_access(&self, account: AccountId) -> SourceAccess {
        self.inner.source_access(account)
    }

    /// Returns whether the user's current password in the source was reported as stolen.
    pub fn is_password_reported(&self, account: AccountId) -> bool {
        self.inner.stolen_password(account) == Some(StolenPassword::Current)
    }

    /// Refuses a mapped user's current password from now on, and erases its cached verifier. Only
    /// the latter happens if the source does not tell when a password is replaced.
    pub async fn report_password(
        &self,
        actor: Actor,
        account: AccountId,
    ) -> Result<(), ChangeError> {
        let inner = &self.inner;
        inner.verifier_cache.invalidate(account).await;
        let change = inner.source_access(account).password.and_then(|password| {
            let report = ReportedPassword { changes: password.changes, at: inner.now() };
            put_credential(account, fixed::REPORTED, Some(&report))
        });
        match change {
            Some(change) => inner.directory.change(actor, change).await,
            None => Ok(()),
        }
    }
}
