//! The Ed25519 keys that sign releases, and their rotation.
//!
//! A key that is replaced signs its successor. Every signed document carries all such rotations, so
//! a node that trusts any earlier key can verify it.

use std::{
    fs,
    io::{ErrorKind, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use anyhow::{Context, Result, anyhow, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_datadir::write_file;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use serde::{Deserialize, Serialize};

const ROTATION_CONTEXT: &[u8] = b"posthouse key rotation 1\0";
/// Limits the work that a document can cause before it has been verified.
const MAX_ROTATIONS: usize = 64;

/// A public key in base64.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicKey(pub(crate) String);

impl PublicKey {
    /// Loads all `*.pub` keys in a directory.
    pub fn load_all(folder: &Path) -> Vec<Self> {
        let entries =
            fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let keys = entries.filter(|path| path.extension().is_some_and(|end| end == "pub"));
        keys.filter_map(|path| Self::read(&path)).collect()
    }

    fn read(path: &Path) -> Option<Self> {
        let text = posthouse_text::read_file(path).ok()?;
        let line = text.lines().rfind(|line| !line.starts_with('#'))?.trim();
        (STANDARD.decode(line).ok()?.len() == 32).then(|| Self(line.to_owned()))
    }

    fn verifies(&self, context: &[u8], content: &[u8], signature: &[u8]) -> bool {
        let Ok(key) = STANDARD.decode(&self.0) else { return false };
        let message = [context, content].concat();
        UnparsedPublicKey::new(&ED25519, key).verify(&message, signature).is_ok()
    }
}

/// The statement of a key that another key succeeds it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRotation {
    from: PublicKey,
    to: PublicKey,
    /// The signature of `to` by `from`, in base64.
    signature: String,
}

impl KeyRotation {
    fn is_valid(&self) -> bool {
        let Ok(signature) = STANDARD.decode(&self.signature) else { return false };
        self.from.verifies(ROTATION_CONTEXT, self.to.0.as_bytes(), &signature)
    }
}

/// The only part of a document that is decoded before its signature has been verified.
#[derive(Default, Deserialize)]
struct UnverifiedDocument {
    rotations: Vec<KeyRotation>,
}

/// Returns whether a JSON document is signed by a trusted key, or by a successor of one according
/// to the document's member `rotations`. `context` names the purpose of the signature.
pub fn is_signed(trusted: &[PublicKey], context: &[u8], json: &[u8], signature: &[u8]) -> bool {
    let document: UnverifiedDocument = serde_json::from_slice(json).unwrap_or_default();
    let mut keys = trusted.to_vec();
    for rotation in document.rotations.into_iter().take(MAX_ROTATIONS) {
        if keys.contains(&rotation.from) && rotation.is_valid() {
            keys.push(rotation.to);
        }
    }
    keys.iter().any(|key| key.verifies(context, json, signature))
}

/// A publisher's private key, with the rotations that lead to it.
pub struct SigningKey {
    pair: Ed25519KeyPair,
    rotations: Vec<KeyRotation>,
}

impl SigningKey {
    /// Generates a key and writes it to `path`, and its public key to `PATH.pub`. If it replaces
    /// another key, the rotations are written to `PATH.rotations`.
    pub fn generate(path: &Path, replaces: Option<&Self>) -> Result<Self> {
        let secret = Ed25519KeyPair::generate_pkcs8(&ring::rand::SystemRandom::new())
            .map_err(|_| anyhow!("cannot generate a key"))?;
        let mut key = Self::from_pkcs8(secret.as_ref())?;
        if let Some(old) = replaces {
            ensure!(old.rotations.len() < MAX_ROTATIONS, "the key has been rotated too often");
            key.rotations.clone_from(&old.rotations);
            key.rotations.push(old.rotation_to(key.public_key()));
        }
        // An existing key is never overwritten, because installations that trust it could not be
        // updated any more.
        let file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        let mut file = file.with_context(|| format!("{} cannot be created", path.display()))?;
        file.write_all(secret.as_ref())?;
        file.sync_all()?;
        if !key.rotations.is_empty() {
            let rotations = serde_json::to_vec_pretty(&key.rotations)?;
            write_file(&path.with_added_extension("rotations"), &rotations, false)?;
        }
        let public = format!("{}\n", key.public_key().0);
        write_file(&path.with_added_extension("pub"), public.as_bytes(), false)?;
        Ok(key)
    }

    /// Reads the files that [`Self::generate`] has written.
    pub fn read(path: &Path) -> Result<Self> {
        let mut key = Self::from_pkcs8(&fs::read(path).context("the key cannot be read")?)?;
        key.rotations = match fs::read(path.with_added_extension("rotations")) {
            Ok(json) => serde_json::from_slice(&json).context("the key's rotations are damaged")?,
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(error).context("the key's rotations cannot be read"),
        };
        ensure!(
            key.rotations.last().is_none_or(|last| last.to == key.public_key()),
            "the rotations belong to another key"
        );
        Ok(key)
    }

    fn from_pkcs8(secret: &[u8]) -> Result<Self> {
        let pair = Ed25519KeyPair::from_pkcs8(secret)
            .map_err(|_| anyhow!("the file is not a private signing key, or is damaged"))?;
        Ok(Self { pair, rotations: Vec::new() })
    }

    fn rotation_to(&self, to: PublicKey) -> KeyRotation {
        let signature = STANDARD.encode(self.sign(ROTATION_CONTEXT, to.0.as_bytes()));
        KeyRotation { from: self.public_key(), to, signature }
    }

    pub fn public_key(&self) -> PublicKey {
        PublicKey(STANDARD.encode(self.pair.public_key().as_ref()))
    }

    /// Returns the rotations, oldest first.
    pub fn rotations(&self) -> &[KeyRotation] {
        &self.rotations
    }

    /// Returns the public keys of this key's predecessors, and its own.
    pub fn public_key_history(&self) -> Vec<PublicKey> {
        let earlier = self.rotations.iter().map(|rotation| rotation.from.clone());
        earlier.chain([self.public_key()]).collect()
    }

    /// Signs the concatenation of `context` and `content`.
    pub fn sign(&self, context: &[u8], content: &[u8]) -> Vec<u8> {
        self.pair.sign(&[context, content].concat()).as_ref().to_vec()
    }
}
