//! `posthouse update index`: writes the signed index of a publisher's releases.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use clap::Args;
use posthouse_datadir::write_file;
use posthouse_releases::{
    DAY_SECONDS, Release, ReleaseIndex, SigningKey, compare_versions, sha256_of,
};

use super::bundle;

#[derive(Debug, Args)]
pub struct IndexArguments {
    /// The signing key.
    #[arg(long)]
    key: PathBuf,
    /// The index file to write.
    #[arg(long)]
    output: PathBuf,
    /// The published index, whose releases are kept.
    #[arg(long, required_unless_present = "add")]
    previous: Option<PathBuf>,
    /// The update of a new release, in or below the directory of the index.
    #[arg(long)]
    add: Option<PathBuf>,
    /// Mark the new release as a security update.
    #[arg(long, requires = "add")]
    security: bool,
    /// The notes of the new release, in or below the directory of the index.
    #[arg(long, requires = "add")]
    notes: Option<PathBuf>,
    /// The number of days after which nodes refuse the index.
    #[arg(long, default_value_t = 90, value_parser = clap::value_parser!(u64).range(1..=366))]
    valid_days: u64,
}

/// Writes the index. `now` is in seconds since the Unix epoch.
pub(super) fn write_index(arguments: &IndexArguments, now: u64) -> Result<()> {
    let key = SigningKey::read(&arguments.key)?;
    let mut index = previous_index(arguments, &key)?;
    if let Some(update) = &arguments.add {
        let release = describe_release(arguments, update, &key)?;
        for listed in &index.releases {
            ensure!(
                compare_versions(&release.version, &listed.version).is_gt(),
                "{} is not newer than the published release {}",
                release.version,
                listed.version
            );
        }
        index.releases.push(release);
    }
    // Nodes order indexes by this time. They have not accepted one from the future.
    index.issued = if index.is_from_future(now) { now } else { now.max(index.issued + 1) };
    index.expires = now + arguments.valid_days * DAY_SECONDS;
    write_file(&arguments.output, &index.sign(&key)?, false)
}

fn previous_index(arguments: &IndexArguments, key: &SigningKey) -> Result<ReleaseIndex> {
    let Some(path) = &arguments.previous else {
        ensure!(
            !arguments.output.exists(),
            "{} already exists: pass it as --previous to keep its releases",
            arguments.output.display()
        );
        return Ok(ReleaseIndex::default());
    };
    let file = fs::read(path).with_context(|| format!("{} cannot be read", path.display()))?;
    let index = ReleaseIndex::verify(&file, &key.public_key_history())?;
    ensure!(
        key.rotations().starts_with(&index.rotations),
        "the key has been replaced, or its .rotations file is missing"
    );
    Ok(index)
}

fn describe_release(
    arguments: &IndexArguments,
    update: &Path,
    key: &SigningKey,
) -> Result<Release> {
    let file = relative_path(&arguments.output, update)?;
    let notes = arguments.notes.as_deref().map(|notes| relative_path(&arguments.output, notes));
    let manifest = bundle::read_manifest(&mut File::open(update)?, &key.public_key_history())?;
    let (size, sha256) = sha256_of(File::open(update)?)?;
    Ok(Release {
        version: manifest.version,
        security: arguments.security,
        readable_since: manifest.readable_since,
        file,
        size,
        sha256,
        notes: notes.transpose()?,
    })
}

fn relative_path(index: &Path, file: &Path) -> Result<String> {
    ensure!(file.is_file(), "{} is not a file", file.display());
    let index = std::path::absolute(index)?;
    let file = std::path::absolute(file)?;
    let relative = index.parent().and_then(|folder| file.strip_prefix(folder).ok());
    let relative = relative
        .with_context(|| format!("{} is outside the directory of the index", file.display()))?;
    Ok(relative.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000;

    fn renewal(folder: &Path, key: &str) -> IndexArguments {
        let output = folder.join("releases.index");
        IndexArguments {
            key: folder.join(key),
            previous: output.exists().then(|| output.clone()),
            output,
            add: None,
            security: false,
            notes: None,
            valid_days: 90,
        }
    }

    fn publish(folder: &Path, key: &str, version: &str, security: bool) -> Result<()> {
        for name in bundle::PARTS {
            fs::write(folder.join(name), name)?;
        }
        let update = folder.join(format!("{version}.update"));
        bundle::pack(folder, version, 0, &folder.join(key), &mut File::create(&update)?)?;
        write_index(&IndexArguments { add: Some(update), security, ..renewal(folder, key) }, NOW)
    }

    #[test]
    fn node_that_skipped_two_rotations_accepts_index_and_update() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path();
        let first = SigningKey::generate(&folder.join("a"), None).unwrap();
        let second = SigningKey::generate(&folder.join("b"), Some(&first)).unwrap();
        let third = SigningKey::generate(&folder.join("c"), Some(&second)).unwrap();
        publish(folder, "a", "1.0.0", false).unwrap();
        publish(folder, "b", "1.0.0-1", true).unwrap();
        publish(folder, "c", "1.1.0", false).unwrap();
        write_index(&renewal(folder, "c"), NOW + 1).unwrap();

        let trusted = [first.public_key()];
        let file = fs::read(folder.join("releases.index")).unwrap();
        let index = ReleaseIndex::verify(&file, &trusted).unwrap();
        assert_eq!((index.issued, index.expires), (NOW + 3, NOW + 1 + 90 * DAY_SECONDS));
        let next = index.next_release("1.0.0").unwrap();
        assert_eq!((next.file.as_str(), next.security), ("1.1.0.update", true));
        let open = |name: &str| File::open(folder.join(name)).unwrap();
        let manifest = bundle::read_manifest(&mut open("1.1.0.update"), &trusted).unwrap();
        assert_eq!(manifest.version, next.version);
        assert!(bundle::read_manifest(&mut open("1.0.0-1.update"), &[third.public_key()]).is_err());
    }

    #[test]
    fn index_that_nodes_could_not_use_is_not_written() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path();
        let old = SigningKey::generate(&folder.join("old"), None).unwrap();
        SigningKey::generate(&folder.join("new"), Some(&old)).unwrap();
        SigningKey::generate(&folder.join("unrelated"), None).unwrap();
        fs::copy(folder.join("new"), folder.join("without-rotations")).unwrap();
        publish(folder, "new", "1.1.0", false).unwrap();
        for (key, version, reason) in [
            ("new", "1.1.0", "is not newer"),
            ("new", "1.0.0-1", "is not newer"),
            ("old", "1.2.0", "has been replaced"),
            ("without-rotations", "1.2.0", "is missing"),
            ("unrelated", "1.2.0", "not signed by a trusted key"),
        ] {
            let error = publish(folder, key, version, false).unwrap_err();
            assert!(error.to_string().contains(reason), "{key} {version}: {error:#}");
        }
        let replacement = IndexArguments { previous: None, ..renewal(folder, "new") };
        assert!(write_index(&replacement, NOW).unwrap_err().to_string().contains("--previous"));
    }
}
