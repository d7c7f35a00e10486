//! The token with which the local command line proves that it can read the node's state directory.

use std::{
    fs, io,
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::digest::{SHA256, digest};

/// Authenticates any process that can read a file in the node's state directory. A new token is
/// generated at every start.
#[derive(Clone)]
pub struct LocalToken {
    hash: [u8; 32],
}

impl std::fmt::Debug for LocalToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LocalToken(…)")
    }
}

impl LocalToken {
    /// The name of the token file in the state directory.
    pub const FILE: &str = "command-line.token";

    /// Writes a new token that only the owner of `folder` can read, atomically replacing the
    /// previous one.
    pub fn create(folder: &Path) -> io::Result<Self> {
        let token = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
        let new = folder.join(format!("{}.new", Self::FILE));
        match fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut file =
            fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
        file.write_all(token.as_bytes())?;
        fs::rename(&new, Self::path(folder))?;
        Ok(Self::from_text(&token))
    }

    /// Reads the token of the node that uses `folder`, for the `Authorization: Bearer` header.
    pub fn read(folder: &Path) -> io::Result<String> {
        fs::read_to_string(Self::path(folder)).map(|text| text.trim().to_owned())
    }

    /// Creates a verifier for a known token.
    pub fn from_text(token: &str) -> Self {
        Self { hash: hash(token) }
    }

    /// Returns whether `token` matches. Hashes are compared, so the timing reveals nothing about
    /// the token.
    pub fn verify(&self, token: &str) -> bool {
        hash(token) == self.hash
    }

    fn path(folder: &Path) -> PathBuf {
        folder.join(Self::FILE)
    }
}

fn hash(token: &str) -> [u8; 32] {
    let mut out = [0; 32];
    out.copy_from_slice(digest(&SHA256, token.as_bytes()).as_ref());
    out
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn token_is_owner_only_and_replaced_at_each_start() {
        let folder = tempfile::tempdir().unwrap();
        let first = LocalToken::create(folder.path()).unwrap();
        let old = LocalToken::read(folder.path()).unwrap();
        assert!(first.verify(&old));
        let mode = fs::metadata(LocalToken::path(folder.path())).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let second = LocalToken::create(folder.path()).unwrap();
        assert!(!second.verify(&old));
        assert!(second.verify(&LocalToken::read(folder.path()).unwrap()));
    }
}
