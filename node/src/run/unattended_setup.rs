//! Applies the answers file that the appliance has placed in the data directory. The file is then
//! erased, because it may contain passwords.

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::Result;
use posthouse_cluster::{Backoff, Environment, env::BoxFuture};
use posthouse_datadir::{
    DataDirectory, addresses, erase,
    notice::{ANSWERS_ERROR_FILE, ANSWERS_FILE},
    write_file,
};
use posthouse_provisioning::{ClusterJoiner, JoinOutcome};
use tokio_util::sync::CancellationToken;

use super::signals;
use crate::{
    join::{self, DataDirJoiner, JoinOptions},
    lazy_node::LazyNode,
    setup::{apply_answers, read_answers},
};

/// The delays between join attempts.
const JOIN_BACKOFF: Backoff = Backoff::from_secs(2, 60);
/// How long a freshly booted machine waits for an IP address before it joins an external directory.
/// A failed attempt is not repeated, because it may have used an administrator's password.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(60);
const NETWORK_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The outcome of an unattended set-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UnattendedOutcome {
    /// There is no usable answers file, so the node must be set up in another way.
    NoUsableAnswers,
    /// The node is set up.
    Applied,
    /// The node was stopped first. The answers file is kept.
    Stopped,
}

/// Applies the answers file. A join that fails transiently is retried. Any other error is
/// permanent: it is recorded for the console, and the answers file is erased.
pub(super) async fn apply_answers_file(
    layout: &DataDirectory,
    joiner: &DataDirJoiner,
    lazy: &Arc<LazyNode>,
    stop: &CancellationToken,
) -> Result<UnattendedOutcome> {
    let path = layout.data.join(ANSWERS_FILE);
    if !path.exists() {
        return Ok(UnattendedOutcome::NoUsableAnswers);
    }
    let clock = Environment::real().clock;
    let retrying_joiner = RetryAwareJoiner { inner: joiner.clone(), may_retry: Arc::default() };
    let mut retries = 0;
    // systemd must not mistake the waits below for a hung start.
    signals::notify_ready("applying the answers file");
    loop {
        match try_apply(&path, &retrying_joiner, lazy, stop).await {
            Ok(false) => return Ok(UnattendedOutcome::Stopped),
            Ok(true) => {
                erase_answers(&path);
                clear_problem_file(layout);
                return Ok(UnattendedOutcome::Applied);
            }
            Err(error) => {
                let problem = format!("The answers file cannot be applied: {error:#}\n");
                tracing::warn!(target: "warning", problem = problem.trim_end(),
                    "unattended setup failed");
                // A failure to write the error file is ignored, because a full disk must not cause
                // another set-up attempt.
                let _ =
                    write_file(&layout.data.join(ANSWERS_ERROR_FILE), problem.as_bytes(), false);
            }
        }
        if !retrying_joiner.may_retry.swap(false, Ordering::Relaxed) {
            erase_answers(&path);
            return Ok(UnattendedOutcome::NoUsableAnswers);
        }
        signals::notify_ready("waiting for the cluster to respond");
        tokio::select! {
            () = stop.cancelled() => return Ok(UnattendedOutcome::Stopped),
            () = clock.sleep(JOIN_BACKOFF.delay(retries)) => retries += 1,
        }
    }
}

/// Removes the record of a problem with the answers file, which is obsolete once the node is set
/// up.
pub(super) fn clear_problem_file(layout: &DataDirectory) {
    let _ = fs::remove_file(layout.data.join(ANSWERS_ERROR_FILE));
}

/// Makes one attempt to apply the answers file. Returns false if the node was stopped before
/// anything was done.
async fn try_apply(
    path: &Path,
    retrying_joiner: &RetryAwareJoiner,
    lazy: &Arc<LazyNode>,
    stop: &CancellationToken,
) -> Result<bool> {
    let answers = read_answers(path, None)?;
    if answers.directory.as_ref().is_some_and(|directory| directory.join.is_some()) {
        tokio::select! {
            () = stop.cancelled() => return Ok(false),
            () = wait_for_network() => {}
        }
    }
    apply_answers(&answers, retrying_joiner, lazy).await.map(|()| true)
}

/// Waits for an IP address. A timeout is not an error, because the directory lookup then reports
/// what is missing.
async fn wait_for_network() {
    let clock = Environment::real().clock;
    let mut waited = Duration::ZERO;
    while addresses().is_empty() && waited < NETWORK_TIMEOUT {
        clock.sleep(NETWORK_POLL_INTERVAL).await;
        waited += NETWORK_POLL_INTERVAL;
    }
}

fn erase_answers(path: &Path) {
    if let Err(error) = erase(path) {
        tracing::error!(target: "error", "cannot delete the answers file: {error:#}");
    }
}

/// Joins a cluster, and records whether a failure was transient.
struct RetryAwareJoiner {
    inner: DataDirJoiner,
    may_retry: Arc<AtomicBool>,
}

impl ClusterJoiner for RetryAwareJoiner {
    fn join(
        &self,
        code: String,
        host: String,
        site: String,
        addresses: Vec<String>,
        independent: Option<bool>,
    ) -> BoxFuture<Result<JoinOutcome, String>> {
        let DataDirJoiner { layout, config } = self.inner.clone();
        let may_retry = self.may_retry.clone();
        Box::pin(async move {
            let options = JoinOptions { code, host, site, addresses, independent };
            match join::join(&layout, &config, options).await {
                Ok(joined) => Ok(JoinOutcome { cluster: joined.cluster, node: joined.node }),
                Err(error) => {
                    may_retry.store(join::is_transient(&error), Ordering::Relaxed);
                    Err(format!("{error:#}"))
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::join::InviteCode;

    use super::*;
    use posthouse_datadir::{NodeConfig, PortProfile};

    async fn apply_text(
        text: &str,
        stop: &CancellationToken,
    ) -> (tempfile::TempDir, UnattendedOutcome) {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(ANSWERS_FILE), text).unwrap();
        let outcome = apply_in(folder.path(), stop).await;
        (folder, outcome)
    }

    async fn apply_in(folder: &Path, stop: &CancellationToken) -> UnattendedOutcome {
        let layout = DataDirectory::create(folder).unwrap();
        let config = NodeConfig { profile: PortProfile::Free, ..NodeConfig::default() };
        let lazy = LazyNode::new(layout.clone(), config.clone(), None);
        let joiner = DataDirJoiner { layout: layout.clone(), config };
        let outcome = apply_answers_file(&layout, &joiner, &lazy, stop).await.unwrap();
        if let Some(open) = lazy.take().await {
            open.node.shutdown().await.unwrap();
        }
        outcome
    }

    #[tokio::test]
    async fn invalid_answers_are_reported_once_and_removed() {
        let stop = CancellationToken::new();
        for text in [
            "nonsense",
            "host = 'nodots'",
            "host = 'a.example.test'\njoin = 'nonsense'",
            "host = 'a.example.test'\ndomain = 'example.test'\n\
             administrator = { name = 'a', password = 'a good Passphrase 26' }\n\
             [directory]\ndomain = 'ad.example.test'\ncontrollers = ['127.0.0.1:1']\n\
             join = { user = 'Administrator', password = 'geheim' }",
        ] {
            let (folder, outcome) = apply_text(text, &stop).await;
            assert_eq!(outcome, UnattendedOutcome::NoUsableAnswers, "{text}");
            assert!(!folder.path().join(ANSWERS_FILE).exists(), "{text}");
            let problem = fs::read_to_string(folder.path().join(ANSWERS_ERROR_FILE)).unwrap();
            assert!(
                problem.contains("cannot be applied") && !problem.contains("geheim"),
                "{problem}"
            );
            assert_eq!(apply_in(folder.path(), &stop).await, UnattendedOutcome::NoUsableAnswers);
        }
    }

    #[tokio::test]
    async fn unreachable_cluster_is_retried_until_node_stops() {
        let code = InviteCode::new(vec!["127.0.0.1:1".to_owned()], &[7; 32], [8; 16], [9; 16]);
        let stop = CancellationToken::new();
        stop.cancel();
        let text = format!("host = 'a.example.test'\njoin = '{code}'");
        let (folder, outcome) = apply_text(&text, &stop).await;
        assert_eq!(outcome, UnattendedOutcome::Stopped);
        assert!(folder.path().join(ANSWERS_FILE).exists());
        let problem = fs::read_to_string(folder.path().join(ANSWERS_ERROR_FILE)).unwrap();
        assert!(problem.contains("no cluster member is reachable"), "{problem}");
    }

    #[tokio::test]
    async fn applied_answers_leave_no_files() {
        let stop = CancellationToken::new();
        let text = "host = 'a.example.test'\ndomain = 'example.test'\n\
                    administrator = { name = 'a', password = 'a good Passphrase 26' }";
        let (folder, outcome) = apply_text(text, &stop).await;
        assert_eq!(outcome, UnattendedOutcome::Applied);
        for name in [ANSWERS_FILE, ANSWERS_ERROR_FILE] {
            assert!(!folder.path().join(name).exists(), "{name}");
        }
    }
}
