//! The most recent failed logins, for `auth explain`.

use std::{
    collections::VecDeque,
    hash::{BuildHasher, RandomState},
    net::IpAddr,
};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use serde::Serialize;

use crate::{AuthError, error::escaped, explain, verify::one_time::LOGIN_STEP_TIMEOUT};

/// The maximum number of failures that are retained.
const MAX_RECORDS: usize = 1_000;
/// What is recorded in place of a typed name that matches no account, because it may be a password.
pub(crate) const MASKED_NAME: &str = "(unknown)";

/// A failed login as recorded for `auth explain`. It contains no secrets, and only the cleartext
/// fields of a ticket.
#[derive(Clone, Debug, Serialize)]
pub struct FailureRecord {
    /// The time of the failure.
    pub at: Timestamp,
    /// The Kerberos name of the service.
    pub service: String,
    /// The client address.
    pub address: IpAddr,
    /// The name of the mechanism.
    pub mechanism: String,
    /// The escaped login name or principal, if known. A typed name that matches no account is masked.
    pub name: String,
    /// The error.
    pub reason: AuthError,
    /// The cause codes that the guide lists, such as `wrong-password`.
    pub codes: Vec<String>,
    /// The diagnostic findings, one sentence each.
    pub findings: Vec<String>,
    /// The suggested remedies, one sentence each.
    pub remedies: Vec<String>,
}

/// A bounded log of failures that discards the oldest first.
#[derive(Default)]
pub(crate) struct FailureLog {
    /// Each record with the hash of the name as it was tried, by which a masked name is found.
    records: Mutex<VecDeque<(FailureRecord, u64)>>,
    random: RandomState,
}

impl FailureLog {
    fn hash(&self, name: &str) -> u64 {
        self.random.hash_one(escaped(name).to_lowercase())
    }

    pub(crate) fn push(&self, record: FailureRecord, tried: &str) {
        let entry = (record, self.hash(tried));
        let mut records = self.records.lock();
        if records.len() >= MAX_RECORDS {
            records.pop_back();
        }
        records.push_front(entry);
    }

    /// Removes the record of the prompt that a correct second factor code has just answered. A
    /// prompt that nobody answers stays, because it shows that somebody knows the password.
    pub(crate) fn withdraw_prompt(&self, tried: &str, address: IpAddr, now: Timestamp) {
        let wanted = self.hash(tried);
        let mut records = self.records.lock();
        let found = records.iter().position(|(record, tried)| {
            (*tried, record.address) == (wanted, address)
                && record.reason == AuthError::SecondFactorWanted
                && now.since(record.at) < LOGIN_STEP_TIMEOUT
        });
        if let Some(at) = found {
            records.remove(at);
        }
    }

    /// Replaces the error of this name's wrong-password failures once the actual cause is known.
    pub(crate) fn reclassify(&self, name: &str, reason: &AuthError) {
        let (name, explanation) = (escaped(name), explain::reason(reason));
        let mut records = self.records.lock();
        let wrong = |record: &&mut FailureRecord| {
            record.name == name && record.reason == AuthError::WrongPassword
        };
        for record in records.iter_mut().map(|(record, _)| record).filter(wrong) {
            record.reason = reason.clone();
            record.codes.clone_from(&explanation.codes);
            record.findings.clone_from(&explanation.findings);
            record.remedies.clone_from(&explanation.remedies);
        }
    }

    /// Returns failures, newest first. If `name` is given, returns only those for that name
    /// (case-insensitively) or for a name that `same` attributes to the same user.
    pub(crate) fn newest(
        &self,
        name: Option<&str>,
        limit: usize,
        same: impl Fn(&str) -> bool,
    ) -> Vec<FailureRecord> {
        let wanted = name.map(|name| self.hash(name));
        let is_match = |(record, tried): &&(FailureRecord, u64)| {
            wanted.is_none_or(|wanted| *tried == wanted || same(&record.name))
        };
        let records = self.records.lock();
        records.iter().filter(is_match).take(limit).map(|(record, _)| record.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(n: usize) -> FailureRecord {
        FailureRecord {
            at: Timestamp(n as u64),
            service: "imap".to_owned(),
            address: IpAddr::from([192, 0, 2, 1]),
            mechanism: "PLAIN".to_owned(),
            name: format!("User{}", n % 3),
            reason: AuthError::WrongPassword,
            codes: Vec::new(),
            findings: Vec::new(),
            remedies: Vec::new(),
        }
    }

    #[test]
    fn correct_code_withdraws_only_its_own_prompt() {
        let (here, elsewhere) = (record(0).address, IpAddr::from([192, 0, 2, 2]));
        let (soon, late) = (Timestamp(1_000), Timestamp(0).after(LOGIN_STEP_TIMEOUT));
        for (reason, name, address, now, left) in [
            (AuthError::SecondFactorWanted, "user0", here, soon, 1),
            (AuthError::SecondFactorWanted, "user1", here, soon, 2),
            (AuthError::SecondFactorWanted, "user0", elsewhere, soon, 2),
            (AuthError::SecondFactorWanted, "user0", here, late, 2),
            (AuthError::SecondFactorWrong, "user0", here, soon, 2),
        ] {
            let failures = FailureLog::default();
            for _ in 0..2 {
                failures.push(FailureRecord { reason: reason.clone(), ..record(0) }, "User0");
            }
            failures.withdraw_prompt(name, address, now);
            let found = failures.newest(None, usize::MAX, |_| false).len();
            assert_eq!(found, left, "{reason} {name} {address} {now:?}");
        }
    }

    #[test]
    fn log_keeps_most_recent_failures_newest_first() {
        let failures = FailureLog::default();
        for n in 0..MAX_RECORDS + 5 {
            failures.push(record(n), &record(n).name);
        }
        let all = failures.newest(None, usize::MAX, |_| false);
        assert_eq!(all.len(), MAX_RECORDS);
        assert_eq!(all[0].at, Timestamp(MAX_RECORDS as u64 + 4));
        assert_eq!(failures.newest(Some("uSER1"), 2, |_| false).len(), 2);
        assert!(
            failures.newest(Some("user1"), usize::MAX, |_| false).iter().all(|r| r.name == "User1")
        );
    }
}
