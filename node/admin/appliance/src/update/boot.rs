//! Manages the boot partition: the installed releases, which one boots next, and its remaining boot
//! attempts.
//!
//! The state is maintained for both boot loaders. systemd-boot counts in file names
//! (`posthouse_1.2.3+2-1.efi` has two attempts left and one used), and GRUB counts in its
//! environment block (`good`, `next`, `tries`).

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use posthouse_releases::compare_versions;

/// The number of boot attempts for a release on trial. The GRUB script supports at most three.
pub(super) const MAX_BOOT_ATTEMPTS: u32 = 3;
/// The fixed size of GRUB's environment block.
const GRUB_ENV_SIZE: usize = 1024;
const GRUB_ENV_HEADER: &str = "# GRUB Environment Block\n";

pub(super) struct BootPartition {
    esp: PathBuf,
    uefi: bool,
}

/// A release on the boot partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct InstalledRelease {
    pub(super) version: String,
    /// The remaining boot attempts: `None` for a good release, and zero for one that has failed or
    /// was set aside.
    pub(super) attempts_left: Option<u32>,
    /// Whether the release was good but is not booted because an administrator rolled back from it.
    pub(super) is_set_aside: bool,
}

impl InstalledRelease {
    /// Describes the state of the release.
    pub(super) fn status_text(&self) -> String {
        match self.attempts_left {
            None => "good".to_owned(),
            Some(0) if self.is_set_aside => "good, inactive".to_owned(),
            Some(0) => "failed".to_owned(),
            Some(attempts_left) => format!("on trial, {attempts_left} boot attempts left"),
        }
    }
}

impl BootPartition {
    /// Opens the boot partition mounted at `esp`. `uefi` selects which boot loader's state is
    /// authoritative.
    pub(super) fn new(esp: &Path, uefi: bool) -> Self {
        Self { esp: esp.to_owned(), uefi }
    }

    /// Opens this machine's boot partition.
    pub(super) fn system() -> Self {
        Self::new(Path::new(crate::ESP), Path::new("/sys/firmware/efi").exists())
    }

    /// Returns all releases, newest first.
    pub(super) fn releases(&self) -> Vec<InstalledRelease> {
        let environment = self.environment();
        let mut all: Vec<_> = self.entries().into_iter().map(|entry| entry.1).collect();
        if !self.uefi {
            let next = environment.get("next").map(String::as_str);
            for release in &mut all {
                let good = environment.get("good") == Some(&release.version);
                let attempts_left =
                    environment.get("tries").and_then(|attempts_left| attempts_left.parse().ok());
                release.attempts_left = match (good, next == Some(&release.version)) {
                    (true, _) => None,
                    (false, true) => Some(attempts_left.unwrap_or(0)),
                    // GRUB does not update the counter in the file name. A release that still has a
                    // counter but is neither `good` nor `next` was never confirmed, so it counts as
                    // failed.
                    (false, false) => release.attempts_left.map(|_| 0),
                };
            }
        }
        all.sort_by(|a, b| compare_versions(&b.version, &a.version));
        all
    }

    /// Returns whether a release is on trial, or `None` if the boot partition has no such
    /// information.
    pub(super) fn on_trial(&self, version: &str) -> Option<bool> {
        if self.uefi {
            let all = self.releases();
            return all
                .iter()
                .find(|one| one.version == version)
                .map(|one| one.attempts_left.is_some());
        }
        let environment = self.environment();
        let known = environment.contains_key("good") || environment.contains_key("next");
        known.then(|| environment.get("next").is_some_and(|next| next == version))
    }

    /// Returns the release to roll back to, which must have been good. A failed or untested release
    /// does not qualify.
    pub(super) fn fallback(&self, running: &str) -> Option<String> {
        let good = |one: &InstalledRelease| {
            one.version != running && (one.attempts_left.is_none() || one.is_set_aside)
        };
        self.releases().into_iter().find(good).map(|one| one.version)
    }

    /// Returns the directory with a release's files for GRUB.
    pub(super) fn release_folder(&self, version: &str) -> PathBuf {
        self.esp.join("posthouse").join(version)
    }

    /// Removes every other release and marks this one as good.
    pub(super) fn keep_only(&self, version: &str) -> Result<()> {
        self.set_environment(&[("good", version), ("next", ""), ("tries", "")])?;
        for (path, release) in self.entries() {
            if release.version != version {
                fs::remove_file(path)?;
            }
        }
        for entry in fs::read_dir(self.esp.join("posthouse"))?.flatten() {
            let is_release =
                entry.path().join("release.cfg").exists() || entry.path().join("new").exists();
            if is_release && entry.file_name().to_string_lossy() != version {
                fs::remove_dir_all(entry.path())?;
            }
        }
        sync(&self.esp)
    }

    /// Puts a fully written release on trial. `kernel` is its unified kernel image, which is moved
    /// into place.
    pub(super) fn start_trial(&self, version: &str, kernel: &Path) -> Result<()> {
        let entries = self.entries_folder();
        fs::create_dir_all(&entries)?;
        sync(&self.esp)?;
        // This rename is the commit point for UEFI: the boot loader cannot see the release before
        // it.
        fs::rename(kernel, entries.join(format!("posthouse_{version}+{MAX_BOOT_ATTEMPTS}.efi")))?;
        self.set_environment(&[("next", version), ("tries", &MAX_BOOT_ATTEMPTS.to_string())])?;
        sync(&self.esp)
    }

    /// Marks a release as good.
    pub(super) fn confirm(&self, version: &str) -> Result<()> {
        self.rename(version, &format!("posthouse_{version}.efi"))?;
        self.set_environment(&[("good", version), ("next", ""), ("tries", "")])?;
        sync(&self.esp)
    }

    /// Disables booting `version` and makes `other` the default.
    pub(super) fn roll_back(&self, version: &str, other: &str) -> Result<()> {
        if !self.entries().iter().any(|(_, release)| release.version == other) {
            bail!("there is no other release on this machine");
        }
        let good =
            self.releases().iter().any(|one| one.version == version && one.attempts_left.is_none());
        // The release gets zero remaining boot attempts, whether it is good or has failed. Only a
        // failed release also gets a count of used attempts, which tells the two cases apart.
        let used = if good { String::new() } else { format!("-{MAX_BOOT_ATTEMPTS}") };
        self.rename(version, &format!("posthouse_{version}+0{used}.efi"))?;
        self.rename(other, &format!("posthouse_{other}.efi"))?;
        self.set_environment(&[("good", other), ("next", ""), ("tries", "")])?;
        sync(&self.esp)
    }

    fn rename(&self, version: &str, name: &str) -> Result<()> {
        for (path, release) in self.entries() {
            if release.version == version && !path.ends_with(name) {
                fs::rename(path, self.entries_folder().join(name))?;
            }
        }
        Ok(())
    }

    fn entries_folder(&self) -> PathBuf {
        self.esp.join("EFI/Linux")
    }

    fn entries(&self) -> Vec<(PathBuf, InstalledRelease)> {
        let files = fs::read_dir(self.entries_folder()).into_iter().flatten().flatten();
        files
            .filter_map(|entry| {
                Some((entry.path(), parse_entry_name(entry.file_name().to_str()?)?))
            })
            .collect()
    }

    fn environment(&self) -> BTreeMap<String, String> {
        let text = fs::read_to_string(self.environment_file()).unwrap_or_default();
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Updates variables in GRUB's environment block. The block keeps its size and disk location,
    /// so that GRUB can write to it.
    fn set_environment(&self, changes: &[(&str, &str)]) -> Result<()> {
        let mut values = self.environment();
        for (name, value) in changes {
            values.insert((*name).to_owned(), (*value).to_owned());
        }
        values.retain(|_, value| !value.is_empty());
        let lines = values.iter().map(|(name, value)| format!("{name}={value}\n"));
        let mut block = GRUB_ENV_HEADER.to_owned() + &lines.collect::<String>();
        block.extend(std::iter::repeat_n('#', GRUB_ENV_SIZE.saturating_sub(block.len())));
        let path = self.environment_file();
        let file = fs::OpenOptions::new().write(true).create(true).truncate(false).open(&path);
        let mut file = file.with_context(|| format!("{} cannot be written", path.display()))?;
        // Overwrite the block in place, because GRUB has read its disk location, and a rename would
        // be no safer on FAT.
        std::io::Write::write_all(&mut file, block.as_bytes())?;
        file.sync_all()?;
        Ok(())
    }

    fn environment_file(&self) -> PathBuf {
        self.esp.join("grub/grubenv")
    }
}

fn parse_entry_name(name: &str) -> Option<InstalledRelease> {
    let name = name.strip_prefix("posthouse_")?.strip_suffix(".efi")?;
    let (version, attempts_left, is_set_aside) = match name.split_once('+') {
        Some((version, count)) => {
            let left = count.split('-').next()?;
            (version, Some(left.parse().ok()?), count == "0")
        }
        None => (name, None, false),
    };
    Some(InstalledRelease { version: version.to_owned(), attempts_left, is_set_aside })
}

/// Flushes all writes to the boot partition.
fn sync(folder: &Path) -> Result<()> {
    // FAT does not order writes, so the whole file system is synced.
    let file = fs::File::open(folder)?;
    nix::unistd::syncfs(&file).map_err(Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn boot_partition(uefi: bool) -> (tempfile::TempDir, BootPartition) {
        let folder = tempfile::tempdir().unwrap();
        for name in ["EFI/Linux", "grub", "posthouse/1.0.0"] {
            fs::create_dir_all(folder.path().join(name)).unwrap();
        }
        fs::write(folder.path().join("EFI/Linux/posthouse_1.0.0.efi"), "old").unwrap();
        fs::write(folder.path().join("posthouse/1.0.0/release.cfg"), "old").unwrap();
        let boot = BootPartition::new(folder.path(), uefi);
        boot.set_environment(&[("good", "1.0.0")]).unwrap();
        (folder, boot)
    }

    fn install_trial_release(folder: &Path, boot: &BootPartition) {
        fs::create_dir_all(boot.release_folder("1.1.0")).unwrap();
        fs::write(boot.release_folder("1.1.0").join("release.cfg"), "new").unwrap();
        fs::write(folder.join("new.efi"), "new").unwrap();
        boot.start_trial("1.1.0", &folder.join("new.efi")).unwrap();
    }

    #[test]
    fn trial_release_is_confirmed_or_rolled_back_on_uefi_and_bios() {
        for uefi in [true, false] {
            for is_healthy in [true, false] {
                let (folder, boot) = boot_partition(uefi);
                assert_eq!(boot.on_trial("1.0.0"), Some(false));
                install_trial_release(folder.path(), &boot);
                let trial = ["1.1.0", "1.0.0"].map(|version| boot.on_trial(version));
                assert_eq!(trial, [Some(true), Some(false)], "uefi {uefi}");
                let attempts_left: Vec<_> =
                    boot.releases().into_iter().map(|one| one.attempts_left).collect();
                assert_eq!(attempts_left, [Some(MAX_BOOT_ATTEMPTS), None], "uefi {uefi}");
                if is_healthy {
                    boot.confirm("1.1.0").unwrap();
                } else {
                    boot.roll_back("1.1.0", "1.0.0").unwrap();
                }
                // The state of both boot loaders must agree.
                for uefi in [true, false] {
                    let other = BootPartition::new(folder.path(), uefi);
                    let left = |version: &str| {
                        other
                            .releases()
                            .into_iter()
                            .find(|one| one.version == version)
                            .unwrap()
                            .attempts_left
                    };
                    assert_eq!(left(if is_healthy { "1.1.0" } else { "1.0.0" }), None);
                    assert_eq!(left("1.1.0"), if is_healthy { None } else { Some(0) });
                }
                assert!(!boot.environment().contains_key("next"));
            }
        }
    }

    #[test]
    fn only_a_confirmed_release_is_a_fallback() {
        for uefi in [true, false] {
            let (folder, boot) = boot_partition(uefi);
            assert_eq!(boot.fallback("1.0.0"), None);
            install_trial_release(folder.path(), &boot);
            assert_eq!(boot.fallback("1.0.0"), None, "never tried, uefi {uefi}");
            assert_eq!(boot.fallback("1.1.0").as_deref(), Some("1.0.0"), "uefi {uefi}");
            boot.roll_back("1.1.0", "1.0.0").unwrap();
            assert_eq!(boot.fallback("1.0.0"), None, "it failed, uefi {uefi}");
            // A good release remains a fallback after a manual rollback from it.
            boot.confirm("1.1.0").unwrap();
            boot.roll_back("1.1.0", "1.0.0").unwrap();
            assert_eq!(boot.releases()[0].attempts_left, Some(0), "uefi {uefi}");
            assert_eq!(boot.fallback("1.0.0").as_deref(), Some("1.1.0"), "uefi {uefi}");
            boot.roll_back("1.0.0", "1.1.0").unwrap();
            assert_eq!(boot.on_trial("1.1.0"), Some(false), "uefi {uefi}");
            assert_eq!(boot.fallback("1.1.0").as_deref(), Some("1.0.0"), "uefi {uefi}");
        }
    }

    #[test]
    fn trial_state_is_unknown_without_boot_partition() {
        let folder = tempfile::tempdir().unwrap();
        for uefi in [true, false] {
            assert_eq!(BootPartition::new(folder.path(), uefi).on_trial("1.0.0"), None);
        }
    }

    #[test]
    fn parses_boot_counters_in_file_names() {
        let cases = [
            ("posthouse_1.0.efi", Some(("1.0", None))),
            ("posthouse_1.0+3.efi", Some(("1.0", Some(3)))),
            ("posthouse_1.0+0-3.efi", Some(("1.0", Some(0)))),
            ("posthouse_1.0+x.efi", None),
            ("other.efi", None),
        ];
        for (name, expected) in cases {
            let found = parse_entry_name(name).map(|one| (one.version, one.attempts_left));
            assert_eq!(
                found,
                expected.map(|(version, attempts_left)| (version.to_owned(), attempts_left)),
                "{name}"
            );
        }
    }

    #[test]
    fn only_the_running_release_is_kept_when_a_slot_is_needed() {
        let (folder, boot) = boot_partition(true);
        install_trial_release(folder.path(), &boot);
        boot.keep_only("1.0.0").unwrap();
        assert_eq!(boot.releases().len(), 1);
        assert!(!boot.release_folder("1.1.0").exists() && boot.release_folder("1.0.0").exists());
        assert_eq!(fs::metadata(boot.environment_file()).unwrap().len() as usize, GRUB_ENV_SIZE);
        assert!(boot.roll_back("1.0.0", "1.1.0").is_err(), "there is nothing to go back to");
    }
}
