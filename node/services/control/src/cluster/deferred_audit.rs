//! Audits actions that are taken while the directory cannot be written. Each entry waits in a file,
//! so that it survives the restart that repairs the directory.

use std::{io::ErrorKind, sync::Arc, time::Duration};

use anyhow::Result;
use posthouse_datadir::write_file;
use posthouse_directory::{Actor, Change, new_id};
use posthouse_jobs::{Job, fail_run};
use tokio::fs;

use super::{Cluster, run_blocking};

const INTERVAL: Duration = Duration::from_secs(5);

/// Moves the waiting entries to the audit log until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let mut job = Job::every(INTERVAL, &cluster.parts.env).start_immediately();
    while job.next_run().await {
        if cluster.writable().is_err() {
            job.keep_last_result();
        } else if let Err(error) = cluster.write_deferred_audit().await {
            fail_run(error);
        }
    }
}

impl Cluster {
    pub(super) async fn audit_when_writable(&self, actor: Actor, text: String) {
        let dir = self.layout.deferred_audit();
        let saved = run_blocking(move || {
            std::fs::create_dir_all(&dir)?;
            let file = dir.join(format!("{}.json", new_id()));
            write_file(&file, &serde_json::to_vec(&(actor, text))?, true)
        });
        if let Err(error) = saved.await {
            tracing::error!(target: "error", "cannot save an audit entry: {error:#}");
        }
    }

    async fn write_deferred_audit(&self) -> Result<()> {
        let mut files = match fs::read_dir(self.layout.deferred_audit()).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            files => files?,
        };
        while let Some(file) = files.next_entry().await? {
            let path = file.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                let (actor, text) = serde_json::from_slice(&fs::read(&path).await?)?;
                self.parts.directory.change(actor, Change::Audit(text)).await?;
                fs::remove_file(path).await?;
            }
        }
        Ok(())
    }
}
