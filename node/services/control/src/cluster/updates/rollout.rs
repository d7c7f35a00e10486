//! The state machine of a rolling update, which decides the next action for the current node. It
//! uses neither a clock nor the network.

use std::time::Duration;

use posthouse_api_types::{MANUAL_UPDATE_NOTE, RollingUpdate, RollingUpdateState};
use serde::{Deserialize, Serialize};

use super::peers::NodeUpdateState;

/// How long the rollout waits for a node and the cluster to become healthy before it updates the
/// node.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// How long the installation may take. A node may have to fetch the update over a link between
/// sites.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(2 * 3600);
/// How long a node may take to shut down after the restart request.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The delay after which the restart request is sent again, in case it was lost.
const RESTART_RESEND_DELAY: Duration = Duration::from_secs(60);
/// How long a rebooting node may be unreachable before the connection error is shown. Showing the
/// error earlier would needlessly alarm administrators.
const REBOOT_GRACE_PERIOD: Duration = Duration::from_secs(10 * 60);
/// How long the trial of a release may take: three attempts of ten minutes each, plus the rollback.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(45 * 60);

/// A rolling update, as persisted by its coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rollout {
    /// The status that the API shows.
    pub(super) shown: RollingUpdate,
    /// The size of the update in bytes.
    pub(super) size: u64,
    /// The step that the first waiting node has reached.
    pub(super) step: RolloutStep,
}

/// The step that a node has reached in a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RolloutStep {
    /// No request has been sent yet.
    Begun,
    /// The node was asked to install the update.
    Writing,
    /// The node was asked to restart.
    Starting,
}

/// The next action of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RolloutAction {
    /// Poll again shortly. The string describes what the rollout is waiting for.
    Wait(String),
    /// Ask the node to install the update.
    Write,
    /// Ask the node to restart.
    Start,
    /// The node runs the new release, which has passed its trial.
    Good,
    /// Abort the rollout for the given reason.
    Stop(String),
}

impl RolloutAction {
    /// Returns the name of the action for the log.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Wait(_) => "wait",
            Self::Write => "install",
            Self::Start => "restart",
            Self::Good => "done",
            Self::Stop(_) => "stop",
        }
    }
}

/// Decides the next action from the state that the node reported. `health` is whether the rest of
/// the cluster is healthy, and `waited` is the time since the step began.
pub(super) fn next_action(
    step: RolloutStep,
    version: &str,
    said: Result<&NodeUpdateState, String>,
    health: Result<(), String>,
    waited: Duration,
) -> RolloutAction {
    let wait_or_stop = |timeout: Duration, text: String| match waited < timeout {
        true => RolloutAction::Wait(text),
        false => RolloutAction::Stop(text),
    };
    let said = match said {
        Ok(said) => said,
        Err(_) if step == RolloutStep::Starting && waited < REBOOT_GRACE_PERIOD => {
            return RolloutAction::Wait("restarting".to_owned());
        }
        Err(why) if step == RolloutStep::Starting && waited < TRIAL_TIMEOUT => {
            let minutes = waited.as_secs() / 60;
            return RolloutAction::Wait(format!(
                "not responding {minutes} minutes after the restart; it may be rolling back to \
                 the previous release: {why}"
            ));
        }
        Err(why) if step == RolloutStep::Starting => {
            return RolloutAction::Stop(format!("not responding since the restart: {why}"));
        }
        Err(why) => return wait_or_stop(HEALTH_TIMEOUT, format!("not responding: {why}")),
    };
    let Some(releases) = &said.releases else {
        return RolloutAction::Stop(MANUAL_UPDATE_NOTE.to_owned());
    };
    if releases.running == version {
        return match releases.on_trial {
            true => wait_or_stop(TRIAL_TIMEOUT, "the new release is on trial".to_owned()),
            false => RolloutAction::Good,
        };
    }
    let written = releases.written == version;
    match step {
        RolloutStep::Begun => match health {
            Ok(()) => RolloutAction::Write,
            Err(why) => wait_or_stop(HEALTH_TIMEOUT, format!("the cluster is degraded: {why}")),
        },
        RolloutStep::Writing if written => match health {
            Ok(()) => RolloutAction::Start,
            Err(why) => wait_or_stop(INSTALL_TIMEOUT, format!("the cluster is degraded: {why}")),
        },
        RolloutStep::Writing => match &said.work {
            Some(work) if work.failed => RolloutAction::Stop(work.text.clone()),
            Some(work) => wait_or_stop(INSTALL_TIMEOUT, work.text.clone()),
            // The node reports no installation in progress because it restarted, so the
            // installation is retried until the timeout.
            None if waited < INSTALL_TIMEOUT => RolloutAction::Write,
            None => RolloutAction::Stop("the installation of the update did not start".to_owned()),
        },
        RolloutStep::Starting
            if written && (RESTART_RESEND_DELAY..SHUTDOWN_TIMEOUT).contains(&waited) =>
        {
            RolloutAction::Start
        }
        RolloutStep::Starting if written => {
            wait_or_stop(SHUTDOWN_TIMEOUT, "shutting down".to_owned())
        }
        RolloutStep::Starting => match &releases.last {
            Some(last) if last.version == version && !last.kept => {
                RolloutAction::Stop(format!("the update was rolled back: {}", last.reason))
            }
            _ => RolloutAction::Stop(format!(
                "it is running {} instead of the update",
                releases.running
            )),
        },
    }
}

impl Rollout {
    /// Returns the node that is being updated, or `None` if the rollout has ended.
    pub(super) fn current_node(&self) -> Option<u64> {
        let is_running = self.shown.state == RollingUpdateState::Running;
        self.shown.waiting.first().copied().filter(|_| is_running)
    }

    /// Applies an action to the rollout state. Returns true if the change must be persisted.
    pub(super) fn apply(&mut self, action: &RolloutAction) -> bool {
        let before = self.clone();
        let shown = &mut self.shown;
        let node = shown.waiting.first().copied().unwrap_or_default();
        match action {
            RolloutAction::Wait(text) => shown.note = format!("node {node}: {text}"),
            RolloutAction::Write => {
                self.step = RolloutStep::Writing;
                shown.note = format!("node {node} is installing the update");
            }
            RolloutAction::Start => {
                self.step = RolloutStep::Starting;
                shown.note = format!("node {node} is restarting");
            }
            RolloutAction::Good => {
                self.step = RolloutStep::Begun;
                shown.waiting.retain(|other| *other != node);
                shown.done.push(node);
                shown.note.clear();
                if shown.waiting.is_empty() {
                    shown.state = RollingUpdateState::Done;
                }
            }
            RolloutAction::Stop(text) => {
                shown.state = RollingUpdateState::Stopped;
                shown.note = format!("node {node}: {text}");
            }
        }
        // A progress message alone need not be persisted.
        !matches!(action, RolloutAction::Wait(_)) && *self != before
    }
}

#[cfg(test)]
mod tests {
    use posthouse_datadir::update_protocol::{ReleaseStatus, UpdateOutcome};

    use super::{
        super::peers::{InstallProgress, NodeUpdateState},
        *,
    };

    fn node_running(running: &str, written: &str, last: Option<(&str, bool)>) -> NodeUpdateState {
        let last = last.map(|(version, kept)| UpdateOutcome {
            version: version.into(),
            kept,
            reason: "the gateway no longer responds".into(),
        });
        let releases = ReleaseStatus {
            running: running.into(),
            written: written.into(),
            last,
            ..ReleaseStatus::default()
        };
        NodeUpdateState { releases: Some(releases), ..NodeUpdateState::default() }
    }

    fn node_installing(text: &str, failed: bool) -> NodeUpdateState {
        NodeUpdateState {
            work: Some(InstallProgress { text: text.into(), failed }),
            ..node_running("1", "", None)
        }
    }

    #[test]
    fn next_action_follows_from_node_state() {
        let (short, long) = (Duration::from_secs(5), Duration::from_secs(24 * 3600));
        let trial = |mut said: NodeUpdateState| {
            said.releases.as_mut().unwrap().on_trial = true;
            said
        };
        let cases = [
            (RolloutStep::Begun, node_running("1", "", None), short, "write"),
            (RolloutStep::Begun, node_running("1", "", Some(("2", false))), short, "write"),
            (RolloutStep::Begun, node_running("2", "", None), short, "good"),
            (
                RolloutStep::Begun,
                NodeUpdateState::default(),
                short,
                "stop: this node is not an appliance",
            ),
            (RolloutStep::Writing, node_installing("20 %", false), short, "wait: 20 %"),
            (RolloutStep::Writing, node_installing("20 %", false), long, "stop: 20 %"),
            (
                RolloutStep::Writing,
                node_installing("it is not signed", true),
                short,
                "stop: it is not signed",
            ),
            (RolloutStep::Writing, node_running("1", "", None), short, "write"),
            (RolloutStep::Writing, node_running("1", "2", None), short, "start"),
            (RolloutStep::Starting, node_running("1", "2", None), short, "wait: shutting down"),
            (RolloutStep::Starting, node_running("1", "2", None), RESTART_RESEND_DELAY, "start"),
            (RolloutStep::Starting, node_running("1", "2", None), long, "stop: shutting down"),
            (
                RolloutStep::Starting,
                trial(node_running("2", "", None)),
                short,
                "wait: the new release is on trial",
            ),
            (
                RolloutStep::Starting,
                trial(node_running("2", "", None)),
                long,
                "stop: the new release is on trial",
            ),
            (RolloutStep::Starting, node_running("2", "", Some(("2", true))), short, "good"),
            (
                RolloutStep::Starting,
                node_running("1", "", Some(("2", false))),
                short,
                "stop: the update was rolled back: the gateway",
            ),
            (RolloutStep::Starting, node_running("1", "", None), short, "stop: it is running 1"),
        ];
        for (step, said, waited, expected) in cases {
            let found = next_action(step, "2", Ok(&said), Ok(()), waited);
            assert!(describe(&found).starts_with(expected), "{step:?} {said:?}: {found:?}");
        }
    }

    fn describe(action: &RolloutAction) -> String {
        match action {
            RolloutAction::Wait(text) => format!("wait: {text}"),
            RolloutAction::Write => "write".to_owned(),
            RolloutAction::Start => "start".to_owned(),
            RolloutAction::Good => "good".to_owned(),
            RolloutAction::Stop(text) => format!("stop: {text}"),
        }
    }

    #[test]
    fn no_node_is_updated_while_cluster_is_unhealthy() {
        let unhealthy = || Err("node 3 does not answer".to_owned());
        for (step, said) in [
            (RolloutStep::Begun, node_running("1", "", None)),
            (RolloutStep::Writing, node_running("1", "2", None)),
        ] {
            let found = next_action(step, "2", Ok(&said), unhealthy(), Duration::ZERO);
            assert!(
                matches!(&found, RolloutAction::Wait(text) if text.contains("node 3")),
                "{found:?}"
            );
            let found =
                next_action(step, "2", Ok(&said), unhealthy(), Duration::from_secs(24 * 3600));
            assert!(matches!(found, RolloutAction::Stop(_)), "{found:?}");
        }
    }

    #[test]
    fn rebooting_node_has_longer_timeout() {
        let unresponsive = |step, minutes: u64| {
            let waited = Duration::from_secs(minutes * 60);
            next_action(step, "2", Err("no route".into()), Ok(()), waited)
        };
        assert_eq!(
            unresponsive(RolloutStep::Starting, 9),
            RolloutAction::Wait("restarting".into())
        );
        assert!(
            matches!(unresponsive(RolloutStep::Starting, 20), RolloutAction::Wait(why) if why.ends_with("no route"))
        );
        assert!(matches!(unresponsive(RolloutStep::Starting, 50), RolloutAction::Stop(_)));
        assert!(matches!(unresponsive(RolloutStep::Begun, 20), RolloutAction::Stop(_)));
    }

    #[test]
    fn rollout_ends_after_last_node_or_first_failure() {
        let initial = Rollout {
            shown: RollingUpdate {
                version: "2".into(),
                waiting: vec![2, 1],
                ..RollingUpdate::default()
            },
            size: 1,
            step: RolloutStep::Begun,
        };
        let mut round = initial.clone();
        assert!(
            round.apply(&RolloutAction::Write)
                && round.apply(&RolloutAction::Start)
                && round.apply(&RolloutAction::Good)
        );
        assert_eq!((round.current_node(), round.step), (Some(1), RolloutStep::Begun));
        assert!(
            !round.apply(&RolloutAction::Wait("shutting down".into())),
            "that need not be kept"
        );
        assert!(round.apply(&RolloutAction::Good));
        assert_eq!(
            (round.shown.state, round.shown.done.clone()),
            (RollingUpdateState::Done, vec![2, 1])
        );
        assert_eq!(round.current_node(), None);
        let mut round = initial;
        round.apply(&RolloutAction::Stop("it was rolled back".into()));
        assert_eq!(round.shown.state, RollingUpdateState::Stopped);
        assert_eq!((round.current_node(), round.shown.waiting), (None, vec![2, 1]));
    }
}
