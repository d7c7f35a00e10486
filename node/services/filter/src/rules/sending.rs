//! Accounts that may not write to outside: they went on far beyond their limit, as stolen ones do.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, Directory};

/// Name of their space among what the directory keeps for a time.
const SPACE: &str = "sending locked";
/// How long a lock lasts that nobody ends.
const LOCKED: Duration = Duration::from_secs(400 * 24 * 3600);

/// Whether it is one of them.
pub fn is_locked(directory: &Directory, account: AccountId) -> bool {
    directory.ephemeral(SPACE, account.0.as_bytes()).is_some()
}

/// The change that locks an account, or ends that.
pub fn set_locked(account: AccountId, locked: bool, now: Timestamp) -> Change {
    Change::PutEphemeral {
        space: SPACE.to_owned(),
        key: account.0.as_bytes().to_vec(),
        value: locked.then(Vec::new),
        expires: now.after(LOCKED),
        only_new: false,
    }
}
