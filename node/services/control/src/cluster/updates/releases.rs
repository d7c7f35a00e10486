//! Checks for new releases, and installs one at an administrator's request.

use std::{sync::Arc, time::Duration};

use posthouse_api_types::UpdateCheck;
use posthouse_cluster::{Backoff, Timestamp};
use posthouse_directory::{DirectoryUpdate, DocumentSpace, NodeInfo, UpdateConfig};
use posthouse_jobs::{Job, fail_run};
use posthouse_releases::{Release, compare_versions, publisher_index_url};

use super::{UpdateManager, peers::NodeUpdateState};
use crate::interface::ClusterError;

const CHECK_INTERVAL: Duration = Duration::from_secs(6 * 3600);
/// The delays after a failed check or download.
pub(super) const RETRY: Backoff = Backoff::from_secs(60, 3600);

/// Returns whether the update settings have changed.
pub(super) fn is_config_change(update: &DirectoryUpdate) -> bool {
    matches!(update, DirectoryUpdate::Document(DocumentSpace::UpdateConfig))
}

/// Returns the appliances that run a release older than `version`, oldest release first.
pub(super) fn outdated_appliances(nodes: &[(u64, NodeUpdateState)], version: &str) -> Vec<u64> {
    let mut outdated: Vec<(u64, &str)> = nodes
        .iter()
        .filter_map(|(id, state)| Some((*id, state.releases.as_ref()?.running.as_str())))
        .filter(|(_, running)| compare_versions(running, version).is_lt())
        .collect();
    outdated.sort_by(|a, b| compare_versions(a.1, b.1).then(a.0.cmp(&b.0)));
    outdated.into_iter().map(|(id, _)| id).collect()
}

/// Returns the state of each node with its id, or fails if a node has not responded.
pub(super) fn require_responses(
    responses: Vec<(NodeInfo, Result<NodeUpdateState, String>)>,
) -> Result<Vec<(u64, NodeUpdateState)>, ClusterError> {
    let mut states = Vec::new();
    for (node, response) in responses {
        let state = response.map_err(|reason| {
            ClusterError::Refused(format!("node {} is not responding: {reason}", node.id))
        })?;
        states.push((node.id, state));
    }
    Ok(states)
}

impl UpdateManager {
    /// Returns the update settings. Unreadable ones turn checks off, and have their own finding.
    pub(super) fn config(&self) -> Option<UpdateConfig> {
        let stored = self.cluster.directory().get(UpdateConfig::KEY).ok()?;
        UpdateConfig::effective(stored, publisher_index_url())
    }

    pub(super) fn now(&self) -> Timestamp {
        self.cluster.parts.env.clock.now()
    }

    fn index_url(&self) -> Result<String, ClusterError> {
        let url = self.config().map(|config| config.index_url);
        url.ok_or_else(|| ClusterError::Refused("no release index is configured".to_owned()))
    }

    pub(super) async fn check_periodically(self: Arc<Self>) {
        let mut job = Job::every(CHECK_INTERVAL, &self.cluster.parts.env)
            .start_immediately()
            .wake_on(self.cluster.directory().updates(), is_config_change);
        while job.next_run().await {
            let Some(config) = self.config() else { continue };
            if let Err(error) = self.check_index(&config.index_url).await {
                fail_run(error);
                job.back_off(RETRY);
            }
        }
    }

    async fn check_index(&self, url: &str) -> Result<Option<Release>, ClusterError> {
        // The installer compares an update with the booted version, so the check does too.
        if self.host.is_appliance()
            && let Ok(releases) = self.host.releases().await
        {
            self.checker.set_running_version(releases.running);
        }
        self.checker.check(url, self.now()).await.map_err(|error| {
            tracing::warn!(target: "warning", "cannot check for updates: {error:#}");
            ClusterError::Refused(format!("{error:#}"))
        })
    }

    pub(super) async fn check_now(&self) -> Result<UpdateCheck, ClusterError> {
        let url = self.index_url()?;
        // The status includes the reason for a failure.
        let _ = self.check_index(&url).await;
        Ok(self.last_check())
    }

    pub(super) fn last_check(&self) -> UpdateCheck {
        let Some(config) = self.config() else { return self.checker.status(None, self.now()) };
        let mut check = self.checker.status(Some(&config.index_url), self.now());
        if config.window.is_some()
            && let Some(release) = &check.available
        {
            check.window_problem = self.window_problem(&release.version).unwrap_or_default();
        }
        check
    }

    /// Returns the release `version` and the URL of its update. The index is checked again, so that
    /// nothing is installed from one that has expired or been replaced.
    pub(super) async fn find_release(
        &self,
        version: &str,
    ) -> Result<(Release, String), ClusterError> {
        let index_url = self.index_url()?;
        let release = self.check_index(&index_url).await?;
        let Some(release) = release.filter(|release| release.version == version) else {
            return Err(ClusterError::Refused(format!(
                "release {version} is not the available update"
            )));
        };
        let url = release.url(&index_url);
        Ok((release, url))
    }

    /// Starts to download the release `version`, after which a rollout begins.
    pub(super) async fn install_release(
        self: Arc<Self>,
        version: &str,
    ) -> Result<(), ClusterError> {
        let (release, url) = self.find_release(version).await?;
        let states = require_responses(self.node_states().await)?;
        if states.iter().any(|(_, state)| state.is_coordinating()) {
            return Err(ClusterError::Refused(
                "a rolling update is already in progress".to_owned(),
            ));
        }
        let nodes = outdated_appliances(&states, version);
        self.begin_download()?;
        tokio::spawn(async move {
            let result = match self.download(&url, Some(&release)).await {
                Ok(()) => self.start_rollout(nodes).await.map(drop),
                Err(error) => Err(error),
            };
            self.end_download(&result).await;
        });
        Ok(())
    }
}
