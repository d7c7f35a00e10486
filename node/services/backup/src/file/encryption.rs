//! Encryption of single-file backups. Each chunk of at most 1 MiB is encrypted with AES-256-GCM,
//! using a key that Argon2id derives from the passphrase and a random salt. The nonce consists of
//! the chunk number and a last-chunk flag, so omission, reordering and truncation are detected.

use argon2::{Algorithm, Argon2, Params, Version};
use bytes::{BufMut, Bytes, BytesMut};
use rand::RngCore;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use zeroize::Zeroizing;

use crate::BackupError;

/// The magic string at the start of a backup. The CRLF reveals files that went through a text-mode
/// conversion.
const MAGIC: &[u8; 20] = b"posthouse backup 1\r\n";
/// The part of the magic string that later formats share.
const MAGIC_PREFIX: &[u8] = b"posthouse backup ";
const SALT_LEN: usize = 16;
/// The number of bytes before the first chunk.
pub(super) const HEADER_LEN: usize = MAGIC.len() + SALT_LEN;
/// The maximum plaintext size of a chunk.
const CHUNK_SIZE: usize = 1 << 20;
/// The maximum size of a chunk in the file.
pub(super) const MAX_ENCRYPTED_CHUNK: usize = CHUNK_SIZE + 16;
/// The bit in the length prefix that marks the final chunk.
const LAST_CHUNK_FLAG: u32 = 1 << 31;
/// The Argon2id cost: three passes over 64 MiB. The cost is high because an attacker who has the
/// file can guess passphrases offline without a time limit.
const MEMORY_KIB: u32 = 64 * 1024;
const PASSES: u32 = 3;

const MIN_PASSPHRASE_CHARS: usize = 12;

/// Returns the reason why a passphrase is unacceptable for a new backup, if any.
pub fn passphrase_problem(passphrase: &str) -> Option<String> {
    (passphrase.chars().count() < MIN_PASSPHRASE_CHARS).then(|| {
        format!(
            "the backup passphrase must have at least {MIN_PASSPHRASE_CHARS} characters, \
            because anyone who has the file can guess passphrases without limit"
        )
    })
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
        let mut header = MAGIC.to_vec();
        header.resize(HEADER_LEN, 0);
        rand::rng().fill_bytes(&mut header[MAGIC.len()..]);
        let key = derive_key(passphrase, &header[MAGIC.len()..])?;
        Ok((Self { key, number: 0, buffer: BytesMut::new() }, header.into()))
    }

    /// Buffers plaintext, which [`Self::next`] returns as encrypted chunks.
    pub(super) fn push(&mut self, content: &[u8]) {
        self.buffer.extend_from_slice(content);
    }

    /// Returns the next encrypted chunk if a full one is buffered.
    pub(super) fn next(&mut self) -> Result<Option<Bytes>, BackupError> {
        if self.buffer.len() < CHUNK_SIZE {
            return Ok(None);
        }
        let chunk = self.buffer.split_to(CHUNK_SIZE);
        self.encrypt(chunk, false).map(Some)
    }

    /// Returns the final chunk.
    pub(super) fn finish(mut self) -> Result<Bytes, BackupError> {
        let buffer = self.buffer.split();
        self.encrypt(buffer, true)
    }

    fn encrypt(&mut self, mut chunk: BytesMut, last: bool) -> Result<Bytes, BackupError> {
        let nonce = nonce(self.number, last);
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::from(MAGIC), &mut chunk);
        let tag = tag.map_err(|_| BackupError::Storage("a chunk cannot be encrypted".into()))?;
        self.number += 1;
        let length = (chunk.len() + tag.as_ref().len()) as u32;
        let mut sealed = BytesMut::with_capacity(4 + length as usize);
        sealed.put_u32(if last { length | LAST_CHUNK_FLAG } else { length });
        sealed.put(chunk);
        sealed.put(tag.as_ref());
        Ok(sealed.freeze())
    }
}

pub(super) struct Decryptor {
    key: LessSafeKey,
    number: u64,
}

impl Decryptor {
    /// Checks the file header and derives the key. This function blocks.
    pub(super) fn new(passphrase: &str, header: &[u8; HEADER_LEN]) -> Result<Self, BackupError> {
        let (magic, salt) = header.split_at(MAGIC.len());
        match magic.starts_with(MAGIC_PREFIX) {
            true if magic == MAGIC => {}
            true => return Err(BackupError::NewerFormat),
            false => return Err(BackupError::NotABackup),
        }
        Ok(Self { key: derive_key(passphrase, salt)?, number: 0 })
    }

    /// Parses a four-byte prefix into the length of the next chunk and its last-chunk flag.
    pub(super) fn parse_length(head: [u8; 4]) -> Option<(usize, bool)> {
        let head = u32::from_be_bytes(head);
        let length = (head & !LAST_CHUNK_FLAG) as usize;
        (length <= MAX_ENCRYPTED_CHUNK).then_some((length, head & LAST_CHUNK_FLAG != 0))
    }

    /// Decrypts the next chunk in place. Returns `None` if authentication fails.
    pub(super) fn decrypt<'a>(&mut self, chunk: &'a mut [u8], last: bool) -> Option<&'a [u8]> {
        let nonce = nonce(self.number, last);
        let content = self.key.open_in_place(nonce, Aad::from(MAGIC), chunk).ok()?;
        self.number += 1;
        Some(content)
    }

    /// Returns whether no chunk has been decrypted yet, in which case a failure indicates a wrong
    /// passphrase.
    pub(super) fn is_first_chunk(&self) -> bool {
        self.number == 0
    }
}
