//! The files through which the node and the appliance communicate: set-up answers, and status for
//! the console.

use std::{fs, path::Path};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::{
    DataDirectory, Port, client,
    files::{read_untrusted, write_file},
};

/// The directory in which the node writes information that only the console shows.
const NODE_RUNTIME_DIR: &str = "/run/posthouse-node";
/// The environment variable that passes that directory to the node.
const NODE_RUNTIME_VARIABLE: &str = "POSTHOUSE_RUNTIME";
/// The file that the node writes while it waits for set-up.
const SETUP_FILE: &str = "setup.json";
/// The file that holds the reason while the node is not ready.
const NOT_READY_FILE: &str = "not-ready";
/// The answers file in the data directory, which the node applies on its first start.
pub const ANSWERS_FILE: &str = "answers.toml";
/// The file that explains why the answers were rejected.
pub const ANSWERS_ERROR_FILE: &str = "answers-problem.txt";
/// The encrypted configuration of the answers, until the running node has applied it.
pub const PENDING_CONFIGURATION_FILE: &str = "configuration-pending";
/// The file that explains why that configuration could not be applied.
pub const CONFIGURATION_ERROR_FILE: &str = "configuration-problem.txt";

/// The information that the node gives the console while it waits for set-up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetupNotice {
    /// The one-time code for the web set-up.
    pub code: String,
    /// The port of the web set-up.
    pub port: u16,
}

impl SetupNotice {
    /// Publishes the notice for the console. Returns false if there is no console, in which case
    /// the caller must show the code another way.
    pub fn publish(&self) -> Result<bool> {
        let Some(folder) = std::env::var_os(NODE_RUNTIME_VARIABLE) else { return Ok(false) };
        let path = Path::new(&folder).join(SETUP_FILE);
        write_file(&path, &serde_json::to_vec(self)?, true)?;
        Ok(true)
    }

    /// Reads the local node's notice, if the caller has permission.
    pub fn read() -> Option<Self> {
        serde_json::from_slice(&read_untrusted(&Path::new(NODE_RUNTIME_DIR).join(SETUP_FILE))?).ok()
    }

    /// Reads the notice if it belongs to the node that uses this data directory.
    pub fn for_data_directory(data: &Path) -> Option<Self> {
        let layout = DataDirectory::existing(data).ok()?;
        let admin = *client::addresses(&layout).ok()?.get(&Port::Admin)?;
        Self::read().filter(|notice| notice.port == admin.port())
    }

    /// Removes the notice once the code has become invalid.
    pub fn withdraw() {
        if let Some(folder) = std::env::var_os(NODE_RUNTIME_VARIABLE) {
            let _ = fs::remove_file(Path::new(&folder).join(SETUP_FILE));
        }
    }
}

/// Tells the console, if there is one, why the node is not ready. `None` means that the node is
/// ready.
pub fn publish_not_ready(reason: Option<&str>) {
    let Some(folder) = std::env::var_os(NODE_RUNTIME_VARIABLE) else { return };
    let path = Path::new(&folder).join(NOT_READY_FILE);
    let result = match reason {
        Some(reason) => fs::write(&path, reason),
        None => fs::remove_file(&path),
    };
    // A failure is only a warning, because the reason is already in the log.
    if let Err(error) = result
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(target: "warning", "{}: {error}", path.display());
    }
}

/// Returns the reason why the local node is not ready, as the raw bytes that it wrote.
pub fn read_not_ready() -> Option<Vec<u8>> {
    read_untrusted(&Path::new(NODE_RUNTIME_DIR).join(NOT_READY_FILE))
}
