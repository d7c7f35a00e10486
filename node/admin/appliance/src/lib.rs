//! The appliance: host management for a machine that is dedicated to one node. It covers
//! provisioning from an answers file, machine settings, the firewall, the console, disks and
//! updates. All of this code runs as root, whereas the node itself is unprivileged.
#![forbid(unsafe_code)]

mod console;
mod data_disk;
mod encryption;
mod firewall;
mod host;
mod installer;
mod machine;
mod provision;
mod qr;
mod system;
mod update;

pub use console::run as console;
pub use encryption::can_encrypt_disk;
pub use update::{UpdateCommand, command as update};

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};
use clap::Subcommand;
use nix::fcntl::{Flock, FlockArg};
use posthouse_datadir::{MAX_UNTRUSTED_BYTES, NodeConfig};
use posthouse_provisioning::ConfigurationCheck;

/// The systemd unit of the node.
const NODE_UNIT: &str = "posthouse.service";
/// The path of this binary in the image.
const SERVER_BINARY: &str = "/usr/bin/posthouse";
/// The directory for the appliance's persistent state, separate from the node's data.
const STATE_DIR: &str = "/var/lib/appliance";
/// The mount point of the boot partition.
const ESP: &str = "/efi";
/// The directory for state that lasts until the next boot.
const RUNTIME_DIR: &str = "/run/posthouse";
/// A file that exists while the data partition or the data disk is not mounted. It keeps systemd
/// from starting the node.
const NO_DATA_MARKER: &str = "/run/posthouse/no-data";

/// Returns whether this machine runs the appliance image.
pub fn is_appliance() -> bool {
    update::running_version().is_some()
}

/// Commands for the appliance's systemd units.
#[derive(Debug, Subcommand)]
pub enum ApplianceCommand {
    /// Import a provided answers file and apply the machine settings. Runs at every boot.
    Start,
    /// Apply firewall rules for the ports that the node listens on.
    Firewall,
    /// Keep running, and apply the firewall rules again when the node's ports change.
    FollowPorts,
    /// Create an encrypted data partition. Used by the initramfs.
    Encrypt {
        /// The partition. Its contents are destroyed.
        device: String,
    },
    /// Unlock the encrypted data partition, and prompt for the recovery key if the TPM cannot. Used
    /// by the initramfs.
    Unlock {
        /// The partition.
        device: String,
    },
    /// Move the node's data to a second disk.
    MoveData {
        /// The name of the disk, such as `sdb`. Its contents are destroyed.
        disk: String,
    },
}

/// Runs a command for a systemd unit.
pub fn command(data: &Path, command: &ApplianceCommand, check: ConfigurationCheck) -> Result<()> {
    match command {
        ApplianceCommand::Start => start(data, check),
        ApplianceCommand::Firewall => firewall::apply(data),
        ApplianceCommand::FollowPorts => firewall::follow(data),
        ApplianceCommand::Encrypt { device } => encryption::encrypt(device),
        ApplianceCommand::Unlock { device } => encryption::unlock(device),
        ApplianceCommand::MoveData { disk } => data_disk::move_running_node(data, disk),
    }
}

fn start(data: &Path, check: ConfigurationCheck) -> Result<()> {
    // The machine still needs its network and console if the disk is missing.
    if let Err(error) = data_disk::attach(data) {
        eprintln!("{error:#}");
    }
    // A failure here is not fatal: a node without answers or with its old settings is better than
    // one that does not boot.
    match provision::import_answers(data, check) {
        Ok(Some(found)) => println!("imported the answers file from {found}"),
        Ok(None) => {}
        Err(error) => {
            eprintln!("the answers file cannot be used: {error:#}");
            let _ = std::fs::write(problem_file(), format!("{error:#}\n"));
        }
    }
    update::prepare_trial();
    host::apply(&machine::MachineSettings::load(), data)
}

/// Loads the node's `node.toml`. Fails if it is not a regular file of reasonable size.
fn node_config(data: &Path) -> Result<NodeConfig> {
    let path = data.join(NodeConfig::FILE);
    if let Ok(found) = fs::symlink_metadata(&path) {
        let plain = found.is_file() && found.len() <= MAX_UNTRUSTED_BYTES;
        ensure!(plain, "{} is not a readable file", path.display());
    }
    NodeConfig::load(data)
}

/// Acquires an exclusive file lock. Fails with `busy_message` if another process holds it.
fn lock(path: &Path, busy_message: &'static str) -> Result<Flock<fs::File>> {
    let file = fs::File::create(path)?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| anyhow::anyhow!(busy_message))
}

/// Acquires the lock for work on the data directory of the stopped node.
fn lock_data_directory() -> Result<Flock<fs::File>> {
    let held = "the node is being set up, repaired or moved to another disk: try again afterwards";
    lock(&Path::new(RUNTIME_DIR).join("data.lock"), held)
}

/// Returns the path of the file that tells the console why the provided answers were rejected.
fn problem_file() -> PathBuf {
    Path::new(RUNTIME_DIR).join("answers-problem")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn symlink_at_node_config_is_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let other = folder.path().join("other");
        fs::write(&other, "host = 'a.example.test'").unwrap();
        std::os::unix::fs::symlink(&other, folder.path().join(NodeConfig::FILE)).unwrap();
        assert!(node_config(folder.path()).is_err());
    }

    #[test]
    fn lock_is_exclusive() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lock");
        let first = lock(&path, "it is held").unwrap();
        assert_eq!(lock(&path, "it is held").unwrap_err().to_string(), "it is held");
        drop(first);
        lock(&path, "it is held").unwrap();
    }
}
