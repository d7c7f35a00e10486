//! SCRAM-SHA-256 (RFC 5802, RFC 7677): messages, and the keys stored for local passwords.

pub(crate) mod keys;
pub(crate) mod message;
pub(crate) mod mode;

pub(crate) use keys::{ScramKeys, backfill, local_keys, store};
