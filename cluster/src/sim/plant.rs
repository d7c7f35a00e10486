//! Deliberate bugs, which verify that the simulation detects them. The simulating thread selects
//! one. Outside this crate's tests none can be selected, and their code is compiled out.

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    /// The log reports entries as durable before they are synced.
    NoSync,
    /// A vote is granted before it is on disk.
    UnflushedVote,
    /// Entries from a leader of an old term are accepted.
    NoTermCheck,
    /// A node that considers itself the leader serves reads without checking its lease.
    NoLeaseCheck,
    /// A retried command with the same id is applied again. The test state machines implement this
    /// bug.
    NoRequestCheck,
}

/// All injectable bugs.
pub const ALL: [Plant; 5] = [
    Plant::NoSync,
    Plant::UnflushedVote,
    Plant::NoTermCheck,
    Plant::NoLeaseCheck,
    Plant::NoRequestCheck,
];

#[cfg(test)]
thread_local! {
    static PLANTED: std::cell::Cell<Option<Plant>> = const { std::cell::Cell::new(None) };
}

/// Selects the bug for this thread, or clears it.
#[cfg(test)]
pub fn set(plant: Option<Plant>) {
    PLANTED.set(plant);
}

/// Returns whether this thread has selected `bug`.
#[cfg(test)]
pub fn is(plant: Plant) -> bool {
    PLANTED.get() == Some(plant)
}

/// Always returns `false` outside tests.
#[cfg(not(test))]
#[inline]
pub const fn is(_: Plant) -> bool {
    false
}
