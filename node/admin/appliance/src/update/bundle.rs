//! The update bundle format: a signed manifest, followed by the parts that it lists.
//!
//! ```text
//! "posthouse-update 1\n" | length of the manifest (u32, big endian) | manifest (JSON) | Ed25519 signature (64 bytes)
//! | part | part | …
//! ```
//!
//! The signature covers [`SIGNATURE_CONTEXT`] and the manifest, which contains the size and SHA-256
//! hash of each part. Nothing is written before the signature has been verified, and no part is
//! used before its hash has been verified.

use std::{
    fs,
    io::{Read, Write},
    path::Path,
};

use anyhow::{Context, Result, bail, ensure};
use data_encoding::HEXLOWER;
use posthouse_datadir::{format, write_file};
use posthouse_releases::{
    KeyRotation, PublicKey, SigningKey, is_signed, is_valid_version, sha256_of,
};
use ring::digest;
use serde::{Deserialize, Serialize};

const MAGIC: &[u8] = b"posthouse-update 1\n";
/// The domain separation prefix of the signed data, so that a signature made for another purpose is
/// not valid for an update.
const SIGNATURE_CONTEXT: &[u8] = b"posthouse update manifest 1\0";
/// The maximum size of a manifest in bytes.
const MAX_MANIFEST: u32 = 64 << 10;
/// The maximum size of a part in bytes.
const MAX_PART: u64 = 1 << 30;
const SIGNATURE_LEN: usize = 64;
const BUFFER_SIZE: usize = 1 << 20;

/// The parts of a release in bundle order, with the root image last because it is the largest. A
/// later release may add parts, which this release verifies and skips.
pub(super) const PARTS: [&str; 5] =
    ["posthouse.efi", "vmlinuz", "initrd", "release.cfg", "root.img"];

/// The description of an update's contents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// The version of the release.
    pub(super) version: String,
    /// The commit time of the release, in seconds since the Unix epoch.
    pub(super) built: i64,
    /// The oldest data format version that a release must support to read the data that this
    /// release writes.
    #[serde(default)]
    pub(super) readable_since: u32,
    /// The parts in bundle order.
    pub(super) parts: Vec<BundlePart>,
    /// The rotations that lead to the signing key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    rotations: Vec<KeyRotation>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BundlePart {
    /// One of [`PARTS`], or a name that only later releases know.
    pub(super) name: String,
    /// The size in bytes.
    pub(super) size: u64,
    /// The hash in hexadecimal.
    pub(super) sha256: String,
}

impl BundlePart {
    /// Returns whether this release can install the part.
    pub(super) fn is_known(&self) -> bool {
        PARTS.contains(&self.name.as_str())
    }
}

/// Reads and verifies the manifest of an update. The error explains why the update cannot be
/// trusted.
pub(super) fn read_manifest(input: &mut impl Read, trusted: &[PublicKey]) -> Result<Manifest> {
    let mut magic = [0; MAGIC.len()];
    input.read_exact(&mut magic).context("the file is too short to be an update")?;
    ensure!(magic == MAGIC, "the file is not a Posthouse update");
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    ensure!(length <= MAX_MANIFEST, "the file is not a Posthouse update");
    let mut manifest = vec![0; usize::try_from(length)?];
    input.read_exact(&mut manifest).context("the file is truncated")?;
    let mut signature = [0; SIGNATURE_LEN];
    input.read_exact(&mut signature).context("the file is truncated")?;
    ensure!(
        is_signed(trusted, SIGNATURE_CONTEXT, &manifest, &signature),
        "the update is not signed by a key that this node trusts"
    );
    let manifest: Manifest =
        serde_json::from_slice(&manifest).context("the update manifest is damaged")?;
    validate(&manifest)?;
    Ok(manifest)
}

fn validate(manifest: &Manifest) -> Result<()> {
    ensure!(is_valid_version(&manifest.version), "the update has an invalid version name");
    let known: Vec<_> = manifest
        .parts
        .iter()
        .filter(|part| part.is_known())
        .map(|part| part.name.as_str())
        .collect();
    ensure!(known == PARTS, "the update does not contain the expected parts of a release");
    ensure!(
        manifest.parts.iter().all(|part| part.size <= MAX_PART),
        "a part of the update is too large"
    );
    Ok(())
}

/// Copies one part out of the update. Fails if it does not match the manifest.
pub(super) fn copy_part(
    input: &mut impl Read,
    part: &BundlePart,
    output: &mut impl Write,
    mut progress: impl FnMut(u64),
) -> Result<()> {
    let mut hash = digest::Context::new(&digest::SHA256);
    let mut buffer = vec![0; BUFFER_SIZE];
    let mut left = part.size;
    while left > 0 {
        let want = usize::try_from(left)?.min(BUFFER_SIZE);
        let count = input.read(&mut buffer[..want])?;
        if count == 0 {
            bail!("the update is truncated in {}", part.name);
        }
        hash.update(&buffer[..count]);
        output
            .write_all(&buffer[..count])
            .with_context(|| format!("{} cannot be written", part.name))?;
        left -= count as u64;
        progress(part.size - left);
    }
    ensure!(
        HEXLOWER.encode(hash.finish().as_ref()) == part.sha256,
        "{} is damaged in the update",
        part.name
    );
    Ok(())
}

/// Computes the hash and size of at most `limit` bytes of input.
pub(super) fn hash_part(name: &str, input: &mut impl Read, limit: u64) -> Result<BundlePart> {
    let (size, sha256) = sha256_of(input.take(limit))?;
    Ok(BundlePart { name: name.to_owned(), size, sha256 })
}

/// Builds an update from a directory that contains the parts.
pub(super) fn pack(
    folder: &Path,
    version: &str,
    built: i64,
    key: &Path,
    output: &mut impl Write,
) -> Result<()> {
    pack_parts(&PARTS, folder, version, built, key, output)
}

fn pack_parts(
    names: &[&str],
    folder: &Path,
    version: &str,
    built: i64,
    key: &Path,
    output: &mut impl Write,
) -> Result<()> {
    let key = SigningKey::read(key)?;
    let mut parts = Vec::new();
    for name in names {
        let mut file = fs::File::open(folder.join(name)).with_context(|| (*name).to_owned())?;
        parts.push(hash_part(name, &mut file, MAX_PART)?);
    }
    let readable_since = format::READABLE_SINCE;
    let rotations = key.rotations().to_vec();
    let manifest =
        Manifest { version: version.to_owned(), built, readable_since, parts, rotations };
    validate(&manifest)?;
    let manifest = serde_json::to_vec(&manifest)?;
    output.write_all(MAGIC)?;
    output.write_all(&u32::try_from(manifest.len())?.to_be_bytes())?;
    output.write_all(&manifest)?;
    output.write_all(&key.sign(SIGNATURE_CONTEXT, &manifest))?;
    for name in names {
        std::io::copy(&mut fs::File::open(folder.join(name))?, output)?;
    }
    output.flush()?;
    Ok(())
}

/// Writes a raw 64-byte Ed25519 signature of a file to `FILE.sig`.
pub(super) fn sign(path: &Path, key: &Path) -> Result<()> {
    let signature = SigningKey::read(key)?.sign(b"", &fs::read(path)?);
    write_file(&path.with_added_extension("sig"), &signature, false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packed(folder: &Path) -> (Vec<u8>, Vec<PublicKey>) {
        for name in PARTS {
            fs::write(folder.join(name), format!("content of {name}")).unwrap();
        }
        SigningKey::generate(&folder.join("key"), None).unwrap();
        let mut bundle = Vec::new();
        pack(folder, "1.2.3", 5, &folder.join("key"), &mut bundle).unwrap();
        (bundle, PublicKey::load_all(folder))
    }

    fn read(bundle: &[u8], trusted: &[PublicKey]) -> Result<Vec<String>> {
        let mut input = bundle;
        let manifest = read_manifest(&mut input, trusted)?;
        let mut parts = Vec::new();
        for part in &manifest.parts {
            let mut content = Vec::new();
            copy_part(&mut input, part, &mut content, |_| {})?;
            parts.push(String::from_utf8(content)?);
        }
        Ok(parts)
    }

    #[test]
    fn bundle_round_trips_and_any_changed_byte_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let (bundle, trusted) = packed(folder.path());
        assert_eq!(
            read(&bundle, &trusted).unwrap(),
            PARTS.map(|name| format!("content of {name}"))
        );
        for position in 0..bundle.len() {
            let mut altered = bundle.clone();
            altered[position] ^= 1;
            assert!(read(&altered, &trusted).is_err(), "byte {position}");
        }
        for length in 0..bundle.len() {
            assert!(read(&bundle[..length], &trusted).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn unknown_parts_are_allowed_and_missing_parts_are_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let (_, trusted) = packed(folder.path());
        fs::write(folder.path().join("firmware"), "content of firmware").unwrap();
        let all = [&PARTS[..2], &["firmware"], &PARTS[2..]].concat();
        let key = folder.path().join("key");
        let pack = |names: &[&str], bundle: &mut Vec<u8>| {
            pack_parts(names, folder.path(), "2.0.0", 5, &key, bundle)
        };
        let mut bundle = Vec::new();
        pack(&all, &mut bundle).unwrap();
        let names: Vec<_> = all.iter().map(|name| format!("content of {name}")).collect();
        assert_eq!(read(&bundle, &trusted).unwrap(), names);
        let manifest = read_manifest(&mut bundle.as_slice(), &trusted).unwrap();
        let known = manifest.parts.iter().filter(|part| part.is_known());
        assert_eq!(known.count(), PARTS.len());
        for wrong in [&PARTS[1..], &[PARTS[0], PARTS[0]], &[&PARTS[..], &["root.img"]].concat()] {
            assert!(pack(wrong, &mut Vec::new()).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn bundle_without_a_trusted_signature_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let (bundle, _) = packed(folder.path());
        let other = tempfile::tempdir().unwrap();
        SigningKey::generate(&other.path().join("key"), None).unwrap();
        for trusted in [PublicKey::load_all(other.path()), Vec::new()] {
            let error = read(&bundle, &trusted).unwrap_err();
            assert!(error.to_string().contains("not signed by a key"), "{error:#}");
        }
    }

    #[test]
    fn generate_key_never_overwrites_a_key() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        SigningKey::generate(&path, None).unwrap();
        let first = fs::read(&path).unwrap();
        assert!(SigningKey::generate(&path, None).is_err());
        assert_eq!(fs::read(&path).unwrap(), first);
    }

    #[test]
    fn version_with_path_characters_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        packed(folder.path());
        let mut bundle = Vec::new();
        let key = folder.path().join("key");
        for version in ["../1", "-1", ".1", "v1", ""] {
            assert!(pack(folder.path(), version, 5, &key, &mut bundle).is_err(), "{version}");
        }
    }
}
