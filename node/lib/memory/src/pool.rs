//! The parts of the budget.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// Sizes are rounded down to this unit, so small mail never waits.
const UNIT: usize = 64 << 10;

/// The messages that are arriving by SMTP, IMAP APPEND and NNTP. They have a part of their own, so
/// that slow or anonymous senders cannot stop downloads.
pub static RECEIVING: Pool = Pool::new(RECEIVING_BYTES);
/// The size of [`RECEIVING`].
pub const RECEIVING_BYTES: usize = 256 << 20;
/// The messages that are being read, converted or delivered.
pub static WORKING: Pool = Pool::new(384 << 20);
/// The large messages that are leaving by SMTP. A slow server holds its share for the whole transfer.
pub static SENDING: Pool = Pool::new(256 << 20);

#[derive(Debug)]
pub struct Pool {
    units: Semaphore,
    bytes: usize,
    waiting: AtomicUsize,
    contended: Notify,
}

/// Reserved memory, which returns to its pool when it is dropped.
#[derive(Debug, Default)]
pub struct Share(Option<SemaphorePermit<'static>>);

impl Share {
    pub fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, SemaphorePermit::num_permits) * UNIT
    }

    /// Adds a share of the same pool.
    pub fn merge(&mut self, Self(other): Self) {
        match (&mut self.0, other) {
            (Some(held), Some(other)) => held.merge(other),
            (held, other) => *held = held.take().or(other),
        }
    }
}

struct Waiting(&'static Pool);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Pool {
    const fn new(bytes: usize) -> Self {
        let (waiting, contended) = (AtomicUsize::new(0), Notify::const_new());
        Self { units: Semaphore::const_new(bytes / UNIT), bytes, waiting, contended }
    }

    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Work that is larger than the pool gets all of it.
    fn units(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.bytes) / UNIT).unwrap_or(u32::MAX)
    }

    /// Waits for a share, in the order of arrival.
    pub async fn reserve(&'static self, bytes: usize) -> Share {
        let mut share = Share::default();
        if self.try_resize(&mut share, bytes) {
            return share;
        }
        self.waiting.fetch_add(1, Ordering::SeqCst);
        let _waiting = Waiting(self);
        self.contended.notify_waiters();
        Share(self.units.acquire_many(self.units(bytes)).await.ok())
    }

    /// Sets the size of a share of this pool. Returns `false` if that would have to wait.
    pub fn try_resize(&'static self, share: &mut Share, bytes: usize) -> bool {
        let (held, wanted) = (self.units(share.bytes()), self.units(bytes));
        if wanted <= held {
            drop(share.0.as_mut().and_then(|permit| permit.split((held - wanted) as usize)));
            return true;
        }
        self.units
            .try_acquire_many(wanted - held)
            .map(|more| share.merge(Share(Some(more))))
            .is_ok()
    }

    /// Returns when somebody waits for a share.
    pub(crate) async fn contention(&self) {
        let notified = self.contended.notified();
        if self.waiting.load(Ordering::SeqCst) == 0 {
            notified.await;
        }
    }
}
