//! A cluster-wide lease that serialises machine account operations. Each operation reads, modifies
//! and writes an account document and the keytab that all accounts share.

use std::{sync::LazyLock, time::Duration};

use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusedError, Directory};

use super::{Membership, MembershipError};

/// The ephemeral space (a namespace of expiring directory entries) that holds the lease under a
/// single key.
const SPACE: &str = "machine";
const KEY: &[u8] = b"lease";
/// The time after which the lease expires. It exceeds the duration of a join with all its retries.
const LEASE_TTL: Duration = Duration::from_secs(300);
/// How long a caller waits for the lease.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay between attempts to acquire the lease.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// A random id of this process. A lease held by an earlier process on the same host can be taken
/// over immediately.
static PROCESS_TOKEN: LazyLock<String> =
    LazyLock::new(|| format!("{:032x}", rand::random::<u128>()));

/// The machine account lease, which is released on drop.
#[must_use]
pub(super) struct Lease {
    directory: Directory,
    value: Vec<u8>,
}

impl Membership {
    /// Acquires the lease, waiting while another operation holds it. Any state that was read
    /// earlier must be read again.
    pub(super) async fn lease(&self) -> Result<Lease, MembershipError> {
        let host = &self.auth.inner.options.host;
        let holder = format!("{host} {} ", *PROCESS_TOKEN);
        let value = format!("{holder}{:016x}", rand::random::<u64>()).into_bytes();
        let end = tokio::time::Instant::now() + ACQUIRE_TIMEOUT;
        loop {
            let current = self.directory.ephemeral(SPACE, KEY);
            let stale = current.as_ref().is_some_and(|held| {
                held.starts_with(format!("{host} ").as_bytes())
                    && !held.starts_with(holder.as_bytes())
            });
            let change = Change::PutEphemeral {
                space: SPACE.to_owned(),
                key: KEY.to_vec(),
                value: Some(value.clone()),
                expires: self.now().after(LEASE_TTL),
                only_new: !stale,
            };
            match self.directory.change(actor(), change).await {
                Ok(()) => return Ok(Lease { directory: self.directory.clone(), value }),
                Err(ChangeError::Refused(ChangeRefusedError::Exists)) => {}
                Err(error) => return Err(MembershipError::WriteFailed(error.to_string())),
            }
            if tokio::time::Instant::now() >= end {
                return Err(MembershipError::Busy);
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let (directory, value) = (self.directory.clone(), std::mem::take(&mut self.value));
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        runtime.spawn(async move {
            // An expired lease may have been acquired by another holder.
            if directory.ephemeral(SPACE, KEY).is_some_and(|held| *held != value) {
                return;
            }
            let change = Change::PutEphemeral {
                space: SPACE.to_owned(),
                key: KEY.to_vec(),
                value: None,
                expires: directory.environment().clock.now(),
                only_new: false,
            };
            if let Err(error) = directory.change(actor(), change).await {
                tracing::debug!(target: "debug", %error,
                    "cannot release the lease; it will expire");
            }
        });
    }
}

fn actor() -> Actor {
    Actor::System("machine account".to_owned())
}
