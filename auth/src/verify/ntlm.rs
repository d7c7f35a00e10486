//! NTLMv2 (MS-NLMP): messages, cryptography and both sides of an exchange. Account mapping and
//! authorization happen elsewhere.

mod av_pairs;
mod channel_config;
mod client;
pub(crate) mod crypto;
pub(crate) mod domain;
mod error;
mod flags;
mod forwarder;
pub(crate) mod local;
mod message;
mod networks;
pub(crate) mod server;
mod signing;
mod status;
#[cfg(test)]
pub(crate) mod tests;
mod text;

pub(crate) use av_pairs::TargetNames;
pub use client::{NtlmClient, NtlmTarget};
pub(crate) use crypto::Key;
pub(crate) use domain::{NtlmDomain, watch_membership};
pub use error::NtlmError;
pub(crate) use flags::NegotiateFlags;
pub use forwarder::NetlogonForwarder;
#[cfg(test)]
pub(crate) use local::stored_hash;
pub(crate) use local::{
    backfill as backfill_local_hash, derive as local_hash, store as store_local_hash,
};
pub(crate) use message::SIGNATURE;
pub(crate) use networks::contains;
pub(crate) use server::{NtlmPolicy, NtlmSession, PendingChallenge};
pub(crate) use signing::{Side, first_signature, is_first_signature};
