//! The trial boot of a release. The release is confirmed once the node is serving, its Raft groups
//! have leaders, its ports accept connections, and the network works as it did under the previous
//! release. Otherwise the machine rolls back automatically and records the reason.

use std::{
    net::{SocketAddr, TcpStream},
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use posthouse_cluster::MIN_LEVEL;
use posthouse_datadir::{
    DataDirectory, Port, addresses, client, update_protocol::UpdateOutcome, write_file,
};
use serde::{Deserialize, Serialize};

use super::boot::BootPartition;
use crate::{NODE_UNIT, RUNTIME_DIR, STATE_DIR, node_config, system};

const STATE_FILE: &str = "update.json";
/// The environment file that the node reads while its release is on trial.
const TRIAL_ENV_FILE: &str = "trial.env";
/// The time within which a release must become healthy. The kernel parameter
/// `posthouse.trial_seconds` overrides it.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(600);
/// The interval between health checks, and the number of consecutive checks that must pass.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
const REQUIRED_PASSES: u32 = 3;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of the readiness request.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// The persistent state of updates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UpdateState {
    /// The update that has been written but not yet confirmed or rolled back.
    #[serde(default)]
    pub(super) pending: Option<PendingUpdate>,
    /// The result of the last update.
    #[serde(default)]
    pub(super) last: Option<UpdateOutcome>,
    /// The release that ran before the confirmed one.
    #[serde(default)]
    pub(super) before: Option<PreviousRelease>,
}

/// A release that is available for rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PreviousRelease {
    pub(super) version: String,
    /// The highest cluster feature level that the release supports.
    pub(super) level: u32,
}

/// An update that has not been confirmed or rolled back yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PendingUpdate {
    /// The release that installed the update.
    pub(super) from: String,
    /// The release to be tested.
    pub(super) to: String,
    /// The highest cluster feature level that the previous release supports. The new release must
    /// not exceed it while on trial, so that a rollback remains possible.
    pub(super) level: u32,
    /// The network state before the update.
    pub(super) baseline: NetworkBaseline,
    /// The reason why the new release failed its health checks.
    #[serde(default)]
    pub(super) reason: String,
}

impl PendingUpdate {
    /// Returns why the new release cannot run at the level of the previous one, if that is so.
    fn missing_step(&self) -> Option<String> {
        (!self.from.is_empty() && self.level < MIN_LEVEL).then(|| {
            format!(
                "{} is too old for this update: first install the release of cluster level \
                 {MIN_LEVEL}",
                self.from
            )
        })
    }
}

/// The network connectivity at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NetworkBaseline {
    /// Whether the machine had an address.
    pub(super) address: bool,
    /// Whether the gateway responded to a ping.
    pub(super) gateway: bool,
}

impl NetworkBaseline {
    /// Probes the current connectivity.
    pub(super) fn probe() -> Self {
        let address = !addresses().is_empty();
        let gateway = system::default_gateway().is_some_and(|gateway| {
            system::run("ping", &["-c", "1", "-W", "2", &gateway.to_string()]).is_ok()
        });
        Self { address, gateway }
    }

    fn regression(self, before: Self) -> Option<&'static str> {
        match () {
            () if before.address && !self.address => {
                Some("the network did not assign an IP address")
            }
            () if before.gateway && !self.gateway => Some("the gateway no longer responds"),
            () => None,
        }
    }
}

impl UpdateState {
    pub(super) fn load() -> Self {
        let bytes = std::fs::read(Path::new(STATE_DIR).join(STATE_FILE)).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    pub(super) fn save(&self) -> Result<()> {
        write_file(&Path::new(STATE_DIR).join(STATE_FILE), &serde_json::to_vec_pretty(self)?, false)
    }

    /// Returns the reason why a rollback to `version` is impossible, if that release does not
    /// support the feature level `agreed` that the cluster uses.
    pub(super) fn rollback_blocker(&self, version: &str, agreed: u32) -> Option<String> {
        let before = self.before.as_ref().filter(|before| before.version == version)?;
        (agreed > before.level).then(|| {
            format!(
                "{version} would not start: the cluster has since moved to feature level \
                 {agreed}, and that release supports only level {}. Install a newer release \
                 instead",
                before.level
            )
        })
    }

    /// Updates the state of a pending update at boot. Returns true if the new release is running
    /// and must be tested. An unknown trial state (`None`) does not confirm the release.
    fn evaluate_boot(&mut self, running: &str, on_trial: Option<bool>) -> bool {
        let Some(pending) = &self.pending else { return false };
        if pending.to == running && on_trial != Some(false) {
            return true;
        }
        let kept = pending.to == running;
        let reason = match (kept, pending.reason.as_str()) {
            (true, _) => String::new(),
            (false, "") => {
                "it did not start, or stopped before its health checks completed".to_owned()
            }
            (false, reason) => reason.to_owned(),
        };
        self.last = Some(UpdateOutcome { version: pending.to.clone(), kept, reason });
        self.pending = None;
        false
    }
}

/// Runs early in the boot, before the node starts. During a trial, it limits the node to the
/// cluster feature level of the previous release. It also records the outcome of a finished update.
pub(crate) fn prepare() {
    let Some(running) = super::running_version() else { return };
    let mut state = UpdateState::load();
    let before = state.clone();
    let boot = BootPartition::system();
    if state.evaluate_boot(&running, boot.on_trial(&running)) {
        let level =
            state.pending.as_ref().map_or(posthouse_cluster::LEVEL, |pending| pending.level);
        let line = format!("POSTHOUSE_MAX_LEVEL={level}\n");
        let _ = std::fs::write(Path::new(RUNTIME_DIR).join(TRIAL_ENV_FILE), line);
    }
    if state != before
        && let Err(error) = state.save()
    {
        eprintln!("cannot record the result of the update: {error:#}");
    }
    if let Some(last) = state.last.filter(|last| !last.kept && before.pending.is_some()) {
        eprintln!("the update to {} was rolled back: {}", last.version, last.reason);
    }
}

/// Tests the running release if it is on trial, and then confirms it or rolls it back.
pub(super) async fn run_trial(data: &Path) -> Result<()> {
    let boot = BootPartition::system();
    let Some(running) = super::running_version() else { return Ok(()) };
    let mut state = UpdateState::load();
    let tried = state.pending.as_ref().is_some_and(|pending| pending.to == running);
    if !boot.on_trial(&running).unwrap_or(tried) {
        return Ok(());
    }
    let pending = state.pending.clone().unwrap_or_default();
    let seconds = system::kernel_parameter("posthouse.trial_seconds");
    let timeout =
        seconds.and_then(|text| text.parse().ok()).map_or(TRIAL_TIMEOUT, Duration::from_secs);
    println!("{running} is on trial for {} s", timeout.as_secs());
    let (started, mut passes) = (Instant::now(), 0);
    let problem = loop {
        // The node refuses to start in this case, so waiting would only prolong the outage.
        if let Some(problem) = pending.missing_step() {
            break Some(problem);
        }
        // If a check hangs, the systemd watchdog ends this process and thereby the boot attempt;
        // see the unit file.
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Watchdog]);
        let problem = match boot.on_trial(&running) {
            Some(_) => {
                check_health(data, pending.baseline).await.err().map(|error| format!("{error:#}"))
            }
            None => Some("the boot partition cannot be read".to_owned()),
        };
        passes = if problem.is_none() { passes + 1 } else { 0 };
        match problem {
            None if passes >= REQUIRED_PASSES => break None,
            Some(problem) if started.elapsed() >= timeout => break Some(problem),
            _ => tokio::time::sleep(CHECK_INTERVAL).await,
        }
    };
    let Some(reason) = problem else { return confirm_release(&boot, &running) };
    eprintln!("{running} failed its health checks: {reason}");
    let from = match pending.from.is_empty() {
        false => pending.from.clone(),
        // The record of the pending update was lost, so take the previous release from the boot
        // partition.
        true => boot.fallback(&running).unwrap_or_default(),
    };
    state.pending =
        Some(PendingUpdate { reason, to: running.clone(), from: from.clone(), ..pending });
    let _ = state.save();
    boot.roll_back(&running, &from)?;
    system::shut_down("reboot")
}

/// Confirms the running release.
fn confirm_release(boot: &BootPartition, running: &str) -> Result<()> {
    boot.confirm(running)?;
    let last = UpdateOutcome { version: running.to_owned(), kept: true, reason: String::new() };
    let before = UpdateState::load()
        .pending
        .map(|update| PreviousRelease { version: update.from, level: update.level });
    let held_back = before.as_ref().is_some_and(|before| before.level < posthouse_cluster::LEVEL);
    UpdateState { pending: None, last: Some(last), before }.save()?;
    let _ = std::fs::remove_file(Path::new(RUNTIME_DIR).join(TRIAL_ENV_FILE));
    println!("{running} passed its health checks and is confirmed");
    match held_back {
        // Restart the node to lift its feature level limit, which it reads only at startup.
        true => system::run("systemctl", &["--no-block", "try-restart", NODE_UNIT]),
        false => Ok(()),
    }
}

/// Checks the health of this node.
async fn check_health(data: &Path, baseline: NetworkBaseline) -> Result<()> {
    // The original errors are dropped, because their command-line advice does not help to explain a
    // rollback.
    let layout = DataDirectory::existing(data).ok().context("the node has not started")?;
    let ports = client::addresses(&layout).ok().context("the node is not serving")?;
    // Check readiness (all Raft groups have leaders) only on a node that is set up, because the
    // endpoint does not exist before that.
    if node_config(data).is_ok_and(|config| !config.host.is_empty()) {
        client::check_ready(&layout, READY_TIMEOUT).await.context("the node is not ready")?;
    }
    let unreachable = tokio::task::spawn_blocking(move || first_unreachable_port(&ports)).await?;
    if let Some(name) = unreachable {
        anyhow::bail!("the port for {name} is not responding");
    }
    let now = tokio::task::spawn_blocking(NetworkBaseline::probe).await?;
    now.regression(baseline).map_or(Ok(()), |problem| Err(anyhow::anyhow!(problem)))
}

fn first_unreachable_port(
    ports: &std::collections::BTreeMap<Port, SocketAddr>,
) -> Option<&'static str> {
    let is_unreachable =
        |address: &SocketAddr| TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_err();
    ports.iter().find(|(_, address)| is_unreachable(address)).map(|(port, _)| port.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(reason: &str) -> UpdateState {
        let pending = PendingUpdate {
            from: "1".into(),
            to: "2".into(),
            reason: reason.into(),
            ..PendingUpdate::default()
        };
        UpdateState { pending: Some(pending), ..UpdateState::default() }
    }

    #[test]
    fn boot_determines_the_update_outcome() {
        let mut state = pending("");
        for on_trial in [Some(true), None] {
            assert!(state.evaluate_boot("2", on_trial), "it runs on trial: {on_trial:?}");
            assert_eq!(state, pending(""));
        }
        for (reason, running, kept, message) in [
            ("", "1", false, "did not start"),
            ("the gateway no longer responds", "1", false, "the gateway"),
            ("", "2", true, ""),
        ] {
            let mut state = pending(reason);
            assert!(!state.evaluate_boot(running, Some(false)));
            let last = state.last.unwrap();
            assert_eq!((last.version.as_str(), last.kept), ("2", kept));
            assert!(
                last.reason.contains(message) && last.reason.is_empty() == kept,
                "{}",
                last.reason
            );
            assert_eq!(state.pending, None);
        }
        assert!(
            !UpdateState::default().evaluate_boot("1", Some(true)),
            "without an update nothing is evaluated"
        );
    }

    #[test]
    fn update_from_below_the_floor_names_the_intermediate_release() {
        let step = |from: &str, level| {
            PendingUpdate { from: from.into(), level, ..PendingUpdate::default() }.missing_step()
        };
        assert!(step("1", MIN_LEVEL - 1).unwrap().contains(&format!("level {MIN_LEVEL}")));
        assert_eq!(step("1", MIN_LEVEL), None);
        assert_eq!(step("", 0), None, "a lost record says nothing about the previous release");
    }

    #[test]
    fn rollback_is_refused_above_the_previous_release_level() {
        let before = Some(PreviousRelease { version: "1".into(), level: 3 });
        let state = UpdateState { before, ..UpdateState::default() };
        for (version, agreed, refused) in [("1", 3, false), ("1", 4, true), ("2", 4, false)] {
            let message = state.rollback_blocker(version, agreed);
            assert_eq!(message.is_some(), refused, "{version} at {agreed}: {message:?}");
        }
    }

    #[test]
    fn network_check_requires_only_the_baseline() {
        let (none, address, all) = (
            NetworkBaseline::default(),
            NetworkBaseline { address: true, gateway: false },
            NetworkBaseline { address: true, gateway: true },
        );
        for (now, before, good) in [
            (none, none, true),
            (none, address, false),
            (address, all, false),
            (all, address, true),
        ] {
            assert_eq!(now.regression(before).is_none(), good, "{now:?} after {before:?}");
        }
    }
}
