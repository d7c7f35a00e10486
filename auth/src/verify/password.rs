//! Password verification. The method depends on whether the account is local or mapped from an
//! external directory.

mod argon2id;
mod bind_result;
pub(crate) mod by_kerberos;
pub(crate) mod change;
mod circuit_breaker;
mod controllers;
mod directories;
mod entry;
mod entry_cache;
mod error;
mod expiry_warnings;
pub(crate) mod ldap;
mod lookup;
pub(crate) mod mapped;
mod ppolicy;
pub(crate) mod smartcard;
pub(crate) mod text;
pub(crate) mod verify_error;

pub(crate) use argon2id::{Argon2Cost, Argon2Hasher};
pub(crate) use controllers::ControllerPool;
pub(crate) use directories::{ExternalDirectories, account_source, source_options};
use entry_cache::EntryCache;
pub use error::DirectoryAuthError;
pub(crate) use verify_error::VerifyError;
