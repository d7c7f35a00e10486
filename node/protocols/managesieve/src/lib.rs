//! ManageSieve (RFC 5804): mail programs list, check, store and choose the scripts that sort a user's mail.
//!
//! [`codec`] turns bytes into commands, [`session`] decides without IO, [`serve()`] has the sockets.
#![forbid(unsafe_code)]

pub mod codec;
mod serve;
pub mod session;

pub use serve::{Context, serve};
