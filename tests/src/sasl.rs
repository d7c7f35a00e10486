//! Small SASL clients and what carries them: each mechanism once, each protocol once, any two together.
//!
//! Written apart from the server's side on purpose, so that a mistake is not made twice in the same way.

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

/// The client's side of an exchange.
pub trait Client {
    /// What is said before the server has said anything; `None` if the server speaks first.
    fn first(&mut self) -> Result<Option<Vec<u8>>>;
    /// The answer to a challenge; empty if there is nothing more to say.
    fn next(&mut self, challenge: &[u8]) -> Result<Vec<u8>>;
}

/// Which channel binding a client puts into its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binding {
    /// None.
    None,
    /// That of its connection.
    Right,
    /// That of another one, as a relay would.
    Wrong,
}

impl Binding {
    /// The data, from that of the connection.
    pub fn of(self, right: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::None => None,
            Self::Right => Some(right.to_vec()),
            Self::Wrong => Some(right.iter().map(|byte| byte ^ 1).collect()),
        }
    }
}
