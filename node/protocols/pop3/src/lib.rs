//! POP3 (RFC 1939) with capabilities (RFC 2449), STLS (RFC 2595) and SASL (RFC 5034): a view over the INBOX.
//!
//! [`codec`] turns bytes into commands and messages into lines, [`session`] decides, [`serve`] has the sockets.
#![forbid(unsafe_code)]

pub mod capability;
pub mod codec;
pub mod serve;
pub mod session;

pub use serve::{Context, Mode, Services, serve};
