//! Builds the commands that log in to a user's mailbox. This module performs no I/O.

use zeroize::Zeroizing;

use super::codec::{Command, Status};
use crate::Trouble;

/// The server, user and credentials of a mailbox.
pub struct Account {
    /// The host name or IP address of the server.
    pub host: String,
    pub port: u16,
    pub security: Security,
    /// The SHA-256 fingerprint of the only trusted certificate, which replaces the system's CAs.
    pub fingerprint: Option<String>,
    /// The user name on the source server.
    pub login: String,
    pub proof: Proof,
    /// The password or client secret, depending on `method`.
    pub password: Zeroizing<String>,
}

/// The transport security of an IMAP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    /// Implicit TLS.
    Tls,
    /// Mandatory STARTTLS. No credentials are sent without it.
    Starttls,
    /// No encryption.
    None,
}

/// The authentication method, which determines whose password is used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// The password of `login`, which may include an administrator's name in a server-specific
    /// syntax.
    Login,
    /// The password of this administrator, who authorises as the user (RFC 4616).
    ActingFor(String),
    /// The master password of Kerio Connect.
    Kerio,
    /// The secret of an OAuth client, which is exchanged for an access token (RFC 6749 §4.4).
    Application {
        /// The token endpoint.
        url: String,
        /// The client id.
        client: String,
        /// The scope of the token.
        scope: String,
    },
}

impl Account {
    /// Returns the login commands, all of which must succeed. `secret` is the password, or the
    /// access token that was obtained with it.
    pub(super) fn commands(
        &self,
        secret: &str,
        can: impl Fn(&str) -> bool,
    ) -> Result<Vec<Command>, Trouble> {
        let login = self.login.as_str();
        // LOGIN has no defined charset, but is otherwise the method that servers support best.
        let is_ascii = login.is_ascii() && secret.is_ascii();
        Ok(match &self.proof {
            Proof::Login if can("AUTH=PLAIN") && (can("LOGINDISABLED") || !is_ascii) => {
                vec![Command::sasl("PLAIN", &["\0", login, "\0", secret])]
            }
            Proof::Login if can("LOGINDISABLED") => {
                let why = "the server takes no password on this line: choose TLS or STARTTLS";
                return Err(Trouble::Lasting(why.into()));
            }
            Proof::Login => {
                vec![Command::new("LOGIN").string(login.as_bytes()).string(secret.as_bytes())]
            }
            Proof::ActingFor(name) => {
                vec![Command::sasl("PLAIN", &[login, "\0", name, "\0", secret])]
            }
            Proof::Kerio => {
                let digest_of = Some(Zeroizing::new(secret.to_owned()));
                let master = Command { digest_of, ..Command::new("X-MASTERAUTH") };
                vec![master, Command::new("X-SETUSER").string(login.as_bytes())]
            }
            Proof::Application { .. } => {
                vec![Command::sasl(
                    "XOAUTH2",
                    &["user=", login, "\x01auth=Bearer ", secret, "\x01\x01"],
                )]
            }
        })
    }

    /// Builds the error for a rejected login. The server's text is omitted if it may echo the
    /// credentials.
    pub(super) fn refused(&self, end: &Status, secret: &str) -> Trouble {
        let is_long = |word: &str| word.len() > 24;
        let is_echo = end.text.contains(secret)
            || end.text.contains(['"', '\\'])
            || end.text.split([' ', '[', ']']).any(is_long);
        let said = if is_echo { String::new() } else { format!(" ({})", end.text) };
        let (host, login) = (&self.host, &self.login);
        Trouble::Lasting(format!(
            "{host} refuses the sign-on for {login}{said}: check the name, the password and the way to sign on"
        ))
    }
}
