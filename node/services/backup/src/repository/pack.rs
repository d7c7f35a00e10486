//! The pack format. A pack file holds an index of hashes and lengths, followed by individually
//! encrypted bodies or manifests. In a compressed pack file, each body is a compressed block.
//!
//! Manifests refer to a pack id, not to a file. A pack is compacted or repaired by writing a new
//! file for the same id, so manifests never change.

use std::{collections::HashMap, ops::Range};

use bytes::Bytes;
use posthouse_store::{BodyHash, Store};
use serde::{Deserialize, Serialize};

use super::keys::{FileKey, RepositoryKey, SEAL_OVERHEAD};
use crate::{BackupError, Result, compression::Compression};

/// The top-level pack folders, indexed by [`PackKind`].
pub(crate) const PACK_FOLDERS: [&str; 2] = ["bodies", "lists"];
/// The size of an index entry, which holds a hash and a length.
const INDEX_ENTRY_LEN: usize = 36;
/// The maximum size of a pack file, which allows for a full pack plus the largest message.
const MAX_PACK_FILE_SIZE: u64 = 1 << 30;

/// A body or manifest with its hash.
pub(crate) type Blob = (BodyHash, Bytes);

/// The kind of blobs that a pack holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PackKind {
    Bodies = 0,
    Manifests = 1,
}

/// A random pack id whose lowest bit is the [`PackKind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct PackId(pub(crate) u64);

impl PackId {
    pub(crate) fn random(kind: PackKind) -> Self {
        Self(rand::random::<u64>() & !1 | kind as u64)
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
        format!("{}/{:02x}", PACK_FOLDERS[(self.0 & 1) as usize], self.0 >> 56)
    }

    /// Returns a pattern that matches the pack's files, for use in reports.
    pub(crate) fn display_path(self) -> String {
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
    pub(crate) index_len: u64,
    /// The size of the whole file in bytes.
    pub(crate) size: u64,
    /// For a compressed file, the size that it would have without compression. Older releases do
    /// not recognise a name with this field as a pack file, so they never read or delete it.
    uncompressed_size: Option<u64>,
}

/// The byte range of each blob in a pack file.
pub(crate) type PackIndex = HashMap<BodyHash, Range<u64>>;

impl PackFile {
    /// Parses a file name. Returns `None` if the file is not a pack file.
    pub(crate) fn parse(folder: &str, name: &str) -> Option<Self> {
        let mut parts = name.split('-').map(|part| u64::from_str_radix(part, 16).ok());
        let mut next = || parts.next().flatten();
        let file = Self {
            pack: PackId(next()?),
            salt: next()?,
            index_len: next()?,
            size: next()?,
            uncompressed_size: next(),
        };
        let is_valid = file.index_len <= file.size && file.size <= MAX_PACK_FILE_SIZE;
        (is_valid && file.path() == format!("{folder}/{name}")).then_some(file)
    }

    pub(crate) fn path(&self) -> String {
        let Self { pack, salt, index_len, size, uncompressed_size } = self;
        let suffix = uncompressed_size.map(|size| format!("-{size:x}")).unwrap_or_default();
        format!("{}/{}-{salt:016x}-{index_len:x}-{size:x}{suffix}", pack.folder(), pack.name())
    }

    /// Returns the size that the file would have without compression.
    pub(crate) fn uncompressed_size(&self) -> u64 {
        self.uncompressed_size.unwrap_or(self.size)
    }

    /// Builds and encrypts a new file for a pack. This function blocks.
    pub(crate) fn build(
        key: &RepositoryKey,
        pack: PackId,
        blobs: &[Blob],
        compression: Compression,
    ) -> Result<(Self, Bytes)> {
        // Manifests are already compressed.
        let compression = if pack.copies() > 1 { Compression::None } else { compression };
        let mut entries = Vec::with_capacity(blobs.len() * INDEX_ENTRY_LEN);
        let mut blocks = Vec::with_capacity(blobs.len());
        for (hash, bytes) in blobs {
            let block = compression.encode(bytes, Store::MAX_MESSAGE)?;
            entries.extend(hash.0);
            entries.extend(u32::try_from(block.len()).map_err(BackupError::storage)?.to_be_bytes());
            blocks.push(block);
        }
        let index_len = (entries.len() + SEAL_OVERHEAD) as u64;
        let size_with = |content: usize| index_len + (content + blobs.len() * SEAL_OVERHEAD) as u64;
        let size = size_with(blocks.iter().map(|block| block.len()).sum());
        let uncompressed_size = (compression == Compression::Zstd)
            .then(|| size_with(blobs.iter().map(|(_, bytes)| bytes.len()).sum()));
        let file = Self { pack, salt: rand::random(), index_len, size, uncompressed_size };
        let (key, mut content) = (key.file_key(&file.path())?, Vec::with_capacity(size as usize));
        key.seal(&entries, &mut content)?;
        blocks.into_iter().try_for_each(|block| key.seal(&block, &mut content))?;
        Ok((file, content.into()))
    }

    /// Decrypts and decompresses a blob of this file. Returns `None` if it is damaged. This function
    /// blocks.
    pub(crate) fn open_blob(&self, key: &FileKey, sealed: &[u8]) -> Option<Vec<u8>> {
        let compression = self.uncompressed_size.map_or(Compression::None, |_| Compression::Zstd);
        compression.decode(key.open(sealed)?, Store::MAX_MESSAGE)
    }
}

/// Decrypts and parses the index at the start of a pack file. Returns `None` if it is damaged.
pub(crate) fn parse_index(key: &FileKey, sealed: &[u8]) -> Option<PackIndex> {
    let mut at = sealed.len() as u64;
    let entry = |entry: &[u8]| {
        let (hash, length) = entry.split_first_chunk()?;
        let from = at;
        at += u64::from(u32::from_be_bytes(length.try_into().ok()?)) + SEAL_OVERHEAD as u64;
        Some((BodyHash(*hash), from..at))
    };
    key.open(sealed)?.chunks(INDEX_ENTRY_LEN).map(entry).collect()
}

/// Returns the content hash that identifies a blob.
pub(crate) fn hash_of(bytes: &[u8]) -> BodyHash {
    BodyHash(*blake3::hash(bytes).as_bytes())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::repository::keys::WrappedKey;

    proptest! {
        #[test]
        fn flipped_bit_damages_one_blob_or_the_index(
            bodies in prop::collection::hash_set(any::<Vec<u8>>(), 1..5),
            flipped in any::<prop::sample::Index>(),
            repeats in 1..4usize,
            compression in prop::sample::select(vec![Compression::None, Compression::Zstd]),
        ) {
            let bodies = bodies.into_iter().map(|one| one.repeat(repeats));
            let blobs: Vec<Blob> = bodies.map(|one| (hash_of(&one), one.into())).collect();
            let key = RepositoryKey::random();
            let pack = PackId::random(PackKind::Bodies);
            let (file, content) = PackFile::build(&key, pack, &blobs, compression).unwrap();
            prop_assert_eq!(content.len() as u64, file.size);
            let path = file.path();
            let (folder, name) = path.rsplit_once('/').unwrap();
            prop_assert_eq!(PackFile::parse(folder, name), Some(file));
            let (mut content, flipped) = (content.to_vec(), flipped.index(file.size as usize));
            content[flipped] ^= 4;
            let key = key.file_key(&path).unwrap();
            let parse_index = parse_index(&key, &content[..file.index_len as usize]);
            prop_assert_eq!(parse_index.is_none(), flipped < file.index_len as usize);
            if let Some(parse_index) = parse_index {
                let is_intact = |(hash, bytes): &&Blob| {
                    let sealed = &content[parse_index[hash].start as usize..parse_index[hash].end as usize];
                    file.open_blob(&key, sealed).is_some_and(|plain| plain == *bytes)
                };
                prop_assert_eq!(blobs.iter().filter(is_intact).count(), blobs.len() - 1);
            }
        }

        #[test]
        fn unrelated_files_are_not_parsed_as_repository_files(name in "[0-9a-f+-]{0,44}", bytes in any::<Vec<u8>>()) {
            prop_assert_eq!(PackFile::parse("bodies/zz", &name), None);
            prop_assert_eq!(WrappedKey::parse(&bytes), Ok(None));
            crate::fuzz(&[b"posthouse repository 1\r\n", bytes.as_slice()].concat());
            crate::fuzz(format!("bodies/00/{name}").as_bytes());
        }
    }
}
