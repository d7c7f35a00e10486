//! The identity with which this node authenticates to other nodes: its key, its certificate, the
//! CAs that it trusts and the peers that it knew when it joined. The files are in the `links`
//! directory and are written atomically.

use std::{fs, path::Path};

use anyhow::{Context, Result, bail};
use posthouse_cluster::{
    Environment, NodeId,
    ca::{CertificateAuthority, NodeKey, VALIDITY},
    link::Peer,
};
use posthouse_datadir::write_file;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

const KEY_FILE: &str = "node.key";
const TRUST_FILE: &str = "trust.json";
/// The file that holds the CA of a new cluster until the CA is stored, encrypted, in the directory.
const PENDING_CA_FILE: &str = "authority.new";

/// The certificates and peers of a node. This contains no secrets.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TrustStore {
    /// This node's certificate (DER).
    pub certificate: Vec<u8>,
    /// The trusted CA certificates (DER). There are two during a CA rotation.
    pub authorities: Vec<Vec<u8>>,
    /// The peers at the time this node joined. The directory takes precedence as soon as it is
    /// available.
    pub peers: Vec<Peer>,
    /// Whether this node joined an existing cluster and therefore must not bootstrap a new one.
    pub joined: bool,
}

/// The key and certificates of this node.
#[derive(Clone, Debug)]
pub struct NodeIdentity {
    pub(crate) key: NodeKey,
    pub trust: TrustStore,
}

/// Loads the node key from `folder`, or generates one if there is none.
pub fn key(folder: &Path) -> Result<NodeKey> {
    let path = folder.join(KEY_FILE);
    match fs::read(&path) {
        Ok(bytes) => NodeKey::from_bytes(&Zeroizing::new(bytes))
            .with_context(|| format!("{} cannot be used", path.display())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let key = NodeKey::generate()?;
            write_file(&path, &key.to_bytes(), true)?;
            Ok(key)
        }
        Err(error) => Err(error).with_context(|| format!("{} cannot be read", path.display())),
    }
}

impl NodeIdentity {
    /// Loads the identity of node `id`. The first node of a cluster creates its identity and the
    /// cluster CA.
    pub(crate) fn open(folder: &Path, id: u64, host: &str, env: &Environment) -> Result<Self> {
        let key = key(folder)?;
        if let Some(trust) = TrustStore::load(folder)? {
            return Ok(Self { key, trust });
        }
        let now = env.clock.now();
        let authority = match load_pending_ca(folder)? {
            Some(authority) => authority,
            None => {
                let authority = CertificateAuthority::generate(host, now)?;
                write_file(&folder.join(PENDING_CA_FILE), &authority.to_bytes(), true)?;
                authority
            }
        };
        let certificate =
            authority.issue_certificate(key.public_key(), NodeId(id), now, VALIDITY)?;
        let authorities = vec![authority.certificate_der().to_vec()];
        let trust = TrustStore { certificate, authorities, ..TrustStore::default() };
        trust.save(folder)?;
        Ok(Self { key, trust })
    }
}

impl TrustStore {
    /// Loads the trust store from `folder`, if it exists.
    pub fn load(folder: &Path) -> Result<Option<Self>> {
        let path = folder.join(TRUST_FILE);
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .with_context(|| format!("{} is damaged", path.display())),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("{} cannot be read", path.display())),
        }
    }

    /// Replaces the trust store in `folder`.
    pub fn save(&self, folder: &Path) -> Result<()> {
        if self.certificate.is_empty() || self.authorities.is_empty() {
            bail!("a node without a certificate cannot be saved");
        }
        write_file(&folder.join(TRUST_FILE), &serde_json::to_vec(self)?, false)
    }
}

/// Loads the CA that this node created and has not yet stored in the directory.
pub(crate) fn load_pending_ca(folder: &Path) -> Result<Option<CertificateAuthority>> {
    let path = folder.join(PENDING_CA_FILE);
    match fs::read(&path) {
        Ok(bytes) => CertificateAuthority::from_bytes(&Zeroizing::new(bytes))
            .map(Some)
            .with_context(|| format!("{} cannot be used", path.display())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("{} cannot be read", path.display())),
    }
}

/// Deletes the local copy of the CA after it has been stored in the directory.
pub(crate) fn remove_pending_ca(folder: &Path) -> Result<()> {
    let path = folder.join(PENDING_CA_FILE);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("{} cannot be removed", path.display()))
        }
        _ => Ok(()),
    }
}

/// Discards the state of an incomplete join, so that the node can bootstrap its own cluster.
pub fn discard_incomplete_join(folder: &Path) -> Result<()> {
    match TrustStore::load(folder)? {
        Some(trust) if trust.joined => {
            let path = folder.join(TRUST_FILE);
            fs::remove_file(&path).with_context(|| format!("{} cannot be removed", path.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_node_creates_ca_and_keeps_it_until_removed() {
        let folder = tempfile::tempdir().unwrap();
        let env = Environment::real();
        let first = NodeIdentity::open(folder.path(), 1, "a.example.test", &env).unwrap();
        let again = NodeIdentity::open(folder.path(), 1, "a.example.test", &env).unwrap();
        assert_eq!(first.trust.certificate, again.trust.certificate);
        assert_eq!(first.key.public_key(), again.key.public_key());
        let authority = load_pending_ca(folder.path()).unwrap().unwrap();
        assert_eq!(first.trust.authorities, [authority.certificate_der()]);
        remove_pending_ca(folder.path()).unwrap();
        remove_pending_ca(folder.path()).unwrap();
        assert!(load_pending_ca(folder.path()).unwrap().is_none());
        NodeIdentity::open(folder.path(), 1, "a.example.test", &env).unwrap();
    }

    #[test]
    fn corrupt_file_is_rejected_and_named_in_error() {
        let folder = tempfile::tempdir().unwrap();
        let env = Environment::real();
        NodeIdentity::open(folder.path(), 1, "a.example.test", &env).unwrap();
        fs::write(folder.path().join(TRUST_FILE), b"{").unwrap();
        let error = NodeIdentity::open(folder.path(), 1, "a.example.test", &env).unwrap_err();
        assert!(format!("{error:#}").contains(TRUST_FILE), "{error:#}");
        fs::write(folder.path().join(KEY_FILE), b"{").unwrap();
        let error = NodeIdentity::open(folder.path(), 1, "a.example.test", &env).unwrap_err();
        assert!(format!("{error:#}").contains(KEY_FILE), "{error:#}");
    }
}
