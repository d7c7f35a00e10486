//! The settings of an IMAP source, and the account that they yield for one user.

use posthouse_import::{
    ImportSource, SourceError,
    imap::{self, ImapAccount, ImapSource, LoginMethod},
};
use posthouse_remote_storage::net::{self, OlderCiphers};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zeroize::Zeroizing;

use crate::credentials::SourceCredentials;

/// The transport security of the connection to an IMAP server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = MigrationSecurity)]
pub enum Security {
    /// Implicit TLS.
    #[default]
    Tls,
    /// Mandatory STARTTLS. No credentials are sent without it.
    Starttls,
    /// No encryption. Passwords and mail can be read in transit.
    None,
}

/// How to sign in to the mailboxes of an IMAP server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "by", rename_all = "snake_case")]
pub enum MigrationLogin {
    /// With each user's own password.
    #[default]
    Own,
    /// As an administrator who acts on behalf of each user (SASL PLAIN). Dovecot, Zimbra and Cyrus
    /// support this.
    Administrator {
        /// The administrator's user name.
        name: String,
    },
    /// As a Dovecot master user: `user*master`.
    Master {
        /// The name of the master user.
        name: String,
        /// The separator between the two names, usually `*`.
        separator: String,
    },
    /// As an Exchange account with full access to the mailboxes: `DOMAIN/administrator/user`.
    Exchange {
        /// The account name, as `DOMAIN/administrator`.
        name: String,
    },
    /// With the master password of Kerio Connect.
    Kerio,
    /// With the client secret of an application that is registered in Microsoft 365.
    Microsoft {
        /// The tenant ID.
        tenant: String,
        /// The application (client) ID.
        client: String,
    },
}

/// Returns whether a text can be the name of an account on the source server.
pub(crate) fn is_name(text: &str) -> bool {
    (1..=256).contains(&text.len()) && !text.contains(char::is_control)
}

/// The fields of [`crate::MigrationSource::Imap`].
pub(crate) struct ImapSettings<'a> {
    pub host: &'a str,
    pub port: u16,
    pub security: Security,
    pub fingerprint: Option<&'a str>,
    pub older_ciphers: OlderCiphers,
    pub login_method: &'a MigrationLogin,
}

impl ImapSettings<'_> {
    pub(crate) fn validate(&self) -> Result<(), String> {
        net::check_host(self.host).map_err(|error| error.message)?;
        net::parse_fingerprint(self.fingerprint).map_err(|error| error.message)?;
        let is_id = |text: &str| {
            is_name(text) && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c))
        };
        let (is_valid, reason) = match self.login_method {
            _ if self.port == 0 => (false, "the port must be between 1 and 65535"),
            MigrationLogin::Own | MigrationLogin::Kerio => (true, ""),
            MigrationLogin::Administrator { name } | MigrationLogin::Exchange { name } => {
                (is_name(name), "the administrator's user name is required")
            }
            MigrationLogin::Master { name, separator } => (
                is_name(name) && is_name(separator),
                "the master user's name and separator are required",
            ),
            MigrationLogin::Microsoft { tenant, client } => (
                is_id(tenant) && is_id(client),
                "the tenant and the application must be specified by their IDs",
            ),
        };
        if is_valid { Ok(()) } else { Err(reason.into()) }
    }

    pub(crate) fn account(
        &self,
        credentials: &SourceCredentials<'_>,
    ) -> Result<ImapAccount, SourceError> {
        let user = credentials.login.to_owned();
        let (login, method) = match self.login_method {
            MigrationLogin::Own => (user, LoginMethod::Password),
            MigrationLogin::Administrator { name } => (user, LoginMethod::ProxyAuth(name.clone())),
            MigrationLogin::Master { name, separator } => {
                (format!("{user}{separator}{name}"), LoginMethod::Password)
            }
            MigrationLogin::Exchange { name } => (format!("{name}/{user}"), LoginMethod::Password),
            MigrationLogin::Kerio => (user, LoginMethod::KerioMaster),
            MigrationLogin::Microsoft { tenant, client } => {
                let url = format!("https://login.microsoftonline.com/{tenant}/oauth2/v2.0/token");
                let scope = "https://outlook.office365.com/.default".to_owned();
                (user, LoginMethod::ClientCredentials { url, client: client.clone(), scope })
            }
        };
        let password = match self.login_method {
            MigrationLogin::Own => credentials
                .user_password
                .ok_or("the user's password for the source server is missing: enter it"),
            _ => credentials
                .administrator_password
                .ok_or("the administrator's password for the source server is missing: enter it"),
        };
        let password = password.map_err(|reason| SourceError::Permanent(reason.into()))?;
        let security = match self.security {
            Security::Tls => imap::ImapSecurity::Tls,
            Security::Starttls => imap::ImapSecurity::Starttls,
            Security::None => imap::ImapSecurity::None,
        };
        Ok(ImapAccount {
            host: self.host.to_owned(),
            port: self.port,
            security,
            fingerprint: self.fingerprint.map(str::to_owned),
            older_ciphers: self.older_ciphers,
            login,
            method,
            password: Zeroizing::new(password.to_owned()),
        })
    }

    pub(crate) fn open(
        &self,
        credentials: &SourceCredentials<'_>,
    ) -> Result<Box<dyn ImportSource>, SourceError> {
        let is_exchange = matches!(
            self.login_method,
            MigrationLogin::Exchange { .. } | MigrationLogin::Microsoft { .. }
        );
        let route = credentials.kerio_route.clone();
        let route = route.filter(|_| *self.login_method == MigrationLogin::Kerio);
        let source = ImapSource::new(self.account(credentials)?);
        Ok(Box::new(source.with_exchange(is_exchange).with_kerio_route(route)))
    }
}
