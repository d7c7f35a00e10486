//! Repository keys. The repository key is random and is stored on the target only wrapped with the
//! passphrase. Each file has its own key, derived from the repository key and the file's path, so
//! no file can be substituted for another.

use bytes::Bytes;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{BackupError, Result, file::encryption};

/// The magic string at the start of a wrapped key.
const MAGIC: &[u8; 24] = b"posthouse repository 1\r\n";
/// The part of the magic string that later formats share.
const MAGIC_PREFIX: &[u8] = b"posthouse repository ";
/// The number of bytes that encryption adds: the nonce and the tag.
pub(crate) const SEAL_OVERHEAD: usize = NONCE_LEN + 16;
/// The field offsets in a wrapped key: the generation, the salt, the encrypted key, a MAC by the
/// repository key, and a checksum of all preceding bytes.
const GENERATION_OFFSET: usize = MAGIC.len();
const SALT_OFFSET: usize = GENERATION_OFFSET + 8;
const KEY_OFFSET: usize = SALT_OFFSET + 16;
const MAC_OFFSET: usize = KEY_OFFSET + 32 + SEAL_OVERHEAD;
const CHECKSUM_OFFSET: usize = MAC_OFFSET + 32;
const WRAPPED_LEN: usize = CHECKSUM_OFFSET + 32;

/// The master key of a repository.
#[derive(Clone)]
pub(crate) struct RepositoryKey(Zeroizing<[u8; 32]>);

/// The encryption key of one file.
pub(crate) struct FileKey(LessSafeKey);

/// A repository key encrypted with a passphrase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WrappedKey(Vec<u8>);

impl RepositoryKey {
    pub(crate) fn random() -> Self {
        Self(Zeroizing::new(rand::random()))
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self(Zeroizing::new(bytes.try_into().ok()?)))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        self.0.as_slice()
    }

    fn derive(&self, purpose: &str, input: &[u8]) -> blake3::Hash {
        blake3::keyed_hash(&blake3::derive_key(purpose, self.bytes()), input)
    }

    /// Returns a non-secret identifier of the repository.
    pub(crate) fn name(&self) -> String {
        self.derive("posthouse repository name", &[]).to_hex()[..16].to_owned()
    }

    pub(crate) fn file_key(&self, path: &str) -> Result<FileKey> {
        let key = self.derive("posthouse repository file", path.as_bytes());
        let key = UnboundKey::new(&AES_256_GCM, key.as_bytes()).map_err(BackupError::storage)?;
        Ok(FileKey(LessSafeKey::new(key)))
    }

    fn mac(&self, input: &[u8]) -> blake3::Hash {
        self.derive("posthouse repository wrapped key", input)
    }

    /// Wraps the key with a passphrase. The wrapped key with the highest `generation` takes
    /// precedence.
    pub(crate) async fn wrap(&self, passphrase: &str, generation: u64) -> Result<WrappedKey> {
        let salt: [u8; KEY_OFFSET - SALT_OFFSET] = rand::random();
        let mut bytes = [MAGIC.as_slice(), &generation.to_be_bytes(), &salt].concat();
        derive_wrapping_key(passphrase, &salt).await?.seal(self.bytes(), &mut bytes)?;
        bytes.extend(*self.mac(&bytes).as_bytes());
        bytes.extend(*blake3::hash(&bytes).as_bytes());
        Ok(WrappedKey(bytes))
    }

    /// Returns whether `wrapped` was created by a holder of this key.
    pub(crate) fn authenticates(&self, wrapped: &WrappedKey) -> bool {
        wrapped.0.len() == WRAPPED_LEN
            && self.mac(&wrapped.0[..MAC_OFFSET]) == wrapped.0[MAC_OFFSET..CHECKSUM_OFFSET]
    }
}

async fn derive_wrapping_key(passphrase: &str, salt: &[u8]) -> Result<FileKey> {
    let (passphrase, salt) = (Zeroizing::new(passphrase.to_owned()), salt.to_vec());
    crate::blocking(move || encryption::derive_key(&passphrase, &salt)).await.map(FileKey)
}

/// Returns the content of the file that marks a repository as containing compressed packs. It has
/// the framing of a wrapped key of version 2, which older releases reject as a newer format.
pub(super) fn compression_marker() -> Bytes {
    let magic = [MAGIC_PREFIX, b"2\r\n"].concat();
    [magic.as_slice(), blake3::hash(&magic).as_bytes()].concat().into()
}

impl WrappedKey {
    /// Parses a wrapped key. Returns `None` if it is damaged.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Option<Self>> {
        // Later formats also end with this checksum, so a newer format can be told apart from
        // damage.
        let Some((front, sum)) = bytes.split_last_chunk::<32>() else { return Ok(None) };
        match blake3::hash(front) == *sum && front.starts_with(MAGIC_PREFIX) {
            true if !front.starts_with(MAGIC) => Err(BackupError::NewerFormat),
            is_intact => {
                Ok((is_intact && bytes.len() == WRAPPED_LEN).then(|| Self(bytes.to_vec())))
            }
        }
    }

    pub(crate) fn bytes(&self) -> Bytes {
        Bytes::copy_from_slice(&self.0)
    }

    pub(crate) fn generation(&self) -> u64 {
        let bytes =
            self.0.get(GENERATION_OFFSET..SALT_OFFSET).and_then(|bytes| bytes.try_into().ok());
        bytes.map_or(0, u64::from_be_bytes)
    }

    /// Decrypts the repository key. Returns `None` if the passphrase is wrong.
    pub(crate) async fn unwrap_key(&self, passphrase: &str) -> Result<Option<RepositoryKey>> {
        let (Some(salt), Some(sealed)) =
            (self.0.get(SALT_OFFSET..KEY_OFFSET), self.0.get(KEY_OFFSET..MAC_OFFSET))
        else {
            return Ok(None);
        };
        for form in [passphrase, encryption::with_byte_order_mark(passphrase).as_str()] {
            if let Some(key) = derive_wrapping_key(form, salt).await?.open(sealed) {
                return Ok(RepositoryKey::from_bytes(&Zeroizing::new(key)));
            }
        }
        Ok(None)
    }
}

impl FileKey {
    /// Encrypts `plain` and appends the result, which is [`SEAL_OVERHEAD`] bytes longer, to `out`.
    pub(crate) fn seal(&self, plain: &[u8], out: &mut Vec<u8>) -> Result<()> {
        let nonce: [u8; NONCE_LEN] = rand::random();
        out.extend_from_slice(&nonce);
        let from = out.len();
        out.extend_from_slice(plain);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self.0.seal_in_place_separate_tag(nonce, Aad::empty(), &mut out[from..]);
        out.extend_from_slice(tag.map_err(BackupError::storage)?.as_ref());
        Ok(())
    }

    /// Decrypts `sealed`. Returns `None` if authentication fails.
    pub(crate) fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_first_chunk()?;
        let mut plain = rest.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let length = self.0.open_in_place(nonce, Aad::empty(), &mut plain).ok()?.len();
        plain.truncate(length);
        Some(plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn passphrase_that_began_with_a_byte_order_mark_unwraps_without_it() {
        let key = RepositoryKey::from_bytes(&[7; 32]).unwrap();
        let wrapped = key.wrap("\u{feff}twelve characters", 1).await.unwrap();
        let unwrapped = wrapped.unwrap_key("twelve characters").await.unwrap().unwrap();
        assert_eq!(unwrapped.bytes(), key.bytes());
    }
}
