//! Decides when a running node reloads and renews its certificates.

use std::{
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use posthouse_auth::ServerTls;
use posthouse_cluster::Timestamp;
use posthouse_jobs::NodeState;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::{CertificateSync, files};

/// The interval at which the node's own certificate is checked for renewal.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The delay after startup before the RSA key is generated, which takes seconds of CPU time and is
/// not urgent.
const RSA_KEYGEN_DELAY: Duration = Duration::from_secs(60);

/// Keeps the certificates of a node's listeners current.
pub struct CertificateReloader {
    parts: NodeState,
    folder: PathBuf,
    host: String,
    tls: ServerTls,
    sync: CertificateSync,
    rsa: RsaKeygen,
    /// The modification time of the custom files at the last reload.
    last_modified: Option<SystemTime>,
    /// The monotonic time of startup.
    started: Duration,
    /// The monotonic time of the last reload.
    last_reload: Duration,
    /// The wall-clock time of the last reload.
    checked_at: Timestamp,
}

impl CertificateReloader {
    /// `folder` holds the certificate files of the node `host`.
    pub fn new(parts: NodeState, folder: PathBuf, host: String, tls: ServerTls) -> Self {
        let started = parts.env.clock.monotonic();
        Self {
            sync: CertificateSync::new(parts.clone(), folder.clone()),
            rsa: RsaKeygen::default(),
            last_modified: files::custom_files_modified(&folder),
            started,
            last_reload: started,
            checked_at: parts.env.clock.now(),
            parts,
            folder,
            host,
            tls,
        }
    }

    /// Reloads the certificates if they have changed or may need renewal, or if `force` is set.
    pub async fn poll(&mut self, force: bool) {
        let modified = files::custom_files_modified(&self.folder);
        // A correction of the clock can invalidate the certificate. A doubtful jump is not followed,
        // because the clocks of the clients have probably not jumped.
        let status = self.parts.directory.clock_status();
        let expected = self.checked_at..self.checked_at.after(RENEWAL_CHECK_INTERVAL);
        let is_corrected = !status.is_paused() && !expected.contains(&status.clock);
        let now = self.parts.env.clock.monotonic();
        let due = is_corrected || now.saturating_sub(self.last_reload) >= RENEWAL_CHECK_INTERVAL;
        let delay_elapsed = now.saturating_sub(self.started) >= RSA_KEYGEN_DELAY;
        let has_new_key = self.rsa.poll_new_key(&self.folder, &self.tls, delay_elapsed);
        if self.sync.sync().await || force || due || has_new_key || modified != self.last_modified {
            self.last_modified = modified;
            self.last_reload = self.parts.env.clock.monotonic();
            self.checked_at = status.clock;
            match files::reload(&self.folder, &self.host, &self.sync.names(), &self.tls) {
                Ok(()) => tracing::info!(target: "config", "certificate reloaded"),
                Err(error) => tracing::error!(target: "error", "{error:#}"),
            }
        }
    }
}

/// Generates the RSA key for certificates of the built-in CA. This is CPU-intensive, so it waits
/// for `RSA_KEYGEN_DELAY` or for a failed TLS handshake.
#[derive(Default)]
struct RsaKeygen {
    task: Option<JoinHandle<()>>,
    /// Whether generation has succeeded or failed.
    finished: bool,
}

impl RsaKeygen {
    /// Starts key generation when it is due. Returns true once, when generation has finished and
    /// the key is not in use yet.
    fn poll_new_key(&mut self, folder: &Path, tls: &ServerTls, delay_elapsed: bool) -> bool {
        if self.finished || tls.key_types().contains(&"RSA") {
            return false;
        }
        if let Some(task) = &self.task {
            self.finished = task.is_finished();
            return self.finished;
        }
        if delay_elapsed || !tls.handshake_failures().is_empty() {
            let folder = folder.to_owned();
            self.task = Some(spawn_blocking(move || {
                if let Err(error) = files::ensure_rsa_key(&folder) {
                    tracing::error!(target: "error", "{error:#}");
                }
            }));
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use posthouse_api_types::TlsInput;
    use posthouse_testkit::{HOST, TestNode, actor, dated_certificate};

    use super::*;
    use crate::admin::{self, CertificateContext};

    #[tokio::test]
    async fn listeners_follow_an_installation_and_a_reset() {
        let node = TestNode::builder().start().await;
        let folder = tempfile::tempdir().unwrap();
        let tls = files::prepare(folder.path(), HOST).unwrap();
        let mut reloader =
            CertificateReloader::new(node.state(), folder.path().into(), HOST.into(), tls.clone());
        let context = CertificateContext {
            directory: node.directory.clone(),
            auth: node.auth.clone(),
            tls: tls.clone(),
            env: node.env.clone(),
            host: HOST.into(),
        };
        let presents = |name: &str| tls.certificate_info().unwrap().matches_host(name);

        let (certificate, key) = dated_certificate(&["other.example.test"], 1, 90);
        let input =
            TlsInput { certificate, key: key.into(), second_certificate: None, second_key: None };
        admin::install_pem(&context, actor(), input).await.unwrap();
        reloader.poll(false).await;
        assert!(presents("other.example.test"));

        admin::reset(&context, actor()).await.unwrap();
        reloader.poll(false).await;
        assert!(presents(HOST) && !presents("other.example.test"));
    }
}
