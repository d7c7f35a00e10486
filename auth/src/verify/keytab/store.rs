//! Holds the active keytab and keeps it in sync with the directory.

use std::{path::PathBuf, sync::Arc};

use parking_lot::RwLock;
use posthouse_directory::{Actor, Change, key};

use crate::{
    directory_access::DirectoryAccess,
    vault::Vault,
    verify::{kerberos::Acceptor, keytab::Keytab},
};

/// The name of the secret in the directory, which is also its encryption context.
const SECRET_NAME: &str = "keytab";
/// The length of a keytab file without entries.
const EMPTY_KEYTAB_LEN: usize = 2;

#[derive(Default)]
struct ActiveKeytab {
    /// The encrypted keytab from which the acceptor was built.
    ciphertext: Option<Arc<Vec<u8>>>,
    /// Whether RC4 keys were included.
    rc4: bool,
    acceptor: Option<Arc<Acceptor>>,
}

pub(crate) struct KeytabStore {
    directory: Arc<dyn DirectoryAccess>,
    folder: PathBuf,
    current: RwLock<ActiveKeytab>,
}

impl KeytabStore {
    pub(crate) fn new(directory: Arc<dyn DirectoryAccess>, folder: PathBuf) -> Self {
        Self { directory, folder, current: RwLock::default() }
    }

    pub(crate) fn acceptor(&self) -> Option<Arc<Acceptor>> {
        self.current.read().acceptor.clone()
    }

    /// Loads the keytab from the directory. This call blocks. An unusable keytab is logged and
    /// leaves the node without one, because a replaced keytab must not keep working.
    pub(crate) fn reload(&self, vault: &Vault) {
        let (ciphertext, rc4) =
            (self.directory.secret(SECRET_NAME), self.directory.flag(key::KERBEROS_RC4));
        {
            let current = self.current.read();
            if (&current.ciphertext, current.rc4) == (&ciphertext, rc4) {
                return;
            }
        }
        let acceptor = ciphertext.as_ref().and_then(|ciphertext| {
            let loaded = match vault.unseal(SECRET_NAME, ciphertext) {
                // The keytab is empty after the cluster has left its last directory.
                Some(plain) if plain.len() <= EMPTY_KEYTAB_LEN => return None,
                Some(plain) => Keytab::parse_with(&plain, rc4)
                    .and_then(|keytab| Acceptor::new(keytab, &self.folder)),
                None => Err("it was encrypted with a different vault key".to_owned()),
            };
            match loaded {
                Ok(acceptor) => {
                    let (entries, in_memory) =
                        (acceptor.keytab.entries.len(), acceptor.file.is_in_memory());
                    tracing::info!(target: "security", entries, in_memory, "keytab loaded");
                    Some(Arc::new(acceptor))
                }
                Err(error) => {
                    tracing::error!(target: "error", %error, "cannot load the keytab");
                    None
                }
            }
        });
        *self.current.write() = ActiveKeytab { ciphertext, rc4, acceptor };
    }

    /// Validates, encrypts and replicates a keytab, and returns its entries.
    pub(crate) async fn put(
        &self,
        vault: &Vault,
        actor: Actor,
        bytes: &[u8],
    ) -> Result<Vec<String>, String> {
        let rc4 = self.directory.flag(key::KERBEROS_RC4);
        let entries = list(&Keytab::parse_with(bytes, rc4)?);
        let ciphertext = vault.seal(SECRET_NAME, bytes);
        let change = Change::PutSecret { name: SECRET_NAME.to_owned(), ciphertext };
        self.directory.change(actor, change).await.map_err(|e| e.to_string())?;
        Ok(entries)
    }

    /// Returns the entries of the active keytab.
    pub(crate) fn list(&self) -> Vec<String> {
        self.acceptor().map(|acceptor| list(&acceptor.keytab)).unwrap_or_default()
    }
}

fn list(keytab: &Keytab) -> Vec<String> {
    keytab.entries.iter().map(ToString::to_string).collect()
}
