//! Keeps a reserve of file descriptors that clients' connections cannot take.

use std::{
    os::fd::AsRawFd,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The bounds of the reserve, which is an eighth of the limit. It serves the databases, the log and
/// outgoing connections.
const RESERVE: (u64, u64) = (64, 4096);
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// When a refusal was last logged.
static LAST_REFUSAL: Mutex<Option<Instant>> = Mutex::new(None);

/// Raises the soft limit, which is often only 1,024, to the hard limit.
pub fn raise_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(target: "warning", %error, "cannot raise the limit on open files");
    }
}

pub fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// The kernel assigns the lowest free number, so the highest ones form the reserve.
fn is_reserved(file: &impl AsRawFd) -> bool {
    let limit = limit();
    let reserve = (limit / 8).clamp(RESERVE.0, RESERVE.1);
    u64::from(file.as_raw_fd().unsigned_abs()) >= limit.saturating_sub(reserve)
}

/// Returns whether a client may keep a connection that has just been accepted.
pub(crate) fn admit(connection: &impl AsRawFd) -> bool {
    if !is_reserved(connection) {
        return true;
    }
    let mut last = LAST_REFUSAL.lock();
    if last.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
        tracing::warn!(target: "warning", limit = limit(), "connections are refused: too many open files");
        *last = Some(Instant::now());
    }
    false
}

/// Returns how long ago connections were last refused, to the minute.
pub fn since_refusal() -> Option<Duration> {
    LAST_REFUSAL.lock().map(|at| at.elapsed())
}

/// Returns whether a file can be opened without using the reserve.
pub fn are_available() -> bool {
    std::fs::File::open("/").is_ok_and(|file| !is_reserved(&file))
}

/// Returns whether the text of an error reports a shortage: EMFILE, ENFILE or SQLITE_CANTOPEN.
/// Neither SQLite nor openraft passes on the error number.
pub fn is_shortage(error: &str) -> bool {
    ["Too many open files", "unable to open database file"].iter().any(|text| error.contains(text))
}
