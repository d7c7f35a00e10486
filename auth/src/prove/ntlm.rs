//! NTLMv2 (MS-NLMP): messages, cryptography and the server side of an exchange. Account mapping and
//! authorization happen elsewhere.

mod av;
pub(crate) mod crypto;
pub(crate) mod domain;
mod flags;
mod holder;
pub(crate) mod local;
mod message;
mod networks;
mod refusal;
pub(crate) mod server;
mod signing;
mod status;
#[cfg(test)]
pub(crate) mod tests;
mod text;
mod way;

pub(crate) use av::TargetNames;
pub(crate) use crypto::Key;
pub(crate) use domain::{Domain, follow};
pub(crate) use flags::Flags;
pub use holder::ChannelHolder;
#[cfg(test)]
pub(crate) use local::hash_of;
pub(crate) use local::{
    complete as complete_local_hash, keep as keep_local_hash, make as local_hash,
};
pub(crate) use message::SIGNATURE;
pub(crate) use networks::contains;
pub use refusal::NtlmRefusal;
pub(crate) use server::{Issued, Rules, Session};
pub(crate) use signing::{Side, first_signature, is_first_signature};
