//! The cluster's machine accounts in external directories, which are stored alongside their
//! sources.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{SourceId, SourceSpec};
use posthouse_sources::{
    BindPassword,
    join::{Machine, MachineKey},
};
use zeroize::Zeroizing;

use crate::{context::AuthContext, directory_access::DirectoryAccess, vault::Vault};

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

/// Decrypts the password of a source's bind account. For a machine account, it is followed by those
/// that a controller has while a rotation is under way or has not yet replicated.
pub(crate) fn bind_password(ctx: &AuthContext, source: &SourceSpec) -> Option<BindPassword> {
    let secret = ctx.vault.unseal(SourceSpec::SECRET_CONTEXT, &source.bind_secret)?;
    let current = std::str::from_utf8(&secret).ok().filter(|secret| !secret.is_empty())?;
    let machine = ctx.directory.get::<Machine>(source.id).ok().flatten();
    let machine = machine.filter(|machine| machine.bind_name() == source.bind_name);
    let others = machine.iter().flat_map(|machine| {
        machine.pending.iter().chain(machine.previous.iter().max_by_key(|key| key.kvno))
    });
    let others = others.filter_map(|key| password(&ctx.vault, key));
    Some(others.fold(current.into(), |all: BindPassword, other| all.or(&other)))
}
