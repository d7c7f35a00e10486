//! Credentials derived from a local password in addition to its verifier. Both setting a password
//! ([`super::NewPassword`]) and verifying one go through this module.

use std::sync::Arc;

use posthouse_directory::{Account, Change};

use crate::{
    ground::Ground,
    prove::{
        ntlm,
        password::text::Password,
        scram::{self, Keys},
    },
};

/// The credentials derived from a password, not yet bound to an account. A field is `None` if the
/// settings disable it.
pub(super) struct Derived {
    nt_hash: Option<ntlm::Key>,
    scram: Option<Keys>,
}

impl Derived {
    /// Derives the credentials. This is slow and must run on a blocking thread.
    pub(super) fn of(ground: &Ground, password: &Password) -> Self {
        Self {
            nt_hash: ntlm::local_hash(ground, password),
            scram: scram::local_keys(ground, password),
        }
    }

    /// Returns the changes that store the credentials for an account that already has the new
    /// verifier. Credentials derived from the previous password are replaced or removed.
    pub(super) fn keep(&self, ground: &Ground, account: &Account) -> Vec<Change> {
        let nt_hash = ntlm::keep_local_hash(ground, account, self.nt_hash.as_ref());
        let scram = scram::keep(ground, account, self.scram.as_ref());
        nt_hash.into_iter().chain(scram).collect()
    }
}

/// A blocking function that returns the change that stores one missing credential for a verified
/// password, or `None` if nothing is missing.
type Complete = fn(&Ground, &Account, &Password) -> Option<Change>;

const COMPLETE: &[Complete] =
    &[ntlm::complete_local_hash, scram::complete, crate::remember::password_record::complete];

/// Returns the changes that store the credentials missing for a local password that has just been
/// verified. They are missing if an older release set the password or the settings have changed
/// since. The result is empty until the cluster supports documents.
pub(crate) async fn complete(
    ground: &Arc<Ground>,
    account: &Account,
    password: &Password,
) -> Vec<Change> {
    if !ground.people.keeps_documents() {
        return Vec::new();
    }
    let (ground, account, password) = (ground.clone(), account.clone(), password.clone());
    let complete = move || {
        COMPLETE.iter().filter_map(|complete| complete(&ground, &account, &password)).collect()
    };
    tokio::task::spawn_blocking(complete).await.unwrap_or_default()
}
