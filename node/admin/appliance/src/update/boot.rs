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

/// The number of boot attempts for a release on trial. The GRUB script supports at most three.
pub(super) const TRIES: u32 = 3;
/// The fixed size of GRUB's environment block.
const ENVIRONMENT: usize = 1024;
const HEAD: &str = "# GRUB Environment Block\n";

pub(super) struct Boot {
    esp: PathBuf,
    uefi: bool,
}

/// A release on the boot partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Release {
    pub(super) version: String,
    /// The remaining boot attempts: `None` for a good release, and zero for one that has failed or
    /// was set aside.
    pub(super) tries: Option<u32>,
    /// Whether the release was good but is not booted because an administrator rolled back from it.
    pub(super) aside: bool,
}

impl Release {
    /// Describes the state of the release.
    pub(super) fn in_words(&self) -> String {
        match self.tries {
            None => "good".to_owned(),
            Some(0) if self.aside => "good, set aside".to_owned(),
            Some(0) => "given up".to_owned(),
            Some(tries) => format!("on trial, {tries} more tries"),
        }
    }
}

impl Boot {
    /// Opens the boot partition mounted at `esp`. `uefi` selects which boot loader's state is
    /// authoritative.
    pub(super) fn new(esp: &Path, uefi: bool) -> Self {
        Self { esp: esp.to_owned(), uefi }
    }

    /// Opens this machine's boot partition.
    pub(super) fn of_machine() -> Self {
        Self::new(Path::new(crate::ESP), Path::new("/sys/firmware/efi").exists())
    }

    /// Returns all releases, newest first.
    pub(super) fn releases(&self) -> Vec<Release> {
        let environment = self.environment();
        let mut all: Vec<_> = self.entries().into_iter().map(|entry| entry.1).collect();
        if !self.uefi {
            let next = environment.get("next").map(String::as_str);
            for release in &mut all {
                let good = environment.get("good") == Some(&release.version);
                let tries = environment.get("tries").and_then(|tries| tries.parse().ok());
                release.tries = match (good, next == Some(&release.version)) {
                    (true, _) => None,
                    (false, true) => Some(tries.unwrap_or(0)),
                    // GRUB does not rename files, so a release that was never confirmed has failed.
                    (false, false) => release.tries.map(|_| 0),
                };
            }
        }
        all.sort_by(|a, b| compare(&b.version, &a.version));
        all
    }

    /// Returns whether a release is on trial, or `None` if the boot partition has no such
    /// information.
    pub(super) fn on_trial(&self, version: &str) -> Option<bool> {
        if self.uefi {
            let all = self.releases();
            return all.iter().find(|one| one.version == version).map(|one| one.tries.is_some());
        }
        let environment = self.environment();
        let known = environment.contains_key("good") || environment.contains_key("next");
        known.then(|| environment.get("next").is_some_and(|next| next == version))
    }

    /// Returns the release to roll back to, which must have been good. A failed or untested release
    /// does not qualify.
    pub(super) fn other(&self, running: &str) -> Option<String> {
        let good = |one: &Release| one.version != running && (one.tries.is_none() || one.aside);
        self.releases().into_iter().find(good).map(|one| one.version)
    }

    /// Returns the directory with a release's files for GRUB.
    pub(super) fn folder(&self, version: &str) -> PathBuf {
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
    pub(super) fn try_next(&self, version: &str, program: &Path) -> Result<()> {
        let entries = self.entries_folder();
        fs::create_dir_all(&entries)?;
        sync(&self.esp)?;
        // This rename is the commit point for UEFI: the boot loader cannot see the release before
        // it.
        fs::rename(program, entries.join(format!("posthouse_{version}+{TRIES}.efi")))?;
        self.set_environment(&[("next", version), ("tries", &TRIES.to_string())])?;
        sync(&self.esp)
    }

    /// Marks a release as good.
    pub(super) fn confirm(&self, version: &str) -> Result<()> {
        self.rename(version, &format!("posthouse_{version}.efi"))?;
        self.set_environment(&[("good", version), ("next", ""), ("tries", "")])?;
        sync(&self.esp)
    }

    /// Disables booting `version` and makes `other` the default.
    pub(super) fn give_up(&self, version: &str, other: &str) -> Result<()> {
        if !self.entries().iter().any(|(_, release)| release.version == other) {
            bail!("there is no other release on this machine");
        }
        let good = self.releases().iter().any(|one| one.version == version && one.tries.is_none());
        // No attempts are left in either case. The number of used attempts distinguishes a good
        // release from a failed one.
        let used = if good { String::new() } else { format!("-{TRIES}") };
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

    fn entries(&self) -> Vec<(PathBuf, Release)> {
        let files = fs::read_dir(self.entries_folder()).into_iter().flatten().flatten();
        files
            .filter_map(|entry| Some((entry.path(), parse(entry.file_name().to_str()?)?)))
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
        let mut block = HEAD.to_owned() + &lines.collect::<String>();
        block.extend(std::iter::repeat_n('#', ENVIRONMENT.saturating_sub(block.len())));
        let path = self.environment_file();
        let file = fs::OpenOptions::new().write(true).create(true).truncate(false).open(&path);
        let mut file = file.with_context(|| format!("{} cannot be written", path.display()))?;
        // The block is overwritten in place: a rename would be no safer on FAT, and GRUB has read
        // the old location.
        std::io::Write::write_all(&mut file, block.as_bytes())?;
        file.sync_all()?;
        Ok(())
    }

    fn environment_file(&self) -> PathBuf {
        self.esp.join("grub/grubenv")
    }
}

fn parse(name: &str) -> Option<Release> {
    let name = name.strip_prefix("posthouse_")?.strip_suffix(".efi")?;
    let (version, tries, aside) = match name.split_once('+') {
        Some((version, count)) => {
            let left = count.split('-').next()?;
            (version, Some(left.parse().ok()?), count == "0")
        }
        None => (name, None, false),
    };
    Some(Release { version: version.to_owned(), tries, aside })
}

/// Flushes all writes to the boot partition.
fn sync(folder: &Path) -> Result<()> {
    // FAT does not order writes, so the whole file system is synced.
    let file = fs::File::open(folder)?;
    nix::unistd::syncfs(&file).map_err(Into::into)
}

/// Compares versions: digit runs numerically, and other text lexically. `~` sorts before the end of
/// the string.
pub(super) fn compare(a: &str, b: &str) -> std::cmp::Ordering {
    let key = |text: &str| -> Vec<(u8, u64, String)> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            let digits = first.is_ascii_digit();
            let end = rest.find(|c: char| {
                c.is_ascii_digit() != digits || (!digits && c == '~' && first != '~')
            });
            let (part, after) = rest.split_at(end.unwrap_or(rest.len()).max(1));
            parts.push(match (digits, first) {
                (true, _) => (3, part.parse().unwrap_or(u64::MAX), String::new()),
                (false, '~') => (0, 0, part.to_owned()),
                (false, _) => (2, 0, part.to_owned()),
            });
            rest = after;
        }
        // The end of the string sorts after `~` and before everything else.
        parts.push((1, 0, String::new()));
        parts
    };
    key(a).cmp(&key(b))
}

#[cfg(test)]
mod tests {
    use std::cmp::Ordering;

    use super::*;

    fn machine(uefi: bool) -> (tempfile::TempDir, Boot) {
        let folder = tempfile::tempdir().unwrap();
        for name in ["EFI/Linux", "grub", "posthouse/1.0.0"] {
            fs::create_dir_all(folder.path().join(name)).unwrap();
        }
        fs::write(folder.path().join("EFI/Linux/posthouse_1.0.0.efi"), "old").unwrap();
        fs::write(folder.path().join("posthouse/1.0.0/release.cfg"), "old").unwrap();
        let boot = Boot::new(folder.path(), uefi);
        boot.set_environment(&[("good", "1.0.0")]).unwrap();
        (folder, boot)
    }

    fn offered(folder: &Path, boot: &Boot) {
        fs::create_dir_all(boot.folder("1.1.0")).unwrap();
        fs::write(boot.folder("1.1.0").join("release.cfg"), "new").unwrap();
        fs::write(folder.join("new.efi"), "new").unwrap();
        boot.try_next("1.1.0", &folder.join("new.efi")).unwrap();
    }

    #[test]
    fn a_release_goes_on_trial_and_is_kept_or_given_up_under_both_firmwares() {
        for uefi in [true, false] {
            for good in [true, false] {
                let (folder, boot) = machine(uefi);
                assert_eq!(boot.on_trial("1.0.0"), Some(false));
                offered(folder.path(), &boot);
                let trial = ["1.1.0", "1.0.0"].map(|version| boot.on_trial(version));
                assert_eq!(trial, [Some(true), Some(false)], "uefi {uefi}");
                let tries: Vec<_> = boot.releases().into_iter().map(|one| one.tries).collect();
                assert_eq!(tries, [Some(TRIES), None], "uefi {uefi}");
                if good {
                    boot.confirm("1.1.0").unwrap();
                } else {
                    boot.give_up("1.1.0", "1.0.0").unwrap();
                }
                // The state of both boot loaders must agree.
                for uefi in [true, false] {
                    let other = Boot::new(folder.path(), uefi);
                    let left = |version: &str| {
                        other
                            .releases()
                            .into_iter()
                            .find(|one| one.version == version)
                            .unwrap()
                            .tries
                    };
                    assert_eq!(left(if good { "1.1.0" } else { "1.0.0" }), None);
                    assert_eq!(left("1.1.0"), if good { None } else { Some(0) });
                }
                assert!(!boot.environment().contains_key("next"));
            }
        }
    }

    #[test]
    fn only_a_release_that_was_good_is_gone_back_to() {
        for uefi in [true, false] {
            let (folder, boot) = machine(uefi);
            assert_eq!(boot.other("1.0.0"), None);
            offered(folder.path(), &boot);
            assert_eq!(boot.other("1.0.0"), None, "never tried, uefi {uefi}");
            assert_eq!(boot.other("1.1.0").as_deref(), Some("1.0.0"), "uefi {uefi}");
            boot.give_up("1.1.0", "1.0.0").unwrap();
            assert_eq!(boot.other("1.0.0"), None, "it failed, uefi {uefi}");
            // A good release remains a fallback after a manual rollback from it.
            boot.confirm("1.1.0").unwrap();
            boot.give_up("1.1.0", "1.0.0").unwrap();
            assert_eq!(boot.releases()[0].tries, Some(0), "uefi {uefi}");
            assert_eq!(boot.other("1.0.0").as_deref(), Some("1.1.0"), "uefi {uefi}");
            boot.give_up("1.0.0", "1.1.0").unwrap();
            assert_eq!(boot.on_trial("1.1.0"), Some(false), "uefi {uefi}");
            assert_eq!(boot.other("1.1.0").as_deref(), Some("1.0.0"), "uefi {uefi}");
        }
    }

    #[test]
    fn without_the_boot_partition_nothing_is_known_about_a_trial() {
        let folder = tempfile::tempdir().unwrap();
        for uefi in [true, false] {
            assert_eq!(Boot::new(folder.path(), uefi).on_trial("1.0.0"), None);
        }
    }

    #[test]
    fn names_that_the_loader_has_counted_are_read() {
        let cases = [
            ("posthouse_1.0.efi", Some(("1.0", None))),
            ("posthouse_1.0+3.efi", Some(("1.0", Some(3)))),
            ("posthouse_1.0+0-3.efi", Some(("1.0", Some(0)))),
            ("posthouse_1.0+x.efi", None),
            ("other.efi", None),
        ];
        for (name, expected) in cases {
            let found = parse(name).map(|one| (one.version, one.tries));
            assert_eq!(
                found,
                expected.map(|(version, tries)| (version.to_owned(), tries)),
                "{name}"
            );
        }
    }

    #[test]
    fn only_the_running_release_is_kept_when_a_slot_is_needed() {
        let (folder, boot) = machine(true);
        offered(folder.path(), &boot);
        boot.keep_only("1.0.0").unwrap();
        assert_eq!(boot.releases().len(), 1);
        assert!(!boot.folder("1.1.0").exists() && boot.folder("1.0.0").exists());
        assert_eq!(fs::metadata(boot.environment_file()).unwrap().len() as usize, ENVIRONMENT);
        assert!(boot.give_up("1.0.0", "1.1.0").is_err(), "there is nothing to go back to");
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        let cases = [
            ("1.0.0", "1.0.0", Ordering::Equal),
            ("1.10.0", "1.9.0", Ordering::Greater),
            ("1.0.1", "1.0", Ordering::Greater),
            ("1.0~rc1", "1.0", Ordering::Less),
            ("1.0-2", "1.0-10", Ordering::Less),
        ];
        for (a, b, expected) in cases {
            assert_eq!(compare(a, b), expected, "{a} {b}");
            assert_eq!(compare(b, a), expected.reverse(), "{b} {a}");
        }
    }
}
