//! Kerberos support through the MIT library and `libgssapi`. All calls block and must run on a
//! blocking thread.

mod acceptor;
mod error;
pub(crate) mod kpasswd;
pub(crate) mod principal;
mod realms;
mod sys;
pub(crate) mod token;

pub(crate) use acceptor::{AcceptStep, Acceptor, AcceptorContext};
pub(crate) use error::GssError;
pub(crate) use realms::RealmConfig;
pub use realms::set_krb5_config_path;
