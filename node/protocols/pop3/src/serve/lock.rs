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
use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusal, Directory};
use posthouse_store::MailboxId;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::Services;

const SPACE: &str = "pop3";

/// The lifetime and renewal interval of a lock.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    /// The time after which a lock expires unless it is renewed.
    pub expires: Duration,
    pub renewed: Duration,
}

impl Terms {
    /// The production values. A failed node blocks a mailbox for at most one minute.
    pub const STANDARD: Self =
        Self { expires: Duration::from_secs(60), renewed: Duration::from_secs(20) };
}

/// Another session holds the lock.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InUse;

/// The locks held by this node's sessions.
pub(crate) struct Locks {
    directory: Directory,
    env: Environment,
    terms: Terms,
    /// The host name that identifies this node in its lock entries.
    host: String,
    held: Mutex<HashSet<MailboxId>>,
}

/// A session's lock on a mailbox. [`MaildropLock::release`] releases it immediately, and dropping
/// it releases it in the background.
pub(crate) struct Held {
    key: Arc<Key>,
    _renewal: DropGuard,
}

struct Key {
    locks: Arc<Locks>,
    mailbox: MailboxId,
    /// The value of the lock entry in the directory.
    value: Vec<u8>,
    is_lost: AtomicBool,
    is_released: AtomicBool,
    /// Serialises writes, so that a renewal cannot follow the release.
    writing: tokio::sync::Mutex<()>,
}

impl Locks {
    pub(crate) fn new(services: &Services, terms: Terms) -> Arc<Self> {
        Arc::new(Self {
            directory: services.directory.clone(),
            env: services.env.clone(),
            terms,
            host: services.host.clone(),
            held: Mutex::default(),
        })
    }

    /// Acquires the lock on a mailbox unless another session holds it. A node without quorum locks
    /// only locally, so that mail can still be read there.
    pub(crate) async fn take(self: &Arc<Self>, mailbox: MailboxId) -> Result<Held, InUse> {
        if !self.held.lock().insert(mailbox) {
            return Err(InUse);
        }
        let value = format!("{} {:032x}", self.host, self.env.random.u128()).into_bytes();
        let key = Arc::new(Key {
            locks: self.clone(),
            mailbox,
            value,
            is_lost: AtomicBool::new(false),
            is_released: AtomicBool::new(false),
            writing: tokio::sync::Mutex::new(()),
        });
        match key.put(true).await {
            Ok(()) => {}
            Err(ChangeError::Refused(ChangeRefusal::Exists)) if key.was_ours() => {
                // The entry was left by an earlier run of this node, or by a session whose release
                // failed.
                if let Err(error) = key.put(false).await {
                    key.only_here(&error);
                }
            }
            Err(ChangeError::Refused(_)) => {
                key.is_lost.store(true, Ordering::SeqCst);
                key.release().await;
                return Err(InUse);
            }
            Err(error) => key.only_here(&error),
        }
        let renewal = CancellationToken::new();
        tokio::spawn(renew(key.clone(), renewal.clone()));
        Ok(Held { key, _renewal: renewal.drop_guard() })
    }
}

impl Held {
    /// Returns whether another session has taken over the lock.
    pub(crate) fn is_lost(&self) -> bool {
        self.key.look();
        self.key.is_lost.load(Ordering::SeqCst)
    }

    /// Releases the lock, so that the next session can start.
    pub(crate) async fn release(self) {
        self.key.release().await;
    }
}

impl Key {
    fn present(&self) -> Option<Arc<Vec<u8>>> {
        self.locks.directory.ephemeral(SPACE, self.mailbox.0.as_bytes())
    }

    /// Returns whether this node wrote the entry in the directory. If so, no other session on this
    /// node holds the mailbox.
    fn was_ours(&self) -> bool {
        let ours = format!("{} ", self.locks.host).into_bytes();
        self.present().is_some_and(|value| value.starts_with(&ours))
    }

    /// Marks the lock as lost if another session acquired it after it expired.
    fn look(&self) {
        if self.present().is_some_and(|value| *value != self.value) && !self.was_ours() {
            self.is_lost.store(true, Ordering::SeqCst);
        }
    }

    fn only_here(&self, error: &ChangeError) {
        tracing::warn!(target: "warning", mailbox = ?self.mailbox.0, %error, "a POP3 session has its mailbox to itself on this node only");
    }

    async fn put(&self, only_new: bool) -> Result<(), ChangeError> {
        let expires = self.locks.env.clock.now().after(self.locks.terms.expires);
        self.change(Some(self.value.clone()), expires, only_new).await
    }

    async fn change(
        &self,
        value: Option<Vec<u8>>,
        expires: posthouse_cluster::Timestamp,
        only_new: bool,
    ) -> Result<(), ChangeError> {
        let key = self.mailbox.0.as_bytes().to_vec();
        let space = SPACE.to_owned();
        let change = Change::PutEphemeral { space, key, value, expires, only_new };
        self.locks.directory.change(Actor::System("POP3".to_owned()), change).await
    }

    /// Releases the lock. Repeated calls do nothing.
    async fn release(&self) {
        if self.is_released.swap(true, Ordering::SeqCst) {
            return;
        }
        let _writing = self.writing.lock().await;
        self.look();
        if !self.is_lost.load(Ordering::SeqCst) {
            let now = self.locks.env.clock.now();
            if let Err(error) = self.change(None, now, false).await {
                tracing::debug!(target: "debug", %error, "a POP3 lock will expire");
            }
        }
        self.locks.held.lock().remove(&self.mailbox);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if !self.key.is_released.load(Ordering::SeqCst) {
            let key = self.key.clone();
            tokio::spawn(async move { key.release().await });
        }
    }
}

/// Renews a lock until its session ends or the lock is lost.
async fn renew(key: Arc<Key>, end: CancellationToken) {
    let terms = key.locks.terms;
    loop {
        tokio::select! {
            () = end.cancelled() => return,
            () = key.locks.env.clock.sleep(terms.renewed) => {}
        }
        let _writing = key.writing.lock().await;
        key.look();
        if key.is_lost.load(Ordering::SeqCst) || key.is_released.load(Ordering::SeqCst) {
            return;
        }
        if let Err(error) = key.put(false).await {
            tracing::debug!(target: "debug", %error, "a POP3 lock was not renewed");
        }
    }
}
