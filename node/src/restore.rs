//! Restores a backup into an empty data directory, which becomes the first node of the restored
//! cluster. A marker file records that a restore is in progress, so after any interruption the
//! directory ends up either empty or complete.

use std::{fs, io, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use posthouse_backup::{
    BackupError, Repository, RestoredQueue, SavedQueue,
    file::{BackupHeader, BackupTotals, FullRestore},
};
use posthouse_cluster::{Environment, GroupId, Timestamp, env::BoxFuture};
use posthouse_control::start;
use posthouse_datadir::{DataDirectory, NodeConfig, write_file};
use posthouse_directory::{RestoredCluster, Standby};
use posthouse_jobs::NodeState;
use posthouse_mta::queue::{UnsentReason, unsent_notice};
use posthouse_provisioning::{
    Password,
    web::{RestoreProgress, Restorer},
};
use posthouse_store::{CallError, Store, StoreClient};
use tokio::{
    io::AsyncRead,
    sync::{mpsc, watch},
};
use tokio_util::io::StreamReader;
use zeroize::Zeroizing;

use crate::lazy_node::LazyNode;

/// The name of the marker file in the data directory.
const RESTORE_MARKER: &str = "restoring";
/// The secrets that are not restored. The CA of the old cluster is discarded so that its nodes are
/// not trusted.
const DISCARDED_SECRETS: &[&str] = &[posthouse_control::cluster::CLUSTER_CA_SECRET];

/// The time after which a stalled upload is abandoned, on the assumption that the browser page was
/// closed.
const UPLOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// Restores a backup on behalf of the set-up wizard.
#[derive(Clone)]
pub(crate) struct DataDirRestorer {
    layout: DataDirectory,
    config: NodeConfig,
    lazy: Arc<LazyNode>,
}

impl DataDirRestorer {
    /// Creates a restorer for this data directory. `lazy` holds the node if an incomplete set-up
    /// has already opened it, so that the restorer can close it first.
    pub(crate) fn new(layout: &DataDirectory, config: &NodeConfig, lazy: &Arc<LazyNode>) -> Self {
        Self { layout: layout.clone(), config: config.clone(), lazy: lazy.clone() }
    }

    async fn close(&self) {
        if let Some(open) = self.lazy.take().await {
            let _ = open.node.shutdown().await;
            open.links.stop().await;
        }
    }
}

impl Restorer for DataDirRestorer {
    fn restore(
        &self,
        passphrase: Password,
        parts: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<Result<String, String>> {
        let this = self.clone();
        Box::pin(async move {
            this.close().await;
            let parts = futures_util::stream::unfold(parts, |mut parts| async move {
                let part = tokio::time::timeout(UPLOAD_IDLE_TIMEOUT, parts.recv()).await.ok()??;
                Some((Ok::<_, io::Error>(part), parts))
            });
            let input = StreamReader::new(Box::pin(parts));
            let backup = FullRestore::open(input, passphrase.expose());
            let restored = restore(&this.layout, &this.config, backup, &|_| {}).await;
            restored.map(|restored| restored.host).map_err(|error| format!("{error:#}"))
        })
    }

    fn restore_point(
        &self,
        repository: Repository,
        point: Option<u64>,
        progress: watch::Sender<RestoreProgress>,
    ) -> BoxFuture<Result<String, String>> {
        let this = self.clone();
        Box::pin(async move {
            this.close().await;
            let on_progress =
                |found: &BackupTotals| progress.send_modify(|state| state.bytes = found.bytes);
            let backup = FullRestore::from_point(&repository, point);
            let restored = restore(&this.layout, &this.config, backup, &on_progress).await;
            let RestoreSummary { host, lost, .. } =
                restored.map_err(|error| format!("{error:#}"))?;
            progress.send_modify(|state| state.lost = lost);
            Ok(host)
        })
    }
}

/// The result of a restore.
#[derive(Clone, Debug, serde::Serialize)]
pub(crate) struct RestoreSummary {
    /// The host name that the node has taken over.
    pub(crate) host: String,
    /// The primary domain.
    pub(crate) domain: String,
    /// The time at which the backup started.
    pub(crate) at: Timestamp,
    pub(crate) contents: BackupTotals,
    /// The number of queued messages, which wait for the takeover.
    pub(crate) queued: u64,
    /// The data that was missing or corrupt in the restore point.
    pub(crate) lost: Vec<String>,
}

/// Empties the data directory if a restore into it was interrupted. This function blocks.
pub(crate) fn clean_up_interrupted(layout: &DataDirectory) -> Result<()> {
    let marker = layout.data.join(RESTORE_MARKER);
    if !marker.exists() {
        return Ok(());
    }
    tracing::warn!(target: "warning",
        "a restore was interrupted: this node has been reset to its unconfigured state");
    // The interrupted restore may already have written `node.toml`, so the node id, host name and
    // site are reset to their defaults.
    let NodeConfig { id, host, site, .. } = NodeConfig::default();
    NodeConfig { id, host, site, ..NodeConfig::load(&layout.data)? }.save(&layout.data)?;
    let cleaned = wipe_data_dir(layout).and_then(|()| fs::remove_file(marker));
    cleaned.with_context(|| format!("cannot clean up {}", layout.data.display()))
}

/// Removes all state that a node does not need before set-up.
fn wipe_data_dir(layout: &DataDirectory) -> io::Result<()> {
    for folder in [layout.log(), layout.domain(), layout.auth(), layout.links()] {
        fs::remove_dir_all(&folder)?;
        fs::create_dir(folder)?;
    }
    for entry in fs::read_dir(&layout.data)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with("store-") {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// Restores a backup into the data directory of a node that is not set up. `on_progress` is called
/// for each mailbox.
pub(crate) async fn restore<R: AsyncRead + Unpin + Send>(
    layout: &DataDirectory,
    config: &NodeConfig,
    backup: impl Future<Output = Result<FullRestore<R>, BackupError>>,
    on_progress: &(dyn Fn(&BackupTotals) + Send + Sync),
) -> Result<RestoreSummary> {
    if !config.host.is_empty() {
        bail!(
            "{} belongs to a node that is already set up; nothing was changed. To restore a \
             backup, start with an empty data directory",
            layout.data.display()
        );
    }
    let mut backup = backup.await?;
    let marker = layout.data.join(RESTORE_MARKER);
    write_file(&marker, b"", false)?;
    wipe_data_dir(layout)?;
    match restore_contents(layout, config, &mut backup, on_progress).await {
        Ok(restored) => {
            // Removing the marker commits the restore.
            fs::remove_file(&marker)?;
            fs::File::open(&layout.data)?.sync_all()?;
            Ok(restored)
        }
        Err(error) => {
            clean_up_interrupted(layout)?;
            Err(error)
        }
    }
}

async fn restore_contents<R: AsyncRead + Unpin + Send>(
    layout: &DataDirectory,
    config: &NodeConfig,
    backup: &mut FullRestore<R>,
    on_progress: &(dyn Fn(&BackupTotals) + Send + Sync),
) -> Result<RestoreSummary> {
    let start = backup.header().clone();
    let database = layout.domain().join(posthouse_directory::BACKUP_FILE);
    let mut file = fs::File::create(&database)?;
    backup.read_directory(|part| io::Write::write_all(&mut file, part)).await?;
    drop(file);
    let queue = SavedQueue::extract(&database).await?;
    posthouse_control::nodes::tracking_backup::restore(&queue, &layout.data).await?;
    let prepared = prepare_data_dir(layout, &start).await?;
    let (host, site) = (start.host.clone(), start.site.clone());
    let config = NodeConfig { id: prepared.node, host, site, ..config.clone() };
    let open = start::open(layout, &config).await?;
    let store = GroupId(prepared.store.0);
    let contents = match open.parts.stores.store(store) {
        Some(store) => {
            async {
                let contents = backup.restore_mailboxes(Some(&store), on_progress).await?;
                let queued = restore_queue(queue, &open.parts, &store, &start.host).await?;
                anyhow::Ok((contents, queued))
            }
            .await
        }
        None => bail!("store {} was not opened", store.0),
    };
    // The restored directory is not in the Raft log. A checkpoint purges the log, so that a node
    // that joins later receives a snapshot instead of replaying an incomplete log.
    let durable = open.parts.directory.group().checkpoint().await;
    let stopped = open.node.shutdown().await;
    open.links.stop().await;
    let (contents, queued) = contents?;
    durable.context("cannot write the restored data")?;
    stopped.context("cannot write the restored data")?;
    config.save(&layout.data)?;
    let BackupHeader { host, domain, at, .. } = start;
    let lost = backup.lost();
    for what in &lost {
        tracing::error!(target: "error", "not restored because it is missing or damaged: {what}");
    }
    Ok(RestoreSummary { host, domain, at, contents, queued, lost })
}

/// Restores the queue and returns its length. The owner of a scheduled message that is skipped is
/// notified.
async fn restore_queue(
    queue: SavedQueue,
    parts: &NodeState,
    store: &Store,
    host: &str,
) -> Result<u64> {
    let now = parts.env.clock.now();
    let NodeState { directory, stores, .. } = parts;
    let RestoredQueue { queued, skipped } = queue.restore(directory, stores, store).await?;
    for skipped in skipped {
        let notice =
            unsent_notice(directory, stores, host, now, &skipped, UnsentReason::NotRestored).await;
        // The store refuses the notice if the mailbox is full or its owner was deleted.
        match StoreClient::new(store).deliver_once(notice).await {
            Err(CallError::Refused(refusal)) => {
                tracing::warn!(target: "warning", sender = ?skipped.sender, %refusal,
                    "a scheduled message was not restored, and its sender could not be notified");
            }
            result => result?,
        }
    }
    Ok(queued)
}

/// Writes the files that the node needs before it can be opened.
async fn prepare_data_dir(layout: &DataDirectory, start: &BackupHeader) -> Result<RestoredCluster> {
    for (name, content) in &start.certificates {
        if Path::new(name).file_name().is_some_and(|plain| plain == name.as_str()) {
            write_file(&layout.tls().join(name), content, true)?;
        }
    }
    let key = Zeroizing::new(start.vault_key.clone());
    posthouse_auth::seed_vault(&layout.auth(), &key).map_err(anyhow::Error::msg)?;
    let env = Environment::real();
    let (cluster, standby) =
        (env.random.u128(), Standby { backup: start.at, restored: env.clock.now() });
    let (folder, host, site) = (layout.domain(), start.host.clone(), start.site.clone());
    let initialize = move || {
        posthouse_directory::init_cluster_from_backup(
            &folder,
            (&host, &site),
            DISCARDED_SECRETS,
            cluster,
            standby,
        )
    };
    let prepared = env.blocking(initialize).await.map_err(anyhow::Error::msg)?;
    prepared.context("the configuration database in the backup cannot be used")
}
