//! Writing a release into the slot that does not run, and putting it on trial.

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

/// Held while an update is written.
const LOCK: &str = "update.lock";

/// Installs an update from something that can be read once. `tell` hears how far it is.
pub(super) fn install(input: &mut impl Read, tell: &mut dyn FnMut(&str)) -> Result<String> {
    let running = super::running().context(NoUpdates::BY_HAND)?;
    // two consoles would write into the same slot
    let _lock = lock(&Path::new(RUNTIME).join(LOCK), "another update is being installed")?;
    let boot = Boot::of_machine();
    match boot.on_trial(&running) {
        Some(false) => {}
        Some(true) => bail!("{running} is on trial itself: wait until it is confirmed"),
        None => bail!("the boot partition cannot be read"),
    }
    let manifest = bundle::open(input, &TrustedKey::folder(Path::new(KEYS)))?;
    let version = manifest.version.clone();
    // an old release may have holes that are known; back to the one before leads `posthouse update revert`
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

/// Writes all parts; returns where the unified kernel is, still under a name that no loader looks at.
fn write(
    input: &mut impl Read,
    manifest: &Manifest,
    boot: &Boot,
    slot: &Path,
    tell: &mut dyn FnMut(&str),
) -> Result<PathBuf> {
    let folder = boot.folder(&manifest.version);
    fs::create_dir_all(&folder)?;
    // so that what was begun is found and removed by the next try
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

/// Reads what was written back from the medium.
fn compare_written(path: &Path, part: &bundle::Part) -> Result<()> {
    let mut file = fs::File::open(path)?;
    // what is still in memory says nothing about the medium
    let _ =
        nix::fcntl::posix_fadvise(&file, 0, 0, nix::fcntl::PosixFadviseAdvice::POSIX_FADV_DONTNEED);
    file.seek(SeekFrom::Start(0))?;
    let found = bundle::sum(&part.name, &mut file, part.size)?;
    ensure!(found == *part, "{} was not written as it should: the disk may be broken", part.name);
    Ok(())
}

/// The slot that this machine was not started from.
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
