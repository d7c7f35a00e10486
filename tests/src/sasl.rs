//! Minimal SASL clients and their transports. Each mechanism and each protocol is implemented once,
//! and they can be combined freely.
//!
//! The clients deliberately share no code with the server, so that the same mistake is not made on
//! both sides.

mod carry;
mod certificate;
mod channel;
mod http;
mod kerberos;
mod ldap;
mod ntlm;
mod scram;
mod simple;
mod spnego;

use anyhow::Result;

pub use carry::{attempt, sign_on};
pub use certificate::{Authority, Certified};
pub use channel::{Channel, Tls};
pub use kerberos::{Kerberos, Token};
pub use ntlm::Ntlm;
pub use scram::Scram;
pub use simple::{Basic, Bearer, External, Login, Plain};
pub use spnego::Spnego;

/// The client side of a SASL exchange.
pub trait Client {
    /// Returns the initial response, or `None` if the server sends the first challenge.
    fn first(&mut self) -> Result<Option<Vec<u8>>>;
    /// Returns the response to a challenge, which is empty if the client has nothing more to send.
    fn next(&mut self, challenge: &[u8]) -> Result<Vec<u8>>;
}

/// The channel binding that a client puts into its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binding {
    /// No channel binding.
    None,
    /// The binding of the client's own connection.
    Right,
    /// The binding of another connection, as in a relay attack.
    Wrong,
}

impl Binding {
    /// Returns the binding data to send, given the data of the real connection.
    pub fn of(self, right: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::None => None,
            Self::Right => Some(right.to_vec()),
            Self::Wrong => Some(right.iter().map(|byte| byte ^ 1).collect()),
        }
    }
}
