//! What is on the boot partition: releases, which one starts next, and how often it may try.
//!
//! Both firmwares are served at once: systemd-boot counts in file names (`posthouse_1.2.3+2-1.efi`: two tries left,
//! one used), GRUB in its environment block (`good`, `next`, `tries`).

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};

/// How often a release on trial may be started before it is given up. GRUB's script knows no more than three.
pub(super) const TRIES: u32 = 3;
/// Size of GRUB's environment block, fixed by GRUB.
const ENVIRONMENT: usize = 1024;
const HEAD: &str = "# GRUB Environment Block\n";

/// The boot partition.
pub(super) struct Boot {
    esp: PathBuf,
    uefi: bool,
}

/// A release on the boot partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Release {
    /// Version.
    pub(super) version: String,
    /// Tries that are left, while it is on trial or after it has failed (none left).
    pub(super) tries: Option<u32>,
    /// It was good and is not started because somebody went back to another one.
    pub(super) aside: bool,
}

impl Release {
    /// What became of it.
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
    /// The boot partition at this folder; `uefi`: the firmware that counts.
    pub(super) fn new(esp: &Path, uefi: bool) -> Self {
        Self { esp: esp.to_owned(), uefi }
    }

    /// That of this machine.
    pub(super) fn of_machine() -> Self {
        Self::new(Path::new(crate::ESP), Path::new("/sys/firmware/efi").exists())
    }

    /// All releases.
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
                    // GRUB does not rename: one that was never confirmed has failed
                    (false, false) => release.tries.map(|_| 0),
                };
            }
        }
        all.sort_by(|a, b| compare(&b.version, &a.version));
        all
    }

    /// Whether this release is being tried. `None`: the boot partition does not say.
    pub(super) fn on_trial(&self, version: &str) -> Option<bool> {
        if self.uefi {
            let all = self.releases();
            return all.iter().find(|one| one.version == version).map(|one| one.tries.is_some());
        }
        let environment = self.environment();
        let known = environment.contains_key("good") || environment.contains_key("next");
        known.then(|| environment.get("next").is_some_and(|next| next == version))
    }

    /// The release to go back to: one that was good. What failed or was never tried is none.
    pub(super) fn other(&self, running: &str) -> Option<String> {
        let good = |one: &Release| one.version != running && (one.tries.is_none() || one.aside);
        self.releases().into_iter().find(good).map(|one| one.version)
    }

    /// Where the files for GRUB of a release are.
    pub(super) fn folder(&self, version: &str) -> PathBuf {
        self.esp.join("posthouse").join(version)
    }

    /// Removes every release but this one, which is the only good one then.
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

    /// Puts a release whose files are complete on trial. `program`: its unified kernel, which is moved.
    pub(super) fn try_next(&self, version: &str, program: &Path) -> Result<()> {
        let entries = self.entries_folder();
        fs::create_dir_all(&entries)?;
        sync(&self.esp)?;
        // the last step for UEFI: until then no loader has seen the release
        fs::rename(program, entries.join(format!("posthouse_{version}+{TRIES}.efi")))?;
        self.set_environment(&[("next", version), ("tries", &TRIES.to_string())])?;
        sync(&self.esp)
    }

    /// The release is good and stays.
    pub(super) fn confirm(&self, version: &str) -> Result<()> {
        self.rename(version, &format!("posthouse_{version}.efi"))?;
        self.set_environment(&[("good", version), ("next", ""), ("tries", "")])?;
        sync(&self.esp)
    }

    /// The release shall not be started any more; `other` is.
    pub(super) fn give_up(&self, version: &str, other: &str) -> Result<()> {
        if !self.entries().iter().any(|(_, release)| release.version == other) {
            bail!("there is no other release on this machine");
        }
        let good = self.releases().iter().any(|one| one.version == version && one.tries.is_none());
        // none left either way; how many were used tells one that was good from one that failed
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

    /// Changes values; the block keeps its length and place, so that GRUB can write into it.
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
        // one sector's worth in place: a rename would not be safer on FAT, and GRUB has read the old place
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

/// Everything that was written is on the medium.
fn sync(folder: &Path) -> Result<()> {
    // FAT knows no order: what is on the partition is written as a whole
    let file = fs::File::open(folder)?;
    nix::unistd::syncfs(&file).map_err(Into::into)
}

/// Order of versions: numbers by value, everything else by letters; `~` sorts before the end.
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
        // the end: after ~, before everything else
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
                // both loaders agree, whichever counts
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
            // a good one can be returned to after somebody has gone back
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
