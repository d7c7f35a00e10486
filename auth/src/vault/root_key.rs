//! The root key, which all nodes store in their data directories and which never changes.

use std::{
    fs::{self, File, OpenOptions},
    io::{ErrorKind, Read, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt},
    path::Path,
};

use rand::Rng;
use zeroize::Zeroizing;

pub(super) const KEY_FILE: &str = "vault.key";
pub(super) const KEY_LEN: usize = 32;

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

/// Reads the key in `folder`, or generates one if there is none. A corrupt key, or one that other
/// users can access, is an error. It is not replaced, because a new key would make every stored
/// secret unreadable.
pub(super) fn open(folder: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    fs::create_dir_all(folder).map_err(|e| format!("{}: {e}", folder.display()))?;
    let path = folder.join(KEY_FILE);
    let in_file = |e: std::io::Error| format!("{}: {e}", path.display());
    match File::open(&path) {
        Ok(file) => read_key(file, &path),
        Err(e) if e.kind() == ErrorKind::NotFound => generate_key(folder, &path).map_err(in_file),
        Err(e) => Err(in_file(e)),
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
