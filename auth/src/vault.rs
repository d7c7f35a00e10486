//! Encrypts the secrets of the replicated directory.
//!
//! The first key is the root key in the node's data directory. Each rotation adds a generation to
//! the directory, encrypted with the root key. A removed node no longer receives the directory, so
//! it does not learn the new key. Older keys still decrypt what they have encrypted.

mod root_key;

use std::{path::Path, sync::Arc};

use posthouse_directory::{Actor, ChangeError};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use root_key::KEY_LEN;
pub use root_key::seed_vault;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{Authenticator, directory_access::DirectoryAccess};

/// The first byte of a ciphertext of the root key. The nonce and the AES-256-GCM output follow.
const BY_ROOT_KEY: u8 = 1;
/// The first byte of a ciphertext of a later key. Its generation precedes the nonce, in four bytes.
const BY_GENERATION: u8 = 2;

/// Encrypts secrets with AES-256-GCM, using random nonces and the context as associated data.
pub(crate) struct Vault {
    root: Zeroizing<Vec<u8>>,
    /// The later keys are read for each use, so that they always match the stored secrets.
    directory: Arc<dyn DirectoryAccess>,
}

/// A key that has replaced the root key.
#[derive(Serialize, Deserialize)]
struct Generation {
    key: [u8; KEY_LEN],
    /// The number of nodes that had been removed when the key was created.
    removed_nodes: usize,
}

/// Returns the name of the secret that holds a generation. They are numbered from 1.
fn secret_name(generation: u32) -> String {
    format!("vault.key.{generation}")
}

/// Returns the bytes with which the ciphertexts of a generation begin.
fn header(generation: u32) -> Vec<u8> {
    match generation {
        0 => vec![BY_ROOT_KEY],
        _ => [&[BY_GENERATION][..], &generation.to_be_bytes()].concat(),
    }
}

fn cipher(key: &[u8]) -> Option<LessSafeKey> {
    UnboundKey::new(&AES_256_GCM, key).ok().map(LessSafeKey::new)
}

impl Vault {
    /// Reads the root key in `folder`, or generates one if there is none.
    pub(crate) fn open(folder: &Path, directory: Arc<dyn DirectoryAccess>) -> Result<Self, String> {
        Ok(Self { root: root_key::open(folder)?, directory })
    }

    /// Returns the root key.
    pub(crate) fn key(&self) -> Zeroizing<Vec<u8>> {
        self.root.clone()
    }

    /// Encrypts `secret` for `context` with the current key.
    pub(crate) fn seal(&self, context: &str, secret: &[u8]) -> Vec<u8> {
        // Encryption fails only above 64 GiB, or on a node that has another cluster's root key.
        self.seal_with(self.current(), context, secret).unwrap_or_default()
    }

    /// Decrypts the output of [`Self::seal`] for the same context.
    pub(crate) fn unseal(&self, context: &str, ciphertext: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let generation = match ciphertext.split_first()? {
            (&BY_GENERATION, rest) => u32::from_be_bytes(*rest.first_chunk()?),
            _ => 0,
        };
        self.unseal_with(generation, context, ciphertext)
    }

    /// Works like [`Self::unseal`] for a ciphertext from a client, which a removed node could have
    /// made with an older key.
    pub(crate) fn unseal_current(&self, context: &str, text: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        self.unseal_with(self.current(), context, text)
    }

    /// Returns the newest generation, which is 0 for the root key.
    fn current(&self) -> u32 {
        let exists = |generation: &u32| self.directory.secret(&secret_name(*generation)).is_some();
        (1..=u32::MAX).take_while(exists).last().unwrap_or(0)
    }

    fn generation(&self, generation: u32) -> Option<Generation> {
        let name = secret_name(generation);
        serde_json::from_slice(&self.unseal_with(0, &name, &self.directory.secret(&name)?)?).ok()
    }

    fn cipher_of(&self, generation: u32) -> Option<LessSafeKey> {
        match generation {
            0 => cipher(&self.root),
            _ => cipher(&self.generation(generation)?.key),
        }
    }

    fn seal_with(&self, generation: u32, context: &str, secret: &[u8]) -> Option<Vec<u8>> {
        let (nonce, mut text) = (rand::random::<[u8; NONCE_LEN]>(), secret.to_vec());
        let (unique, aad) = (Nonce::assume_unique_for_key(nonce), Aad::from(context.as_bytes()));
        self.cipher_of(generation)?.seal_in_place_append_tag(unique, aad, &mut text).ok()?;
        Some([&header(generation)[..], &nonce, &text].concat())
    }

    fn unseal_with(
        &self,
        generation: u32,
        context: &str,
        ciphertext: &[u8],
    ) -> Option<Zeroizing<Vec<u8>>> {
        let rest = ciphertext.strip_prefix(header(generation).as_slice())?;
        let (nonce, text) = rest.split_first_chunk::<NONCE_LEN>()?;
        let (nonce, aad) = (Nonce::assume_unique_for_key(*nonce), Aad::from(context.as_bytes()));
        let mut text = Zeroizing::new(text.to_vec());
        let length = self.cipher_of(generation)?.open_in_place(nonce, aad, &mut text).ok()?.len();
        text.truncate(length);
        Some(text)
    }

    /// Returns the name and the ciphertext of a new generation, if a node has been removed since the
    /// current one was created.
    fn next_generation(&self, removed_nodes: usize) -> Option<(String, Vec<u8>)> {
        let current = self.current();
        let known_to = if current == 0 { 0 } else { self.generation(current)?.removed_nodes };
        if removed_nodes <= known_to {
            return None;
        }
        let (name, next) =
            (secret_name(current + 1), Generation { key: rand::random(), removed_nodes });
        let sealed = self.seal_with(0, &name, &Zeroizing::new(serde_json::to_vec(&next).ok()?))?;
        Some((name, sealed))
    }
}

impl Authenticator {
    /// Replaces the vault key unless it was created after `removed_nodes` nodes had been removed.
    pub(crate) async fn rotate_vault_key(&self, removed_nodes: usize) -> Result<(), ChangeError> {
        let Some((name, sealed)) = self.inner.vault.next_generation(removed_nodes) else {
            return Ok(());
        };
        self.put_first_ciphertext(Actor::System("vault".to_owned()), &name, sealed).await?;
        tracing::info!(target: "security", "the vault key was rotated after the removal of a node");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt};

    use super::{root_key::KEY_FILE, *};
    use crate::fake::{MemoryDirectory, authenticator, joined_authenticator};

    fn open(folder: &Path) -> Result<Vault, String> {
        Vault::open(folder, MemoryDirectory::new())
    }

    #[tokio::test]
    async fn removed_node_can_neither_read_new_secrets_nor_forge_tokens() {
        let fake = MemoryDirectory::new();
        let (first, _folder) = authenticator(fake.clone()).await;
        let (second, _other) = joined_authenticator(fake.clone(), &first).await;
        let mut sealed = vec![first.seal("c", b"s")];
        for removed_nodes in [1, 3] {
            // The removed node keeps the root key and the directory as it was.
            let copy = MemoryDirectory::new();
            copy.secrets.lock().clone_from(&fake.secrets.lock());
            let (removed, _stolen) = joined_authenticator(copy, &first).await;
            let opens = |token: &str| second.inner.open_token::<u8>("p", token).is_some();
            assert!(opens(&removed.inner.seal_token("p", &1)));

            first.rotate_vault_key(removed_nodes).await.unwrap();
            second.rotate_vault_key(removed_nodes).await.unwrap();
            assert!(!opens(&removed.inner.seal_token("p", &1)));
            assert!(opens(&first.inner.seal_token("p", &1)));
            let new = first.seal("c", b"s");
            assert!(removed.unseal("c", &new).is_none());
            sealed.push(new);
        }
        assert_eq!(fake.secrets.lock().len(), 2, "each removal causes one rotation");
        for secret in &sealed {
            assert_eq!(second.unseal("c", secret).unwrap(), b"s");
            assert!((0..secret.len()).all(|cut| second.unseal("c", &secret[..cut]).is_none()));
        }
    }

    #[test]
    fn secret_decrypts_only_unmodified_and_with_its_context() {
        let folder = tempfile::tempdir().unwrap();
        let vault = open(folder.path()).unwrap();
        let sealed = vault.seal("keytab", b"secret");
        assert!(!sealed.windows(6).any(|w| w == b"secret"));
        assert_eq!(vault.unseal("keytab", &sealed).unwrap().as_slice(), b"secret");
        assert!(vault.unseal("other", &sealed).is_none());
        for at in 0..sealed.len() {
            let mut damaged = sealed.clone();
            damaged[at] ^= 1;
            assert!(vault.unseal("keytab", &damaged).is_none(), "byte {at}");
            assert!(vault.unseal("keytab", &sealed[..at]).is_none(), "cut at {at}");
        }
    }

    #[test]
    fn key_survives_restart_and_differs_between_vaults() {
        let [folder, other] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let sealed = open(folder.path()).unwrap().seal("c", b"s");
        assert!(open(folder.path()).unwrap().unseal("c", &sealed).is_some());
        assert!(open(other.path()).unwrap().unseal("c", &sealed).is_none());
    }

    #[test]
    fn joining_node_decrypts_cluster_secrets() {
        let [first, second] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let cluster = open(first.path()).unwrap();
        let sealed = cluster.seal("c", b"s");
        // The second node has previously run on its own.
        let own = open(second.path()).unwrap().seal("c", b"own");
        for _ in 0..2 {
            seed_vault(second.path(), &cluster.key()).unwrap();
            let joined = open(second.path()).unwrap();
            assert_eq!(joined.unseal("c", &sealed).unwrap().as_slice(), b"s");
            assert!(joined.unseal("c", &own).is_none());
        }
        let old = second.path().join("vault.key.old-0");
        assert_eq!(fs::metadata(&old).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!second.path().join("vault.key.old-1").exists(), "the same key is not replaced");
        let new = tempfile::tempdir().unwrap();
        seed_vault(&new.path().join("auth"), &cluster.key()).unwrap();
        assert!(open(&new.path().join("auth")).unwrap().unseal("c", &sealed).is_some());
        assert!(seed_vault(new.path(), b"short").is_err());
    }

    #[test]
    fn corrupt_or_world_readable_key_is_rejected_not_replaced() {
        let folder = tempfile::tempdir().unwrap();
        open(folder.path()).unwrap();
        let path = folder.path().join(KEY_FILE);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(open(folder.path()).is_err());
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        fs::write(&path, b"short").unwrap();
        assert!(open(folder.path()).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"short");
    }
}
