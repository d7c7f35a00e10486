//! Detects at startup that the virtual machine was reverted to a snapshot or restored.
//!
//! Linux does not expose the VM generation ID of its ACPI driver. QEMU also publishes the ID as a
//! firmware configuration file, which `posthouse.service` makes readable and names.

use std::{fs, ops::Range};

use anyhow::Result;
use posthouse_datadir::{DataDirectory, write_file};
use posthouse_jobs::NodeState;

use crate::sync_renewal;

const FILE_VARIABLE: &str = "POSTHOUSE_VM_GENERATION_FILE";
/// The position of the ID in QEMU's file `etc/vmgenid_guid`.
const ID_BYTES: Range<usize> = 40..56;

fn current_id() -> Option<Vec<u8>> {
    Some(fs::read(std::env::var_os(FILE_VARIABLE)?).ok()?.get(ID_BYTES)?.to_vec())
}

/// Renews the synchronisation states if the ID has changed. This must run before clients connect.
pub async fn check(layout: &DataDirectory, parts: &NodeState) -> Result<()> {
    let Some(current) = current_id() else { return Ok(()) };
    match fs::read(layout.vm_generation()) {
        Ok(known) if known == current => return Ok(()),
        Ok(_) => request_renewals(layout, parts).await?,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(error.into()),
    }
    write_file(&layout.vm_generation(), &current, true)?;
    sync_renewal::run_pending(layout, parts).await
}

async fn request_renewals(layout: &DataDirectory, parts: &NodeState) -> Result<()> {
    tracing::warn!(target: "warning",
        "the VM generation ID has changed: this node was restored from a snapshot or a backup");
    for store in parts.stores.local() {
        // Other voters still have what this replica has lost.
        if store.group().members().voters.iter().map(|node| node.0).eq([parts.node]) {
            sync_renewal::request(layout, store.id()).await?;
        }
    }
    Ok(())
}
