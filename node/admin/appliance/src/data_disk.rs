//! The optional data disk: a second disk that holds the node's data directory. See
//! docs/decisions/0040-data-disk.md.

mod transfer;
mod volume;

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use nix::sys::statvfs::statvfs;
use posthouse_api_types::{DiskStatus, UnusedDisk};
use posthouse_datadir::write_file;
use serde::{Deserialize, Serialize};

use crate::{NO_DATA_MARKER, NODE_UNIT, RUNTIME_DIR, STATE_DIR, installer, system, update};

pub(super) use transfer::{move_before_setup, move_running_node};
use volume::Contents;

const RECORD_FILE: &str = "data-disk.json";
/// The files in the runtime directory that hold the name of the mounted disk, the current step of a
/// move, and the last error.
const NAME_FILE: &str = "data-disk-name";
const PROGRESS_FILE: &str = "data-disk-progress";
const PROBLEM_FILE: &str = "data-disk-problem";
/// The free space that a disk must have after the move.
const MIN_FREE_BYTES: u64 = 1 << 30;
const INTERRUPTED: &str = "the last move was interrupted, and the data remains on the system disk";

/// The record of the data disk, which is stored on the system disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    /// Identifies the disk, because device names can change at any boot.
    uuid: String,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    /// The copy is incomplete, and the node still uses the system disk.
    Copying,
    /// The copy is verified. The original has yet to be deleted.
    Copied,
    /// Only the data disk holds the data.
    Active,
}

impl Record {
    /// A damaged record is an error, because the node would otherwise start without its data.
    fn load(folder: &Path) -> Result<Option<Self>> {
        let record = match fs::read(folder.join(RECORD_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
        };
        record.map(Some).context("the record of the data disk cannot be read")
    }

    /// Returns the record if the node's data is on the data disk.
    fn committed(folder: &Path) -> Result<Option<Self>> {
        Ok(Self::load(folder)?.filter(|record| record.phase != Phase::Copying))
    }

    fn save(&mut self, folder: &Path, phase: Phase) -> Result<()> {
        self.phase = phase;
        write_file(&folder.join(RECORD_FILE), &serde_json::to_vec(self)?, false)
    }
}

fn runtime_file(name: &str) -> PathBuf {
    Path::new(RUNTIME_DIR).join(name)
}

/// Returns whether the node's data is on a data disk, even if that disk is missing.
pub(super) fn is_in_use() -> bool {
    !matches!(Record::committed(STATE_DIR.as_ref()), Ok(None))
}

/// Returns the device name of the data disk if it is mounted.
pub(super) fn name() -> Option<String> {
    fs::read_to_string(runtime_file(NAME_FILE)).ok()
}

/// Returns the current step of a move.
pub(super) fn progress() -> Option<String> {
    fs::read_to_string(runtime_file(PROGRESS_FILE)).ok()
}

/// Returns the reason why a move or the mount has failed since the boot.
pub(super) fn problem() -> Option<String> {
    fs::read_to_string(runtime_file(PROBLEM_FILE)).ok()
}

fn report_problem(error: &anyhow::Error) {
    const MAX_CHARS: usize = 600;
    // The errors of tools contain file names that the unprivileged node has chosen.
    let text = format!("{error:#}").replace(char::is_control, " ");
    let text: String = text.chars().take(MAX_CHARS).collect();
    let _ = fs::write(runtime_file(PROBLEM_FILE), text);
}

/// Probes the disks of this machine.
pub(super) fn status(data: &Path) -> DiskStatus {
    let record = Record::load(STATE_DIR.as_ref()).ok().flatten();
    let incomplete = record.filter(|record| record.phase == Phase::Copying);
    let uuid = incomplete.as_ref().map(|record| record.uuid.as_str());
    let disks = installer::disks();
    let contents = volume::probe(disks.iter().map(|disk| format!("/dev/{}", disk.name)).collect());
    let describe = |disk: installer::Disk| {
        let found = contents.iter().find(|(device, _)| *device == format!("/dev/{}", disk.name));
        let blank = found.is_some_and(|(_, contents)| contents.is_disposable(uuid));
        UnusedDisk { name: disk.name, model: disk.model, size_bytes: disk.size, blank }
    };
    let (size_bytes, free_bytes) = statvfs(data).map_or((0, 0), |usage| {
        (usage.blocks() * usage.fragment_size(), usage.blocks_available() * usage.fragment_size())
    });
    let progress = progress();
    let interrupted = uuid.is_some() && progress.is_none();
    DiskStatus {
        data_disk: name(),
        size_bytes,
        free_bytes,
        unused: disks.into_iter().map(describe).collect(),
        progress,
        problem: problem().or_else(|| interrupted.then(|| INTERRUPTED.to_owned())),
    }
}

/// Whether a move may destroy the contents of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overwrite {
    /// An administrator at the appliance console has confirmed it.
    Confirmed,
    /// The request comes from the unprivileged node or from an answers file.
    Never,
}

/// Starts to move the data to a disk in the background, and returns the status before the move.
pub(super) fn start_move(data: &Path, name: &str, overwrite: Overwrite) -> Result<DiskStatus> {
    let status = status(data);
    check_move(&status, name, overwrite)?;
    // The service takes this lock again. Testing it here reports a conflict to the requester.
    drop(crate::lock_data_directory()?);
    system::run("systemctl", &["--no-block", "start", &format!("posthouse-disk@{name}.service")])?;
    Ok(status)
}

fn check_move(status: &DiskStatus, name: &str, overwrite: Overwrite) -> Result<()> {
    ensure!(status.progress.is_none(), "the data is already being moved");
    ensure!(status.data_disk.is_none(), "this node already has a data disk");
    // A release that fails its trial is replaced by one that may not support a data disk.
    ensure!(!update::on_trial(), "an update is being verified: wait until it has finished");
    let Some(disk) = status.unused.iter().find(|disk| disk.name == name) else {
        bail!("this machine has no unused disk of that name")
    };
    ensure!(
        disk.blank || overwrite == Overwrite::Confirmed,
        "{name} is not blank or cannot be read: to erase it, choose Data disk at the appliance console"
    );
    // The file system uses less than a twentieth of a disk for its own structures.
    let used = status.size_bytes - status.free_bytes;
    let needed = used + used / 19 + MIN_FREE_BYTES;
    let gib = needed.div_ceil(1 << 30);
    ensure!(disk.size_bytes >= needed, "{name} is too small: the data needs at least {gib} GiB");
    Ok(())
}

/// Mounts the data disk at boot, if there is one. If that fails, the node does not start.
pub(super) fn attach(data: &Path) -> Result<()> {
    if !is_in_use() {
        return Ok(());
    }
    block_node()?;
    mount_and_unblock_node(data).inspect_err(report_problem)
}

/// Keeps systemd from starting the node.
fn block_node() -> Result<()> {
    Ok(fs::write(NO_DATA_MARKER, "the data disk is not mounted\n")?)
}

fn mount_and_unblock_node(data: &Path) -> Result<()> {
    if let Some(mut record) = Record::committed(STATE_DIR.as_ref())? {
        let device = volume::wait_for(&record.uuid)?;
        volume::bind(&device, data, || {
            if record.phase == Phase::Copied {
                system::run("find", &[system::utf8(data)?, "-xdev", "-mindepth", "1", "-delete"])?;
                record.save(STATE_DIR.as_ref(), Phase::Active)?;
            }
            Ok(())
        })?;
        fs::write(runtime_file(NAME_FILE), device.trim_start_matches("/dev/"))?;
    }
    Ok(fs::remove_file(NO_DATA_MARKER)?)
}

/// Stops the node and erases the data disk, if one is connected, before the record of it is lost.
pub(super) fn erase(data: &Path) -> Result<()> {
    let Some(record) = Record::load(STATE_DIR.as_ref())? else { return Ok(()) };
    let devices = volume::probe(system::candidate_devices());
    let Some(device) = volume::find(&devices, &record.uuid)? else {
        return match devices.iter().find(|(_, contents)| *contents == Contents::Unreadable) {
            Some((device, _)) => bail!("{device} cannot be read, and may be the data disk"),
            None => Ok(()),
        };
    };
    block_node()?;
    system::run("systemctl", &["stop", NODE_UNIT])?;
    if name().is_some() {
        system::run("umount", &[system::utf8(data)?])?;
    }
    volume::wipe(device)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn move_needs_an_unused_disk_that_is_large_enough_and_blank_or_confirmed() {
        let disk = |name: &str, gib: u64, blank| UnusedDisk {
            name: name.to_owned(),
            model: String::new(),
            size_bytes: gib * GIB,
            blank,
        };
        let idle = DiskStatus {
            size_bytes: 100 * GIB,
            free_bytes: 5 * GIB,
            unused: vec![disk("sdb", 101, true), disk("sdc", 100, true), disk("sdd", 500, false)],
            ..DiskStatus::default()
        };
        let moving = DiskStatus { progress: Some("Copying".into()), ..idle.clone() };
        let moved = DiskStatus { data_disk: Some("sde".into()), ..idle.clone() };
        for (status, name, overwrite, expected) in [
            (&idle, "sdb", Overwrite::Never, None),
            (&idle, "sdd", Overwrite::Confirmed, None),
            (&idle, "sdd", Overwrite::Never, Some("not blank")),
            (&idle, "sdc", Overwrite::Confirmed, Some("at least 101 GiB")),
            (&idle, "sda", Overwrite::Confirmed, Some("no unused disk")),
            (&idle, "../sdb", Overwrite::Confirmed, Some("no unused disk")),
            (&moving, "sdb", Overwrite::Confirmed, Some("already being moved")),
            (&moved, "sdb", Overwrite::Confirmed, Some("already has a data disk")),
        ] {
            let error = check_move(status, name, overwrite).err().map(|error| error.to_string());
            assert_eq!(error.is_some(), expected.is_some(), "{name}: {error:?}");
            assert!(error.unwrap_or_default().contains(expected.unwrap_or_default()), "{name}");
        }
    }

    #[test]
    fn data_disk_is_used_only_after_a_verified_copy_and_damage_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let committed = || Record::committed(folder.path());
        assert_eq!(committed().unwrap(), None);
        let mut record = Record { uuid: "1234".into(), phase: Phase::Copying };
        for (phase, used) in [(Phase::Copying, false), (Phase::Copied, true), (Phase::Active, true)]
        {
            record.save(folder.path(), phase).unwrap();
            assert_eq!(committed().unwrap().is_some(), used, "{phase:?}");
        }
        fs::write(folder.path().join(RECORD_FILE), "").unwrap();
        assert!(committed().is_err());
    }
}
