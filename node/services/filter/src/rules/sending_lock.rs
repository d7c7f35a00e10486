//! Blocks external mail from accounts that far exceeded their sending limit, as compromised
//! accounts do.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, Directory};

/// The ephemeral space of the directory that stores the locks.
const SPACE: &str = "sending locked";
/// How long a lock lasts unless it is lifted.
const LOCK_TTL: Duration = Duration::from_secs(400 * 24 * 3600);

/// Returns whether the account is blocked from sending external mail.
pub fn is_locked(directory: &Directory, account: AccountId) -> bool {
    directory.ephemeral(SPACE, account.0.as_bytes()).is_some()
}

/// Returns the directory change that locks or unlocks an account.
pub fn set_locked(account: AccountId, locked: bool, now: Timestamp) -> Change {
    Change::PutEphemeral {
        space: SPACE.to_owned(),
        key: account.0.as_bytes().to_vec(),
        value: locked.then(Vec::new),
        expires: now.after(LOCK_TTL),
        only_new: false,
    }
}
