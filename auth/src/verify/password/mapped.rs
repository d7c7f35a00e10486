//! Verifies the passwords of mapped users against their external directory.

use posthouse_directory::{Account, SourceKind, SourceSpec, SourceTls, key};
use tokio::time::Instant;

use super::directories::account_source;
use crate::{
    AuthError,
    verify::{
        kerberos::principal,
        password::{
            DirectoryAuthError, ExternalDirectories, by_kerberos, entry::no_bind_name_error, ldap,
            lookup, text::Password, verify_error::VerifyError,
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
    if is_verified_by_kdc(directories, &source) {
        return verify_by_kerberos(directories, &source, account, password, deadline).await;
    }
    let entry = lookup::user_entry(directories, &source, account)?;
    let (pool, sent) = (&directories.controllers, password.as_sent());
    let refused = match ldap::bind(pool, &source, &entry, sent, deadline).await {
        Ok(ldap::Bound { own_entry, expires_in }) => {
            directories.expiry_warnings.record(&directories.ctx, account.id, expires_in);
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
        Some(moved) => ldap::bind(pool, &source, &moved, sent, deadline).await.map(|_| ()),
        None if has_expired_at_kdc(directories, &source, account, password, deadline).await => {
            Err(VerifyError::Rejected(AuthError::PasswordExpired))
        }
        None => Err(VerifyError::Rejected(refused)),
    }
}

/// Returns whether the source's passwords are verified by a KDC instead of a bind.
pub(super) fn is_verified_by_kdc(directories: &ExternalDirectories, source: &SourceSpec) -> bool {
    // A generic LDAP directory need not have a Kerberos realm.
    let has_realm = source.kind != SourceKind::Ldap;
    source.tls == SourceTls::Kerberos
        || (has_realm && directories.ctx.directory.flag(key::PASSWORD_BY_KERBEROS))
}

/// Asks the KDC of Open Directory, whose LDAP server reports an expired password as a wrong one.
async fn has_expired_at_kdc(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    account: &Account,
    password: &Password,
    deadline: Instant,
) -> bool {
    let (SourceKind::OpenDirectory, Some(name)) = (source.kind, primary_principal(account)) else {
        return false;
    };
    let pool = &directories.controllers;
    let answer =
        by_kerberos::check_password(pool, source, name, password.as_sent(), deadline).await;
    answer == Err(VerifyError::Rejected(AuthError::PasswordExpired))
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

async fn verify_by_kerberos(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    account: &Account,
    password: &Password,
    deadline: Instant,
) -> Result<(), VerifyError> {
    let acceptor = directories.keytabs.acceptor().ok_or_else(|| {
        VerifyError::misconfigured("there is no keytab to verify the KDC's ticket")
    })?;
    let name = primary_principal(account)
        .ok_or_else(|| no_bind_name_error("it has no Kerberos principal"))?;
    let (pool, password) = (&directories.controllers, password.as_sent());
    let verified =
        by_kerberos::verify_password(pool, source, name, password, acceptor, deadline).await?;
    let verified = principal::account(&*directories.ctx.directory, &verified)
        .map_err(VerifyError::Rejected)?;
    let same = verified.id == account.id;
    if same { Ok(()) } else { Err(VerifyError::Rejected(AuthError::WrongPassword)) }
}
