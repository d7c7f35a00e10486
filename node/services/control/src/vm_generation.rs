//! Detects at startup that the virtual machine was reverted to a snapshot or restored.
//!
//! Linux does not expose the VM generation ID of its ACPI driver. QEMU also publishes the ID as a
//! firmware configuration file, which `posthouse.service` makes readable and names.

use std::{fs, ops::Range, time::Duration};

use anyhow::Result;
use posthouse_datadir::{DataDirectory, write_file};
use posthouse_jobs::NodeState;
use tokio_util::sync::CancellationToken;

use crate::sync_renewal;

const FILE_VARIABLE: &str = "POSTHOUSE_VM_GENERATION_FILE";
/// The position of the ID in QEMU's file `etc/vmgenid_guid`.
const ID_BYTES: Range<usize> = 40..56;
/// How often a restored node tries to reach a quorum.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

fn current_id() -> Option<Vec<u8>> {
    Some(fs::read(std::env::var_os(FILE_VARIABLE)?).ok()?.get(ID_BYTES)?.to_vec())
}

/// Renews the synchronisation states if the ID has changed. This must run before clients connect.
pub async fn check(layout: &DataDirectory, parts: &NodeState) -> Result<()> {
    let Some(current) = current_id() else { return Ok(()) };
    match fs::read(layout.vm_generation()) {
        Ok(known) if known == current => return Ok(()),
        Ok(_) => {
            write_file(&layout.restored_marker(), b"", true)?;
            request_renewals(layout, parts).await?;
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(error.into()),
    }
    write_file(&layout.vm_generation(), &current, true)?;
    sync_renewal::run_pending(layout, parts).await
}

/// Keeps a restored node from admitting users by its old configuration until a quorum has confirmed
/// it. This must run after [`check`], and before clients connect.
pub async fn require_quorum(layout: &DataDirectory, parts: &NodeState, stop: &CancellationToken) {
    let marker = layout.restored_marker();
    if !marker.exists() {
        return;
    }
    let (directory, clock) = (parts.directory.clone(), parts.env.clock.clone());
    // A single node is its own quorum, and must not refuse its first clients.
    let is_current = directory.catch_up().await.is_ok();
    directory.group().set_restored(!is_current);
    tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
        while !is_current && directory.catch_up().await.is_err() {
            clock.sleep(RETRY_INTERVAL).await;
        }
        if let Err(error) = fs::remove_file(&marker) {
            tracing::warn!(target: "warning", %error, "cannot remove {}", marker.display());
        }
        directory.group().set_restored(false);
    }));
}

async fn request_renewals(layout: &DataDirectory, parts: &NodeState) -> Result<()> {
    tracing::warn!(target: "warning",
        "the VM generation ID has changed: this node was restored from a snapshot or a backup");
    for store in sync_renewal::stores_decided_here(parts) {
        sync_renewal::request(layout, store.id()).await?;
    }
    Ok(())
}
