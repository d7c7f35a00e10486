//! The record of recent panics, which outlives the process.
//!
//! Only the source location of a panic is recorded, because its message may quote mail or secrets.

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// How long a panic is reported after its last occurrence, or after the next start of the node.
const REPORT_PERIOD: Duration = Duration::from_secs(24 * 3600);

/// The panics of this process. The panic hook is global, so its record is too.
pub static PANICS: PanicLog = PanicLog::new();

/// The source locations of recent panics.
pub struct PanicLog(Mutex<State>);

struct State {
    file: Option<PathBuf>,
    last_seen: BTreeMap<String, Instant>,
}

impl PanicLog {
    const fn new() -> Self {
        Self(Mutex::new(State { file: None, last_seen: BTreeMap::new() }))
    }

    /// Adds the panics that earlier processes recorded in `file`, and records later ones there.
    pub fn persist(&self, file: PathBuf) {
        let earlier = fs::read_to_string(&file).unwrap_or_default();
        let mut state = self.0.lock();
        state.last_seen.extend(earlier.lines().map(|line| (line.to_owned(), Instant::now())));
        state.file = Some(file);
    }

    /// Records a panic. A new location is written at once, because the process may be about to end.
    pub fn record(&self, location: String) {
        let mut state = self.0.lock();
        if state.last_seen.insert(location, Instant::now()).is_none() {
            state.save();
        }
    }

    /// Returns the locations that are reported at `now`, and forgets the others.
    pub fn recent(&self, now: Instant) -> Vec<String> {
        let mut state = self.0.lock();
        let count = state.last_seen.len();
        state.last_seen.retain(|_, at| now.duration_since(*at) < REPORT_PERIOD);
        if state.last_seen.len() < count {
            state.save();
        }
        state.last_seen.keys().cloned().collect()
    }
}

impl State {
    fn save(&self) {
        let Some(file) = &self.file else { return };
        let lines: Vec<_> = self.last_seen.keys().map(String::as_str).collect();
        // A panic hook cannot handle an error, and this process still reports the panic.
        let _ = fs::write(file, lines.join("\n"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_is_reported_for_a_day_after_its_last_occurrence() {
        let log = PanicLog::new();
        log.record("a.rs:1:1".into());
        log.record("a.rs:1:1".into());
        assert_eq!(log.recent(Instant::now() + REPORT_PERIOD / 2), ["a.rs:1:1"]);
        assert!(log.recent(Instant::now() + REPORT_PERIOD).is_empty());
    }
}
