//! Builds the commands that log in to a user's mailbox. This module performs no I/O.

use posthouse_remote_storage::net::OlderCiphers;
use zeroize::Zeroizing;

use super::codec::{ImapCommand, StatusResponse};
use crate::SourceError;

/// The server, user and credentials of a mailbox.
pub struct ImapAccount {
    /// The host name or IP address of the server.
    pub host: String,
    pub port: u16,
    pub security: ImapSecurity,
    /// The SHA-256 fingerprint of the only trusted certificate, which replaces the system's CAs.
    pub fingerprint: Option<String>,
    /// Whether the server may use older protocol versions and cipher suites.
    pub older_ciphers: OlderCiphers,
    /// The user name on the source server.
    pub login: String,
    pub method: LoginMethod,
    /// The password or client secret, depending on `method`.
    pub password: Zeroizing<String>,
}

/// The transport security of an IMAP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImapSecurity {
    /// Implicit TLS.
    Tls,
    /// Mandatory STARTTLS. No credentials are sent without it.
    Starttls,
    /// No encryption.
    None,
}

/// The authentication method, which determines whose password is used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginMethod {
    /// The password of `login`, which may include an administrator's name in a server-specific
    /// syntax.
    Password,
    /// The password of this administrator, who authorises as the user (RFC 4616).
    ProxyAuth(String),
    /// The master password of Kerio Connect.
    KerioMaster,
    /// The secret of an OAuth client, which is exchanged for an access token (RFC 6749 §4.4).
    ClientCredentials {
        /// The token endpoint.
        url: String,
        /// The client id.
        client: String,
        /// The scope of the token.
        scope: String,
    },
}

impl ImapAccount {
    /// Returns the login commands, all of which must succeed. `secret` is the password, or the
    /// access token that was obtained with it.
    pub(super) fn login_commands(
        &self,
        secret: &str,
        has_capability: impl Fn(&str) -> bool,
    ) -> Result<Vec<ImapCommand>, SourceError> {
        let login = self.login.as_str();
        // Servers support LOGIN best, but it has no defined charset, so AUTHENTICATE PLAIN is
        // preferred for non-ASCII credentials.
        let is_ascii = login.is_ascii() && secret.is_ascii();
        Ok(match &self.method {
            LoginMethod::Password
                if has_capability("AUTH=PLAIN")
                    && (has_capability("LOGINDISABLED") || !is_ascii) =>
            {
                vec![ImapCommand::sasl("PLAIN", &["\0", login, "\0", secret])]
            }
            LoginMethod::Password if has_capability("LOGINDISABLED") => {
                let reason = "the server does not accept passwords on this connection: choose \
                    TLS or STARTTLS";
                return Err(SourceError::Permanent(reason.into()));
            }
            LoginMethod::Password => {
                vec![ImapCommand::new("LOGIN").string(login.as_bytes()).string(secret.as_bytes())]
            }
            LoginMethod::ProxyAuth(name) => {
                vec![ImapCommand::sasl("PLAIN", &[login, "\0", name, "\0", secret])]
            }
            LoginMethod::KerioMaster => {
                let digest_password = Some(Zeroizing::new(secret.to_owned()));
                let master = ImapCommand { digest_password, ..ImapCommand::new("X-MASTERAUTH") };
                vec![master, ImapCommand::new("X-SETUSER").string(login.as_bytes())]
            }
            LoginMethod::ClientCredentials { .. } => {
                vec![ImapCommand::sasl(
                    "XOAUTH2",
                    &["user=", login, "\x01auth=Bearer ", secret, "\x01\x01"],
                )]
            }
        })
    }

    /// Builds the error for a rejected login. The server's text is omitted if it may echo the
    /// credentials.
    pub(super) fn login_error(&self, status: &StatusResponse, secret: &str) -> SourceError {
        let is_long = |word: &str| word.len() > 24;
        let is_echo = status.text.contains(secret)
            || status.text.contains(['"', '\\'])
            || status.text.split([' ', '[', ']']).any(is_long);
        let detail = if is_echo { String::new() } else { format!(" ({})", status.text) };
        let (host, login) = (&self.host, &self.login);
        SourceError::Permanent(format!(
            "{host} rejected the login of {login}{detail}: check the user name, the password and \
             the authentication method"
        ))
    }
}
