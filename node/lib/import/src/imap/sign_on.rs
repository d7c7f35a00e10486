//! Which commands open somebody's mailbox. No IO.

use zeroize::Zeroizing;

use super::codec::{Command, Status};
use crate::Trouble;

/// Whose mail, where, and by what right.
pub struct Account {
    /// Name or address of the server.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the line is protected.
    pub security: Security,
    /// SHA-256 of the one certificate that is trusted, instead of the system's authorities.
    pub fingerprint: Option<String>,
    /// The person's name there.
    pub login: String,
    /// Whose the password is.
    pub proof: Proof,
    /// The password.
    pub password: Zeroizing<String>,
}

/// How the line is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    /// TLS from the beginning.
    Tls,
    /// STARTTLS, or nothing is sent.
    Starttls,
    /// Not at all.
    None,
}

/// Whose a password is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// That of the login, which may name an administrator in the server's own way.
    Login,
    /// That of this administrator, who acts for the person (RFC 4616).
    ActingFor(String),
    /// The master password of Kerio Connect.
    Kerio,
    /// The secret of an application, for which a token is got (RFC 6749 §4.4).
    Application {
        /// Where tokens are got.
        url: String,
        /// Id of the application.
        client: String,
        /// What the token is for.
        scope: String,
    },
}

impl Account {
    /// All of them have to succeed. `secret`: the password, or the token that was got for it.
    pub(super) fn commands(
        &self,
        secret: &str,
        can: impl Fn(&str) -> bool,
    ) -> Result<Vec<Command>, Trouble> {
        let login = self.login.as_str();
        // LOGIN knows no code page; apart from that, it is what all servers do best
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

    /// Without the words of a server that repeats what it was sent.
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
