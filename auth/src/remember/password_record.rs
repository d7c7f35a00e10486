//! What is kept about a local password itself: since when there is it, whether it must be changed, and the verifiers of those before.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Change, Origin as AccountOrigin, PasswordVerifier};
use serde::{Deserialize, Serialize};

use crate::{
    PasswordRules,
    credential::{fixed, put, verifier_of},
    ground::Ground,
    prove::password::text::Password,
};

const DAY: u64 = 24 * 3_600;

/// The credential.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// Names the verifier of the password that it is about: with another one, only `former` counts.
    verifier: String,
    /// When the password was set, in milliseconds.
    set: u64,
    must_change: bool,
    /// Verifiers of the passwords before it, newest first: a JSON list, sealed, in base64.
    former: String,
}

/// How it stands with the password of a local user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PasswordState {
    /// It must be changed at the next sign-on: an administrator wants it so.
    pub must_change: bool,
    /// When it was set, if that is known.
    pub set: Option<Timestamp>,
    /// When it must be changed by the rule of [`PasswordRules::max_age_days`].
    pub expires: Option<Timestamp>,
}

impl PasswordState {
    /// Whether it is good for nothing but for changing it.
    pub fn is_over(&self, now: Timestamp) -> bool {
        self.must_change || self.expires.is_some_and(|expires| expires <= now)
    }
}

fn context(account: AccountId) -> String {
    format!("former passwords {}", account.0)
}

impl Ground {
    fn record(&self, account: &Account) -> Option<Record> {
        self.credential(account.id, fixed::PASSWORD)
    }

    pub(crate) fn password_state(&self, account: &Account) -> PasswordState {
        let record = self.record(account).filter(|record| {
            account.origin == AccountOrigin::Local
                && verifier_of(account).is_some_and(|verifier| verifier == record.verifier)
        });
        let Some(record) = record else { return PasswordState::default() };
        let set = Timestamp(record.set);
        let days = PasswordRules::of(&*self.people).max_age_days;
        PasswordState {
            must_change: record.must_change,
            set: Some(set),
            expires: (days > 0).then(|| set.after(Duration::from_secs(days * DAY))),
        }
    }

    /// Verifiers of the present password and of those before, as many as may not be used again.
    pub(crate) fn former_passwords(&self, account: &Account) -> Vec<PasswordVerifier> {
        let history = PasswordRules::of(&*self.people).history;
        let present = account.user().and_then(|user| user.password.clone());
        let former = self.record(account).map(|record| self.open_former(account.id, &record));
        let all = present.into_iter().chain(former.unwrap_or_default());
        all.take(usize::try_from(history).unwrap_or(usize::MAX)).collect()
    }

    fn open_former(&self, account: AccountId, record: &Record) -> Vec<PasswordVerifier> {
        let sealed = STANDARD.decode(&record.former).unwrap_or_default();
        let opened = self.vault.unseal(&context(account), &sealed);
        let list: Vec<String> =
            opened.and_then(|list| serde_json::from_slice(&list).ok()).unwrap_or_default();
        list.into_iter().map(PasswordVerifier).collect()
    }

    /// The change that keeps the record of a password that is being set; `before` has the one until now, `account` the new one.
    pub(crate) fn new_record(
        &self,
        before: &Account,
        account: &Account,
        must_change: bool,
    ) -> Option<Change> {
        let mut former = self.former_passwords(before);
        // the new one takes the first place
        let history = PasswordRules::of(&*self.people).history;
        former.truncate(usize::try_from(history.saturating_sub(1)).unwrap_or(usize::MAX));
        let former: Vec<String> = former.into_iter().map(|verifier| verifier.0).collect();
        let sealed = match former.is_empty() {
            true => String::new(),
            false => {
                let list = serde_json::to_vec(&former).ok()?;
                STANDARD.encode(self.vault.seal(&context(account.id), &list))
            }
        };
        let (verifier, set) = (verifier_of(account)?, self.now().0);
        let record = Record { verifier, set, must_change, former: sealed };
        put(account.id, fixed::PASSWORD, Some(&record))
    }

    /// The change that asks for another password at the next sign-on, or no longer. `None` if there is no local password.
    pub(crate) fn must_change(&self, account: &Account, must_change: bool) -> Option<Change> {
        let verifier = verifier_of(account).filter(|_| account.origin == AccountOrigin::Local)?;
        let record = self.record(account).unwrap_or_default();
        let set = if record.verifier == verifier { record.set } else { self.now().0 };
        put(account.id, fixed::PASSWORD, Some(&Record { verifier, set, must_change, ..record }))
    }
}

/// A password from before there were records: where its age counts, it counts from now on.
pub(crate) fn complete(ground: &Ground, account: &Account, _: &Password) -> Option<Change> {
    let known = ground.password_state(account).set.is_some();
    let counts = PasswordRules::of(&*ground.people).max_age_days > 0;
    if known || !counts { None } else { ground.must_change(account, false) }
}
