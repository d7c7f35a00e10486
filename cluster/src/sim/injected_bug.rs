//! Deliberate bugs, which verify that the simulation detects them. The simulating thread selects
//! one. Outside this crate's tests none can be selected, and their code is compiled out.

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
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
pub const ALL: [InjectedBug; 5] = [
    InjectedBug::NoSync,
    InjectedBug::UnflushedVote,
    InjectedBug::NoTermCheck,
    InjectedBug::NoLeaseCheck,
    InjectedBug::NoRequestCheck,
];

#[cfg(test)]
thread_local! {
    static ACTIVE_BUG: std::cell::Cell<Option<InjectedBug>> = const { std::cell::Cell::new(None) };
}

/// Selects the bug for this thread, or clears it.
#[cfg(test)]
pub fn set(bug: Option<InjectedBug>) {
    ACTIVE_BUG.set(bug);
}

/// Returns whether this thread has selected `bug`.
#[cfg(test)]
pub fn is_active(bug: InjectedBug) -> bool {
    ACTIVE_BUG.get() == Some(bug)
}

/// Always returns `false` outside tests.
#[cfg(not(test))]
#[inline]
pub const fn is_active(_: InjectedBug) -> bool {
    false
}
