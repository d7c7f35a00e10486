//! The parts of the budget.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// Sizes are rounded down to this unit, so small mail never waits.
const UNIT: usize = 64 << 10;
/// Half the time for which an SMTP client awaits the reply to its data (RFC 5321 §4.5.3.2.6).
const MAX_WAIT: Duration = Duration::from_secs(300);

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
    /// Lets one holder of a share exceed it, so that holders never wait only for each other.
    overdraft: Semaphore,
    bytes: usize,
    waiting: AtomicUsize,
    contended: Notify,
}

/// Reserved memory, which returns to its pool when it is dropped.
#[derive(Debug, Default)]
pub struct Share {
    units: Option<SemaphorePermit<'static>>,
    overdraft: Option<SemaphorePermit<'static>>,
}

impl Share {
    pub fn bytes(&self) -> usize {
        self.units.as_ref().map_or(0, SemaphorePermit::num_permits) * UNIT
    }

    /// Adds a share of the same pool.
    pub fn merge(&mut self, other: Self) {
        self.add(other.units);
    }

    fn add(&mut self, more: Option<SemaphorePermit<'static>>) {
        match (&mut self.units, more) {
            (Some(held), Some(more)) => held.merge(more),
            (held, more) => *held = held.take().or(more),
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
        let (units, overdraft) = (Semaphore::const_new(bytes / UNIT), Semaphore::const_new(1));
        Self { units, overdraft, bytes, waiting, contended }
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
        let _waiting = self.begin_wait();
        share.add(self.units.acquire_many(self.units(bytes)).await.ok());
        share
    }

    /// Waits until the holder of a share may use this much more.
    pub(crate) async fn grow(&'static self, share: &mut Share, more: usize) {
        let wanted = share.bytes().saturating_add(more);
        if self.try_resize(share, wanted) || share.overdraft.is_some() {
            return;
        }
        let (_waiting, missing) =
            (self.begin_wait(), self.units(wanted) - self.units(share.bytes()));
        tokio::select! {
            biased;
            units = self.units.acquire_many(missing) => share.add(units.ok()),
            overdraft = self.overdraft.acquire() => share.overdraft = overdraft.ok(),
        }
    }

    fn begin_wait(&'static self) -> Waiting {
        self.waiting.fetch_add(1, Ordering::SeqCst);
        self.contended.notify_waiters();
        Waiting(self)
    }

    /// Sets the size of a share of this pool. Returns `false` if that would have to wait.
    pub fn try_resize(&'static self, share: &mut Share, bytes: usize) -> bool {
        let (held, wanted) = (self.units(share.bytes()), self.units(bytes));
        if wanted <= held {
            drop(share.units.as_mut().and_then(|permit| permit.split((held - wanted) as usize)));
            return true;
        }
        self.units.try_acquire_many(wanted - held).map(|more| share.add(Some(more))).is_ok()
    }

    /// Waits for a share for content that is complete. Returns `None` before its sender gives up.
    pub async fn reserve_in_time(&'static self, bytes: usize) -> Option<Share> {
        tokio::time::timeout(MAX_WAIT, self.reserve(bytes)).await.ok()
    }

    /// Returns whether somebody waits for a share.
    pub fn is_contended(&self) -> bool {
        self.waiting.load(Ordering::SeqCst) > 0
    }

    /// Returns when somebody waits for a share.
    pub(crate) async fn contention(&self) {
        let notified = self.contended.notified();
        if !self.is_contended() {
            notified.await;
        }
    }
}
