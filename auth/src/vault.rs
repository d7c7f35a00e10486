//! Encrypts the secrets of the replicated directory with a key that is stored in the node's data
//! directory.

use std::{
    fs::{self, File, OpenOptions},
    io::{ErrorKind, Read, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt},
    path::Path,
};

use rand::RngCore;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use zeroize::Zeroizing;

const KEY_FILE: &str = "vault.key";
const KEY_LEN: usize = 32;
/// The first byte of the output of [`Vault::seal`]. It identifies the algorithm and layout so that
/// both can change.
const AES_256_GCM_V1: u8 = 1;

/// Encrypts secrets with AES-256-GCM, using random nonces and the context as associated data.
pub(crate) struct Vault {
    key: LessSafeKey,
    /// The raw key bytes, which joining nodes need.
    raw_key: Zeroizing<Vec<u8>>,
}

/// Installs the cluster's vault key on a joining node, before [`crate::Authenticator::open`] would
/// generate one in `folder`.
///
/// A crash leaves the old key, the complete new key, or no key. A different existing key is kept as
/// a backup file, because nothing else can decrypt its secrets.
pub fn seed_vault(folder: &Path, key: &[u8]) -> Result<(), String> {
    if key.len() != KEY_LEN {
        return Err(format!("the vault key has {} bytes instead of {KEY_LEN}", key.len()));
    }
    fs::create_dir_all(folder).map_err(|e| format!("{}: {e}", folder.display()))?;
    let path = folder.join(KEY_FILE);
    let in_file = |e: std::io::Error| format!("{}: {e}", path.display());
    match File::open(&path) {
        Ok(file) => {
            let existing = read_key(file, &path)?;
            if existing.as_slice() == key {
                return Ok(());
            }
            let old = (0..u32::MAX)
                .map(|n| folder.join(format!("{KEY_FILE}.old-{n}")))
                .find(|old| !old.exists());
            let old = old.ok_or_else(|| "there are too many old vault keys".to_owned())?;
            fs::hard_link(&path, old).map_err(in_file)?;
        }
        Err(e) if e.kind() == ErrorKind::NotFound => {}
        Err(e) => return Err(in_file(e)),
    }
    write_key(folder, &path, key).map_err(in_file)
}

impl Vault {
    /// Reads the key in `folder`, or generates one if there is none. A corrupt key, or one that
    /// other users can access, is an error. It is not replaced, because a new key would make every
    /// stored secret unreadable.
    pub(crate) fn open(folder: &Path) -> Result<Self, String> {
        fs::create_dir_all(folder).map_err(|e| format!("{}: {e}", folder.display()))?;
        let path = folder.join(KEY_FILE);
        let in_file = |e: std::io::Error| format!("{}: {e}", path.display());
        let key = match File::open(&path) {
            Ok(file) => read_key(file, &path)?,
            Err(e) if e.kind() == ErrorKind::NotFound => {
                generate_key(folder, &path).map_err(in_file)?
            }
            Err(e) => return Err(in_file(e)),
        };
        let unbound = UnboundKey::new(&AES_256_GCM, &key[..])
            .map_err(|_| format!("{}: not a valid vault key", path.display()))?;
        Ok(Self { key: LessSafeKey::new(unbound), raw_key: key })
    }

    /// Returns the raw key.
    pub(crate) fn key(&self) -> Zeroizing<Vec<u8>> {
        self.raw_key.clone()
    }

    /// Encrypts `secret` for `context`.
    pub(crate) fn seal(&self, context: &str, secret: &[u8]) -> Vec<u8> {
        let mut nonce = [0; NONCE_LEN];
        rand::rng().fill_bytes(&mut nonce);
        let mut text = secret.to_vec();
        let aad = Aad::from(context.as_bytes());
        let sealed =
            self.key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), aad, &mut text);
        if sealed.is_err() {
            // Encryption fails only above 64 GiB. The plaintext must never be returned.
            return Vec::new();
        }
        let mut out = Vec::with_capacity(1 + NONCE_LEN + text.len());
        out.push(AES_256_GCM_V1);
        out.extend_from_slice(&nonce);
        out.append(&mut text);
        out
    }

    /// Decrypts the output of `seal` for the same context.
    pub(crate) fn unseal(&self, context: &str, ciphertext: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (version, rest) = ciphertext.split_first()?;
        let (nonce, text) = rest.split_at_checked(NONCE_LEN)?;
        if *version != AES_256_GCM_V1 {
            return None;
        }
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        let mut text = Zeroizing::new(text.to_vec());
        let length =
            self.key.open_in_place(nonce, Aad::from(context.as_bytes()), &mut text).ok()?.len();
        text.truncate(length);
        Some(text)
    }
}

fn read_key(file: File, path: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    let mode = file.metadata().map_err(|e| e.to_string())?.permissions().mode();
    if mode & 0o077 != 0 {
        return Err(format!(
            "{}: the file is accessible to other users (mode {:o})",
            path.display(),
            mode & 0o777
        ));
    }
    let mut key = Zeroizing::new(Vec::with_capacity(KEY_LEN + 1));
    let read = file.take(KEY_LEN as u64 + 1).read_to_end(&mut key);
    read.map_err(|e| format!("{}: {e}", path.display()))?;
    if key.len() != KEY_LEN {
        return Err(format!("{}: {} bytes instead of {KEY_LEN}", path.display(), key.len()));
    }
    Ok(key)
}

fn generate_key(folder: &Path, path: &Path) -> std::io::Result<Zeroizing<Vec<u8>>> {
    let mut key = Zeroizing::new(vec![0; KEY_LEN]);
    rand::rng().fill_bytes(&mut key);
    write_key(folder, path, &key)?;
    Ok(key)
}

/// Writes and syncs the key under a temporary name before renaming it, so that a crash leaves a
/// complete key or none.
fn write_key(folder: &Path, path: &Path, key: &[u8]) -> std::io::Result<()> {
    let temporary = folder.join("vault.key.new");
    match fs::remove_file(&temporary) {
        Err(e) if e.kind() != ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    file.write_all(key)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_decrypts_only_unmodified_and_with_its_context() {
        let folder = tempfile::tempdir().unwrap();
        let vault = Vault::open(folder.path()).unwrap();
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
        let sealed = Vault::open(folder.path()).unwrap().seal("c", b"s");
        assert!(Vault::open(folder.path()).unwrap().unseal("c", &sealed).is_some());
        assert!(Vault::open(other.path()).unwrap().unseal("c", &sealed).is_none());
    }

    #[test]
    fn joining_node_decrypts_cluster_secrets() {
        let [first, second] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let cluster = Vault::open(first.path()).unwrap();
        let sealed = cluster.seal("c", b"s");
        // The second node has previously run on its own.
        let own = Vault::open(second.path()).unwrap().seal("c", b"own");
        for _ in 0..2 {
            seed_vault(second.path(), &cluster.key()).unwrap();
            let joined = Vault::open(second.path()).unwrap();
            assert_eq!(joined.unseal("c", &sealed).unwrap().as_slice(), b"s");
            assert!(joined.unseal("c", &own).is_none());
        }
        let old = second.path().join("vault.key.old-0");
        assert_eq!(fs::metadata(&old).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!second.path().join("vault.key.old-1").exists(), "the same key is not replaced");
        let new = tempfile::tempdir().unwrap();
        seed_vault(&new.path().join("auth"), &cluster.key()).unwrap();
        assert!(Vault::open(&new.path().join("auth")).unwrap().unseal("c", &sealed).is_some());
        assert!(seed_vault(new.path(), b"short").is_err());
    }

    #[test]
    fn corrupt_or_world_readable_key_is_rejected_not_replaced() {
        let folder = tempfile::tempdir().unwrap();
        Vault::open(folder.path()).unwrap();
        let path = folder.path().join(KEY_FILE);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(Vault::open(folder.path()).is_err());
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        fs::write(&path, b"short").unwrap();
        assert!(Vault::open(folder.path()).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"short");
    }
}
