//! Tests the empty user password against the standard security handler of PDF. The algorithm
//! numbers are those of ISO 32000-2 §7.6.4.

use aes::{
    Aes128,
    cipher::{BlockCipherEncrypt, KeyInit},
};
use md5::{Digest, Md5};
use rc4::{Rc4, StreamCipher};
use ring::digest::{SHA256, SHA384, SHA512, digest};

/// The bytes with which a password is padded, and therefore the padded empty password.
const PADDING: [u8; 32] = *b"\x28\xbf\x4e\x5e\x4e\x75\x8a\x41\x64\x00\x4e\x56\xff\xfa\x01\x08\
    \x2e\x2e\x00\xb6\xd0\x68\x3e\x80\x2f\x0c\xa9\xfe\x64\x53\x69\x7a";

/// The parameters of the standard security handler.
pub(super) struct StandardSecurity {
    pub(super) revision: i64,
    /// The `O` entry.
    pub(super) owner_hash: Vec<u8>,
    /// The `U` entry.
    pub(super) user_hash: Vec<u8>,
    pub(super) permissions: u32,
    pub(super) encrypts_metadata: bool,
    /// The first element of the trailer's `ID`.
    pub(super) file_id: Vec<u8>,
}

impl StandardSecurity {
    /// Returns `None` if the revision is unknown or an entry is too short.
    pub(super) fn accepts_empty_password(&self) -> Option<bool> {
        let is_stored = |hash: Vec<u8>| self.user_hash.starts_with(&hash);
        let salt = self.user_hash.get(32..40);
        Some(match self.revision {
            2 => is_stored(rc4(&self.file_key(5)?, PADDING.to_vec())?),
            // Writers state the key length in different entries and units, so each is tried.
            3 | 4 => (5..=16).rev().filter_map(|length| self.md5_user_hash(length)).any(is_stored),
            5 => is_stored(digest(&SHA256, salt?).as_ref().to_vec()),
            6 => is_stored(hardened_hash(salt?)?),
            _ => return None,
        })
    }

    /// Computes the file encryption key of `length` bytes (algorithm 2).
    fn file_key(&self, length: usize) -> Option<Vec<u8>> {
        let mut input = Md5::new()
            .chain_update(PADDING)
            .chain_update(self.owner_hash.get(..32)?)
            .chain_update(self.permissions.to_le_bytes())
            .chain_update(&self.file_id);
        if self.revision >= 4 && !self.encrypts_metadata {
            input.update([0xff_u8; 4]);
        }
        let rounds = if self.revision >= 3 { 50 } else { 0 };
        let hash = (0..rounds).fold(input.finalize(), |hash, _| Md5::digest(&hash[..length]));
        Some(hash[..length].to_vec())
    }

    /// Computes the significant bytes of `U` for revisions 3 and 4, which is the same for files
    /// that are encrypted with RC4 and with AES (algorithm 5).
    fn md5_user_hash(&self, key_length: usize) -> Option<Vec<u8>> {
        let key = self.file_key(key_length)?;
        let hash = Md5::new().chain_update(PADDING).chain_update(&self.file_id).finalize();
        (0..20_u8).try_fold(hash.to_vec(), |hash, round| {
            rc4(&key.iter().map(|byte| byte ^ round).collect::<Vec<_>>(), hash)
        })
    }
}

fn rc4(key: &[u8], mut data: Vec<u8>) -> Option<Vec<u8>> {
    Rc4::new_from_slice(key).ok()?.apply_keystream(&mut data);
    Some(data)
}

/// Computes the hash of revision 6 for the empty password (algorithm 2.B). It takes at most 287
/// rounds.
fn hardened_hash(salt: &[u8]) -> Option<Vec<u8>> {
    let mut hash = digest(&SHA256, salt);
    for round in 1_u32.. {
        let key = hash.as_ref();
        let cipher = Aes128::new_from_slice(&key[..16]).ok()?;
        let mut previous: [u8; 16] = key[16..32].try_into().ok()?;
        let mut data = key.repeat(64);
        // This is AES in CBC mode.
        for block in data.as_chunks_mut::<16>().0 {
            block.iter_mut().zip(previous).for_each(|(byte, mask)| *byte ^= mask);
            cipher.encrypt_block((&mut *block).into());
            previous = *block;
        }
        // Since 256 mod 3 is 1, the sum of the bytes has the same remainder as the 128-bit number.
        let sum: usize = data[..16].iter().map(|byte| usize::from(*byte)).sum();
        hash = digest([&SHA256, &SHA384, &SHA512][sum % 3], &data);
        if round >= 64 && u32::from(previous[15]) + 32 <= round {
            break;
        }
    }
    Some(hash.as_ref()[..32].to_vec())
}
