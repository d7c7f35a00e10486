//! Password verification. The method depends on whether the account is local or mapped from an
//! external directory.

mod answer;
mod breaker;
pub(crate) mod change;
mod directories;
mod entry;
pub(crate) mod ldap;
mod local;
pub(crate) mod mapped;
mod policy;
mod reader;
mod refusal;
pub(crate) mod smartcard;
pub(crate) mod text;
pub(crate) mod unproven;

pub(crate) use directories::Directories;
pub(crate) use local::{Cost, Local};
pub(crate) use mapped::{options_of, source_of};
use reader::Places;
pub use refusal::DirectoryRefusal;
pub(crate) use unproven::Unproven;
