//! Kerberos support through the MIT library and `libgssapi`. All calls block and must run on a
//! blocking thread.

mod acceptor;
mod error;
pub(crate) mod kpasswd;
mod password;
pub(crate) mod principal;
mod realms;
mod sys;
pub(crate) mod token;

pub(crate) use acceptor::{Acceptor, Context, Progress};
pub(crate) use error::GssError;
pub(crate) use password::prove_password;
pub use realms::know_realms;
pub(crate) use realms::{Realm, Realms};
