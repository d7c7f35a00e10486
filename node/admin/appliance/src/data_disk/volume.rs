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
use crate::{
    encryption,
    system::{self, Probe},
};

const LABEL: &str = "posthouse-mail";
/// The data directory on the disk. The root of the file system also contains `lost+found`.
const DIRECTORY: &str = "posthouse";
/// The time that a disk controller has to report the disk during the boot.
const APPEAR_TIMEOUT: Duration = Duration::from_secs(60);
const APPEAR_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What a device holds.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Contents {
    /// It has no signature, and its beginning can be read and contains only zeros.
    Blank,
    /// It has a file system or a LUKS2 header with this UUID.
    Volume(String),
    /// It has partitions, unknown data or conflicting signatures.
    Other,
    /// It has returned an error, or has not responded in time.
    Unreadable,
}

impl Contents {
    fn from_tags(tags: &str) -> Self {
        let uuid = tags.lines().find_map(|line| line.strip_prefix("UUID="));
        uuid.map_or(Self::Other, |uuid| Self::Volume(uuid.to_owned()))
    }

    /// Returns whether the device holds nothing, or only the incomplete copy of an earlier move.
    pub(super) fn is_disposable(&self, incomplete_uuid: Option<&str>) -> bool {
        *self == Self::Blank || incomplete_uuid.is_some_and(|uuid| self.has_uuid(uuid))
    }

    fn has_uuid(&self, uuid: &str) -> bool {
        matches!(self, Self::Volume(own) if own == uuid)
    }
}

/// Examines devices concurrently.
pub(super) fn probe(devices: Vec<String>) -> Vec<(String, Contents)> {
    let blkid = |device: &str| command("blkid", &["--probe", "--output", "export", device]);
    let (unrecognised, recognised): (Vec<_>, Vec<_>) =
        system::probe_devices(devices, blkid, system::PROBE_TIMEOUT)
            .into_iter()
            .partition(|(_, probe)| probe.as_ref().is_some_and(is_unrecognised));
    // blkid has the same result for a blank device, for unknown data and for a read error.
    let cmp = |device: &str| command("cmp", &["--silent", "--bytes=1M", device, "/dev/zero"]);
    let unrecognised = unrecognised.into_iter().map(|(device, _)| device).collect();
    let compared = system::probe_devices(unrecognised, cmp, system::PROBE_TIMEOUT);
    let classify = |on_success: fn(&str) -> Contents| {
        move |(device, probe): (String, Option<Probe>)| match probe {
            Some(Probe { status: Some(0), output }) => (device, on_success(&output)),
            // cmp exits with 1 for a difference, and with 2 for an error.
            Some(Probe { status: Some(2), .. }) | None => (device, Contents::Unreadable),
            Some(_) => (device, Contents::Other),
        }
    };
    let recognised = recognised.into_iter().map(classify(Contents::from_tags));
    recognised.chain(compared.into_iter().map(classify(|_| Contents::Blank))).collect()
}

fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments);
    command
}

fn is_unrecognised(blkid: &Probe) -> bool {
    blkid.status == Some(2)
}

/// Returns the device that has a UUID.
pub(super) fn find<'a>(devices: &'a [(String, Contents)], uuid: &str) -> Result<Option<&'a str>> {
    let mut found = devices.iter().filter(|(_, contents)| contents.has_uuid(uuid));
    let first = found.next().map(|(device, _)| device.as_str());
    // One of them may be an outdated snapshot.
    ensure!(
        found.next().is_none(),
        "a copy of the data disk is also connected: remove it and restart"
    );
    Ok(first)
}

/// Waits for the device that has a UUID.
pub(super) fn wait_for(uuid: &str) -> Result<String> {
    let deadline = Instant::now() + APPEAR_TIMEOUT;
    loop {
        match find(&probe(system::candidate_devices()), uuid)? {
            Some(device) => return Ok(device.to_owned()),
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

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    const SIZE: u64 = 8 << 20;

    #[test]
    fn only_a_readable_device_without_any_data_is_blank() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        let create = |name: &str, parts: &[(u64, &[u8])]| {
            let file = fs::File::create(path(name)).unwrap();
            file.set_len(SIZE).unwrap();
            parts.iter().for_each(|(offset, bytes)| file.write_all_at(bytes, *offset).unwrap());
        };
        create("blank", &[]);
        create("unknown", &[(500_000, b"data")]);
        create("partitioned", &[(510, &[0x55, 0xaa])]);
        // A swap area: its version, last page, number of bad pages, UUID and signature.
        let header = [&[1, 0, 0, 0, 255, 0, 0, 0, 0, 0, 0, 0][..], &[0x11; 16]].concat();
        create("volume", &[(1024, &header), (4086, b"SWAPSPACE2")]);
        fs::create_dir(path("unreadable")).unwrap();
        for (name, expected) in [
            ("blank", Contents::Blank),
            ("unknown", Contents::Other),
            ("partitioned", Contents::Other),
            ("volume", Contents::Volume("11111111-1111-1111-1111-111111111111".into())),
            ("unreadable", Contents::Unreadable),
            ("missing", Contents::Unreadable),
        ] {
            assert_eq!(probe(vec![path(name)]), [(path(name), expected)]);
        }
    }

    #[test]
    fn only_the_incomplete_copy_of_this_node_may_be_overwritten() {
        let copy = Contents::from_tags("DEVNAME=/dev/sdb\nUUID=1234\nTYPE=ext4");
        assert!(Contents::Blank.is_disposable(None) && copy.is_disposable(Some("1234")));
        assert!(!copy.is_disposable(None) && !copy.is_disposable(Some("123")));
        assert!(!Contents::from_tags("PTUUID=1234\nPTTYPE=gpt").is_disposable(Some("1234")));
        assert!(!Contents::Unreadable.is_disposable(Some("1234")));
    }

    #[test]
    fn two_devices_with_the_uuid_are_an_error() {
        let device = |name: &str, uuid: &str| (name.to_owned(), Contents::Volume(uuid.into()));
        let devices = [device("sdb", "1"), device("sdc", "2"), device("sdd", "2")];
        assert_eq!(find(&devices, "1").unwrap(), Some("sdb"));
        assert_eq!(find(&devices, "3").unwrap(), None);
        assert!(find(&devices, "2").unwrap_err().to_string().contains("a copy"));
    }
}
