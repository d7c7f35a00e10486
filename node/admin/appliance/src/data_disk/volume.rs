//! The file system on the data disk. It covers the whole disk, inside LUKS2 if the system disk is
//! encrypted.

use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};

use super::runtime_file;
use crate::{encryption, system};

const LABEL: &str = "posthouse-mail";
/// The data directory on the disk. The root of the file system also contains `lost+found`.
const DIRECTORY: &str = "posthouse";
/// The time that a disk controller has to report the disk during the boot.
const APPEAR_TIMEOUT: Duration = Duration::from_secs(60);
const APPEAR_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the `blkid` tags of each device, or `None` for a device that does not respond.
pub(super) fn probe(devices: Vec<String>) -> Vec<(String, Option<String>)> {
    let blkid = |device: &str| {
        let mut blkid = Command::new("blkid");
        blkid.args(["--probe", "--output", "export", device]);
        blkid
    };
    system::probe_devices(devices, blkid, system::PROBE_TIMEOUT)
}

pub(super) fn has_uuid(tags: &str, uuid: &str) -> bool {
    tags.lines().any(|line| line.strip_prefix("UUID=") == Some(uuid))
}

/// Returns the device that has a UUID.
pub(super) fn find(uuid: &str) -> Result<Option<String>> {
    let mut found = probe(system::candidate_devices());
    found.retain(|(_, tags)| tags.as_deref().is_some_and(|tags| has_uuid(tags, uuid)));
    // One of them may be an outdated snapshot.
    ensure!(found.len() <= 1, "a copy of the data disk is also connected: remove it and restart");
    Ok(found.pop().map(|(device, _)| device))
}

/// Waits for the device that has a UUID.
pub(super) fn wait_for(uuid: &str) -> Result<String> {
    let deadline = Instant::now() + APPEAR_TIMEOUT;
    loop {
        match find(uuid)? {
            Some(device) => return Ok(device),
            None if Instant::now() < deadline => std::thread::sleep(APPEAR_POLL_INTERVAL),
            None => bail!("the data disk was not found: connect it and restart"),
        }
    }
}

/// Destroys the contents of a disk. It fails if the disk is in use.
pub(super) fn wipe(device: &str) -> Result<()> {
    encryption::close_data_disk();
    system::run("wipefs", &["--all", device])?;
    // Many disks do not support discard.
    let _ = system::run("blkdiscard", &["--force", device]);
    Ok(())
}

/// Creates an empty file system, and returns the device to mount.
pub(super) fn format(device: &str, uuid: &str) -> Result<String> {
    wipe(device)?;
    let mut options = vec!["-q", "-F", "-m", "0", "-L", LABEL];
    match encryption::device() {
        Some(_) => encryption::format_data_disk(device, uuid)?,
        None => options.extend(["-U", uuid]),
    }
    let file_system = open(device)?;
    system::run("mkfs.ext4", &[&options[..], &[&file_system]].concat())?;
    Ok(file_system)
}

fn open(device: &str) -> Result<String> {
    match encryption::device() {
        Some(_) => encryption::open_data_disk(device),
        None => Ok(device.to_owned()),
    }
}

/// Mounts a file system while `action` runs with the path of the data directory on it.
pub(super) fn with_mounted(
    file_system: &str,
    action: impl FnOnce(&str) -> Result<()>,
) -> Result<()> {
    let folder = runtime_file("data-disk");
    fs::create_dir_all(&folder)?;
    let target = system::utf8(&folder)?;
    let options = "noatime,nosuid,nodev,errors=remount-ro";
    system::run("mount", &["-t", "ext4", "-o", options, file_system, target])?;
    let result = action(&format!("{target}/{DIRECTORY}"));
    result.and(system::run("umount", &[target]))
}

/// Checks and grows the file system, and mounts its data directory on `data`. `before` runs first,
/// once the disk is known to be usable.
pub(super) fn bind(device: &str, data: &Path, before: impl FnOnce() -> Result<()>) -> Result<()> {
    let file_system = open(device)?;
    if system::run("fsck.ext4", &["-p", &file_system]).is_err() {
        // The exit status also reports successful repairs, so the mount decides.
        let _ = system::run("fsck.ext4", &["-y", &file_system]);
    }
    let bound = with_mounted(&file_system, |directory| {
        ensure!(Path::new(directory).is_dir(), "it has no data directory");
        if let Err(error) = system::run("resize2fs", &[&file_system]) {
            eprintln!("cannot grow the file system of the data disk: {error:#}");
        }
        before()?;
        system::run("mount", &["--bind", directory, system::utf8(data)?])
    });
    bound.context("the data disk cannot be mounted")
}
