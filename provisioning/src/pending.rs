//! The configuration of an answers file, between setup and its application by the running node.

use posthouse_auth::Authenticator;
use posthouse_directory::DomainId;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::config_file::ConfigFile;

const SEAL_CONTEXT: &str = "setup.configuration";

/// A configuration that has yet to be applied.
#[derive(Debug, Serialize, Deserialize)]
pub struct PendingConfiguration {
    /// The domain that the same setup creates. If it does not exist, that setup has failed.
    pub domain: DomainId,
    /// Whether the answers connect a directory, to whose accounts the file may refer.
    pub awaits_directory: bool,
    pub file: ConfigFile,
}

impl PendingConfiguration {
    /// Encrypts it like a stored secret, because it outlasts the answers file.
    pub(crate) fn seal(&self, auth: &Authenticator) -> Result<Vec<u8>, serde_json::Error> {
        Ok(auth.seal(SEAL_CONTEXT, &Zeroizing::new(serde_json::to_vec(self)?)))
    }

    /// Decrypts what setup has stored on this node.
    pub fn unseal(sealed: &[u8], auth: &Authenticator) -> Option<Self> {
        serde_json::from_slice(&Zeroizing::new(auth.unseal(SEAL_CONTEXT, sealed)?)).ok()
    }
}
