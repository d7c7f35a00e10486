//! The files of a fixture, and how the current program opens them.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::{NodeOptions, server_binary},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    server::{Machine, READING_TIME, Server},
    sync_states::SyncState,
};

pub(super) const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/data/compatibility");
pub(super) const RECORD_FILE: &str = "record.json";
pub(super) const PASSPHRASE: &str = "a passphrase of the test";
/// The folder that is the destination of the backup job.
pub(super) const DESTINATION: &str = "destination";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Artefact {
    DataDirectory,
    Backup,
    RestorePoint,
}

impl Artefact {
    pub(super) fn file_name(self) -> &'static str {
        match self {
            Self::DataDirectory => "data.tar.gz",
            Self::Backup => "backup.posthouse",
            Self::RestorePoint => "restore-point.tar.gz",
        }
    }
}

/// What the program that wrote a fixture showed its clients.
#[derive(Deserialize, Serialize)]
pub(super) struct Record {
    pub(super) level: u32,
    pub(super) app_password: String,
    pub(super) sync_states: Vec<SyncState>,
    /// The response to each query.
    pub(super) responses: BTreeMap<String, Value>,
}

pub(super) struct Fixture {
    pub(super) version: String,
    pub(super) record: Record,
}

impl Fixture {
    pub(super) fn folder(version: &str) -> PathBuf {
        Path::new(FIXTURES).join(version)
    }

    pub(super) fn read(version: &str) -> Result<Self> {
        let record = serde_json::from_slice(&fs::read(Self::folder(version).join(RECORD_FILE))?)?;
        Ok(Self { version: version.into(), record })
    }

    /// Returns the lines of a file whose first column selects this fixture and artefact.
    pub(super) fn lines_for(&self, artefact: Artefact, name: &str) -> Result<Vec<String>> {
        let operation = if artefact == Artefact::DataDirectory { "upgrade" } else { "restore" };
        let case = format!("{}:{operation}", self.version);
        let mut lines = Vec::new();
        for line in read_lines(name)? {
            let (scopes, rest) = first_word(&line)?;
            if scopes.split(',').any(|scope| matches(scope, &case)) {
                lines.push(rest.to_owned());
            }
        }
        Ok(lines)
    }

    /// Starts the current program on an artefact, and waits until it has raised the cluster level.
    pub(super) fn open(&self, artefact: Artefact) -> Result<Server> {
        let machine = Machine::at(READING_TIME)?;
        let file = Self::folder(&self.version).join(artefact.file_name());
        match artefact {
            Artefact::DataDirectory => unpack(&file, machine.path())?,
            Artefact::Backup => run(restore_command(&machine)?.arg(file))?,
            Artefact::RestorePoint => {
                unpack(&file, machine.path())?;
                run(restore_command(&machine)?
                    .arg("--from")
                    .arg(machine.path().join(DESTINATION)))?;
            }
        }
        let server = machine.start(&NodeOptions::default())?;
        wait(TIMEOUT, || {
            let level = server.cluster_level()?;
            ensure!(level == server.level, "the cluster is at level {level}");
            server.anna().map(drop)
        })?;
        if !server.peers.is_empty() {
            server.wait_for_replicas()?;
            server.lead_all_stores()?;
        }
        Ok(server)
    }
}

fn restore_command(machine: &Machine) -> Result<Command> {
    let passphrase = machine.path().join("passphrase");
    fs::write(&passphrase, PASSPHRASE)?;
    let mut command = Command::new("env");
    command.args(&machine.command_prefix).arg(server_binary());
    command.args(["backup", "restore", "--listen", "free", "--data"]).arg(machine.data(1));
    command.arg("--passphrase-file").arg(passphrase);
    Ok(command)
}

/// Archives the folders `names` in `parent`. Log segments are preallocated, so most of them is zeros.
pub(super) fn pack(parent: &Path, names: &[String], archive: &Path) -> Result<()> {
    let mut tar = Command::new("tar");
    tar.args(["--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-czf"]);
    run(tar.arg(archive).arg("-C").arg(parent).args(names))
}

fn unpack(archive: &Path, parent: &Path) -> Result<()> {
    // libfaketime also shifts modification times, so the stored ones would age.
    let options = ["--touch", "--no-same-owner", "-xzf"];
    run(Command::new("tar").args(options).arg(archive).arg("-C").arg(parent))
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(())
}

/// Matches a pattern in which `*` stands for any text.
pub(super) fn matches(pattern: &str, text: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(prefix) else { return false };
    (0..=text.len()).filter_map(|start| text.get(start..)).any(|tail| matches(rest, tail))
}

pub(super) fn first_word(text: &str) -> Result<(&str, &str)> {
    text.split_once(' ').with_context(|| format!("an argument is missing: {text}"))
}

/// Reads a text file beside the fixtures, without its comments and empty lines.
pub(super) fn read_lines(name: &str) -> Result<Vec<String>> {
    let text = fs::read_to_string(Path::new(FIXTURES).join(name))?;
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    Ok(lines.map(str::to_owned).collect())
}
