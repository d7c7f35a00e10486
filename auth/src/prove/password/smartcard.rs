//! Detects accounts that require a smart card. Active Directory rejects every password of such an
//! account as wrong, so the cause must be read from the account's flags.

use posthouse_directory::{Account, SourceKind};
use tokio::time::{Instant, timeout_at};

use super::{
    Directories,
    ldap::TIMEOUT,
    mapped::source_of,
    reader::{self, read},
};

/// ADS_UF_SMARTCARD_REQUIRED (MS-ADTS §2.2.16).
const SMARTCARD_REQUIRED: i64 = 0x0004_0000;

/// Returns whether the account requires a smart card, in which case a rejected password may have
/// been correct. Only one lookup runs at a time, and concurrent calls return `false`.
pub(crate) async fn is_the_cause(directories: &Directories, account: &Account) -> bool {
    let is_active = |kind| kind == SourceKind::ActiveDirectory;
    if !source_of(&directories.ground, account).is_some_and(|source| is_active(source.kind)) {
        return false;
    }
    let Ok(_place) = directories.looks.try_acquire() else { return false };
    let deadline = Instant::now() + TIMEOUT;
    timeout_at(deadline, needs_card(directories, account, deadline)).await == Ok(Some(true))
}

async fn needs_card(
    directories: &Directories,
    account: &Account,
    deadline: Instant,
) -> Option<bool> {
    let source = source_of(&directories.ground, account)?;
    let entry = reader::entry_of(directories, &source, account).ok()?;
    let (_place, mut ldap) = reader::connect(directories, &source, deadline).await.ok()??;
    let wanted = ["userAccountControl"];
    let entry = match read(&mut ldap, &entry.object(), &wanted).await {
        Some(entry) => entry,
        None => read(&mut ldap, &entry.dn, &wanted).await?,
    };
    let flags: i64 = entry.attrs.get("userAccountControl")?.first()?.parse().ok()?;
    Some(flags & SMARTCARD_REQUIRED != 0)
}
