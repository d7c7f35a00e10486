//! Opens and verifies signed S/MIME messages (RFC 8551).
//!
//! The crate makes no network requests, so the caller checks [`Signer::chain`] for revocation. All
//! functions block, and must not run on the async runtime.
#![forbid(unsafe_code)]

pub mod ber;
mod certificate;
mod message;
mod signed_data;
mod signer_info;
#[cfg(test)]
mod tests;
mod verification;

pub use certificate::{CertificateError, SYSTEM_ROOTS, validate_certificate};
pub use message::{SignedMessage, open_opaque};
pub use verification::{Failure, Signer, Verification};
