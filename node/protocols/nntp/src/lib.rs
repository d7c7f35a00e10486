//! The NNTP server for newsreaders (RFC 3977), with STARTTLS (RFC 4642) and AUTHINFO USER
//! (RFC 4643). It serves public mail folders as newsgroups and does not peer with other servers.
//!
//! [`codec`] parses commands, [`session`] executes them, and [`server`] handles network I/O. The
//! rules are in [`posthouse_mailbox::news`].
#![forbid(unsafe_code)]

pub mod codec;
#[doc(hidden)]
pub mod fuzz;
pub mod server;
pub mod session;

pub use server::{NntpContext, serve};
