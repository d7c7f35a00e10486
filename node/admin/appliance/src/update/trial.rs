//! The trial of a release: it is good once the node serves, its groups have leaders, its ports answer, and the network
//! is there that the release before had. Otherwise the machine goes back by itself and says why.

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
/// What the node reads while its release is on trial.
const ENVIRONMENT: &str = "trial.env";
/// The longest a release may take until all is well; `posthouse.trial_seconds` on the kernel's command line changes it.
const PATIENCE: Duration = Duration::from_secs(600);
/// How often it is looked at, and how often in a row all must be well.
const LOOK: Duration = Duration::from_secs(3);
const GOOD_LOOKS: u32 = 3;
const CONNECT: Duration = Duration::from_secs(5);
/// How long the node may take to say that it is ready.
const ANSWER: Duration = Duration::from_secs(30);

/// What is known about updates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// The update that was written and is not judged yet.
    #[serde(default)]
    pub(super) pending: Option<Pending>,
    /// How the last one came out.
    #[serde(default)]
    pub(super) last: Option<Outcome>,
    /// The release that ran before the one that was kept.
    #[serde(default)]
    pub(super) before: Option<Before>,
}

/// A release that can be gone back to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Before {
    /// Its version.
    pub(super) version: String,
    /// Level of commands that it understands.
    pub(super) level: u32,
}

/// An update that is not judged yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pending {
    /// Release that was running.
    pub(super) from: String,
    /// Release to be tried.
    pub(super) to: String,
    /// Level of commands that the running one understands: the new one must not go above while it is on trial.
    pub(super) level: u32,
    /// What worked before.
    pub(super) baseline: Baseline,
    /// What the new release found wrong with itself.
    #[serde(default)]
    pub(super) reason: String,
}

/// What the network had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Baseline {
    /// An address.
    pub(super) address: bool,
    /// A gateway that answered.
    pub(super) gateway: bool,
}

impl Baseline {
    /// Looks at the network.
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

    /// Why a release cannot be started on a domain that has agreed on this level.
    pub(super) fn too_old(&self, version: &str, agreed: u32) -> Option<String> {
        let before = self.before.as_ref().filter(|before| before.version == version)?;
        (agreed > before.level).then(|| {
            format!(
                "{version} would not start: the nodes have agreed on level {agreed} since it was replaced, and it knows level {}. Install a newer release instead",
                before.level
            )
        })
    }

    /// What this start says about an update that was to be tried. True: it runs and is to be judged.
    /// A boot partition that does not say whether it is on trial (`None`) does not make it good.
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

/// Early in a start, before the node: what the node must know, and what became of an update.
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

/// Judges the release that runs, if it is on trial.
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
        // a look that hangs ends the judge, and so the try: see its unit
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
        // its note was lost
        true => boot.other(&running).unwrap_or_default(),
    };
    state.pending = Some(Pending { reason, to: running.clone(), from: from.clone(), ..pending });
    let _ = state.save();
    boot.give_up(&running, &from)?;
    system::end("reboot")
}

/// Keeps the release that runs.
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
        // it reads its level when it starts
        true => system::run("systemctl", &["--no-block", "try-restart", NODE]),
        false => Ok(()),
    }
}

/// What is wrong with this node.
async fn problem(data: &Path, baseline: Baseline) -> Result<()> {
    // what the command line says about it is no help to whoever reads why an update was taken back
    let layout = Layout::existing(data).ok().context("the node has not started")?;
    let ports = client::addresses(&layout).ok().context("the node does not serve")?;
    // the page that says whether all groups have leaders is there once the node is set up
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
