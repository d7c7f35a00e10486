//! Installs the available release in the maintenance window.

use std::{sync::Arc, time::Duration};

use posthouse_api_types::RollingUpdateState;
use posthouse_directory::{Actor, Change};
use posthouse_jobs::{Job, fail_run};
use posthouse_releases::{Release, compare_versions};

use super::{
    UpdateManager,
    peers::NodeUpdateState,
    releases::{RETRY, is_config_change, outdated_appliances, require_responses},
};
use crate::interface::ClusterError;

const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// The reason why the last maintenance window did not start to install a release.
pub(super) struct WindowFailure {
    version: String,
    reason: String,
}

/// What this node does about an available release while the window is open.
#[derive(Debug, PartialEq, Eq)]
enum WindowAction {
    /// Another node is responsible.
    Wait,
    /// The release is left to an administrator, for the given reason.
    Skip(String),
    /// Update these nodes.
    Install(Vec<u64>),
}

/// Decides from the states of all members. The appliance with the oldest release coordinates,
/// because all others can install the release that it selects.
fn next_action(own: u64, version: &str, nodes: &[(u64, NodeUpdateState)]) -> WindowAction {
    let outdated = outdated_appliances(nodes, version);
    if outdated.first() != Some(&own) {
        return WindowAction::Wait;
    }
    match nodes.iter().find_map(|(id, state)| earlier_attempt(*id, state, version)) {
        Some(reason) => WindowAction::Skip(reason),
        None => WindowAction::Install(outdated),
    }
}

fn is_updating(state: &NodeUpdateState) -> bool {
    state.is_coordinating() || state.releases.as_ref().is_some_and(|releases| releases.on_trial)
}

/// Describes what a node has recorded about an unsuccessful attempt to install `version`.
fn earlier_attempt(node: u64, state: &NodeUpdateState, version: &str) -> Option<String> {
    if let Some(round) = &state.round
        && round.version == version
        && round.state == RollingUpdateState::Stopped
    {
        return Some(round.note.clone());
    }
    // This also covers a release that passed its trial and was rolled back by an administrator.
    let releases = state.releases.as_ref()?;
    let was_booted = releases.last.as_ref().is_some_and(|last| last.version == version);
    (was_booted && compare_versions(&releases.running, version).is_lt())
        .then(|| format!("the release was rolled back on node {node}"))
}

impl UpdateManager {
    pub(super) async fn install_in_windows(self: Arc<Self>) {
        let mut job = Job::every(POLL_INTERVAL, &self.cluster.parts.env)
            .wake_on(self.cluster.directory().updates(), is_config_change);
        while job.next_run().await {
            if !self.is_window_open() || !self.host.is_appliance() {
                continue;
            }
            let Some(release) = self.last_check().available else { continue };
            let version = release.version;
            let reason = self.act_in_window(&version).await.err().map(|error| error.to_string());
            if let Some(reason) = &reason {
                fail_run(reason);
                job.back_off(RETRY);
            }
            self.state.lock().window_failure =
                reason.map(|reason| WindowFailure { version, reason });
        }
    }

    fn is_window_open(&self) -> bool {
        self.config().is_some_and(|config| config.is_in_window(self.now()))
    }

    /// Returns the reason why `version` was not installed automatically.
    pub(super) fn window_problem(&self, version: &str) -> Option<String> {
        let state = self.state.lock();
        let round = state.rollout.as_ref().map(|rollout| &rollout.shown);
        match round.filter(|round| round.version == version) {
            Some(round) if round.state == RollingUpdateState::Running => None,
            // A rollout can fail after the window has closed.
            Some(round) if round.state == RollingUpdateState::Stopped => Some(round.note.clone()),
            _ => {
                let failure = state.window_failure.as_ref()?;
                (failure.version == version).then(|| failure.reason.clone())
            }
        }
    }

    async fn act_in_window(&self, version: &str) -> Result<(), ClusterError> {
        // A node that restarts for the rollout does not respond, which is no failure.
        let states = self.node_states().await;
        if states.iter().any(|(_, state)| state.as_ref().is_ok_and(is_updating)) {
            return Ok(());
        }
        let own = self.cluster.parts.node;
        let nodes = match next_action(own, version, &require_responses(states)?) {
            WindowAction::Wait => return Ok(()),
            WindowAction::Skip(reason) => return Err(ClusterError::Refused(reason)),
            WindowAction::Install(nodes) => nodes,
        };
        // A rollout that times out in a degraded cluster would use up the only automatic attempt.
        let health = self.check_cluster_health(own).await;
        health.map_err(|reason| {
            ClusterError::Refused(format!("the cluster is degraded: {reason}"))
        })?;
        let (release, url) = self.find_release(version).await?;
        self.begin_download()?;
        let result = self.download_and_start(&release, &url, nodes).await;
        self.end_download(&result).await;
        result
    }

    async fn download_and_start(
        &self,
        release: &Release,
        url: &str,
        nodes: Vec<u64>,
    ) -> Result<(), ClusterError> {
        self.download(url, Some(release)).await?;
        if !self.is_window_open() {
            let reason = "the maintenance window ended during the download";
            return Err(ClusterError::Refused(reason.to_owned()));
        }
        let round = self.start_rollout(nodes).await?;
        let text = format!("started updating the nodes {:?} to {}", round.waiting, round.version);
        let actor = Actor::System("maintenance window".to_owned());
        if let Err(error) = self.cluster.directory().change(actor, Change::Audit(text)).await {
            tracing::warn!(target: "warning", %error, "cannot write to the audit log");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use posthouse_api_types::RollingUpdate;
    use posthouse_datadir::update_protocol::{ReleaseStatus, UpdateOutcome};

    use super::{
        WindowAction::{Install, Skip, Wait},
        *,
    };

    fn appliance(running: &str, last: Option<(&str, bool)>) -> NodeUpdateState {
        let last = last.map(|(version, kept)| UpdateOutcome {
            version: version.to_owned(),
            kept,
            reason: String::new(),
        });
        let releases =
            ReleaseStatus { running: running.to_owned(), last, ..ReleaseStatus::default() };
        NodeUpdateState { releases: Some(releases), ..NodeUpdateState::default() }
    }

    fn coordinator(version: &str, state: RollingUpdateState) -> NodeUpdateState {
        let note = "stopped".to_owned();
        let round =
            RollingUpdate { version: version.to_owned(), state, note, ..RollingUpdate::default() };
        NodeUpdateState { round: Some(round), ..appliance("1", None) }
    }

    #[test]
    fn only_the_first_appliance_with_the_oldest_release_starts_a_rollout() {
        let nodes = [
            (1, NodeUpdateState::default()),
            (2, appliance("2", None)),
            (4, appliance("1", None)),
            (3, appliance("1", None)),
            (5, appliance("3", None)),
            (6, appliance("4", None)),
        ];
        for own in 1..=6 {
            let expected = if own == 3 { Install(vec![3, 4, 2]) } else { Wait };
            assert_eq!(next_action(own, "3", &nodes), expected, "node {own}");
        }
    }

    #[test]
    fn stopped_or_rolled_back_release_is_skipped_and_its_successor_is_not() {
        let rolled_back = || Skip("the release was rolled back on node 2".to_owned());
        for (other, expected) in [
            (appliance("1", Some(("3", false))), rolled_back()),
            (appliance("1", Some(("3", true))), rolled_back()),
            (coordinator("3", RollingUpdateState::Stopped), Skip("stopped".to_owned())),
            (appliance("1", Some(("2", false))), Install(vec![1, 2])),
            (coordinator("2", RollingUpdateState::Stopped), Install(vec![1, 2])),
            (appliance("3", Some(("3", true))), Install(vec![1])),
        ] {
            let nodes = [(1, appliance("1", None)), (2, other)];
            assert_eq!(next_action(1, "3", &nodes), expected, "{nodes:?}");
        }
    }
}
