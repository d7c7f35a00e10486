//! Verifies the passwords of mapped users against their external directory.

use posthouse_directory::{Account, SourceKind, key};
use tokio::time::Instant;

use super::directories::account_source;
use crate::{
    AuthError,
    verify::{
        kerberos::{self, principal},
        password::{
            DirectoryAuthError, ExternalDirectories, entry::no_bind_name_error, lookup,
            text::Password, verify_error::VerifyError,
        },
    },
};

/// Verifies a password with a single attempt at the account's source, so that a typo counts only
/// once there. A second attempt is made only if the entry has been moved or renamed.
pub(crate) async fn verify(
    directories: &ExternalDirectories,
    account: &Account,
    password: &Password,
    deadline: Instant,
) -> Result<(), VerifyError> {
    let source = account_source(&directories.ctx, account).ok_or_else(|| {
        VerifyError::misconfigured("the account's directory connection was removed")
    })?;
    // The users of a SCIM source have no password, so every password is wrong.
    if !source.kind.uses_ldap() {
        return Err(VerifyError::Rejected(AuthError::WrongPassword));
    }
    // A generic LDAP directory need not have a Kerberos realm, so its passwords are always verified
    // by a bind.
    let has_realm = source.kind != SourceKind::Ldap;
    if has_realm && directories.ctx.directory.flag(key::PASSWORD_BY_KERBEROS) {
        return verify_by_kerberos(directories, account, password, deadline).await;
    }
    let entry = lookup::user_entry(directories, &source, account)?;
    let sent = password.as_sent();
    let refused = match directories.binder.bind(&source, &entry, sent, deadline).await {
        Ok(own_entry) => {
            let seen = (&entry, own_entry.as_ref());
            return lookup::confirm_identity(directories, &source, account, seen, deadline).await;
        }
        Err(VerifyError::Rejected(reason)) if may_be_stale_name(&reason) => reason,
        Err(error) => return Err(error),
    };
    let seen = (&entry, &refused);
    match lookup::find_moved_entry(directories, &source, account, seen, deadline).await {
        // The entry was found by its permanent key, so its identity needs no confirmation. The
        // first attempt used the old name and did not count towards this entry's lockout.
        Some(moved) => directories.binder.bind(&source, &moved, sent, deadline).await.map(|_| ()),
        None => Err(VerifyError::Rejected(refused)),
    }
}

/// Returns whether the error could be caused by a stale bind name. Most directories report an
/// unknown name in the same way as a wrong password.
fn may_be_stale_name(reason: &AuthError) -> bool {
    matches!(reason, AuthError::WrongPassword | AuthError::Directory(DirectoryAuthError::Gone))
}

/// Returns the account's first principal, which corresponds to its login name.
pub(super) fn primary_principal(account: &Account) -> Option<&str> {
    account.user()?.principals.first().map(String::as_str)
}

/// Obtains a ticket for a local service with the password and verifies it with the keytab. A
/// spoofed KDC cannot produce such a ticket.
async fn verify_by_kerberos(
    directories: &ExternalDirectories,
    account: &Account,
    password: &Password,
    deadline: Instant,
) -> Result<(), VerifyError> {
    let acceptor = directories.keytabs.acceptor().ok_or_else(|| {
        VerifyError::misconfigured("there is no keytab to verify the KDC's ticket")
    })?;
    let name = primary_principal(account)
        .ok_or_else(|| no_bind_name_error("it has no Kerberos principal"))?
        .to_owned();
    let password = password.clone();
    let job = move || match kerberos::verify_password(&name, password.as_sent(), acceptor) {
        // Some KDCs report expiry without checking the password, so the password is verified
        // separately before the expiry is reported.
        Err(expired @ VerifyError::Rejected(AuthError::PasswordExpired)) => {
            kerberos::kpasswd::verify_old_password(&name, password.as_sent())?;
            Err(expired)
        }
        verified => verified,
    };
    let work = directories.kdc_pool.run(job);
    let verified = tokio::time::timeout_at(deadline, work)
        .await
        .map_err(|_| VerifyError::NoResponse("no KDC responded in time".to_owned()))?
        .map_err(|_| VerifyError::NotSent(AuthError::Busy))??;
    let verified = principal::account(&*directories.ctx.directory, &verified)
        .map_err(VerifyError::Rejected)?;
    let same = verified.id == account.id;
    if same { Ok(()) } else { Err(VerifyError::Rejected(AuthError::WrongPassword)) }
}
