//! Installs the running release from a USB stick or CD onto a disk of this machine.
//!
//! The partitions get new UUIDs, so that the stick and the disk can be attached to the same
//! machine. The written data is read back through the release's dm-verity hash tree, which verifies
//! both the copy and the medium.

use std::{
    fs,
    io::{Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};

use super::{ESP, RUNTIME_DIR, data_disk, lock, system, update};

/// The minimum size of a target disk in bytes: two release slots and some space for mail.
const MIN_DISK_SIZE: u64 = 3 << 30;
/// The only logical sector size that the BIOS boot code supports.
const BIOS_SECTOR_SIZE: u32 = 512;
/// The size of the BIOS boot code in the first sector. The partition table follows it.
const MBR_BOOT_CODE_LEN: u64 = 440;
/// The offset and length of the GRUB partition. They are the same on every appliance disk, because
/// the first sector refers to that offset.
const GRUB_PARTITION: (u64, u64) = (1 << 20, 1 << 20);
/// The dm-verity block size, and the number of hashes in one hash block.
const BLOCK_SIZE: u64 = 4096;
const HASHES_PER_BLOCK: u64 = BLOCK_SIZE / 32;
const COPY_BUFFER_SIZE: usize = 1 << 20;
/// The lock that is held while a disk is being written.
const LOCK_FILE: &str = "installer.lock";
/// The name of the dm-verity device that verifies the written data.
const VERITY_DEVICE: &str = "written";

/// A disk that the release can be installed on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Disk {
    /// The kernel name, such as `sda`.
    pub(super) name: String,
    /// The size in bytes.
    pub(super) size: u64,
    /// The vendor and model.
    pub(super) model: String,
    /// The current number of partitions.
    pub(super) partitions: usize,
}

/// Returns whether this machine was booted from an installation-only medium.
pub(super) fn is_install_medium() -> bool {
    system::boot_info("medium").is_some()
}

/// Returns the disks that are large enough to install on, excluding the boot disk and the data
/// disk.
pub(super) fn disks() -> Vec<Disk> {
    let own = system::boot_info("disk").unwrap_or_default();
    let entries = fs::read_dir("/sys/class/block").into_iter().flatten().flatten();
    let mut all: Vec<Disk> = entries.filter_map(|entry| read_disk(&entry.path())).collect();
    all.retain(|disk| disk.size >= MIN_DISK_SIZE && !own.ends_with(&format!("/{}", disk.name)));
    let data_disk = data_disk::name();
    all.retain(|disk| Some(&disk.name) != data_disk.as_ref());
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

/// Returns whether the boot disk is too small for a data partition.
pub(super) fn is_boot_disk_too_small() -> bool {
    let own = system::boot_info("disk").unwrap_or_default();
    let own = own.rsplit('/').next().unwrap_or_default();
    read_disk(&Path::new("/sys/class/block").join(own))
        .is_some_and(|disk| disk.size < MIN_DISK_SIZE)
}

/// Reads a disk's attributes from sysfs. Returns `None` for partitions, CDs, read-only disks and
/// virtual block devices.
fn read_disk(folder: &Path) -> Option<Disk> {
    const SECTOR: u64 = 512;
    let value = |name: &str| fs::read_to_string(folder.join(name)).unwrap_or_default();
    let name = folder.file_name()?.to_str()?.to_owned();
    let is_disk = folder.join("device").exists() && !folder.join("partition").exists();
    if !is_disk || name.starts_with("sr") || value("ro").trim() != "0" {
        return None;
    }
    let parts = fs::read_dir(folder).ok()?.flatten();
    let partitions = parts.filter(|part| part.path().join("partition").exists()).count();
    // Virtual disks report a numeric vendor id.
    let vendor = Some(value("device/vendor")).filter(|text| !text.starts_with("0x"));
    let model =
        [vendor.unwrap_or_default(), value("device/model")].map(|text| text.trim().to_owned());
    let size = value("size").trim().parse::<u64>().ok()? * SECTOR;
    Some(Disk { name, size, model: model.join(" ").trim().to_owned(), partitions })
}

/// Installs the release on a disk, destroying its contents. `on_progress` receives progress
/// messages.
pub(super) fn install(disk: &Disk, on_progress: &mut dyn FnMut(&str)) -> Result<()> {
    let _lock = lock(
        &Path::new(RUNTIME_DIR).join(LOCK_FILE),
        "an installation is already running on another console",
    )?;
    let running =
        update::running_version().context("this machine is not running the appliance image")?;
    let fact = |name| system::boot_info(name).context("cannot determine the boot device");
    let (own, slot) = (fact("disk")?, fact("slot")?);
    // On an installation medium, the BIOS boot code is copied from a file instead of from the boot
    // disk.
    let head = system::boot_info("medium").map(|folder| Path::new(&folder).join("bios.img"));
    let tree = VerityTree::from_cmdline()?;
    let target = format!("/dev/{}", disk.name);
    let sector_size = system::output("blockdev", &["--getss", &target])?.trim().parse()?;
    check_sector_size(sector_size, Path::new("/sys/firmware/efi").exists())?;

    on_progress("Creating partitions");
    let definitions = "--definitions=/usr/lib/repart.d";
    let fresh = ["--empty=force", "--seed=random", "--dry-run=no", definitions, &target];
    system::run("systemd-repart", &fresh)?;
    system::run("udevadm", &["settle"])?;
    let [esp, root] =
        ["posthouse-esp", "posthouse-root-a"].map(|name| find_partition(&target, name));

    on_progress("Copying the boot partition");
    create_boot_partition(&esp?, &running)?;
    let root = root?;
    copy(Path::new(&slot), Path::new(&root), tree.length(), on_progress)?;
    on_progress("Verifying the written data");
    tree.verify(&root, on_progress)?;
    // This is the last step, so that the BIOS cannot boot an incomplete disk.
    copy_boot_code(&head.unwrap_or_else(|| own.into()), Path::new(&target))
}

/// Refuses a disk that this machine's firmware could not boot.
fn check_sector_size(bytes: u32, is_uefi: bool) -> Result<()> {
    ensure!(
        is_uefi || bytes == BIOS_SECTOR_SIZE,
        "a BIOS cannot boot a disk with {bytes}-byte sectors: switch the firmware to UEFI and \
         start the installation again"
    );
    Ok(())
}

/// Returns the device of the partition with the given label.
fn find_partition(disk: &str, label: &str) -> Result<String> {
    let table = system::output("sfdisk", &["--dump", disk])?;
    let name = format!("name=\"{label}\"");
    let line = table.lines().find(|line| line.contains(&name));
    let device = line.and_then(|line| line.split_whitespace().next());
    device
        .map(str::to_owned)
        .with_context(|| format!("partition {label} was not created on {disk}"))
}

/// Creates the boot partition and copies the running release to it.
fn create_boot_partition(device: &str, running: &str) -> Result<()> {
    system::run("mkfs.vfat", &["-F", "32", "-n", "PHBOOT", device])?;
    let folder = Path::new(RUNTIME_DIR).join("target");
    fs::create_dir_all(&folder)?;
    let target = system::utf8(&folder)?;
    let _ = system::run("umount", &[target]);
    let from = format!("{ESP}/.");
    system::run("mount", &["-o", "nosuid,nodev,noexec", device, target])?;
    let copied = (|| {
        system::run("cp", &["-r", "--no-preserve=all", &from, target])?;
        update::keep_only(&folder, running)?;
        // Remounting makes the comparison read from the disk instead of the page cache.
        system::run("umount", &[target])?;
        system::run("mount", &["-o", "ro,nosuid,nodev,noexec", device, target])?;
        let kernel = format!("EFI/Linux/posthouse_{running}.efi");
        let [a, b] = [Path::new(ESP), &folder].map(|folder| folder.join(&kernel));
        ensure!(
            fs::read(a)? == fs::read(b)?,
            "the data read back differs from the data written: the disk may be faulty"
        );
        Ok(())
    })();
    let _ = system::run("umount", &[target]);
    copied
}

/// Copies the first `length` bytes of one device to another.
fn copy(from: &Path, to: &Path, length: u64, on_progress: &mut dyn FnMut(&str)) -> Result<()> {
    let mut input = fs::File::open(from)?.take(length);
    let mut output = fs::OpenOptions::new().write(true).open(to)?;
    let mut buffer = vec![0; COPY_BUFFER_SIZE];
    let mut progress = ProgressReporter::new("Copying the system", length);
    loop {
        let read = input.read(&mut buffer).context("the installation medium cannot be read")?;
        if read == 0 {
            break;
        }
        output.write_all(&buffer[..read]).context("the disk cannot be written")?;
        progress.add(read as u64, on_progress);
    }
    ensure!(progress.done == length, "the installation medium is truncated");
    output.sync_all().context("the disk cannot be written")
}

/// Copies the GRUB partition and the BIOS boot code.
fn copy_boot_code(from: &Path, to: &Path) -> Result<()> {
    let mut input = fs::File::open(from)?;
    let mut output = fs::OpenOptions::new().write(true).open(to)?;
    for (start, length) in [GRUB_PARTITION, (0, MBR_BOOT_CODE_LEN)] {
        let mut bytes = Vec::new();
        input.seek(SeekFrom::Start(start))?;
        (&mut input).take(length).read_to_end(&mut bytes)?;
        output.seek(SeekFrom::Start(start))?;
        output.write_all(&bytes)?;
        output.sync_all()?;
    }
    Ok(())
}

/// The dm-verity parameters of the running release.
#[derive(Debug, PartialEq, Eq)]
struct VerityTree {
    blocks: u64,
    salt: String,
    root: String,
}

impl VerityTree {
    /// Reads the parameters from the kernel command line.
    fn from_cmdline() -> Result<Self> {
        let text = system::kernel_parameter("posthouse.verity").unwrap_or_default();
        Self::parse(&text).context("the kernel command line specifies no root file system")
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':').map(str::to_owned);
        let blocks = parts.next()?.parse().ok()?;
        Some(Self { blocks, salt: parts.next()?, root: parts.next()? })
    }

    /// Returns the size in bytes of the file system and the hash tree that follows it.
    fn length(&self) -> u64 {
        // One extra block holds the verity superblock.
        let (mut level, mut total) = (self.blocks, self.blocks + 1);
        while level > 1 {
            level = level.div_ceil(HASHES_PER_BLOCK);
            total += level;
        }
        total * BLOCK_SIZE
    }

    /// Verifies a partition by reading all of it through dm-verity.
    fn verify(&self, device: &str, on_progress: &mut dyn FnMut(&str)) -> Result<()> {
        const SECTORS: u64 = BLOCK_SIZE / 512;
        let Self { blocks, salt, root } = self;
        let table = format!(
            "0 {} verity 1 {device} {device} {BLOCK_SIZE} {BLOCK_SIZE} {blocks} {} sha256 {root} {salt}",
            blocks * SECTORS,
            blocks + 1
        );
        let _ = system::run("dmsetup", &["remove", VERITY_DEVICE]);
        system::run("dmsetup", &["create", VERITY_DEVICE, "--readonly", "--table", &table])?;
        let path = PathBuf::from("/dev/mapper").join(VERITY_DEVICE);
        let read = read_all(&path, blocks * BLOCK_SIZE, on_progress);
        let _ = system::run("dmsetup", &["remove", "--retry", VERITY_DEVICE]);
        read.context(
            "the installed system failed verification: the installation medium or the disk is \
             faulty",
        )
    }
}

fn read_all(path: &Path, length: u64, on_progress: &mut dyn FnMut(&str)) -> Result<()> {
    let mut input = fs::File::open(path)?;
    let mut buffer = vec![0; COPY_BUFFER_SIZE];
    let mut progress = ProgressReporter::new("Verified", length);
    while progress.done < length {
        let read = input.read(&mut buffer)?;
        ensure!(read > 0, "unexpected end of data");
        progress.add(read as u64, on_progress);
    }
    Ok(())
}

/// Reports progress in coarse steps, because a serial console is slow.
struct ProgressReporter {
    label: &'static str,
    length: u64,
    done: u64,
    reported: u64,
}

impl ProgressReporter {
    const STEP: u64 = 10;

    fn new(label: &'static str, length: u64) -> Self {
        Self { label, length, done: 0, reported: 0 }
    }

    fn add(&mut self, bytes: u64, on_progress: &mut dyn FnMut(&str)) {
        self.done += bytes;
        let percent = self.done * 100 / self.length.max(1);
        if percent >= self.reported + Self::STEP {
            self.reported = percent;
            on_progress(&format!("  {}: {percent} %", self.label));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_length_matches_veritysetup() {
        // Each pair is the number of data blocks and the total including the hash tree.
        for (blocks, all) in [(2, 4), (128, 130), (129, 133), (16_385, 16_518), (29_707, 29_944)] {
            let tree = VerityTree { blocks, salt: String::new(), root: String::new() };
            assert_eq!(tree.length(), all * BLOCK_SIZE, "{blocks}");
        }
    }

    #[test]
    fn large_sectors_require_uefi() {
        for (bytes, is_uefi, boots) in
            [(512, false, true), (512, true, true), (4096, true, true), (4096, false, false)]
        {
            assert_eq!(check_sector_size(bytes, is_uefi).is_ok(), boots, "{bytes}, {is_uefi}");
        }
    }

    #[test]
    fn verity_parameter_without_root_hash_is_rejected() {
        for text in ["", "12", "x:y:z", "12:salt"] {
            assert_eq!(VerityTree::parse(text), None, "{text}");
        }
        assert_eq!(VerityTree::parse("12:5a:ff").unwrap().blocks, 12);
    }

    #[test]
    fn boot_code_is_copied_and_partition_table_is_preserved() {
        let folder = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
        fs::write(&from, vec![1; 2 << 20]).unwrap();
        fs::write(&to, vec![2; 3 << 20]).unwrap();
        copy_boot_code(&from, &to).unwrap();
        let written = fs::read(&to).unwrap();
        for (at, expected) in [(0, 1), (439, 1), (440, 2), (4096, 2), (1 << 20, 1), (2 << 20, 2)] {
            assert_eq!(written[at], expected, "{at}");
        }
    }

    #[test]
    fn copy_reports_progress_and_fails_on_short_input() {
        let folder = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
        fs::write(&from, vec![7; 3 << 20]).unwrap();
        fs::write(&to, "").unwrap();
        let mut reported = Vec::new();
        copy(&from, &to, 3 << 20, &mut |line| reported.push(line.to_owned())).unwrap();
        assert_eq!(fs::read(&to).unwrap(), vec![7; 3 << 20]);
        assert_eq!(reported.last().unwrap(), "  Copying the system: 100 %");
        assert!(copy(&from, &to, 4 << 20, &mut |_| ()).is_err());
    }

    #[test]
    fn only_writable_physical_disks_are_listed() {
        let folder = tempfile::tempdir().unwrap();
        let block = |name: &str, files: &[(&str, &str)]| {
            let path = folder.path().join(name);
            for (file, text) in files {
                let file = path.join(file);
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, text).unwrap();
            }
            read_disk(&path)
        };
        let found = block(
            "sda",
            &[
                ("device/model", "QEMU DISK \n"),
                ("ro", "0\n"),
                ("size", "8388608\n"),
                ("sda1/partition", "1\n"),
            ],
        );
        let expected =
            Disk { name: "sda".into(), size: 4 << 30, model: "QEMU DISK".into(), partitions: 1 };
        assert_eq!(found, Some(expected));
        assert_eq!(block("sdb", &[("device/model", ""), ("ro", "1\n"), ("size", "9\n")]), None);
        assert_eq!(block("sr0", &[("device/model", ""), ("ro", "0\n"), ("size", "9\n")]), None);
        assert_eq!(block("loop0", &[("ro", "0\n"), ("size", "9\n")]), None);
    }
}
