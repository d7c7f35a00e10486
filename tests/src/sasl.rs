//! Minimal SASL clients and their transports. Each mechanism and each protocol is implemented once,
//! and they can be combined freely.
//!
//! The clients deliberately share no code with the server, so that the same mistake is not made on
//! both sides.

mod certificate;
mod channel;
mod http;
mod kerberos;
mod ldap;
mod managesieve;
mod ntlm;
mod scram;
mod simple;
mod spnego;
mod transport;

use anyhow::Result;

pub use certificate::{ClientCertificate, TestCa};
pub use channel::{TlsChannel, TlsClientConfig};
pub use http::{HttpResponse, authorization, http_request};
pub use kerberos::{Kerberos, KerberosOptions};
pub use managesieve::{put_script, try_managesieve_login};
pub use ntlm::Ntlm;
pub use scram::Scram;
pub use simple::{Basic, Bearer, External, Login, Plain, XOauth2};
pub use spnego::Spnego;
pub use transport::{login, try_login};

/// The client side of a SASL exchange.
pub trait SaslClient {
    /// Returns the initial response, or `None` if the server sends the first challenge.
    fn initial_response(&mut self) -> Result<Option<Vec<u8>>>;
    /// Returns the response to a challenge, which is empty if the client has nothing more to send.
    fn respond(&mut self, challenge: &[u8]) -> Result<Vec<u8>>;
}

/// The channel binding that a client puts into its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChannelBinding {
    /// No channel binding.
    None,
    /// The binding of the client's own connection.
    Correct,
    /// The binding of another connection, as in a relay attack.
    Wrong,
}

impl ChannelBinding {
    /// Returns the binding data to send, given the data of the real connection.
    pub fn data(self, correct: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::None => None,
            Self::Correct => Some(correct.to_vec()),
            Self::Wrong => Some(correct.iter().map(|byte| byte ^ 1).collect()),
        }
    }
}
