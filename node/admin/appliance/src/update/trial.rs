//! The trial boot of a release. The release is confirmed once the node is serving, its Raft groups
//! have leaders, its ports accept connections, and the network works as it did under the previous
//! release. Otherwise the machine rolls back automatically and records the reason.

use std::{
    net::{SocketAddr, TcpStream},
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use posthouse_datadir::{Layout, Port, addresses, client, door::Outcome, write_file};
use serde::{Deserialize, Serialize};

use super::boot::Boot;
use crate::{NODE, RUNTIME, STATE, node_config, system};

const FILE: &str = "update.json";
/// The environment file that the node reads while its release is on trial.
const ENVIRONMENT: &str = "trial.env";
/// The time within which a release must become healthy. The kernel parameter
/// `posthouse.trial_seconds` overrides it.
const PATIENCE: Duration = Duration::from_secs(600);
/// The interval between health checks, and the number of consecutive checks that must pass.
const LOOK: Duration = Duration::from_secs(3);
const GOOD_LOOKS: u32 = 3;
const CONNECT: Duration = Duration::from_secs(5);
/// The timeout of the readiness request.
const ANSWER: Duration = Duration::from_secs(30);

/// The persistent state of updates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// The update that has been written but not yet confirmed or rolled back.
    #[serde(default)]
    pub(super) pending: Option<Pending>,
    /// The result of the last update.
    #[serde(default)]
    pub(super) last: Option<Outcome>,
    /// The release that ran before the confirmed one.
    #[serde(default)]
    pub(super) before: Option<Before>,
}

/// A release that is available for rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Before {
    pub(super) version: String,
    /// The highest cluster level that the release supports.
    pub(super) level: u32,
}

/// An update that has not been confirmed or rolled back yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pending {
    /// The release that installed the update.
    pub(super) from: String,
    /// The release to be tested.
    pub(super) to: String,
    /// The highest cluster level of the previous release. The new release must not exceed it while
    /// on trial.
    pub(super) level: u32,
    /// The network state before the update.
    pub(super) baseline: Baseline,
    /// The reason why the new release failed its health checks.
    #[serde(default)]
    pub(super) reason: String,
}

/// The network connectivity at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Baseline {
    /// Whether the machine had an address.
    pub(super) address: bool,
    /// Whether the gateway responded to a ping.
    pub(super) gateway: bool,
}

impl Baseline {
    /// Probes the current connectivity.
    pub(super) fn now() -> Self {
        let address = !addresses().is_empty();
        let gateway = system::gateway().is_some_and(|gateway| {
            system::run("ping", &["-c", "1", "-W", "2", &gateway.to_string()]).is_ok()
        });
        Self { address, gateway }
    }

    fn problem(self, before: Self) -> Option<&'static str> {
        match () {
            () if before.address && !self.address => {
                Some("the network gives this machine no address")
            }
            () if before.gateway && !self.gateway => Some("the gateway does not answer any more"),
            () => None,
        }
    }
}

impl State {
    pub(super) fn load() -> Self {
        let bytes = std::fs::read(Path::new(STATE).join(FILE)).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    pub(super) fn save(&self) -> Result<()> {
        write_file(&Path::new(STATE).join(FILE), &serde_json::to_vec_pretty(self)?, false)
    }

    /// Returns the reason why a release cannot start at the agreed cluster level, if any.
    pub(super) fn too_old(&self, version: &str, agreed: u32) -> Option<String> {
        let before = self.before.as_ref().filter(|before| before.version == version)?;
        (agreed > before.level).then(|| {
            format!(
                "{version} would not start: the nodes have agreed on level {agreed} since it was replaced, and it knows level {}. Install a newer release instead",
                before.level
            )
        })
    }

    /// Updates the state of a pending update at boot. Returns true if the new release is running
    /// and must be tested. An unknown trial state (`None`) does not confirm the release.
    fn judge_start(&mut self, running: &str, on_trial: Option<bool>) -> bool {
        let Some(pending) = &self.pending else { return false };
        if pending.to == running && on_trial != Some(false) {
            return true;
        }
        let kept = pending.to == running;
        let reason = match (kept, pending.reason.as_str()) {
            (true, _) => String::new(),
            (false, "") => "it did not start, or stopped before it could be judged".to_owned(),
            (false, reason) => reason.to_owned(),
        };
        self.last = Some(Outcome { version: pending.to.clone(), kept, reason });
        self.pending = None;
        false
    }
}

/// Runs early in the boot, before the node. It limits the node's cluster level during a trial and
/// records the outcome of an update.
pub(crate) fn prepare() {
    let Some(running) = super::running() else { return };
    let mut state = State::load();
    let before = state.clone();
    let boot = Boot::of_machine();
    if state.judge_start(&running, boot.on_trial(&running)) {
        let level =
            state.pending.as_ref().map_or(posthouse_cluster::LEVEL, |pending| pending.level);
        let line = format!("POSTHOUSE_MAX_LEVEL={level}\n");
        let _ = std::fs::write(Path::new(RUNTIME).join(ENVIRONMENT), line);
    }
    if state != before
        && let Err(error) = state.save()
    {
        eprintln!("what became of the update cannot be noted: {error:#}");
    }
    if let Some(last) = state.last.filter(|last| !last.kept && before.pending.is_some()) {
        eprintln!("the update to {} was taken back: {}", last.version, last.reason);
    }
}

/// Tests the running release if it is on trial, and then confirms it or rolls it back.
pub(super) async fn judge(data: &Path) -> Result<()> {
    let boot = Boot::of_machine();
    let Some(running) = super::running() else { return Ok(()) };
    let mut state = State::load();
    let tried = state.pending.as_ref().is_some_and(|pending| pending.to == running);
    if !boot.on_trial(&running).unwrap_or(tried) {
        return Ok(());
    }
    let pending = state.pending.clone().unwrap_or_default();
    let seconds = system::kernel_parameter("posthouse.trial_seconds");
    let patience = seconds.and_then(|text| text.parse().ok()).map_or(PATIENCE, Duration::from_secs);
    println!("{running} is on trial for {} s", patience.as_secs());
    let (started, mut good) = (Instant::now(), 0);
    let problem = loop {
        // If a check hangs, the systemd watchdog ends this process and thereby the boot attempt;
        // see the unit file.
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Watchdog]);
        let problem = match boot.on_trial(&running) {
            Some(_) => {
                problem(data, pending.baseline).await.err().map(|error| format!("{error:#}"))
            }
            None => Some("the boot partition cannot be read".to_owned()),
        };
        good = if problem.is_none() { good + 1 } else { 0 };
        match problem {
            None if good >= GOOD_LOOKS => break None,
            Some(problem) if started.elapsed() >= patience => break Some(problem),
            _ => tokio::time::sleep(LOOK).await,
        }
    };
    let Some(reason) = problem else { return keep(&boot, &running) };
    eprintln!("{running} is not good: {reason}");
    let from = match pending.from.is_empty() {
        false => pending.from.clone(),
        // The record of the pending update was lost.
        true => boot.other(&running).unwrap_or_default(),
    };
    state.pending = Some(Pending { reason, to: running.clone(), from: from.clone(), ..pending });
    let _ = state.save();
    boot.give_up(&running, &from)?;
    system::end("reboot")
}

/// Confirms the running release.
fn keep(boot: &Boot, running: &str) -> Result<()> {
    boot.confirm(running)?;
    let last = Outcome { version: running.to_owned(), kept: true, reason: String::new() };
    let before =
        State::load().pending.map(|update| Before { version: update.from, level: update.level });
    let held_back = before.as_ref().is_some_and(|before| before.level < posthouse_cluster::LEVEL);
    State { pending: None, last: Some(last), before }.save()?;
    let _ = std::fs::remove_file(Path::new(RUNTIME).join(ENVIRONMENT));
    println!("{running} is good and stays");
    match held_back {
        // The node reads its level limit only at startup.
        true => system::run("systemctl", &["--no-block", "try-restart", NODE]),
        false => Ok(()),
    }
}

/// Checks the health of this node.
async fn problem(data: &Path, baseline: Baseline) -> Result<()> {
    // The original errors are dropped, because their command-line advice does not help to explain a
    // rollback.
    let layout = Layout::existing(data).ok().context("the node has not started")?;
    let ports = client::addresses(&layout).ok().context("the node does not serve")?;
    // The readiness endpoint, which checks that all groups have leaders, exists only after set-up.
    if node_config(data).is_ok_and(|config| !config.host.is_empty()) {
        client::ready(&layout, ANSWER).await.context("the node is not ready")?;
    }
    let silent = tokio::task::spawn_blocking(move || silent(&ports)).await?;
    if let Some(name) = silent {
        anyhow::bail!("the port for {name} does not answer");
    }
    let now = tokio::task::spawn_blocking(Baseline::now).await?;
    now.problem(baseline).map_or(Ok(()), |problem| Err(anyhow::anyhow!(problem)))
}

fn silent(ports: &std::collections::BTreeMap<Port, SocketAddr>) -> Option<&'static str> {
    let silent = |address: &SocketAddr| TcpStream::connect_timeout(address, CONNECT).is_err();
    ports.iter().find(|(_, address)| silent(address)).map(|(port, _)| port.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(reason: &str) -> State {
        let pending = Pending {
            from: "1".into(),
            to: "2".into(),
            reason: reason.into(),
            ..Pending::default()
        };
        State { pending: Some(pending), ..State::default() }
    }

    #[test]
    fn a_start_tells_what_became_of_an_update() {
        let mut state = pending("");
        for on_trial in [Some(true), None] {
            assert!(state.judge_start("2", on_trial), "it runs on trial: {on_trial:?}");
            assert_eq!(state, pending(""));
        }
        for (reason, running, kept, told) in [
            ("", "1", false, "did not start"),
            ("the gateway does not answer any more", "1", false, "the gateway"),
            ("", "2", true, ""),
        ] {
            let mut state = pending(reason);
            assert!(!state.judge_start(running, Some(false)));
            let last = state.last.unwrap();
            assert_eq!((last.version.as_str(), last.kept), ("2", kept));
            assert!(
                last.reason.contains(told) && last.reason.is_empty() == kept,
                "{}",
                last.reason
            );
            assert_eq!(state.pending, None);
        }
        assert!(
            !State::default().judge_start("1", Some(true)),
            "without an update nothing is judged"
        );
    }

    #[test]
    fn a_release_is_too_old_once_the_nodes_agreed_on_what_it_does_not_know() {
        let before = Some(Before { version: "1".into(), level: 3 });
        let state = State { before, ..State::default() };
        for (version, agreed, refused) in [("1", 3, false), ("1", 4, true), ("2", 4, false)] {
            let told = state.too_old(version, agreed);
            assert_eq!(told.is_some(), refused, "{version} at {agreed}: {told:?}");
        }
    }

    #[test]
    fn only_what_worked_before_is_asked_of_the_network() {
        let (none, address, all) = (
            Baseline::default(),
            Baseline { address: true, gateway: false },
            Baseline { address: true, gateway: true },
        );
        for (now, before, good) in [
            (none, none, true),
            (none, address, false),
            (address, all, false),
            (all, address, true),
        ] {
            assert_eq!(now.problem(before).is_none(), good, "{now:?} after {before:?}");
        }
    }
}
