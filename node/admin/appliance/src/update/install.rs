//! Writes a release to the inactive slot and puts it on trial.

use std::{
    fs,
    io::{Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_api_types::MANUAL_UPDATE_NOTE;
use posthouse_datadir::format;
use posthouse_releases::{PublicKey, compare_versions};

use super::{
    TRUSTED_KEYS_DIR,
    boot::BootPartition,
    bundle::{self, Manifest},
    trial::{NetworkBaseline, PendingUpdate, UpdateState},
};
use crate::{RUNTIME_DIR, lock, system};

/// The lock that is held while an update is being written.
const LOCK_FILE: &str = "update.lock";

/// Installs an update from a stream. `on_progress` receives progress messages.
pub(super) fn install(input: &mut impl Read, on_progress: &mut dyn FnMut(&str)) -> Result<String> {
    let running = super::running_version().context(MANUAL_UPDATE_NOTE)?;
    // The lock prevents two consoles from writing to the same slot at the same time.
    let _lock = lock(&Path::new(RUNTIME_DIR).join(LOCK_FILE), "another update is being installed")?;
    let boot = BootPartition::system();
    match boot.on_trial(&running) {
        Some(false) => {}
        Some(true) => bail!("{running} is still on trial: wait until it is confirmed"),
        None => bail!("the boot partition cannot be read"),
    }
    let manifest = bundle::read_manifest(input, &PublicKey::load_all(Path::new(TRUSTED_KEYS_DIR)))?;
    let version = manifest.version.clone();
    // Downgrades are refused because an old release may have known vulnerabilities.
    // `posthouse update revert` returns to the previous release.
    ensure!(
        compare_versions(&version, &running).is_gt(),
        "{version} is not newer than the running release {running}"
    );
    ensure!(
        format::can_read(manifest.readable_since),
        "{running} cannot read the data that {version} writes, so a failed update could not be \
         rolled back; install an intermediate release first"
    );
    let slot = inactive_slot()?;
    on_progress(&format!(
        "{version} is signed and newer than {running}; writing it to {}",
        slot.display()
    ));
    boot.keep_only(&running)?;
    UpdateState::default().save()?;
    let kernel = write_parts(input, &manifest, &boot, &slot, on_progress)?;
    let pending = PendingUpdate {
        from: running,
        to: version.clone(),
        level: posthouse_cluster::LEVEL,
        baseline: NetworkBaseline::probe(),
        reason: String::new(),
    };
    UpdateState { pending: Some(pending), ..UpdateState::default() }.save()?;
    boot.start_trial(&version, &kernel)?;
    on_progress(&format!(
        "{version} starts on trial at the next boot, and is rolled back if it fails"
    ));
    Ok(version)
}

/// Writes all parts and returns the path of the unified kernel image, which no boot loader can see
/// yet.
fn write_parts(
    input: &mut impl Read,
    manifest: &Manifest,
    boot: &BootPartition,
    slot: &Path,
    on_progress: &mut dyn FnMut(&str),
) -> Result<PathBuf> {
    let folder = boot.release_folder(&manifest.version);
    fs::create_dir_all(&folder)?;
    // This marker lets the next attempt find and remove an incomplete installation.
    fs::write(folder.join("new"), "")?;
    for part in &manifest.parts {
        if !part.is_known() {
            bundle::copy_part(input, part, &mut std::io::sink(), |_| {})?;
            continue;
        }
        let target =
            if part.name == "root.img" { slot.to_owned() } else { folder.join(&part.name) };
        let mut reported = 0;
        let mut progress = |done: u64| {
            let percent = done * 100 / part.size.max(1);
            if percent >= reported + 20 {
                reported = percent;
                on_progress(&format!("  {}: {percent} %", part.name));
            }
        };
        let is_slot = part.name == "root.img";
        let file =
            fs::OpenOptions::new().write(true).create(!is_slot).truncate(!is_slot).open(&target);
        let mut file = file.with_context(|| format!("{} cannot be opened", target.display()))?;
        bundle::copy_part(input, part, &mut file, &mut progress)?;
        file.flush()?;
        file.sync_all().with_context(|| format!("{} cannot be written", target.display()))?;
        drop(file);
        verify_written(&target, part)?;
    }
    fs::remove_file(folder.join("new"))?;
    Ok(folder.join(bundle::PARTS[0]))
}

/// Verifies a part by reading it back from the disk.
fn verify_written(path: &Path, part: &bundle::BundlePart) -> Result<()> {
    let mut file = fs::File::open(path)?;
    // The page cache is dropped so that the data is really read from the disk.
    let _ =
        nix::fcntl::posix_fadvise(&file, 0, 0, nix::fcntl::PosixFadviseAdvice::POSIX_FADV_DONTNEED);
    file.seek(SeekFrom::Start(0))?;
    let found = bundle::hash_part(&part.name, &mut file, part.size)?;
    ensure!(
        found == *part,
        "{} failed verification after writing: the disk may be faulty",
        part.name
    );
    Ok(())
}

/// Returns the slot that this machine was not booted from.
fn inactive_slot() -> Result<PathBuf> {
    let (disk, slot) = (system::boot_info("disk"), system::boot_info("slot"));
    let (Some(disk), Some(slot)) = (disk, slot) else {
        bail!(MANUAL_UPDATE_NOTE);
    };
    let table = system::output("sfdisk", &["--dump", &disk])?;
    let slots = table.lines().filter(|line| line.contains("name=\"posthouse-root-"));
    let mut devices = slots.filter_map(|line| line.split_whitespace().next());
    let inactive = devices.find(|device| *device != slot);
    inactive.map(PathBuf::from).context("there is no second slot on this disk")
}
