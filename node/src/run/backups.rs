//! Creates backups on behalf of administrators.

use std::{fs, sync::Arc};

use anyhow::Result;
use posthouse_alerts::Alerts;
use posthouse_api::{BackupBytes, BackupControl, BackupRequest};
use posthouse_backup::{
    BackupError, BackupPlans, BackupRunner, Repository, RestorePointInfo,
    api::LastBackup,
    file::{self as backup, BackupHeader, BackupTotals},
    restore::{self, RestoreService},
};
use posthouse_cluster::Timestamp;
use posthouse_control::nodes::{Nodes, tracking_backup};
use posthouse_datadir::{DataDirectory, NodeConfig};
use posthouse_directory::{Actor, Change};
use posthouse_jobs::{NodeState, ServiceTasks, low_priority};
use tokio::sync::{Semaphore, mpsc};

/// The number of 1 MiB chunks that are buffered for the client.
const MAX_QUEUED_CHUNKS: usize = 4;
/// The ephemeral space in the directory that holds the summary of the last backup.
const LAST_BACKUP_SPACE: &str = "backup";
const LAST_BACKUP_TTL_MS: u64 = 10 * 365 * 24 * 3600 * 1000;
const MAX_CERTIFICATE_FILE_BYTES: u64 = 1 << 20;

/// The implementation of [`BackupControl`].
#[derive(Clone)]
pub(super) struct BackupService {
    parts: NodeState,
    layout: DataDirectory,
    tracking: posthouse_backup::TrackingSource,
    host: String,
    site: String,
    /// Allows only one backup at a time, because each reads all data.
    exclusive: Arc<Semaphore>,
}

impl BackupService {
    pub(super) fn new(nodes: &Arc<Nodes>, config: &NodeConfig) -> Self {
        Self {
            parts: nodes.state.clone(),
            layout: nodes.layout.clone(),
            tracking: tracking_backup::source(nodes.clone()),
            host: config.host.clone(),
            site: config.site.clone(),
            exclusive: Arc::new(Semaphore::new(1)),
        }
    }

    /// Starts the jobs that run scheduled backups and requested restores.
    pub(super) fn start(self, alerts: Alerts, tasks: &mut ServiceTasks) {
        let NodeState { directory, auth, env, .. } = self.parts.clone();
        let plans = BackupPlans::new(directory, auth, env.clone());
        let service = self.clone();
        tasks.spawn_job("restores", &plans, move |plans| service.clone().run_restores(plans));
        let backups = env.supervise("backups", plans, move |plans| {
            self.clone().run_plans(plans, alerts.clone())
        });
        tasks.spawn_interruptible(low_priority::run("backup", backups));
    }

    async fn run_restores(self, plans: BackupPlans) {
        let restores = RestoreService::new(self.parts.directory, self.parts.stores, plans);
        restore::run(restores, self.parts.node, self.layout.data.join(restore::SCRATCH_FOLDER))
            .await;
    }

    async fn run_plans(self, plans: BackupPlans, alerts: Alerts) {
        let (parts, tracking) = (self.parts.clone(), self.tracking.clone());
        let folder = self.layout.data.join("backups");
        let header = Arc::new(move |at| self.backup_header(at));
        let mut runner = BackupRunner::new(parts, plans, folder, header);
        runner.set_tracking_source(tracking);
        runner.set_report_sender(Arc::new(move |report| {
            let alerts = alerts.clone();
            Box::pin(async move { alerts.send_report(&report.subject, &report.text).await })
        }));
        runner.run().await;
    }

    async fn export_restore_point(
        &self,
        actor: Actor,
        (repository, point): (Repository, RestorePointInfo),
        passphrase: &str,
        out: backup::ChunkSender,
    ) -> Result<()> {
        let audit = Change::Audit(format!("started a download of restore point {}", point.id));
        self.parts.directory.change(actor, audit).await?;
        let lost =
            backup::export_restore_point(&repository, point.id, passphrase, out.clone()).await?;
        // The download must fail, so that an incomplete file is not mistaken for a complete backup.
        if let Some(first) = lost.first() {
            let _ = repository.report_damage().await;
            anyhow::bail!(
                "the restore point is damaged ({first}): restore a node directly from the backup \
                 destination to recover the undamaged data"
            );
        }
        Ok(())
    }

    fn backup_header(&self, at: Timestamp) -> BackupHeader {
        BackupHeader {
            version: super::VERSION.to_owned(),
            domain: self.parts.directory.cluster_name(),
            host: self.host.clone(),
            site: self.site.clone(),
            at,
            vault_key: self.parts.auth.vault_key().to_vec(),
            certificates: read_certificate_files(&self.layout),
        }
    }

    async fn create_backup(&self, actor: Actor, passphrase: &str, out: backup::ChunkSender) {
        let at = self.parts.env.clock.now();
        match self.stream_backup(actor.clone(), at, passphrase, out.clone()).await {
            Ok(contents) => {
                tracing::info!(target: "operation", mailboxes = contents.mailboxes,
                    messages = contents.messages, bytes = contents.bytes, "backup completed");
                if let Err(error) = self.record_last_backup(actor, at, contents).await {
                    tracing::warn!(target: "warning", %error, "cannot record the completed backup");
                }
            }
            Err(error) => {
                tracing::error!(target: "error", %error, "backup failed");
                let _ = out.send(Err(error.to_string())).await;
            }
        }
    }

    async fn stream_backup(
        &self,
        actor: Actor,
        at: Timestamp,
        passphrase: &str,
        out: backup::ChunkSender,
    ) -> Result<BackupTotals, BackupError> {
        // The audit entry is written first, because even an aborted download discloses data.
        let audit = Change::Audit("started a backup of the whole cluster".to_owned());
        let audit = self.parts.directory.change(actor, audit).await;
        audit.map_err(|error| BackupError::Unavailable(error.to_string()))?;
        let this = self.clone();
        let header = self.parts.env.blocking(move || this.backup_header(at)).await;
        let header = header.map_err(BackupError::Storage)?;
        backup::write_backup(
            &self.parts,
            Some(&self.tracking),
            header,
            passphrase,
            &self.layout.data,
            out,
        )
        .await
    }

    async fn record_last_backup(
        &self,
        actor: Actor,
        at: Timestamp,
        contents: BackupTotals,
    ) -> Result<()> {
        let BackupTotals { mailboxes, messages, bytes } = contents;
        let last = LastBackup { at, mailboxes, messages, bytes };
        let text = format!("backed up {mailboxes} mailboxes with {messages} messages");
        let put = Change::PutEphemeral {
            space: LAST_BACKUP_SPACE.to_owned(),
            key: Vec::new(),
            value: Some(serde_json::to_vec(&last)?),
            expires: Timestamp(at.0 + LAST_BACKUP_TTL_MS),
            only_new: false,
        };
        let change = Change::All(vec![Change::Audit(text), put]);
        Ok(self.parts.directory.change(actor, change).await?)
    }
}

/// Reads the certificate and key files of this node.
fn read_certificate_files(layout: &DataDirectory) -> Vec<(String, Vec<u8>)> {
    let files = fs::read_dir(layout.tls()).into_iter().flatten().flatten();
    let read = |file: fs::DirEntry| {
        let name = file.file_name().into_string().ok()?;
        let is_small = file
            .metadata()
            .is_ok_and(|data| data.is_file() && data.len() <= MAX_CERTIFICATE_FILE_BYTES);
        Some((name, fs::read(file.path()).ok().filter(|_| is_small)?))
    };
    files.filter_map(read).collect()
}

impl BackupControl for BackupService {
    fn start(&self, actor: Actor, wanted: BackupRequest) -> Result<BackupBytes, String> {
        let permit = self.exclusive.clone().try_acquire_owned();
        let permit = permit.map_err(|_| "a backup is already running on this node".to_owned())?;
        let (out, bytes) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let this = self.clone();
        tokio::spawn(async move {
            let _permit = permit;
            let BackupRequest { passphrase, point } = wanted;
            let Some(point) = point else {
                return this.create_backup(actor, &passphrase, out).await;
            };
            if let Err(error) =
                this.export_restore_point(actor, point, &passphrase, out.clone()).await
            {
                tracing::error!(target: "error", %error, "restore point export failed");
                let _ = out.send(Err(error.to_string())).await;
            }
        });
        Ok(bytes)
    }

    fn passphrase_problem(&self, passphrase: &str) -> Option<String> {
        backup::passphrase_problem(passphrase)
    }

    fn last(&self) -> Option<LastBackup> {
        let last = self.parts.directory.ephemeral(LAST_BACKUP_SPACE, &[])?;
        serde_json::from_slice(&last).ok()
    }
}
