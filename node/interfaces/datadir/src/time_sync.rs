//! Whether the machine's clock is synchronised with a time server.

use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, SystemTime},
};

/// The runtime directory of systemd-timesyncd, which exists while that service runs.
const TIMESYNCD_DIRECTORY: &str = "/run/systemd/timesync";
/// How long the first synchronisation may take after systemd-timesyncd has started.
const STARTUP_GRACE: Duration = Duration::from_secs(10 * 60);
/// This is about five times the longest polling interval of systemd-timesyncd.
const MAX_SYNC_AGE: Duration = Duration::from_secs(3 * 3600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeSync {
    Synchronised,
    /// The time service has only just started.
    Starting,
    Unsynchronised,
    /// The state cannot be read, as in a container.
    Unknown,
}

impl TimeSync {
    /// Reads the state. This call blocks.
    pub fn check() -> Self {
        Self::of_timesyncd(Path::new(TIMESYNCD_DIRECTORY), SystemTime::now())
            .or_else(Self::of_kernel)
            .unwrap_or(Self::Unknown)
    }

    /// systemd-timesyncd touches the file `synchronized` after each synchronisation.
    fn of_timesyncd(directory: &Path, now: SystemTime) -> Option<Self> {
        let age = |path: &Path| {
            let modified = fs::metadata(path).ok()?.modified().ok()?;
            // A time in the future means that the clock has been set back since.
            Some(now.duration_since(modified).unwrap_or_else(|error| error.duration()))
        };
        Some(match age(&directory.join("synchronized")) {
            Some(since_sync) if since_sync <= MAX_SYNC_AGE => Self::Synchronised,
            None if age(directory)? <= STARTUP_GRACE => Self::Starting,
            _ => Self::Unsynchronised,
        })
    }

    /// Other time services report to the kernel, which the node's sandbox may not ask directly.
    fn of_kernel() -> Option<Self> {
        let arguments = ["show", "--property=NTPSynchronized", "--value"];
        match Command::new("timedatectl").args(arguments).output().ok()?.stdout.trim_ascii() {
            b"yes" => Some(Self::Synchronised),
            b"no" => Some(Self::Unsynchronised),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{TimeSync::*, *};

    #[test]
    fn missing_or_old_synchronisation_is_reported() {
        const HOUR: Duration = Duration::from_secs(3600);
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("timesync");
        let now = SystemTime::now();
        let states = || {
            [now, now + HOUR, now + HOUR * 4, now - HOUR * 4]
                .map(|time| TimeSync::of_timesyncd(&directory, time))
        };
        assert_eq!(states(), [None; 4]);
        fs::create_dir(&directory).unwrap();
        assert_eq!(states(), [Starting, Unsynchronised, Unsynchronised, Unsynchronised].map(Some));
        fs::write(directory.join("synchronized"), "").unwrap();
        assert_eq!(
            states(),
            [Synchronised, Synchronised, Unsynchronised, Unsynchronised].map(Some)
        );
    }
}
