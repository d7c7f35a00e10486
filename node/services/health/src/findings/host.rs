//! Findings about the machine's clock and its built-in DNS resolver.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use posthouse_alerts::{Finding, kind};
use posthouse_cluster::Timestamp;
use posthouse_mime::utc;
use posthouse_mta::ResolverOutage;

use super::own;
use crate::Health;

/// The node's unit sets this variable to the runtime directory of systemd-timesyncd.
const TIMESYNC_VARIABLE: &str = "POSTHOUSE_TIMESYNC_DIRECTORY";
/// How long the first synchronisation may take after systemd-timesyncd has started.
const STARTUP_GRACE: Duration = Duration::from_secs(10 * 60);
/// This is about five times the longest polling interval of systemd-timesyncd.
const MAX_SYNC_AGE: Duration = Duration::from_secs(3 * 3600);

pub(super) fn clock(health: &Health) -> Option<Finding> {
    let directory = std::env::var_os(TIMESYNC_VARIABLE)?;
    if !is_sync_overdue(Path::new(&directory), SystemTime::now()) {
        return None;
    }
    let message = format!("the clock of {} is not synchronised with a time server", health.host);
    let remedy = "Allow outbound UDP port 123, or configure a reachable time server, such as a \
        domain controller. On an appliance, use its console. Kerberos fails if clocks differ by \
        more than 5 minutes.";
    Some(own(health, kind::CLOCK_UNSYNCHRONISED, "", message, remedy))
}

/// systemd-timesyncd touches the file `synchronized` after each synchronisation. The directory is
/// missing on a machine with another time service, whose state is unknown.
fn is_sync_overdue(directory: &Path, now: SystemTime) -> bool {
    let age = |path: &Path| {
        let modified = fs::metadata(path).ok()?.modified().ok()?;
        // A time in the future means that the clock has been set back since.
        Some(now.duration_since(modified).unwrap_or_else(|error| error.duration()))
    };
    match age(&directory.join("synchronized")) {
        Some(since_sync) => since_sync > MAX_SYNC_AGE,
        None => age(directory).is_some_and(|since_start| since_start > STARTUP_GRACE),
    }
}

/// Reports that no data expires, because the clock has jumped.
pub fn expiry_paused(health: &Health) -> Option<Finding> {
    let status = health.directory.clock_status();
    if !status.is_paused() {
        return None;
    }
    let date = |time: Timestamp| utc::format(time.seconds(), "%Y-%m-%d").unwrap_or_default();
    let message = format!(
        "expiry is paused, because the clock of {} shows {} and the last trusted date is {}",
        health.host,
        date(status.clock),
        date(status.guarded_time())
    );
    let remedy = "Correct the clock. If it is correct, as after a long shutdown or a restore, \
        confirm it on the Retention page or with posthouse clock confirm.";
    Some(own(health, kind::CLOCK_JUMP, "", message, remedy))
}

pub(super) fn resolver(health: &Health) -> Option<Finding> {
    let outage = health.mta.resolver_outage()?;
    let consequence = match outage {
        ResolverOutage::Fallback => {
            "the network's DNS servers are used, with which DANE and DNS block lists may not work"
        }
        ResolverOutage::NoFallback => "mail is deferred",
    };
    let host = &health.host;
    let message = format!("the built-in DNS resolver of {host} has failed, so {consequence}");
    let remedy = "Allow outbound UDP and TCP port 53 to all addresses, and check the node's \
        clock. Alternatively, select the network's DNS servers under Mail flow › DNS records.";
    let finding = own(health, kind::RESOLVER_FAILED, "", message, remedy);
    Some(finding.critical_if(outage == ResolverOutage::NoFallback))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_or_old_time_synchronisation_is_overdue() {
        const HOUR: Duration = Duration::from_secs(3600);
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("timesync");
        let now = SystemTime::now();
        let overdue = || {
            [now, now + HOUR, now + HOUR * 4, now - HOUR * 4]
                .map(|time| is_sync_overdue(&directory, time))
        };
        assert_eq!(overdue(), [false; 4]);
        fs::create_dir(&directory).unwrap();
        assert_eq!(overdue(), [false, true, true, true]);
        fs::write(directory.join("synchronized"), "").unwrap();
        assert_eq!(overdue(), [false, false, true, true]);
    }
}
