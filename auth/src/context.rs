//! The dependencies shared by all authentication modules: directory, clock, vault and blocks. This
//! module depends on none of the others.

use std::{path::PathBuf, sync::Arc};

use posthouse_cluster::{Timestamp, env::Clock};
use posthouse_directory::{AccountId, DocumentSpace, UnreadableDocument};
use ring::hmac;
use serde::de::DeserializeOwned;

use crate::{
    Blocks, CredentialId, credential::document_key, directory_access::DirectoryAccess,
    source_lookup::RefusedBinds, vault::Vault,
};

/// The configuration of an authenticator.
#[derive(Clone, Debug)]
pub struct AuthOptions {
    /// The directory in the node's state that holds the vault key, the pending blocks, and the
    /// decrypted keytab if an in-memory file is not possible.
    pub folder: PathBuf,
    /// This node's host name as clients know it, which is the host part of its service principal
    /// names.
    pub host: String,
}

pub(crate) struct AuthContext {
    pub(crate) directory: Arc<dyn DirectoryAccess>,
    pub(crate) options: AuthOptions,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) vault: Vault,
    pub(crate) blocks: Arc<Blocks>,
    pub(crate) refused_binds: RefusedBinds,
}

impl AuthContext {
    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Returns the name of an account for the audit log, or its id if the account does not exist.
    pub(crate) fn account_name(&self, account: AccountId) -> String {
        let known = self.directory.account(account);
        known.map_or_else(|| account.0.to_string(), |account| account.name.clone())
    }

    /// Returns the credential with this id if it exists. An unreadable credential is treated as
    /// missing, so nobody can authenticate with it.
    pub(crate) fn credential<T: DeserializeOwned>(
        &self,
        account: AccountId,
        id: CredentialId,
    ) -> Option<T> {
        self.try_credential(account, id).ok().flatten()
    }

    /// Works like [`Self::credential`], but returns an error for an unreadable record. Use this
    /// function if treating the record as missing would grant access.
    pub(crate) fn try_credential<T: DeserializeOwned>(
        &self,
        account: AccountId,
        id: CredentialId,
    ) -> Result<Option<T>, UnreadableDocument> {
        let (space, key) = (DocumentSpace::Credential, document_key(account, id));
        let text = self.directory.document(space, &key);
        text.map(|text| self.directory.decode(space, &key, &text)).transpose()
    }

    /// Computes HMAC-SHA-256 over the length-prefixed `parts`, with a key derived from the vault
    /// key and `purpose`. The hash is fast, so it is suitable only for long random secrets and for
    /// hashes that are discarded within minutes.
    pub(crate) fn keyed_hash(&self, purpose: &str, parts: &[&[u8]]) -> [u8; 32] {
        let root = hmac::Key::new(hmac::HMAC_SHA256, &self.vault.key());
        let key = hmac::sign(&root, format!("posthouse keyed hash: {purpose}").as_bytes());
        let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key.as_ref()));
        for part in parts {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
        let mut hash = [0; 32];
        hash.copy_from_slice(context.sign().as_ref());
        hash
    }
}
