//! Writes a release to the inactive slot and puts it on trial.

use std::{
    fs,
    io::{Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_datadir::format;
use posthouse_http::NoUpdates;

use super::{
    KEYS,
    boot::{Boot, compare},
    bundle::{self, Manifest, TrustedKey},
    trial::{Baseline, Pending, State},
};
use crate::{RUNTIME, lock, system};

/// The lock that is held while an update is being written.
const LOCK: &str = "update.lock";

/// Installs an update from a stream. `on_progress` receives progress messages.
pub(super) fn install(input: &mut impl Read, tell: &mut dyn FnMut(&str)) -> Result<String> {
    let running = super::running().context(NoUpdates::BY_HAND)?;
    // Two consoles would otherwise write to the same slot.
    let _lock = lock(&Path::new(RUNTIME).join(LOCK), "another update is being installed")?;
    let boot = Boot::of_machine();
    match boot.on_trial(&running) {
        Some(false) => {}
        Some(true) => bail!("{running} is on trial itself: wait until it is confirmed"),
        None => bail!("the boot partition cannot be read"),
    }
    let manifest = bundle::open(input, &TrustedKey::folder(Path::new(KEYS)))?;
    let version = manifest.version.clone();
    // Downgrades are refused because an old release may have known vulnerabilities.
    // `posthouse update revert` returns to the previous release.
    ensure!(
        compare(&version, &running).is_gt(),
        "{version} is not newer than {running}, which runs here"
    );
    ensure!(
        format::can_follow(manifest.readable_since),
        "{running} could not go on with the data that {version} writes, so a failed update could not be taken back; install a release between the two first"
    );
    let slot = idle_slot()?;
    tell(&format!(
        "{version} is signed and newer than {running}; writing it to {}",
        slot.display()
    ));
    boot.keep_only(&running)?;
    State::default().save()?;
    let program = write(input, &manifest, &boot, &slot, tell)?;
    let pending = Pending {
        from: running,
        to: version.clone(),
        level: posthouse_cluster::LEVEL,
        baseline: Baseline::now(),
        reason: String::new(),
    };
    State { pending: Some(pending), ..State::default() }.save()?;
    boot.try_next(&version, &program)?;
    tell(&format!("{version} is tried at the next start, and kept only if it works"));
    Ok(version)
}

/// Writes all parts and returns the path of the unified kernel image, which no boot loader can see
/// yet.
fn write(
    input: &mut impl Read,
    manifest: &Manifest,
    boot: &Boot,
    slot: &Path,
    tell: &mut dyn FnMut(&str),
) -> Result<PathBuf> {
    let folder = boot.folder(&manifest.version);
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
        let mut shown = 0;
        let mut progress = |done: u64| {
            let percent = done * 100 / part.size.max(1);
            if percent >= shown + 20 {
                shown = percent;
                tell(&format!("  {}: {percent} %", part.name));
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
        compare_written(&target, part)?;
    }
    fs::remove_file(folder.join("new"))?;
    Ok(folder.join(bundle::PARTS[0]))
}

/// Verifies a part by reading it back from the disk.
fn compare_written(path: &Path, part: &bundle::Part) -> Result<()> {
    let mut file = fs::File::open(path)?;
    // The page cache is dropped so that the data is really read from the disk.
    let _ =
        nix::fcntl::posix_fadvise(&file, 0, 0, nix::fcntl::PosixFadviseAdvice::POSIX_FADV_DONTNEED);
    file.seek(SeekFrom::Start(0))?;
    let found = bundle::sum(&part.name, &mut file, part.size)?;
    ensure!(found == *part, "{} was not written as it should: the disk may be broken", part.name);
    Ok(())
}

/// Returns the slot that this machine was not booted from.
fn idle_slot() -> Result<PathBuf> {
    let (disk, slot) = (system::boot_fact("disk"), system::boot_fact("slot"));
    let (Some(disk), Some(slot)) = (disk, slot) else {
        bail!(NoUpdates::BY_HAND);
    };
    let table = system::output("sfdisk", &["--dump", &disk])?;
    let slots = table.lines().filter(|line| line.contains("name=\"posthouse-root-"));
    let mut devices = slots.filter_map(|line| line.split_whitespace().next());
    let idle = devices.find(|device| *device != slot);
    idle.map(PathBuf::from).context("there is no second slot on this disk")
}
