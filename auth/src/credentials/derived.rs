//! Credentials that are derived from a local password in addition to its verifier, such as the NT
//! hash and the SCRAM keys. They are derived when a password is set ([`super::NewPassword`]), and
//! missing ones are added after a successful login.

use std::sync::Arc;

use posthouse_directory::{Account, Change};

use crate::{
    context::AuthContext,
    verify::{
        ntlm,
        password::text::Password,
        scram::{self, ScramKeys},
    },
};

/// The credentials derived from a password, not yet bound to an account. A field is `None` if the
/// settings disable it.
pub(super) struct DerivedCredentials {
    nt_hash: Option<ntlm::Key>,
    scram: Option<ScramKeys>,
}

impl DerivedCredentials {
    /// Derives the credentials. This is slow and must run on a blocking thread.
    pub(super) fn derive(ctx: &AuthContext, password: &Password) -> Self {
        Self { nt_hash: ntlm::local_hash(ctx, password), scram: scram::local_keys(ctx, password) }
    }

    /// Returns the changes that store the credentials for an account that already has the new
    /// verifier. Credentials derived from the previous password are replaced or removed.
    pub(super) fn changes(&self, ctx: &AuthContext, account: &Account) -> Vec<Change> {
        let nt_hash = ntlm::store_local_hash(ctx, account, self.nt_hash.as_ref());
        let scram = scram::store(ctx, account, self.scram.as_ref());
        nt_hash.into_iter().chain(scram).collect()
    }
}

/// A blocking function that returns the change that stores one missing credential for a verified
/// password, or `None` if nothing is missing.
type BackfillFn = fn(&AuthContext, &Account, &Password) -> Option<Change>;

const BACKFILL_FNS: &[BackfillFn] =
    &[ntlm::backfill_local_hash, scram::backfill, crate::state::password_record::backfill];

/// Returns the changes that store the credentials missing for a local password that has just been
/// verified. They are missing if an older release set the password or the settings have changed
/// since.
pub(crate) async fn backfill(
    ctx: &Arc<AuthContext>,
    account: &Account,
    password: &Password,
) -> Vec<Change> {
    let (ctx, account, password) = (ctx.clone(), account.clone(), password.clone());
    let complete = move || {
        BACKFILL_FNS.iter().filter_map(|complete| complete(&ctx, &account, &password)).collect()
    };
    tokio::task::spawn_blocking(complete).await.unwrap_or_default()
}
