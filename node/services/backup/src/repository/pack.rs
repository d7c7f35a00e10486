//! The pack format. A pack file holds an index of hashes and lengths, followed by individually
//! encrypted bodies or manifests.
//!
//! Manifests refer to a pack id, not to a file. A pack is compacted or repaired by writing a new
//! file for the same id, so manifests never change.

use std::{collections::HashMap, ops::Range};

use bytes::Bytes;
use posthouse_store::BodyHash;
use serde::{Deserialize, Serialize};

use super::keys::{FileKey, Key, SEAL};
use crate::{BackupError, Result};

/// The top-level pack folders, indexed by [`PackKind`].
pub(crate) const FOLDERS: [&str; 2] = ["bodies", "lists"];
/// The size of an index entry, which holds a hash and a length.
const LINE: usize = 36;
/// The maximum size of a pack file, which allows for a full pack plus the largest message.
const LARGEST: u64 = 1 << 30;

/// A body or manifest with its hash.
pub(crate) type Blob = (BodyHash, Bytes);

/// The kind of blobs that a pack holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sort {
    Bodies = 0,
    Lists = 1,
}

/// A random pack id whose lowest bit is the [`PackKind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct PackId(pub(crate) u64);

impl PackId {
    pub(crate) fn random(sort: Sort) -> Self {
        Self(rand::random::<u64>() & !1 | sort as u64)
    }

    pub(crate) fn parse(name: &str) -> Option<Self> {
        u64::from_str_radix(name, 16).ok().map(Self)
    }

    pub(crate) fn name(self) -> String {
        format!("{:016x}", self.0)
    }

    /// Returns the number of copies of the pack. Manifest packs are stored twice because they are
    /// small and many restore points depend on each.
    pub(crate) fn copies(self) -> usize {
        1 + (self.0 & 1) as usize
    }

    pub(crate) fn folder(self) -> String {
        format!("{}/{:02x}", FOLDERS[(self.0 & 1) as usize], self.0 >> 56)
    }

    /// Returns a pattern that matches the pack's files, for use in reports.
    pub(crate) fn shown(self) -> String {
        format!("{}/{}-*", self.folder(), self.name())
    }
}

/// A file of a pack. All fields are encoded in the file name, so a listing reveals a truncated
/// file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PackFile {
    pub(crate) pack: PackId,
    salt: u64,
    /// The size of the index in bytes.
    pub(crate) table: u64,
    /// The size of the whole file in bytes.
    pub(crate) size: u64,
}

/// The byte range of each blob in a pack file.
pub(crate) type Table = HashMap<BodyHash, Range<u64>>;

impl PackFile {
    /// Parses a file name. Returns `None` if the file is not a pack file.
    pub(crate) fn parse(folder: &str, name: &str) -> Option<Self> {
        let mut parts = name.split('-').map(|part| u64::from_str_radix(part, 16).ok());
        let mut next = || parts.next().flatten();
        let file = Self { pack: PackId(next()?), salt: next()?, table: next()?, size: next()? };
        let is_sane = file.table <= file.size && file.size <= LARGEST;
        (is_sane && file.path() == format!("{folder}/{name}")).then_some(file)
    }

    pub(crate) fn path(&self) -> String {
        let Self { pack, salt, table, size } = self;
        format!("{}/{}-{salt:016x}-{table:x}-{size:x}", pack.folder(), pack.name())
    }

    /// Builds and encrypts a new file for a pack. This function blocks.
    pub(crate) fn make(key: &Key, pack: PackId, blobs: &[Blob]) -> Result<(Self, Bytes)> {
        let mut lines = Vec::with_capacity(blobs.len() * LINE);
        for (hash, bytes) in blobs {
            lines.extend(hash.0);
            lines.extend(u32::try_from(bytes.len()).map_err(BackupError::storage)?.to_be_bytes());
        }
        let table = lines.len() + SEAL;
        let size = table + blobs.iter().map(|(_, bytes)| bytes.len() + SEAL).sum::<usize>();
        let file = Self { pack, salt: rand::random(), table: table as u64, size: size as u64 };
        let (key, mut content) = (key.of_file(&file.path())?, Vec::with_capacity(size));
        key.seal(&lines, &mut content)?;
        blobs.iter().try_for_each(|(_, bytes)| key.seal(bytes, &mut content))?;
        Ok((file, content.into()))
    }
}

/// Decrypts and parses the index at the start of a pack file. Returns `None` if it is damaged.
pub(crate) fn table(key: &FileKey, sealed: &[u8]) -> Option<Table> {
    let mut at = sealed.len() as u64;
    let line = |line: &[u8]| {
        let (hash, length) = line.split_first_chunk()?;
        let from = at;
        at += u64::from(u32::from_be_bytes(length.try_into().ok()?)) + SEAL as u64;
        Some((BodyHash(*hash), from..at))
    };
    key.open(sealed)?.chunks(LINE).map(line).collect()
}

/// Returns the content hash that identifies a blob.
pub(crate) fn hash_of(bytes: &[u8]) -> BodyHash {
    BodyHash(*blake3::hash(bytes).as_bytes())
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};

    use super::*;
    use crate::repository::keys::Wrapped;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn a_flipped_bit_costs_one_thing_or_the_table(
            bodies in prop::collection::hash_set(any::<Vec<u8>>(), 1..5),
            flipped in any::<prop::sample::Index>(),
        ) {
            let blobs: Vec<Blob> = bodies.into_iter().map(|one| (hash_of(&one), one.into())).collect();
            let key = Key::random();
            let (file, content) = PackFile::make(&key, PackId::random(Sort::Bodies), &blobs).unwrap();
            let path = file.path();
            let (folder, name) = path.rsplit_once('/').unwrap();
            prop_assert_eq!(PackFile::parse(folder, name), Some(file));
            let (mut content, flipped) = (content.to_vec(), flipped.index(file.size as usize));
            content[flipped] ^= 4;
            let key = key.of_file(&path).unwrap();
            let table = table(&key, &content[..file.table as usize]);
            prop_assert_eq!(table.is_none(), flipped < file.table as usize);
            if let Some(table) = table {
                let is_whole = |(hash, bytes): &&Blob| {
                    let sealed = &content[table[hash].start as usize..table[hash].end as usize];
                    key.open(sealed).is_some_and(|plain| plain == *bytes)
                };
                prop_assert_eq!(blobs.iter().filter(is_whole).count(), blobs.len() - 1);
            }
        }

        #[test]
        fn files_of_others_are_not_taken_for_ours(name in "[0-9a-f+-]{0,44}", bytes in any::<Vec<u8>>()) {
            prop_assert_eq!(PackFile::parse("bodies/zz", &name), None);
            prop_assert_eq!(Wrapped::read(&bytes), Ok(None));
            crate::fuzz(&[b"posthouse repository 1\r\n", bytes.as_slice()].concat());
            crate::fuzz(format!("bodies/00/{name}").as_bytes());
        }
    }
}
