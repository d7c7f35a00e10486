//! What the node and the appliance around it leave for each other: answers for the set-up, and what the console shows.

use std::{fs, path::Path};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::{
    Layout, Port, client,
    files::{read_untrusted, write_file},
};

/// Where the node tells the console what only the console shows.
const NODE_RUNTIME: &str = "/run/posthouse-node";
/// The environment variable that names it to the node.
const NODE_RUNTIME_VARIABLE: &str = "POSTHOUSE_RUNTIME";
/// What the node tells while it waits for set-up.
const SETUP_FILE: &str = "setup.json";
/// Why the node is not ready, while it is not.
const NOT_READY_FILE: &str = "not-ready";
/// Answers that wait in the data folder for the node's first start.
pub const ANSWERS_FILE: &str = "answers.toml";
/// Why they could not be used.
pub const ANSWERS_PROBLEM: &str = "answers-problem.txt";

/// What the node tells the console while it waits for set-up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetupNotice {
    /// The one-time code of the set-up pages.
    pub code: String,
    /// Their port.
    pub port: u16,
}

impl SetupNotice {
    /// Tells the console, where there is one. False: there is none, and the code must be shown another way.
    pub fn tell(&self) -> Result<bool> {
        let Some(folder) = std::env::var_os(NODE_RUNTIME_VARIABLE) else { return Ok(false) };
        let path = Path::new(&folder).join(SETUP_FILE);
        write_file(&path, &serde_json::to_vec(self)?, true)?;
        Ok(true)
    }

    /// What the node of this machine has told, if whoever asks may know it.
    pub fn read() -> Option<Self> {
        serde_json::from_slice(&read_untrusted(&Path::new(NODE_RUNTIME).join(SETUP_FILE))?).ok()
    }

    /// The same, if that node has this data folder.
    pub fn of(data: &Path) -> Option<Self> {
        let layout = Layout::existing(data).ok()?;
        let admin = *client::addresses(&layout).ok()?.get(&Port::Admin)?;
        Self::read().filter(|notice| notice.port == admin.port())
    }

    /// The code is worth nothing any more.
    pub fn withdraw() {
        if let Some(folder) = std::env::var_os(NODE_RUNTIME_VARIABLE) {
            let _ = fs::remove_file(Path::new(&folder).join(SETUP_FILE));
        }
    }
}

/// Tells the console, where there is one, why the node is not ready; `None`: it is.
pub fn tell_not_ready(reason: Option<&str>) {
    let Some(folder) = std::env::var_os(NODE_RUNTIME_VARIABLE) else { return };
    let path = Path::new(&folder).join(NOT_READY_FILE);
    let told = match reason {
        Some(reason) => fs::write(&path, reason),
        None => fs::remove_file(&path),
    };
    // whoever looks at the log knows already
    if let Err(error) = told
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(target: "warning", "{}: {error}", path.display());
    }
}

/// Why the node of this machine is not ready, in the bytes that it wrote.
pub fn not_ready() -> Option<Vec<u8>> {
    read_untrusted(&Path::new(NODE_RUNTIME).join(NOT_READY_FILE))
}
