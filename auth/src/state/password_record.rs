//! The metadata of a local password: when it was set, whether it must be changed, and the verifiers
//! of previous passwords.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, AccountOrigin, Change, PasswordVerifier};
use serde::{Deserialize, Serialize};

use crate::{
    PasswordPolicy,
    context::AuthContext,
    credential::{fixed, put_credential, verifier_hash_base64},
    verify::password::text::Password,
};

const DAY: u64 = 24 * 3_600;
/// How long a one-time password is valid. It spans a weekend.
const ONE_TIME_LIFETIME: Duration = Duration::from_secs(3 * DAY);

/// How many of the passwords that administrators have replaced in a row a user cannot choose again.
/// A thief may know them.
const MAX_REPLACED: u64 = 3;

/// What a new password is good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PasswordUse {
    /// The user has chosen it.
    Chosen,
    Permanent,
    /// It must be changed at the first login.
    Temporary,
    /// It must be changed at the first login, and within [`ONE_TIME_LIFETIME`].
    OneTime,
}

/// The stored metadata of a password.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PasswordRecord {
    /// The hash of the password verifier that this record describes. If the account has a different
    /// verifier, the record is outdated and only its history (`former`) is used.
    verifier: String,
    /// The time at which the password was set, in milliseconds since the Unix epoch.
    set: u64,
    must_change: bool,
    /// The end of a one-time password.
    #[serde(skip_serializing_if = "Option::is_none")]
    valid_until: Option<Timestamp>,
    /// The verifiers of previous passwords, newest first, as an encrypted JSON array in base64.
    former: String,
}

/// The age and expiry status of a local user's password.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PasswordState {
    /// Whether an administrator requires a change at the next login.
    pub must_change: bool,
    /// The time at which the password was set, if known.
    pub set_at: Option<Timestamp>,
    /// The expiry time according to [`PasswordPolicy::max_age_days`].
    pub expires: Option<Timestamp>,
    /// The time from which a one-time password cannot even be changed.
    pub valid_until: Option<Timestamp>,
}

impl PasswordState {
    /// Returns whether the password can be used only to change it.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.must_change || self.expires.is_some_and(|expires| expires <= now)
    }
}

fn context(account: AccountId) -> String {
    format!("former passwords {}", account.0)
}

impl AuthContext {
    fn record(&self, account: &Account) -> Option<PasswordRecord> {
        self.credential(account.id, fixed::PASSWORD)
    }

    pub(crate) fn password_state(&self, account: &Account) -> PasswordState {
        let record = self.record(account).filter(|record| {
            account.origin == AccountOrigin::Local
                && verifier_hash_base64(account).is_some_and(|verifier| verifier == record.verifier)
        });
        let Some(record) = record else { return PasswordState::default() };
        let set = Timestamp(record.set);
        let days = PasswordPolicy::from_settings(&*self.directory).max_age_days;
        PasswordState {
            must_change: record.must_change,
            set_at: Some(set),
            expires: (days > 0).then(|| set.after(Duration::from_secs(days * DAY))),
            valid_until: record.valid_until,
        }
    }

    /// Returns the verifiers of the current and the stored previous passwords, newest first.
    pub(crate) fn password_history(&self, account: &Account) -> Vec<PasswordVerifier> {
        let current = account.user().and_then(|user| user.password.clone());
        let former = self.record(account).map(|record| self.decrypt_history(account.id, &record));
        current.into_iter().chain(former.unwrap_or_default()).collect()
    }

    fn decrypt_history(
        &self,
        account: AccountId,
        record: &PasswordRecord,
    ) -> Vec<PasswordVerifier> {
        let sealed = STANDARD.decode(&record.former).unwrap_or_default();
        let decrypted = self.vault.unseal(&context(account), &sealed);
        let list: Vec<String> =
            decrypted.and_then(|list| serde_json::from_slice(&list).ok()).unwrap_or_default();
        list.into_iter().map(PasswordVerifier).collect()
    }

    /// Returns the change that stores the record for a new password. `before` has the old password
    /// and `account` has the new one.
    pub(crate) fn new_record(
        &self,
        before: &Account,
        account: &Account,
        usage: PasswordUse,
    ) -> Option<Change> {
        let mut former = self.password_history(before);
        // The new password counts towards the history limit, so one fewer previous password is
        // kept.
        let history = PasswordPolicy::from_settings(&*self.directory).history;
        let replaced = if usage == PasswordUse::Chosen { 0 } else { MAX_REPLACED };
        let kept = history.saturating_sub(1).max(replaced);
        former.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
        let former: Vec<String> = former.into_iter().map(|verifier| verifier.0).collect();
        let sealed = match former.is_empty() {
            true => String::new(),
            false => {
                let list = serde_json::to_vec(&former).ok()?;
                STANDARD.encode(self.vault.seal(&context(account.id), &list))
            }
        };
        let now = self.now();
        let record = PasswordRecord {
            verifier: verifier_hash_base64(account)?,
            set: now.0,
            must_change: matches!(usage, PasswordUse::Temporary | PasswordUse::OneTime),
            valid_until: (usage == PasswordUse::OneTime).then(|| now.after(ONE_TIME_LIFETIME)),
            former: sealed,
        };
        put_credential(account.id, fixed::PASSWORD, Some(&record))
    }

    /// Returns the change that sets or clears the requirement to change the password at the next
    /// login. Returns `None` if the account has no local password.
    pub(crate) fn set_must_change(&self, account: &Account, must_change: bool) -> Option<Change> {
        let verifier =
            verifier_hash_base64(account).filter(|_| account.origin == AccountOrigin::Local)?;
        let record = self.record(account).unwrap_or_default();
        let is_current = record.verifier == verifier;
        let set = if is_current { record.set } else { self.now().0 };
        let valid_until = record.valid_until.filter(|_| is_current && must_change);
        put_credential(
            account.id,
            fixed::PASSWORD,
            Some(&PasswordRecord { verifier, set, must_change, valid_until, ..record }),
        )
    }
}

/// Returns the change that creates a missing record if password expiry is enabled. The password's
/// age is then counted from the time of this call.
pub(crate) fn backfill(ctx: &AuthContext, account: &Account, _: &Password) -> Option<Change> {
    let known = ctx.password_state(account).set_at.is_some();
    let expiry_enabled = PasswordPolicy::from_settings(&*ctx.directory).max_age_days > 0;
    if known || !expiry_enabled { None } else { ctx.set_must_change(account, false) }
}
