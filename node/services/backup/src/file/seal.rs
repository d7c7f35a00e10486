//! How a backup is encrypted: in pieces of at most 1 MiB, each by AES-256-GCM with a key that argon2id makes of the passphrase and a
//! random salt. A piece's number, and whether it is the last one, are its nonce: none can be left out, moved, or cut off unnoticed.

use argon2::{Algorithm, Argon2, Params, Version};
use bytes::{BufMut, Bytes, BytesMut};
use rand::RngCore;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use zeroize::Zeroizing;

use crate::BackupError;

/// What a backup begins with. The line end shows files that went through something that changes texts.
const MAGIC: &[u8; 20] = b"posthouse backup 1\r\n";
/// What it has in common with later formats.
const FAMILY: &[u8] = b"posthouse backup ";
const SALT: usize = 16;
/// Bytes before the first piece.
pub(super) const HEADER: usize = MAGIC.len() + SALT;
/// Most bytes of content in a piece.
const PIECE: usize = 1 << 20;
/// Most bytes of a piece in the file.
pub(super) const SEALED: usize = PIECE + 16;
/// Marks the last piece, in its length.
const LAST: u32 = 1 << 31;
/// Cost of a guess: 64 MiB and three passes over them. Whoever has the file has all the time in the world.
const MEMORY_KIB: u32 = 64 * 1024;
const PASSES: u32 = 3;

/// Fewest characters of a passphrase.
const MIN_PASSPHRASE: usize = 12;

/// Why a passphrase is not taken for a new backup, if so.
pub fn passphrase_problem(passphrase: &str) -> Option<String> {
    (passphrase.chars().count() < MIN_PASSPHRASE).then(|| {
        format!("the passphrase of a backup has at least {MIN_PASSPHRASE} characters: somebody who has the file can try as many as he likes")
    })
}

/// Takes as long as 64 MiB are worked through three times: not for the threads that serve.
pub(crate) fn key(passphrase: &str, salt: &[u8]) -> Result<LessSafeKey, BackupError> {
    let broken = |error: &dyn std::fmt::Display| BackupError::Storage(format!("key: {error}"));
    let params = Params::new(MEMORY_KIB, PASSES, 1, None).map_err(|error| broken(&error))?;
    let mut key = Zeroizing::new([0; 32]);
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_into(passphrase.as_bytes(), salt, key.as_mut_slice())
        .map_err(|error| broken(&error))?;
    let key = UnboundKey::new(&AES_256_GCM, key.as_slice()).map_err(|error| broken(&error))?;
    Ok(LessSafeKey::new(key))
}

fn nonce(number: u64, last: bool) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[0] = u8::from(last);
    nonce[NONCE_LEN - 8..].copy_from_slice(&number.to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

/// Encrypts.
pub(super) struct Sealer {
    key: LessSafeKey,
    number: u64,
    rest: BytesMut,
}

impl Sealer {
    /// Also what the file begins with. Blocks.
    pub(super) fn new(passphrase: &str) -> Result<(Self, Bytes), BackupError> {
        let mut header = MAGIC.to_vec();
        header.resize(HEADER, 0);
        rand::rng().fill_bytes(&mut header[MAGIC.len()..]);
        let key = key(passphrase, &header[MAGIC.len()..])?;
        Ok((Self { key, number: 0, rest: BytesMut::new() }, header.into()))
    }

    /// Takes content; [`Self::next`] gives it back in pieces.
    pub(super) fn push(&mut self, content: &[u8]) {
        self.rest.extend_from_slice(content);
    }

    /// The next piece, if one is full.
    pub(super) fn next(&mut self) -> Result<Option<Bytes>, BackupError> {
        if self.rest.len() < PIECE {
            return Ok(None);
        }
        let piece = self.rest.split_to(PIECE);
        self.seal(piece, false).map(Some)
    }

    /// The last piece.
    pub(super) fn finish(mut self) -> Result<Bytes, BackupError> {
        let rest = self.rest.split();
        self.seal(rest, true)
    }

    fn seal(&mut self, mut piece: BytesMut, last: bool) -> Result<Bytes, BackupError> {
        let nonce = nonce(self.number, last);
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::from(MAGIC), &mut piece);
        let tag = tag.map_err(|_| BackupError::Storage("a piece cannot be encrypted".into()))?;
        self.number += 1;
        let length = (piece.len() + tag.as_ref().len()) as u32;
        let mut sealed = BytesMut::with_capacity(4 + length as usize);
        sealed.put_u32(if last { length | LAST } else { length });
        sealed.put(piece);
        sealed.put(tag.as_ref());
        Ok(sealed.freeze())
    }
}

/// Decrypts.
pub(super) struct Opener {
    key: LessSafeKey,
    number: u64,
}

impl Opener {
    /// Blocks.
    pub(super) fn new(passphrase: &str, header: &[u8; HEADER]) -> Result<Self, BackupError> {
        let (magic, salt) = header.split_at(MAGIC.len());
        match magic.starts_with(FAMILY) {
            true if magic == MAGIC => {}
            true => return Err(BackupError::Newer),
            false => return Err(BackupError::Foreign),
        }
        Ok(Self { key: key(passphrase, salt)?, number: 0 })
    }

    /// Bytes of the piece that follows, and whether it is the last one, by the four bytes before it.
    pub(super) fn length(head: [u8; 4]) -> Option<(usize, bool)> {
        let head = u32::from_be_bytes(head);
        let length = (head & !LAST) as usize;
        (length <= SEALED).then_some((length, head & LAST != 0))
    }

    /// Decrypts the next piece in its place; `None`: it is not what was written.
    pub(super) fn open<'a>(&mut self, piece: &'a mut [u8], last: bool) -> Option<&'a [u8]> {
        let nonce = nonce(self.number, last);
        let content = self.key.open_in_place(nonce, Aad::from(MAGIC), piece).ok()?;
        self.number += 1;
        Some(content)
    }

    /// Whether nothing was decrypted so far: then it is the passphrase that is wrong.
    pub(super) fn is_new(&self) -> bool {
        self.number == 0
    }
}
