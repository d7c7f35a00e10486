//! Creates backups on behalf of administrators.

use std::{fs, sync::Arc};

use anyhow::Result;
use posthouse_backup::{
    BackupError, Parts, Plans, PointInfo, Repository, Runner,
    file::{self as backup, Contents, Start},
    restore::{self, Restores},
};
use posthouse_cluster::Timestamp;
use posthouse_datadir::{Layout, NodeConfig};
use posthouse_directory::{Actor, Change};
use posthouse_http::{BackupBytes, BackupControl, LastBackup, WantedBackup};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

/// The number of 1 MiB chunks that are buffered for the client.
const WAITING: usize = 4;
/// The ephemeral space in the directory that holds the summary of the last backup.
const SPACE: &str = "backup";
const KEPT: u64 = 10 * 365 * 24 * 3600 * 1000;
const MAX_FILE: u64 = 1 << 20;

/// The implementation of [`BackupControl`].
#[derive(Clone)]
pub(super) struct Backups {
    parts: Parts,
    layout: Layout,
    host: String,
    site: String,
    /// Allows only one backup at a time, because each reads all data.
    one: Arc<Semaphore>,
}

impl Backups {
    pub(super) fn new(parts: Parts, layout: Layout, config: &NodeConfig) -> Self {
        let (host, site) = (config.host.clone(), config.site.clone());
        Self { parts, layout, host, site, one: Arc::new(Semaphore::new(1)) }
    }

    /// Runs scheduled backup jobs and requested restores until `stop` is cancelled.
    pub(super) async fn run_plans(self, stop: CancellationToken) {
        let (parts, folder) = (self.parts.clone(), self.layout.data.join("backups"));
        let plans = Plans::new(parts.directory.clone(), parts.auth.clone(), parts.env.clone());
        let restores = Restores::new(parts.directory.clone(), parts.stores.clone(), plans.clone());
        let restores = restore::run(restores, parts.node);
        let runner = Runner::new(parts, plans, folder, Arc::new(move |at| self.start(at)));
        stop.run_until_cancelled(async { tokio::join!(runner.run(), restores) }).await;
    }

    async fn make_of_point(
        &self,
        actor: Actor,
        (repository, point): (Repository, PointInfo),
        passphrase: &str,
        out: backup::Pieces,
    ) -> Result<()> {
        let begun = Change::Audit(format!("began to take restore point {} as a file", point.id));
        self.parts.directory.change(actor, begun).await?;
        let lost = backup::make_of_point(&repository, point.id, passphrase, out.clone()).await?;
        // The download must fail, so that an incomplete file is not mistaken for a complete backup.
        if let Some(first) = lost.first() {
            let _ = repository.report_damage().await;
            anyhow::bail!(
                "the restore point is damaged ({first}): restore a node from its place, which brings back the rest"
            );
        }
        Ok(())
    }

    fn start(&self, at: Timestamp) -> Start {
        Start {
            program: super::VERSION.to_owned(),
            domain: self.parts.directory.cluster_name(),
            host: self.host.clone(),
            site: self.site.clone(),
            at,
            vault_key: self.parts.auth.vault_key().to_vec(),
            certificates: certificates(&self.layout),
        }
    }

    async fn make(&self, actor: Actor, passphrase: &str, out: backup::Pieces) {
        let at = self.parts.env.clock.now();
        match self.write(actor.clone(), at, passphrase, out.clone()).await {
            Ok(contents) => {
                tracing::info!(target: "operation", ?contents, "a backup was taken");
                if let Err(error) = self.note(actor, at, contents).await {
                    tracing::warn!(target: "warning", %error, "nobody will see that a backup was taken");
                }
            }
            Err(error) => {
                tracing::error!(target: "error", %error, "a backup was not made to its end");
                let _ = out.send(Err(error.to_string())).await;
            }
        }
    }

    async fn write(
        &self,
        actor: Actor,
        at: Timestamp,
        passphrase: &str,
        out: backup::Pieces,
    ) -> Result<Contents, BackupError> {
        // The audit entry is written first, because even an aborted download discloses data.
        let begun = Change::Audit("began to take a backup of the whole domain".to_owned());
        let begun = self.parts.directory.change(actor, begun).await;
        begun.map_err(|error| BackupError::Unavailable(error.to_string()))?;
        let this = self.clone();
        let start = self.parts.env.blocking(move || this.start(at)).await;
        let start = start.map_err(BackupError::Storage)?;
        backup::make(&self.parts, start, passphrase, &self.layout.data, out).await
    }

    async fn note(&self, actor: Actor, at: Timestamp, contents: Contents) -> Result<()> {
        let Contents { mailboxes, messages, bytes } = contents;
        let last = LastBackup { at, mailboxes, messages, bytes };
        let text = format!("took a backup of {mailboxes} mailboxes with {messages} messages");
        let put = Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: Vec::new(),
            value: Some(serde_json::to_vec(&last)?),
            expires: Timestamp(at.0 + KEPT),
            only_new: false,
        };
        let change = Change::All(vec![Change::Audit(text), put]);
        Ok(self.parts.directory.change(actor, change).await?)
    }
}

/// Reads the certificate and key files of this node.
fn certificates(layout: &Layout) -> Vec<(String, Vec<u8>)> {
    let files = fs::read_dir(layout.tls()).into_iter().flatten().flatten();
    let read = |file: fs::DirEntry| {
        let name = file.file_name().into_string().ok()?;
        let is_small = file.metadata().is_ok_and(|data| data.is_file() && data.len() <= MAX_FILE);
        Some((name, fs::read(file.path()).ok().filter(|_| is_small)?))
    };
    files.filter_map(read).collect()
}

impl BackupControl for Backups {
    fn begin(&self, actor: Actor, wanted: WantedBackup) -> Result<BackupBytes, String> {
        let permit = self.one.clone().try_acquire_owned();
        let permit = permit.map_err(|_| "this node is making a backup already".to_owned())?;
        let (out, bytes) = mpsc::channel(WAITING);
        let this = self.clone();
        tokio::spawn(async move {
            let _permit = permit;
            let WantedBackup { passphrase, point } = wanted;
            let Some(point) = point else { return this.make(actor, &passphrase, out).await };
            if let Err(error) = this.make_of_point(actor, point, &passphrase, out.clone()).await {
                tracing::error!(target: "error", %error, "a restore point was not made into a file");
                let _ = out.send(Err(error.to_string())).await;
            }
        });
        Ok(bytes)
    }

    fn problem(&self, passphrase: &str) -> Option<String> {
        backup::passphrase_problem(passphrase)
    }

    fn last(&self) -> Option<LastBackup> {
        let last = self.parts.directory.ephemeral(SPACE, &[])?;
        serde_json::from_slice(&last).ok()
    }
}
