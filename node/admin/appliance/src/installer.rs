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

use super::{ESP, RUNTIME, lock, system, update};

/// The minimum size of a target disk in bytes: two release slots and some space for mail.
const SMALLEST: u64 = 3 << 30;
/// The size of the BIOS boot code in the first sector. The partition table follows it.
const BOOT_CODE: u64 = 440;
/// The offset and length of the GRUB partition. They are the same on every appliance disk, because
/// the first sector refers to that offset.
const GRUB: (u64, u64) = (1 << 20, 1 << 20);
/// The dm-verity block size, and the number of hashes in one hash block.
const BLOCK: u64 = 4096;
const HASHES: u64 = BLOCK / 32;
const PIECE: usize = 1 << 20;
/// The lock that is held while a disk is being written.
const LOCK: &str = "installer.lock";
/// The name of the dm-verity device that verifies the written data.
const VIEW: &str = "written";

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
pub(super) fn on_medium() -> bool {
    system::boot_fact("medium").is_some()
}

/// Returns the disks that are large enough to install on, excluding the boot disk.
pub(super) fn disks() -> Vec<Disk> {
    let own = system::boot_fact("disk").unwrap_or_default();
    let entries = fs::read_dir("/sys/class/block").into_iter().flatten().flatten();
    let mut all: Vec<Disk> = entries.filter_map(|entry| disk(&entry.path())).collect();
    all.retain(|disk| disk.size >= SMALLEST && !own.ends_with(&format!("/{}", disk.name)));
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

/// Returns whether the boot disk is too small for a data partition.
pub(super) fn too_small() -> bool {
    let own = system::boot_fact("disk").unwrap_or_default();
    let own = own.rsplit('/').next().unwrap_or_default();
    disk(&Path::new("/sys/class/block").join(own)).is_some_and(|disk| disk.size < SMALLEST)
}

/// Reads a disk's attributes from sysfs. Returns `None` for partitions, CDs, read-only disks and
/// virtual block devices.
fn disk(folder: &Path) -> Option<Disk> {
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
pub(super) fn install(disk: &Disk, tell: &mut dyn FnMut(&str)) -> Result<()> {
    let _lock = lock(&Path::new(RUNTIME).join(LOCK), "another console installs already")?;
    let running = update::running().context("this machine does not run the appliance")?;
    let fact = |name| system::boot_fact(name).context("it is not known what was started");
    let (own, slot) = (fact("disk")?, fact("slot")?);
    // On an installation medium, the BIOS boot code is in a file.
    let head = system::boot_fact("medium").map(|folder| Path::new(&folder).join("bios.img"));
    let tree = Tree::of_kernel()?;
    let target = format!("/dev/{}", disk.name);

    tell("Making partitions");
    let definitions = "--definitions=/usr/lib/repart.d";
    let fresh = ["--empty=force", "--seed=random", "--dry-run=no", definitions, &target];
    system::run("systemd-repart", &fresh)?;
    system::run("udevadm", &["settle"])?;
    let [esp, root] = ["posthouse-esp", "posthouse-root-a"].map(|name| partition(&target, name));

    tell("Copying the boot partition");
    boot_partition(&esp?, &running)?;
    let root = root?;
    copy(Path::new(&slot), Path::new(&root), tree.length(), tell)?;
    tell("Reading back what was written");
    tree.verify(&root, tell)?;
    // This is the last step, so that the BIOS cannot boot an incomplete disk.
    boot_code(&head.unwrap_or_else(|| own.into()), Path::new(&target))
}

/// Returns the device of the partition with the given label.
fn partition(disk: &str, label: &str) -> Result<String> {
    let table = system::output("sfdisk", &["--dump", disk])?;
    let name = format!("name=\"{label}\"");
    let line = table.lines().find(|line| line.contains(&name));
    let device = line.and_then(|line| line.split_whitespace().next());
    device.map(str::to_owned).with_context(|| format!("{disk} got no partition {label}"))
}

/// Creates the boot partition and copies the running release to it.
fn boot_partition(device: &str, running: &str) -> Result<()> {
    system::run("mkfs.vfat", &["-F", "32", "-n", "PHBOOT", device])?;
    let folder = Path::new(RUNTIME).join("target");
    fs::create_dir_all(&folder)?;
    let target = folder.to_str().context("a folder has a strange name")?;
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
            "the disk does not keep what is written: it may be broken"
        );
        Ok(())
    })();
    let _ = system::run("umount", &[target]);
    copied
}

/// Copies the first `length` bytes of one device to another.
fn copy(from: &Path, to: &Path, length: u64, tell: &mut dyn FnMut(&str)) -> Result<()> {
    let mut input = fs::File::open(from)?.take(length);
    let mut output = fs::OpenOptions::new().write(true).open(to)?;
    let mut piece = vec![0; PIECE];
    let mut progress = Progress::new("Copying the system", length);
    loop {
        let read = input.read(&mut piece).context("the medium cannot be read")?;
        if read == 0 {
            break;
        }
        output.write_all(&piece[..read]).context("the disk cannot be written")?;
        progress.add(read as u64, tell);
    }
    ensure!(progress.done == length, "the medium is shorter than it should be");
    output.sync_all().context("the disk cannot be written")
}

/// Copies the GRUB partition and the BIOS boot code.
fn boot_code(from: &Path, to: &Path) -> Result<()> {
    let mut input = fs::File::open(from)?;
    let mut output = fs::OpenOptions::new().write(true).open(to)?;
    for (start, length) in [GRUB, (0, BOOT_CODE)] {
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
struct Tree {
    blocks: u64,
    salt: String,
    root: String,
}

impl Tree {
    /// Reads the parameters from the kernel command line.
    fn of_kernel() -> Result<Self> {
        let text = system::kernel_parameter("posthouse.verity").unwrap_or_default();
        Self::parse(&text).context("the command line names no root")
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
            level = level.div_ceil(HASHES);
            total += level;
        }
        total * BLOCK
    }

    /// Verifies a partition by reading all of it through dm-verity.
    fn verify(&self, device: &str, tell: &mut dyn FnMut(&str)) -> Result<()> {
        const SECTORS: u64 = BLOCK / 512;
        let Self { blocks, salt, root } = self;
        let table = format!(
            "0 {} verity 1 {device} {device} {BLOCK} {BLOCK} {blocks} {} sha256 {root} {salt}",
            blocks * SECTORS,
            blocks + 1
        );
        let _ = system::run("dmsetup", &["remove", VIEW]);
        system::run("dmsetup", &["create", VIEW, "--readonly", "--table", &table])?;
        let path = PathBuf::from("/dev/mapper").join(VIEW);
        let read = read_all(&path, blocks * BLOCK, tell);
        let _ = system::run("dmsetup", &["remove", "--retry", VIEW]);
        read.context(
            "what was written is not what the release should be: the medium or the disk is broken",
        )
    }
}

fn read_all(path: &Path, length: u64, tell: &mut dyn FnMut(&str)) -> Result<()> {
    let mut input = fs::File::open(path)?;
    let mut piece = vec![0; PIECE];
    let mut progress = Progress::new("Checked", length);
    while progress.done < length {
        let read = input.read(&mut piece)?;
        ensure!(read > 0, "it ends too early");
        progress.add(read as u64, tell);
    }
    Ok(())
}

/// Reports progress in coarse steps, because a serial console is slow.
struct Progress {
    what: &'static str,
    length: u64,
    done: u64,
    told: u64,
}

impl Progress {
    const STEP: u64 = 10;

    fn new(what: &'static str, length: u64) -> Self {
        Self { what, length, done: 0, told: 0 }
    }

    fn add(&mut self, bytes: u64, tell: &mut dyn FnMut(&str)) {
        self.done += bytes;
        let percent = self.done * 100 / self.length.max(1);
        if percent >= self.told + Self::STEP {
            self.told = percent;
            tell(&format!("  {}: {percent} %", self.what));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_of_a_release_is_that_which_veritysetup_makes() {
        // Each pair is the number of data blocks and the total including the hash tree.
        for (blocks, all) in [(2, 4), (128, 130), (129, 133), (16_385, 16_518), (29_707, 29_944)] {
            let tree = Tree { blocks, salt: String::new(), root: String::new() };
            assert_eq!(tree.length(), all * BLOCK, "{blocks}");
        }
    }

    #[test]
    fn a_command_line_without_a_root_is_none() {
        for text in ["", "12", "x:y:z", "12:salt"] {
            assert_eq!(Tree::parse(text), None, "{text}");
        }
        assert_eq!(Tree::parse("12:5a:ff").unwrap().blocks, 12);
    }

    #[test]
    fn code_for_bios_is_taken_over_and_the_partition_table_stays() {
        let folder = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
        fs::write(&from, vec![1; 2 << 20]).unwrap();
        fs::write(&to, vec![2; 3 << 20]).unwrap();
        boot_code(&from, &to).unwrap();
        let written = fs::read(&to).unwrap();
        for (at, expected) in [(0, 1), (439, 1), (440, 2), (4096, 2), (1 << 20, 1), (2 << 20, 2)] {
            assert_eq!(written[at], expected, "{at}");
        }
    }

    #[test]
    fn a_copy_tells_how_far_it_is_and_a_short_medium_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
        fs::write(&from, vec![7; 3 << 20]).unwrap();
        fs::write(&to, "").unwrap();
        let mut told = Vec::new();
        copy(&from, &to, 3 << 20, &mut |line| told.push(line.to_owned())).unwrap();
        assert_eq!(fs::read(&to).unwrap(), vec![7; 3 << 20]);
        assert_eq!(told.last().unwrap(), "  Copying the system: 100 %");
        assert!(copy(&from, &to, 4 << 20, &mut |_| ()).is_err());
    }

    #[test]
    fn disks_are_told_from_partitions_and_from_what_is_no_device() {
        let folder = tempfile::tempdir().unwrap();
        let block = |name: &str, files: &[(&str, &str)]| {
            let path = folder.path().join(name);
            for (file, text) in files {
                let file = path.join(file);
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, text).unwrap();
            }
            disk(&path)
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
