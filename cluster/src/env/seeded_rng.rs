//! A seedable random generator for code that has no [`Environment`](super::Environment). A
//! simulated node installs its generator in the thread while it runs; otherwise the thread's
//! default generator is used.

use std::{cell::RefCell, convert::Infallible};

use rand::{Rng, TryRng};
use rand_chacha::ChaCha12Rng;

thread_local! {
    static SEEDED: RefCell<Option<ChaCha12Rng>> = const { RefCell::new(None) };
}

/// Swaps `random` with the generator that Raft uses on this thread.
#[cfg(any(test, feature = "simulation"))]
pub(crate) fn swap_thread_rng(random: &mut Option<ChaCha12Rng>) {
    SEEDED.with_borrow_mut(|seeded| std::mem::swap(seeded, random));
}

/// Draws from the thread's seeded generator if one is installed, and from the default generator
/// otherwise.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeedableThreadRng;

impl SeedableThreadRng {
    fn with_rng<T>(self, from: impl FnOnce(&mut dyn Rng) -> T) -> T {
        SEEDED.with_borrow_mut(|seeded| match seeded {
            Some(seeded) => from(seeded),
            None => from(&mut rand::rng()),
        })
    }
}

impl TryRng for SeedableThreadRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(self.with_rng(|random| random.next_u32()))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.with_rng(|random| random.next_u64()))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.with_rng(|random| random.fill_bytes(bytes));
        Ok(())
    }
}
