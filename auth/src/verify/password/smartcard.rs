//! Detects accounts that require a smart card. Active Directory rejects every password of such an
//! account as wrong, so the cause must be read from the account's flags.

use posthouse_directory::{Account, SourceKind};
use tokio::time::{Instant, timeout_at};

use super::{
    ExternalDirectories,
    directories::account_source,
    ldap::TIMEOUT,
    lookup::{self, read},
};

/// ADS_UF_SMARTCARD_REQUIRED (MS-ADTS §2.2.16).
const SMARTCARD_REQUIRED: i64 = 0x0004_0000;

/// Returns whether the account requires a smart card, in which case a rejected password may have
/// been correct. Only one lookup runs at a time, and concurrent calls return `false`.
pub(crate) async fn requires_smartcard(
    directories: &ExternalDirectories,
    account: &Account,
) -> bool {
    let is_active_directory = |kind| kind == SourceKind::ActiveDirectory;
    if !account_source(&directories.ctx, account)
        .is_some_and(|source| is_active_directory(source.kind))
    {
        return false;
    }
    let Ok(_permit) = directories.diagnosis_permit.try_acquire() else { return false };
    let deadline = Instant::now() + TIMEOUT;
    timeout_at(deadline, read_smartcard_flag(directories, account, deadline)).await
        == Ok(Some(true))
}

async fn read_smartcard_flag(
    directories: &ExternalDirectories,
    account: &Account,
    deadline: Instant,
) -> Option<bool> {
    let source = account_source(&directories.ctx, account)?;
    let entry = lookup::user_entry(directories, &source, account).ok()?;
    let mut ldap = lookup::connect(directories, &source, deadline).await.ok()??;
    let wanted = ["userAccountControl"];
    let entry = match read(&mut ldap, &entry.object_dn(), &wanted).await {
        Some(entry) => entry,
        None => read(&mut ldap, &entry.dn, &wanted).await?,
    };
    let flags: i64 = entry.attrs.get("userAccountControl")?.first()?.parse().ok()?;
    Some(flags & SMARTCARD_REQUIRED != 0)
}
