//! The appliance: what a machine that is only this node does besides the node. Answers that were offered to it,
//! settings of the machine, firewall, console, updates. Everything here runs as root, apart from the node itself,
//! which is a process without rights.
#![forbid(unsafe_code)]

mod console;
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
pub use update::{UpdateCommand, command as update};

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};
use clap::Subcommand;
use nix::fcntl::{Flock, FlockArg};
use posthouse_datadir::{MAX_UNTRUSTED, NodeConfig};

/// The unit of the node.
const NODE: &str = "posthouse.service";
/// This program, as the image has it.
const PROGRAM: &str = "/usr/bin/posthouse";
/// Where the appliance keeps what must last, apart from the node's data.
const STATE: &str = "/var/lib/appliance";
/// The boot partition.
const ESP: &str = "/efi";
/// What is known about this start of the machine.
const RUNTIME: &str = "/run/posthouse";
/// There when the data partition could not be mounted.
const NO_DATA: &str = "/run/posthouse/no-data";

/// Whether this machine is one.
pub fn is_one() -> bool {
    update::running().is_some()
}

/// What the units of the appliance call.
#[derive(Debug, Subcommand)]
pub enum ApplianceCommand {
    /// Take over answers that were offered, and put the settings of the machine into effect. At every start.
    Start,
    /// Put the firewall into effect that fits what the node listens on.
    Firewall,
    /// Make an encrypted data partition. For the initial file system.
    Encrypt {
        /// The partition; what is on it is lost.
        device: String,
    },
    /// Open the encrypted data partition, and ask for the recovery key if the TPM does not. For the initial file system.
    Unlock {
        /// The partition.
        device: String,
    },
}

/// Runs a command of the units.
pub fn command(data: &Path, command: &ApplianceCommand) -> Result<()> {
    match command {
        ApplianceCommand::Start => start(data),
        ApplianceCommand::Firewall => firewall::apply(data),
        ApplianceCommand::Encrypt { device } => encryption::encrypt(device),
        ApplianceCommand::Unlock { device } => encryption::unlock(device),
    }
}

fn start(data: &Path) -> Result<()> {
    // a node without answers, or with a machine as it was, is better than one that does not start
    match provision::take_over(data) {
        Ok(Some(found)) => println!("answers were taken from {found}"),
        Ok(None) => {}
        Err(error) => {
            eprintln!("answers cannot be used: {error:#}");
            let _ = std::fs::write(problem_file(), format!("{error:#}\n"));
        }
    }
    update::prepare_trial();
    host::apply(&machine::Machine::load(), data)
}

/// The node's `node.toml`; an error also if it is no plain file of sensible length.
fn node_config(data: &Path) -> Result<NodeConfig> {
    let path = data.join(NodeConfig::FILE);
    if let Ok(found) = fs::symlink_metadata(&path) {
        let plain = found.is_file() && found.len() <= MAX_UNTRUSTED;
        ensure!(plain, "{} is not a file that can be read", path.display());
    }
    NodeConfig::load(data)
}

/// Holds a lock; an error says `held` if somebody else has it.
fn lock(path: &Path, held: &'static str) -> Result<Flock<fs::File>> {
    let file = fs::File::create(path)?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| anyhow::anyhow!(held))
}

/// Why offered answers could not be used, for the console.
fn problem_file() -> PathBuf {
    Path::new(RUNTIME).join("answers-problem")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_that_lies_where_the_node_is_described_is_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let other = folder.path().join("other");
        fs::write(&other, "host = 'a.example.test'").unwrap();
        std::os::unix::fs::symlink(&other, folder.path().join(NodeConfig::FILE)).unwrap();
        assert!(node_config(folder.path()).is_err());
    }

    #[test]
    fn what_one_holds_another_does_not_get() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lock");
        let first = lock(&path, "it is held").unwrap();
        assert_eq!(lock(&path, "it is held").unwrap_err().to_string(), "it is held");
        drop(first);
        lock(&path, "it is held").unwrap();
    }
}
