//! What the node asks the appliance around it about updates, and what it is answered.
//!
//! The node is a process without rights: it asks at a socket, and systemd starts a process with rights for each question.
//!
//! A question is one line of JSON, for [`Question::Check`] and [`Question::Install`] followed by the update; answers are
//! lines of JSON, the last of which is neither [`Answer::Told`] nor followed by anything.

use serde::{Deserialize, Serialize};

/// Where systemd listens for the node (`posthouse-update.socket`).
pub const SOCKET: &str = "/run/posthouse/update.sock";
/// What the node may ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Question {
    /// Which releases are here, and how the last update came out?
    Releases,
    /// Whose is the update that begins with what follows?
    Check,
    /// Write the update that follows to the slot that does not run.
    Install,
    /// Start the machine again.
    Restart,
    /// Go back to the other release, and start the machine again.
    Revert,
}

/// What it is answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// How far it is; more follows.
    Told(String),
    /// To [`Question::Releases`].
    Releases(Releases),
    /// The version that was checked, written, or that starts now.
    Version(String),
    /// It was not done; why.
    Failed(String),
}

/// Releases of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Releases {
    /// The one that runs.
    pub running: String,
    /// Whether it is on trial.
    pub on_trial: bool,
    /// One that was written and is tried at the next start; empty: none.
    pub written: String,
    /// All, with their states in words.
    pub installed: Vec<(String, String)>,
    /// How the last update came out.
    pub last: Option<Outcome>,
}

/// How an update came out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The release.
    pub version: String,
    /// Whether it was kept.
    pub kept: bool,
    /// Why not.
    pub reason: String,
}

impl Outcome {
    /// As a sentence.
    pub fn in_words(&self) -> String {
        match self.kept {
            true => format!("Last update {} was kept", self.version),
            false => format!("Last update {} was taken back: {}", self.version, self.reason),
        }
    }
}
