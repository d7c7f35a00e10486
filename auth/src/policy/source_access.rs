//! Applies what an external directory reports about a mapped user: a new password, or an entry
//! that is missing. It also keeps a stolen password out while Active Directory still accepts it.
//!
//! A new password ends whatever the old one could have given: sessions, cached verifiers, Kerberos
//! tickets, and the credentials that have a [`PasswordGeneration`]. A directory does not tell a reset
//! after a theft from a routine change.

#[cfg(test)]
mod tests;

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, PasswordSet, SourceAccess, SourcePassword,
};
use serde::{Deserialize, Serialize};

use crate::{
    AuthError, Authenticator, CredentialId, Mechanism, SessionEndReason,
    context::AuthContext,
    credential::{PasswordGeneration, fixed, put_credential},
    grant::SessionGrant,
};

/// Why a user is refused whose entry cannot be found.
const MISSING: &str = "it is missing from the directory, and its removal is not confirmed yet";
/// Why a user is refused whose entry does not show whether it is disabled.
const UNREADABLE: &str = "its state in the directory cannot be read";
/// How long such a user's session lasts, which is the default lifetime of a Kerberos ticket.
const UNCHECKED_SESSION: Duration = Duration::from_hours(10);
/// The ephemeral space of the users who have changed their password here within the grace period.
const OWN_CHANGE_SPACE: &str = "own-password-change";
/// How far a domain controller's clock may be ahead, which is the limit of Kerberos.
const MAX_CLOCK_SKEW: Duration = Duration::from_mins(5);
/// How long after a report every change counts as its remedy, because a reset is often followed by
/// the user's own change.
const REMEDY_PERIOD: Duration = Duration::from_hours(24);

/// The record that a mapped user's password was reported as stolen.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ReportedPassword {
    /// [`posthouse_directory::SourcePassword::changes`] at the time of the report.
    pub(crate) changes: u64,
    pub(crate) at: Timestamp,
}

/// The last password that Open Directory has accepted. It never authenticates a user.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ObservedPassword {
    /// The encrypted verifier, in base64.
    pub(crate) verifier: String,
    pub(crate) password: SourcePassword,
}

/// What a stolen password is still good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StolenPassword {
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
        let observed =
            || Some(self.credential::<ObservedPassword>(account, fixed::OBSERVED)?.password);
        SourceAccess { password: password.or_else(observed), ..stored }
    }

    /// Returns how often the user's password has changed in the source.
    pub(crate) fn password_changes(&self, account: AccountId) -> u64 {
        self.source_access(account).password.map_or(0, |password| password.changes)
    }

    pub(crate) fn password_generation(&self, account: AccountId) -> PasswordGeneration {
        PasswordGeneration(self.password_changes(account))
    }

    /// Returns whether the password has changed since a credential was created.
    pub(crate) fn is_outdated(&self, account: AccountId, created: PasswordGeneration) -> bool {
        self.outdated_since(account, created).is_some()
    }

    /// Returns the time to show as the end of an outdated credential.
    pub(crate) fn outdated_since(
        &self,
        account: AccountId,
        created: PasswordGeneration,
    ) -> Option<Timestamp> {
        let password = self.source_access(account).password?;
        (created.0 < password.changes).then(|| password.noticed.unwrap_or_default())
    }

    /// Returns when a login must be repeated, because the sync could not end its session in time.
    pub(crate) fn valid_until(
        &self,
        account: AccountId,
        mechanism: Mechanism,
    ) -> Option<Timestamp> {
        // NTLM may have used the previous password, and clients repeat it without asking the user.
        if mechanism == Mechanism::Ntlm
            && let Some(end) = self.grace_period_end(account)
        {
            return Some(end);
        }
        self.source_access(account).is_state_unreadable.then(|| self.now().after(UNCHECKED_SESSION))
    }

    /// Returns when Active Directory stops accepting the previous password, unless it has already.
    pub(crate) fn grace_period_end(&self, account: AccountId) -> Option<Timestamp> {
        let end =
            self.source_access(account).password?.noticed?.after(SourcePassword::GRACE_PERIOD);
        (self.now() < end).then_some(end)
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

    pub(crate) fn has_new_password(&self, account: AccountId) -> bool {
        let known = self.source_access(account).password;
        known.is_some_and(|known| known.is_in_grace_period(self.now()))
            || self.directory.ephemeral(OWN_CHANGE_SPACE, account.0.as_bytes()).is_some()
    }

    pub(crate) fn stolen_password(&self, account: AccountId) -> Option<StolenPassword> {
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

    /// Refuses a credential that the directory does not check, unless the user is known to be enabled
    /// there.
    pub(crate) fn check_known_enabled(&self, account: AccountId) -> Result<(), AuthError> {
        match self.source_access(account) {
            SourceAccess { missing_since: Some(_), .. } => {
                Err(AuthError::Disabled(MISSING.to_owned()))
            }
            SourceAccess { is_state_unreadable: true, .. } => {
                Err(AuthError::Disabled(UNREADABLE.to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// Checks a verified login against what the source has reported.
    pub(crate) fn check_source_login(
        &self,
        account: AccountId,
        mechanism: Mechanism,
        credential: Option<CredentialId>,
    ) -> Result<(), AuthError> {
        let by_password = credential.is_none() && mechanism.is_password_based();
        let by_ticket =
            matches!(mechanism, Mechanism::Gssapi | Mechanism::GssSpnego | Mechanism::Negotiate);
        // The directory has just accepted a password, which a passkey also needs while the state is
        // unreadable. A ticket can be older than the entry's removal.
        let is_confirmed = (by_ticket || mechanism == Mechanism::Passkey)
            && self.source_access(account).missing_since.is_none();
        if !by_password && !is_confirmed {
            self.check_known_enabled(account)?;
        }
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
        let SourceAccess { password, missing_since, is_state_unreadable } =
            self.source_access(grant.account);
        if missing_since.is_some() && missing_since != grant.missing_since {
            return Err(SessionEndReason::Disabled(MISSING.to_owned()));
        }
        if grant.valid_until.map_or(is_state_unreadable, |end| end <= self.now()) {
            return Err(SessionEndReason::Unconfirmed);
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
    /// the latter happens if a replacement of the password could not be noticed.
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
