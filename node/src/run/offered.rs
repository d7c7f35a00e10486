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
use posthouse_cluster::{Environment, env::BoxFuture};
use posthouse_datadir::{
    Layout, addresses, erase,
    notice::{ANSWERS_FILE, ANSWERS_PROBLEM},
    write_file,
};
use posthouse_provisioning::{JoinOutcome, Joiner};
use tokio_util::sync::CancellationToken;

use super::{apply_answers, output, wait};
use crate::{
    join::{self, FolderJoiner, Wish},
    start::LazyOpen,
};

/// The initial and the maximum delay between join attempts. The delay doubles after each attempt.
const AGAIN: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));
/// How long a freshly booted machine waits for an IP address before it joins an external directory.
/// A failed attempt is not repeated, because it may have used an administrator's password.
const NETWORK: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(500);

/// The outcome of an unattended set-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Offered {
    /// There is no usable answers file, so the node must be set up in another way.
    Nothing,
    /// The node is set up.
    Applied,
    /// The node was stopped first. The answers file is kept.
    Stopped,
}

/// Applies the answers file. A join that fails transiently is retried. Any other error is
/// permanent: it is recorded for the console, and the answers file is erased.
pub(super) async fn answer(
    layout: &Layout,
    joiner: &FolderJoiner,
    lazy: &Arc<LazyOpen>,
    stop: &CancellationToken,
) -> Result<Offered> {
    let path = layout.data.join(ANSWERS_FILE);
    if !path.exists() {
        return Ok(Offered::Nothing);
    }
    let clock = Environment::real().clock;
    let door = Door { folder: joiner.clone(), may_open: Arc::default() };
    let mut pause = AGAIN.0;
    // systemd must not mistake the waits below for a hung start.
    wait::tell_ready("setting up as the answers say");
    loop {
        match once(&path, &door, lazy, stop).await {
            Ok(false) => return Ok(Offered::Stopped),
            Ok(true) => {
                remove(&path);
                forget(layout);
                return Ok(Offered::Applied);
            }
            Err(error) => {
                let problem = format!("The answers cannot be applied: {error:#}\n");
                tracing::warn!(target: "warning", problem = problem.trim_end(), "offered answers");
                // The error is ignored, because a full disk must not cause another attempt.
                let _ = write_file(&layout.data.join(ANSWERS_PROBLEM), problem.as_bytes(), false);
            }
        }
        if !door.may_open.swap(false, Ordering::Relaxed) {
            remove(&path);
            return Ok(Offered::Nothing);
        }
        wait::tell_ready("waiting for the cluster to answer");
        tokio::select! {
            () = stop.cancelled() => return Ok(Offered::Stopped),
            () = clock.sleep(pause) => pause = (pause * 2).min(AGAIN.1),
        }
    }
}

/// Removes the record of a problem with the answers file, which is obsolete once the node is set
/// up.
pub(super) fn forget(layout: &Layout) {
    let _ = fs::remove_file(layout.data.join(ANSWERS_PROBLEM));
}

/// Makes one attempt to apply the answers file. Returns false if the node was stopped before
/// anything was done.
async fn once(
    path: &Path,
    door: &Door,
    lazy: &Arc<LazyOpen>,
    stop: &CancellationToken,
) -> Result<bool> {
    let answers = output::read(path)?;
    if answers.directory.as_ref().is_some_and(|directory| directory.join.is_some()) {
        tokio::select! {
            () = stop.cancelled() => return Ok(false),
            () = wait_for_network() => {}
        }
    }
    apply_answers(&answers, door, lazy).await.map(|()| true)
}

/// Waits for an IP address. A timeout is not an error, because the directory lookup then reports
/// what is missing.
async fn wait_for_network() {
    let clock = Environment::real().clock;
    let mut waited = Duration::ZERO;
    while addresses().is_empty() && waited < NETWORK {
        clock.sleep(LOOK).await;
        waited += LOOK;
    }
}

fn remove(path: &Path) {
    if let Err(error) = erase(path) {
        tracing::error!(target: "error", ?error, "answers cannot be removed");
    }
}

/// Joins a cluster, and records whether a failure was transient.
struct Door {
    folder: FolderJoiner,
    may_open: Arc<AtomicBool>,
}

impl Joiner for Door {
    fn join(
        &self,
        code: String,
        host: String,
        site: String,
        addresses: Vec<String>,
    ) -> BoxFuture<Result<JoinOutcome, String>> {
        let FolderJoiner { layout, config } = self.folder.clone();
        let may_open = self.may_open.clone();
        Box::pin(async move {
            match join::join(&layout, &config, Wish { code, host, site, addresses }).await {
                Ok(joined) => Ok(JoinOutcome { cluster: joined.cluster, node: joined.node }),
                Err(error) => {
                    may_open.store(join::is_passing(&error), Ordering::Relaxed);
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
    use posthouse_datadir::{NodeConfig, Profile};

    async fn offered(text: &str, stop: &CancellationToken) -> (tempfile::TempDir, Offered) {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(ANSWERS_FILE), text).unwrap();
        let outcome = again(folder.path(), stop).await;
        (folder, outcome)
    }

    async fn again(folder: &Path, stop: &CancellationToken) -> Offered {
        let layout = Layout::create(folder).unwrap();
        let config = NodeConfig { profile: Profile::Free, ..NodeConfig::default() };
        let lazy = LazyOpen::new(layout.clone(), config.clone(), None);
        let joiner = FolderJoiner { layout: layout.clone(), config };
        let outcome = answer(&layout, &joiner, &lazy, stop).await.unwrap();
        if let Some(open) = lazy.take().await {
            open.node.shutdown().await.unwrap();
        }
        outcome
    }

    #[tokio::test]
    async fn answers_that_can_never_be_applied_are_told_once_and_removed() {
        let stop = CancellationToken::new();
        for text in [
            "nonsense",
            "host = 'nodots'",
            "host = 'a.example.test'\njoin = 'nonsense'",
            "host = 'a.example.test'\ndomain = 'example.test'\n\
             administrator = { name = 'a', password = 'a long password' }\n\
             [directory]\ndomain = 'ad.example.test'\ncontrollers = ['127.0.0.1:1']\n\
             join = { user = 'Administrator', password = 'geheim' }",
        ] {
            let (folder, outcome) = offered(text, &stop).await;
            assert_eq!(outcome, Offered::Nothing, "{text}");
            assert!(!folder.path().join(ANSWERS_FILE).exists(), "{text}");
            let problem = fs::read_to_string(folder.path().join(ANSWERS_PROBLEM)).unwrap();
            assert!(
                problem.contains("cannot be applied") && !problem.contains("geheim"),
                "{problem}"
            );
            assert_eq!(again(folder.path(), &stop).await, Offered::Nothing);
        }
    }

    #[tokio::test]
    async fn a_cluster_that_does_not_answer_is_asked_again_until_the_node_is_stopped() {
        let code = InviteCode::new(vec!["127.0.0.1:1".to_owned()], &[7; 32], [8; 16], [9; 16]);
        let stop = CancellationToken::new();
        stop.cancel();
        let text = format!("host = 'a.example.test'\njoin = '{code}'");
        let (folder, outcome) = offered(&text, &stop).await;
        assert_eq!(outcome, Offered::Stopped);
        assert!(folder.path().join(ANSWERS_FILE).exists());
        let problem = fs::read_to_string(folder.path().join(ANSWERS_PROBLEM)).unwrap();
        assert!(problem.contains("can be reached"), "{problem}");
    }

    #[tokio::test]
    async fn answers_that_are_applied_leave_nothing_behind() {
        let stop = CancellationToken::new();
        let text = "host = 'a.example.test'\ndomain = 'example.test'\n\
                    administrator = { name = 'a', password = 'a long password' }";
        let (folder, outcome) = offered(text, &stop).await;
        assert_eq!(outcome, Offered::Applied);
        for name in [ANSWERS_FILE, ANSWERS_PROBLEM] {
            assert!(!folder.path().join(name).exists(), "{name}");
        }
    }
}
