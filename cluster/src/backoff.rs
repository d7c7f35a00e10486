//! The delays between the attempts of an operation that keeps failing.

use std::time::Duration;

/// A policy that computes the delay before each retry.
#[derive(Clone, Copy, Debug)]
pub enum Backoff {
    /// The delay starts at `initial` and doubles up to `max`.
    Exponential { initial: Duration, max: Duration },
    /// The delays are listed, and the last one repeats.
    Schedule(&'static [Duration]),
}

impl Backoff {
    /// Returns the exponential policy with the given bounds in seconds.
    pub const fn from_secs(initial: u64, max: u64) -> Self {
        Self::Exponential { initial: Duration::from_secs(initial), max: Duration::from_secs(max) }
    }

    /// Returns the delay before the next retry, given the number of retries so far.
    pub fn delay(self, retries: u32) -> Duration {
        match self {
            Self::Exponential { initial, max } => {
                initial.saturating_mul(2u32.saturating_pow(retries)).min(max)
            }
            Self::Schedule(delays) => {
                delays.get(retries as usize).or(delays.last()).copied().unwrap_or_default()
            }
        }
    }

    /// Returns the final delay, which is used for all retries once the delay has stopped growing.
    pub fn max_delay(self) -> Duration {
        self.delay(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(backoff: Backoff) -> [u64; 6] {
        [0, 1, 2, 3, 40, u32::MAX].map(|retries| backoff.delay(retries).as_secs())
    }

    #[test]
    fn exponential_delay_doubles_up_to_its_maximum() {
        assert_eq!(seconds(Backoff::from_secs(3, 20)), [3, 6, 12, 20, 20, 20]);
    }

    #[test]
    fn schedule_repeats_its_last_delay() {
        const DELAYS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(7)];
        assert_eq!(seconds(Backoff::Schedule(&DELAYS)), [1, 7, 7, 7, 7, 7]);
    }
}
