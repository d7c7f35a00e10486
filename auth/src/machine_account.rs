//! The cluster's machine accounts in external directories, which are stored alongside their
//! sources.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::SourceId;
use posthouse_sources::join::{Machine, MachineKey};
use zeroize::Zeroizing;

use crate::{directory_access::DirectoryAccess, vault::Vault};

/// The vault context for encrypting a machine account's password.
pub(crate) const PASSWORD_CONTEXT: &str = "machine.password";

/// A machine account and its source.
#[derive(Clone, Debug)]
pub struct MachineAccount {
    /// The source to which the account belongs.
    pub source: SourceId,
    /// The stored account data.
    pub machine: Machine,
}

/// Returns all stored machine accounts.
pub(crate) fn machine_accounts(directory: &dyn DirectoryAccess) -> Vec<MachineAccount> {
    let all = directory.get_all::<Machine>().into_iter();
    all.map(|(source, machine)| MachineAccount { source, machine }).collect()
}

/// Decrypts a machine account's password. Returns `None` if it was encrypted with a different vault
/// key.
pub(crate) fn password(vault: &Vault, key: &MachineKey) -> Option<Zeroizing<String>> {
    let sealed = STANDARD.decode(&key.secret).ok()?;
    let secret = vault.unseal(PASSWORD_CONTEXT, &sealed)?;
    Some(Zeroizing::new(std::str::from_utf8(&secret).ok()?.to_owned()))
}
