//! Findings about the machine's clock, its limit on open files and its built-in DNS resolver.

use posthouse_alerts::{Finding, kind};
use posthouse_cluster::Timestamp;
use posthouse_datadir::TimeSync;
use posthouse_mime::utc;
use posthouse_mta::ResolverOutage;
use posthouse_net::descriptors;

use super::own;
use crate::Health;

/// Reads the state of the time service, which [`clock`] then reports.
pub async fn check_clock(health: &Health) {
    let state = tokio::task::spawn_blocking(TimeSync::check).await;
    *health.checks.clock.lock() = Some(state.unwrap_or(TimeSync::Unknown));
}

pub(super) fn clock(health: &Health) -> Option<Finding> {
    let state = *health.checks.clock.lock();
    match state? {
        TimeSync::Synchronised | TimeSync::Starting => None,
        TimeSync::Unsynchronised => Some(unsynchronised(health)),
        TimeSync::Unknown => {
            let host = &health.host;
            let message = format!("the clock of {host} was not checked: no time service was found");
            let remedy = "Enable systemd-timesyncd or chrony. In a container, mount the host's \
                /run/systemd/timesync, or monitor the host's clock and silence this alert.";
            Some(own(health, kind::NOT_CHECKED, "clock", message, remedy))
        }
    }
}

pub(super) const OPEN_FILES_REMEDY: &str = "Look for a client with many connections. Otherwise \
    raise the limit: LimitNOFILE in the systemd service, or nofile in the container's ulimits.";

/// The finding outlasts a shortage, because an administrator cannot connect during it.
pub(super) fn open_files(health: &Health) -> Option<Finding> {
    descriptors::since_refusal().filter(|time| time.as_secs() < 15 * 60)?;
    let (host, limit) = (&health.host, descriptors::limit());
    let message = format!("{host} has refused connections, near its limit of {limit} open files");
    Some(own(health, kind::OPEN_FILES, "", message, OPEN_FILES_REMEDY))
}

fn unsynchronised(health: &Health) -> Finding {
    let message = format!("the clock of {} is not synchronised with a time server", health.host);
    let remedy = "Allow outbound UDP port 123, or configure a reachable time server, such as a \
        domain controller. On an appliance, use its console. Kerberos fails if clocks differ by \
        more than 5 minutes.";
    own(health, kind::CLOCK_UNSYNCHRONISED, "", message, remedy)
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
