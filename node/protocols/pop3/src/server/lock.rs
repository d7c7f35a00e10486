//! The cluster-wide maildrop lock, which allows one session per mailbox (RFC 1939 §4).
//!
//! The lock is an expiring entry in the directory, which the session renews while it lasts. If a
//! node fails, the locks of its sessions expire within a minute. The lock prevents two clients from
//! doing the same work. Mail safety does not depend on it, because messages are deleted by UID.

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::Environment;
use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusedError, Directory};
use posthouse_store::MailboxId;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::Pop3Services;

const LOCK_SPACE: &str = "pop3";

/// The lifetime and renewal interval of a lock.
#[derive(Clone, Copy, Debug)]
pub struct LockConfig {
    /// The time after which a lock expires unless it is renewed.
    pub ttl: Duration,
    pub renewal_interval: Duration,
}

impl LockConfig {
    /// The production values. A failed node blocks a mailbox for at most one minute.
    pub const DEFAULT: Self =
        Self { ttl: Duration::from_secs(60), renewal_interval: Duration::from_secs(20) };
}

/// Another session holds the lock.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InUseError;

/// The locks held by this node's sessions.
pub(crate) struct MaildropLocks {
    directory: Directory,
    env: Environment,
    config: LockConfig,
    /// The host name that identifies this node in its lock entries.
    host: String,
    held: Mutex<HashSet<MailboxId>>,
}

/// A session's lock on a mailbox. [`MaildropLock::release`] releases it immediately, and dropping
/// it releases it in the background.
pub(crate) struct MaildropLock {
    state: Arc<LockState>,
    _renewal: DropGuard,
}

struct LockState {
    locks: Arc<MaildropLocks>,
    mailbox: MailboxId,
    /// The value of the lock entry in the directory.
    value: Vec<u8>,
    is_lost: AtomicBool,
    is_released: AtomicBool,
    /// Serialises writes, so that a renewal cannot follow the release.
    write_lock: tokio::sync::Mutex<()>,
}

impl MaildropLocks {
    pub(crate) fn new(services: &Pop3Services, config: LockConfig) -> Arc<Self> {
        Arc::new(Self {
            directory: services.directory.clone(),
            env: services.env.clone(),
            config,
            host: services.host.clone(),
            held: Mutex::default(),
        })
    }

    /// Acquires the lock on a mailbox unless another session holds it. A node without quorum locks
    /// only locally, so that mail can still be read there.
    pub(crate) async fn acquire(
        self: &Arc<Self>,
        mailbox: MailboxId,
    ) -> Result<MaildropLock, InUseError> {
        if !self.held.lock().insert(mailbox) {
            return Err(InUseError);
        }
        let value = format!("{} {:032x}", self.host, self.env.random.u128()).into_bytes();
        let state = Arc::new(LockState {
            locks: self.clone(),
            mailbox,
            value,
            is_lost: AtomicBool::new(false),
            is_released: AtomicBool::new(false),
            write_lock: tokio::sync::Mutex::new(()),
        });
        match state.put(true).await {
            Ok(()) => {}
            Err(ChangeError::Refused(ChangeRefusedError::Exists))
                if state.is_held_by_this_node() =>
            {
                // The lock entry is stale and is overwritten. It was left by an earlier run of this
                // node, or by a session whose release failed.
                if let Err(error) = state.put(false).await {
                    state.warn_local_only(&error);
                }
            }
            Err(ChangeError::Refused(_)) => {
                state.is_lost.store(true, Ordering::SeqCst);
                state.release().await;
                return Err(InUseError);
            }
            Err(error) => state.warn_local_only(&error),
        }
        let renewal = CancellationToken::new();
        tokio::spawn(renew(state.clone(), renewal.clone()));
        Ok(MaildropLock { state, _renewal: renewal.drop_guard() })
    }
}

impl MaildropLock {
    /// Returns whether another session has taken over the lock.
    pub(crate) fn is_lost(&self) -> bool {
        self.state.detect_loss();
        self.state.is_lost.load(Ordering::SeqCst)
    }

    /// Releases the lock, so that the next session can start.
    pub(crate) async fn release(self) {
        self.state.release().await;
    }
}

impl LockState {
    fn current_value(&self) -> Option<Arc<Vec<u8>>> {
        self.locks.directory.ephemeral(LOCK_SPACE, self.mailbox.0.as_bytes())
    }

    /// Returns whether this node wrote the current lock entry in the directory. The caller already
    /// holds the node-local lock, so such an entry cannot belong to another live session.
    fn is_held_by_this_node(&self) -> bool {
        let ours = format!("{} ", self.locks.host).into_bytes();
        self.current_value().is_some_and(|value| value.starts_with(&ours))
    }

    /// Marks the lock as lost if another session acquired it after it expired.
    fn detect_loss(&self) {
        if self.current_value().is_some_and(|value| *value != self.value)
            && !self.is_held_by_this_node()
        {
            self.is_lost.store(true, Ordering::SeqCst);
        }
    }

    fn warn_local_only(&self, error: &ChangeError) {
        tracing::warn!(target: "warning", mailbox = ?self.mailbox.0, %error, "cannot take the cluster-wide POP3 lock; locking the mailbox on this node only");
    }

    async fn put(&self, only_new: bool) -> Result<(), ChangeError> {
        let expires = self.locks.env.clock.now().after(self.locks.config.ttl);
        self.write_entry(Some(self.value.clone()), expires, only_new).await
    }

    async fn write_entry(
        &self,
        value: Option<Vec<u8>>,
        expires: posthouse_cluster::Timestamp,
        only_new: bool,
    ) -> Result<(), ChangeError> {
        let key = self.mailbox.0.as_bytes().to_vec();
        let space = LOCK_SPACE.to_owned();
        let change = Change::PutEphemeral { space, key, value, expires, only_new };
        self.locks.directory.change(Actor::System("POP3".to_owned()), change).await
    }

    /// Releases the lock. Repeated calls do nothing.
    async fn release(&self) {
        if self.is_released.swap(true, Ordering::SeqCst) {
            return;
        }
        let _guard = self.write_lock.lock().await;
        self.detect_loss();
        if !self.is_lost.load(Ordering::SeqCst) {
            let now = self.locks.env.clock.now();
            if let Err(error) = self.write_entry(None, now, false).await {
                tracing::debug!(target: "debug", %error, "cannot release a POP3 lock; it will expire");
            }
        }
        self.locks.held.lock().remove(&self.mailbox);
    }
}

impl Drop for MaildropLock {
    fn drop(&mut self) {
        if !self.state.is_released.load(Ordering::SeqCst) {
            let state = self.state.clone();
            tokio::spawn(async move { state.release().await });
        }
    }
}

/// Renews a lock until its session ends or the lock is lost.
async fn renew(state: Arc<LockState>, cancel: CancellationToken) {
    let config = state.locks.config;
    loop {
        tokio::select! {
            () = cancel.cancelled() => return,
            () = state.locks.env.clock.sleep(config.renewal_interval) => {}
        }
        let _guard = state.write_lock.lock().await;
        state.detect_loss();
        if state.is_lost.load(Ordering::SeqCst) || state.is_released.load(Ordering::SeqCst) {
            return;
        }
        if let Err(error) = state.put(false).await {
            tracing::debug!(target: "debug", %error, "cannot renew a POP3 lock");
        }
    }
}
