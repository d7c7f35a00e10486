//! A watch channel like tokio's, except that waiters are woken in arrival order. tokio distributes
//! its waiters randomly, which would make simulation runs irreproducible.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

use openraft::{
    OptionalSend, OptionalSync,
    async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender},
};
use parking_lot::{RecursiveRwLock, RecursiveRwLockReadGuard};
use tokio::sync::Notify;

struct Shared<T> {
    value: RecursiveRwLock<T>,
    /// Changes only while `value` is locked for writing.
    version: AtomicU64,
    senders: AtomicUsize,
    receivers: AtomicUsize,
    changed: Notify,
}

/// All senders have been dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the sender was dropped")]
pub struct ClosedError;

/// The sending half. Cheap to clone.
pub struct Sender<T>(Arc<Shared<T>>);

/// The receiving half. Cheap to clone; a clone starts at the version that the original has seen.
pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
    seen: u64,
}

impl<T> Shared<T> {
    fn modify<R>(&self, modify: impl FnOnce(&mut T) -> (bool, R)) -> R {
        let mut value = self.value.write();
        let (modified, result) = modify(&mut value);
        if modified {
            self.version.fetch_add(1, Ordering::SeqCst);
        }
        drop(value);
        if modified {
            self.changed.notify_waiters();
        }
        result
    }

    fn receiver(self: &Arc<Self>, seen: u64) -> Receiver<T> {
        self.receivers.fetch_add(1, Ordering::SeqCst);
        Receiver { shared: self.clone(), seen }
    }
}

impl<T> Sender<T> {
    /// Creates a channel without receivers.
    pub fn new(value: T) -> Self {
        Self(Arc::new(Shared {
            value: RecursiveRwLock::new(value),
            version: AtomicU64::new(0),
            senders: AtomicUsize::new(1),
            receivers: AtomicUsize::new(0),
            changed: Notify::new(),
        }))
    }

    /// Creates a receiver for which the current value counts as seen.
    pub fn subscribe(&self) -> Receiver<T> {
        self.0.receiver(self.0.version.load(Ordering::SeqCst))
    }

    /// Modifies the value, and notifies the receivers if `modify` returns `true`.
    pub fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        self.0.modify(|value| {
            let modified = modify(value);
            (modified, modified)
        })
    }

    /// Locks and returns the value. The guard must not be held across an await.
    pub fn borrow(&self) -> RecursiveRwLockReadGuard<'_, T> {
        self.0.value.read()
    }

    /// Replaces the value, even if there are no receivers.
    pub fn send_replace(&self, value: T) -> T {
        self.0.modify(|current| (true, std::mem::replace(current, value)))
    }
}

impl<T> Receiver<T> {
    /// Locks and returns the value. The guard must not be held across an await.
    pub fn borrow(&self) -> RecursiveRwLockReadGuard<'_, T> {
        self.shared.value.read()
    }

    /// Like [`Self::borrow`], but also marks the value as seen.
    pub fn borrow_and_update(&mut self) -> RecursiveRwLockReadGuard<'_, T> {
        let value = self.shared.value.read();
        self.seen = self.shared.version.load(Ordering::SeqCst);
        value
    }

    /// Marks the current value as seen, so that [`Self::changed`] waits for a later one.
    pub fn mark_unchanged(&mut self) {
        self.seen = self.shared.version.load(Ordering::SeqCst);
    }

    /// Waits until the value satisfies `wanted`. Returns immediately if it already does.
    pub async fn wait_for(
        &mut self,
        mut wanted: impl FnMut(&T) -> bool,
    ) -> Result<(), ClosedError> {
        while !wanted(&self.borrow_and_update()) {
            self.changed().await?;
        }
        Ok(())
    }

    /// Waits for an unseen value, and marks it as seen.
    pub async fn changed(&mut self) -> Result<(), ClosedError> {
        let shared = self.shared.clone();
        loop {
            let mut changed = std::pin::pin!(shared.changed.notified());
            // Register as a waiter before reading the version, so that no notification is missed.
            changed.as_mut().enable();
            let version = shared.version.load(Ordering::SeqCst);
            if version != self.seen {
                self.seen = version;
                return Ok(());
            }
            if shared.senders.load(Ordering::SeqCst) == 0 {
                return Err(ClosedError);
            }
            changed.await;
        }
    }
}

impl<T: Default> Default for Sender<T> {
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.senders.fetch_add(1, Ordering::SeqCst);
        Self(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.0.senders.fetch_sub(1, Ordering::SeqCst) == 1 {
            self.0.changed.notify_waiters();
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        self.shared.receiver(self.seen)
    }
}

impl<T> fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sender")
    }
}

impl<T> fmt::Debug for Receiver<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Receiver")
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.receivers.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Adapts this channel to openraft.
pub(crate) struct FairWatch;

impl Watch for FairWatch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RecursiveRwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender::new(init);
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<FairWatch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        if self.0.receivers.load(Ordering::SeqCst) == 0 {
            return Err(SendError(value));
        }
        self.send_replace(value);
        Ok(())
    }

    fn send_if_modified<F>(&self, modify: F) -> bool
    where
        F: FnOnce(&mut T) -> bool,
    {
        Self::send_if_modified(self, modify)
    }

    fn borrow_watched(&self) -> RecursiveRwLockReadGuard<'_, T> {
        self.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Self::subscribe(self)
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<FairWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        Self::changed(self).await.map_err(|ClosedError| RecvError(()))
    }

    fn borrow_watched(&self) -> RecursiveRwLockReadGuard<'_, T> {
        self.borrow()
    }

    fn borrow_and_update(&mut self) -> RecursiveRwLockReadGuard<'_, T> {
        Self::borrow_and_update(self)
    }
}
