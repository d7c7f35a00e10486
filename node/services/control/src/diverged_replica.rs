//! The files of replicas that had changes which the cluster has lost. Each copy is a directory
//! named `NODE-GROUP-SECONDS`, and only an administrator deletes it. All functions block.

use std::{fs, io, path::PathBuf};

use anyhow::Result;
use posthouse_api_types::{DivergedReplica, DivergedState};
use posthouse_backup::restore::diverged::DivergedReport;
use posthouse_cluster::{GroupId, NodeId, Timestamp};
use posthouse_datadir::{DataDirectory, write_file};
use posthouse_directory::Actor;
use serde::de::DeserializeOwned;

use crate::replica_removal::file_names;

/// Exists once the audit log has an entry about the copy.
const AUDITED_MARKER: &str = "audited";
/// Names the administrator while a restore is pending.
const REQUEST_FILE: &str = "restore-request.json";
/// Holds the result of the last restore.
const REPORT_FILE: &str = "restore-report.json";

/// The kept files of one diverged replica.
#[derive(Clone, Debug)]
pub(crate) struct DivergedCopy {
    pub(crate) id: String,
    pub(crate) group: GroupId,
    pub(crate) folder: PathBuf,
    node: NodeId,
    seconds: u64,
}

impl DivergedCopy {
    fn new(layout: &DataDirectory, node: NodeId, group: GroupId, seconds: u64) -> Self {
        let id = format!("{}-{}-{seconds}", node.0, group.0);
        Self { folder: layout.diverged().join(&id), id, group, node, seconds }
    }

    /// Returns a copy whose directory does not exist yet.
    pub(crate) fn unused(
        layout: &DataDirectory,
        node: NodeId,
        group: GroupId,
        now: Timestamp,
    ) -> Self {
        let mut copy = Self::new(layout, node, group, now.0 / 1000);
        while copy.folder.exists() {
            copy = Self::new(layout, node, group, copy.seconds + 1);
        }
        copy
    }

    pub(crate) fn list(layout: &DataDirectory) -> io::Result<Vec<Self>> {
        let from_name = |name: &String| {
            let mut numbers = name.splitn(3, '-').map_while(|part| part.parse().ok());
            Some(Self::new(
                layout,
                NodeId(numbers.next()?),
                GroupId(numbers.next()?),
                numbers.next()?,
            ))
        };
        Ok(file_names(&layout.diverged())?.iter().filter_map(from_name).collect())
    }

    pub(crate) fn view(&self) -> DivergedReplica {
        // The request is read first, because it is removed after the report has been written.
        let is_restoring = self.restore_request().is_some();
        let report = self.read::<DivergedReport>(REPORT_FILE);
        let state = match &report {
            _ if is_restoring => DivergedState::Restoring,
            None => DivergedState::Kept,
            Some(report) if report.problems.is_empty() => DivergedState::Restored,
            Some(_) => DivergedState::Incomplete,
        };
        let DivergedReport { restored, problems } = report.unwrap_or_default();
        DivergedReplica {
            id: self.id.clone(),
            node: self.node.0,
            store: (self.group != GroupId::DOMAIN).then_some(self.group.0),
            detected: self.seconds.saturating_mul(1000),
            state,
            restored,
            problems,
        }
    }

    /// An unreadable file counts as absent, which reports the copy as not restored.
    fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&fs::read(self.folder.join(name)).ok()?).ok()
    }

    pub(crate) fn is_audited(&self) -> bool {
        self.folder.join(AUDITED_MARKER).exists()
    }

    pub(crate) fn mark_audited(&self) -> Result<()> {
        write_file(&self.folder.join(AUDITED_MARKER), b"", true)
    }

    /// Returns the administrator who has requested a restore that has not finished.
    pub(crate) fn restore_request(&self) -> Option<Actor> {
        self.read(REQUEST_FILE)
    }

    pub(crate) fn request_restore(&self, by: &Actor) -> Result<()> {
        write_file(&self.folder.join(REQUEST_FILE), &serde_json::to_vec(by)?, true)
    }

    pub(crate) fn finish_restore(&self, report: &DivergedReport) -> Result<()> {
        write_file(&self.folder.join(REPORT_FILE), &serde_json::to_vec(report)?, true)?;
        Ok(fs::remove_file(self.folder.join(REQUEST_FILE))?)
    }
}
