//! Encryption of single-file backups. Each chunk of at most 1 MiB is encrypted with AES-256-GCM,
//! using a key that Argon2id derives from the passphrase and a random salt. The nonce consists of
//! the chunk number and a last-chunk flag, so omission, reordering and truncation are detected.
//!
//! In version 2, the plaintext of each chunk is a compressed block.

use argon2::{Algorithm, Argon2, Params, Version};
use bytes::{Bytes, BytesMut};
use rand::Rng;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use zeroize::Zeroizing;

use crate::{
    BackupError, blocking,
    compression::{Compression, MAX_BLOCK_OVERHEAD},
};

const MAGIC_LEN: usize = 20;
/// The part of the magic string that later formats share.
const MAGIC_PREFIX: &[u8] = b"posthouse backup ";
const SALT_LEN: usize = 16;
/// The number of bytes before the first chunk.
pub(super) const HEADER_LEN: usize = MAGIC_LEN + SALT_LEN;
/// The maximum size of the content of a chunk, which also bounds its decompression.
const CHUNK_SIZE: usize = 1 << 20;
/// The maximum size of a chunk in the file.
const MAX_ENCRYPTED_CHUNK: usize = CHUNK_SIZE + MAX_BLOCK_OVERHEAD + 16;
/// The bit in the length prefix that marks the final chunk.
const LAST_CHUNK_FLAG: u32 = 1 << 31;
/// The Argon2id cost: three passes over 64 MiB. The cost is high because an attacker who has the
/// file can guess passphrases offline without a time limit.
const MEMORY_KIB: u32 = 64 * 1024;
const PASSES: u32 = 3;

const MIN_PASSPHRASE_CHARS: usize = 12;

/// Returns the reason why a passphrase is unacceptable for a new backup, if any.
pub fn passphrase_problem(passphrase: &str) -> Option<String> {
    if passphrase.contains('\0') {
        // Nobody could type it again.
        return Some("the backup passphrase is not text: save its file as UTF-8".to_owned());
    }
    (passphrase.chars().count() < MIN_PASSPHRASE_CHARS).then(|| {
        format!(
            "the backup passphrase must have at least {MIN_PASSPHRASE_CHARS} characters, \
            because anyone who has the file can guess passphrases without limit"
        )
    })
}

/// Returns the passphrase as earlier releases read it from a file with a byte order mark. Backups that
/// were made from such a file have this form in their key, and must open with the plain words.
pub(crate) fn with_byte_order_mark(passphrase: &str) -> Zeroizing<String> {
    Zeroizing::new(["\u{feff}", passphrase].concat())
}

/// Derives the key from the passphrase. This makes three passes over 64 MiB and must not run on an
/// async worker thread.
pub(crate) fn derive_key(passphrase: &str, salt: &[u8]) -> Result<LessSafeKey, BackupError> {
    let to_error = |error: &dyn std::fmt::Display| {
        BackupError::Storage(format!("key derivation failed: {error}"))
    };
    let params = Params::new(MEMORY_KIB, PASSES, 1, None).map_err(|error| to_error(&error))?;
    let mut key = Zeroizing::new([0; 32]);
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_into(passphrase.as_bytes(), salt, key.as_mut_slice())
        .map_err(|error| to_error(&error))?;
    let key = UnboundKey::new(&AES_256_GCM, key.as_slice()).map_err(|error| to_error(&error))?;
    Ok(LessSafeKey::new(key))
}

/// Returns the magic string at the start of a backup, which every chunk also authenticates. The
/// CRLF reveals files that went through a text-mode conversion.
fn magic(compression: Compression) -> &'static [u8; MAGIC_LEN] {
    match compression {
        Compression::None => b"posthouse backup 1\r\n",
        Compression::Zstd => b"posthouse backup 2\r\n",
    }
}

fn nonce(number: u64, last: bool) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[0] = u8::from(last);
    nonce[NONCE_LEN - 8..].copy_from_slice(&number.to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

pub(super) struct Encryptor {
    key: LessSafeKey,
    number: u64,
    buffer: BytesMut,
}

impl Encryptor {
    /// Returns the encryptor and the file header. This function blocks.
    pub(super) fn new(passphrase: &str) -> Result<(Self, Bytes), BackupError> {
        let mut header = magic(Compression::Zstd).to_vec();
        header.resize(HEADER_LEN, 0);
        rand::rng().fill_bytes(&mut header[MAGIC_LEN..]);
        let key = derive_key(passphrase, &header[MAGIC_LEN..])?;
        Ok((Self { key, number: 0, buffer: BytesMut::new() }, header.into()))
    }

    /// Buffers plaintext, which [`Self::next`] returns as encrypted chunks.
    pub(super) fn push(&mut self, content: &[u8]) {
        self.buffer.extend_from_slice(content);
    }

    /// Returns the next encrypted chunk if a full one is buffered.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, BackupError> {
        if self.buffer.len() < CHUNK_SIZE {
            return Ok(None);
        }
        let chunk = self.buffer.split_to(CHUNK_SIZE);
        self.encrypt(chunk, false).await.map(Some)
    }

    /// Returns the final chunk.
    pub(super) async fn finish(mut self) -> Result<Bytes, BackupError> {
        let buffer = self.buffer.split();
        self.encrypt(buffer, true).await
    }

    async fn encrypt(&mut self, content: BytesMut, last: bool) -> Result<Bytes, BackupError> {
        let (key, compression, nonce) =
            (self.key.clone(), Compression::Zstd, nonce(self.number, last));
        self.number += 1;
        blocking(move || {
            let mut chunk = compression.encode(&content, CHUNK_SIZE)?.into_owned();
            let tag =
                key.seal_in_place_separate_tag(nonce, Aad::from(magic(compression)), &mut chunk);
            let tag =
                tag.map_err(|_| BackupError::Storage("a chunk cannot be encrypted".into()))?;
            let length = (chunk.len() + tag.as_ref().len()) as u32;
            let head = if last { length | LAST_CHUNK_FLAG } else { length };
            Ok([&head.to_be_bytes(), chunk.as_slice(), tag.as_ref()].concat().into())
        })
        .await
    }
}

pub(super) struct Decryptor {
    key: LessSafeKey,
    compression: Compression,
    number: u64,
}

impl Decryptor {
    /// Checks the file header and derives the key.
    pub(super) async fn new(
        passphrase: &str,
        header: &[u8; HEADER_LEN],
    ) -> Result<Self, BackupError> {
        let (start, salt) = header.split_at(MAGIC_LEN);
        let known =
            [Compression::None, Compression::Zstd].into_iter().find(|form| start == magic(*form));
        let compression = match known {
            Some(compression) => compression,
            None if start.starts_with(MAGIC_PREFIX) => return Err(BackupError::NewerFormat),
            None => return Err(BackupError::NotABackup),
        };
        let (passphrase, salt) = (Zeroizing::new(passphrase.to_owned()), salt.to_vec());
        let key = blocking(move || derive_key(&passphrase, &salt)).await?;
        Ok(Self { key, compression, number: 0 })
    }

    /// Parses a four-byte prefix into the length of the next chunk and its last-chunk flag.
    pub(super) fn parse_length(head: [u8; 4]) -> Option<(usize, bool)> {
        let head = u32::from_be_bytes(head);
        let length = (head & !LAST_CHUNK_FLAG) as usize;
        (length <= MAX_ENCRYPTED_CHUNK).then_some((length, head & LAST_CHUNK_FLAG != 0))
    }

    /// Decrypts and decompresses the next chunk. Returns `None` if either step fails.
    pub(super) async fn decrypt(
        &mut self,
        mut chunk: Vec<u8>,
        last: bool,
    ) -> Result<Option<Vec<u8>>, BackupError> {
        let (key, compression, nonce) =
            (self.key.clone(), self.compression, nonce(self.number, last));
        self.number += 1;
        blocking(move || {
            let opened = key.open_in_place(nonce, Aad::from(magic(compression)), &mut chunk);
            let Ok(length) = opened.map(|block| block.len()) else { return Ok(None) };
            chunk.truncate(length);
            Ok(compression.decode(chunk, CHUNK_SIZE))
        })
        .await
    }
}
