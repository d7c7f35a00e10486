//! Describes migration sources, and opens them for one user.

use posthouse_ews_source::{EwsAccount, EwsSource};
use posthouse_import::{
    ImportSource, KerioRoute, SourceError,
    dav::{DavAccount, DavSource},
    files::FileSource,
};
use posthouse_remote_storage::{StorageLocation, net::OlderCiphers};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zeroize::Zeroizing;

use crate::{
    credentials::SourceCredentials,
    imap::{ImapSettings, MigrationLogin, Security, is_name},
};

/// A migration source: a server or a set of files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum MigrationSource {
    /// Mail on an IMAP server.
    Imap {
        /// The host name or IP address.
        host: String,
        /// The port, usually 993 with `tls` and otherwise 143.
        port: u16,
        /// The transport security of the connection.
        #[serde(default)]
        security: Security,
        /// The SHA-256 fingerprint of a certificate that is trusted regardless of its issuer.
        #[serde(default)]
        fingerprint: Option<String>,
        /// Whether the server may use TLS 1.0 and 1.1, CBC cipher suites and RSA key exchange, as
        /// Windows Server 2012 R2 and older require. Its certificate is verified as usual.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        allow_older_ciphers: bool,
        /// How to sign in to the mailboxes.
        #[serde(default)]
        #[serde(rename = "sign_on")]
        login_method: MigrationLogin,
    },
    /// Calendars and contacts on a CalDAV or CardDAV server.
    Dav {
        /// Up to 4 URLs of the server or of a user's collections. `{name}` stands for the user name
        /// on the source server, and `{local}` and `{domain}` for its parts.
        urls: Vec<String>,
        /// The SHA-256 fingerprint of a certificate that is trusted regardless of its issuer.
        #[serde(default)]
        fingerprint: Option<String>,
        /// Whether the server may use TLS 1.0 and 1.1, CBC cipher suites and RSA key exchange, as
        /// Windows Server 2012 R2 and older require. Its certificate is verified as usual.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        allow_older_ciphers: bool,
        /// The account that signs in on behalf of all users. The URLs must then contain a
        /// placeholder for the user. If this is not set, each user's own password is used.
        #[serde(default)]
        administrator: Option<String>,
    },
    /// Files, with one directory or file name per user: mbox, Maildir, `.eml`, the Kerio Connect
    /// store, PST, `.ics` or `.vcf`.
    Files {
        /// The location of the files. The source's password is used as the secret for the location.
        place: StorageLocation,
    },
    /// Calendars, contacts, tasks, notes, permissions, delegates, rules, out-of-office replies and
    /// public folders on an Exchange server. The mail of users needs an IMAP source.
    Ews {
        /// The `https` URL of Exchange Web Services. The default path is `/EWS/Exchange.asmx`.
        url: String,
        /// The SHA-256 fingerprint of a certificate that is trusted regardless of its issuer.
        #[serde(default)]
        fingerprint: Option<String>,
        /// Whether the server may use TLS 1.0 and 1.1, CBC cipher suites and RSA key exchange, as
        /// Windows Server 2012 R2 and older require. Its certificate is verified as usual.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        allow_older_ciphers: bool,
        /// The service account, as `DOMAIN\name` or a user principal name. It impersonates each
        /// user if it may, and otherwise needs full access to the mailboxes. If this is not set,
        /// each user's own password is used.
        #[serde(default)]
        administrator: Option<String>,
    },
}

/// Returns the name and the password with which a source that may have an administrator signs in.
fn account_of<'a>(
    administrator: Option<&'a str>,
    credentials: &SourceCredentials<'a>,
) -> Result<(String, Zeroizing<String>), SourceError> {
    let (user, password, of) = match administrator {
        Some(name) => (name, credentials.administrator_password, "the administrator's"),
        None => (credentials.login, credentials.user_password, "the user's"),
    };
    let missing = || {
        SourceError::Permanent(format!("{of} password for the source server is missing: enter it"))
    };
    Ok((user.to_owned(), password.ok_or_else(missing)?.to_owned().into()))
}

impl MigrationSource {
    /// Returns whether the source is an Exchange server, which also has rooms and public folders.
    pub fn is_ews(&self) -> bool {
        matches!(self, Self::Ews { .. })
    }

    pub(crate) fn allows_older_ciphers(&self) -> bool {
        match self {
            Self::Imap { allow_older_ciphers, .. }
            | Self::Dav { allow_older_ciphers, .. }
            | Self::Ews { allow_older_ciphers, .. } => *allow_older_ciphers,
            Self::Files { .. } => false,
        }
    }

    /// Returns whether the source is the IMAP service of Kerio Connect.
    pub(crate) fn is_kerio(&self) -> bool {
        matches!(self, Self::Imap { login_method: MigrationLogin::Kerio, .. })
    }

    /// Returns a new link between the sources if they combine Kerio Connect with files.
    pub(crate) fn kerio_route(all: &[Self]) -> Option<KerioRoute> {
        let has_files = all.iter().any(|source| !source.is_server());
        (has_files && all.iter().any(Self::is_kerio)).then(KerioRoute::default)
    }

    /// Returns the location of the source, for display.
    pub fn address(&self) -> String {
        match self {
            Self::Imap { host, .. } => format!("imap://{host}"),
            Self::Dav { urls, .. } => urls.join(" "),
            Self::Files { place: location } => location.to_string(),
            Self::Ews { url, .. } => url.clone(),
        }
    }

    /// Identifies where and how a password is sent. A stored password is used only while this value
    /// stays the same.
    pub(crate) fn password_destination(&self) -> String {
        let Self::Imap { host, port, security, login_method, .. } = self else {
            return self.address();
        };
        let clear = if *security == Security::None { ", clear" } else { "" };
        // With Microsoft 365 authentication, the secret goes to Microsoft and the IMAP server
        // receives only a token, so this counts as a different destination.
        let token =
            if matches!(login_method, MigrationLogin::Microsoft { .. }) { ", token" } else { "" };
        format!("{host}:{port}{clear}{token}")
    }

    /// Returns whether the source is opened with each user's own password.
    pub(crate) fn uses_user_passwords(&self) -> bool {
        matches!(
            self,
            Self::Imap { login_method: MigrationLogin::Own, .. }
                | Self::Dav { administrator: None, .. }
                | Self::Ews { administrator: None, .. }
        )
    }

    /// Returns whether the source is a server. Objects from a server are stored byte for byte, and
    /// a folder that disappears from it was deleted. A file that disappears implies no deletion.
    pub fn is_server(&self) -> bool {
        !matches!(self, Self::Files { .. })
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        let older_ciphers = OlderCiphers::of_source(self.allows_older_ciphers());
        match self {
            Self::Imap { host, port, security, fingerprint, login_method, .. } => {
                let (port, security, fingerprint) = (*port, *security, fingerprint.as_deref());
                ImapSettings { host, port, security, fingerprint, older_ciphers, login_method }
                    .validate()
            }
            Self::Dav { urls, fingerprint, administrator, .. } => {
                let is_owner_login = administrator.is_none();
                DavAccount::validate(urls, fingerprint.as_deref(), is_owner_login)
            }
            Self::Files { place: location } => {
                location.open("").map(drop).map_err(|error| error.message)
            }
            Self::Ews { administrator: Some(name), .. } if !is_name(name) => {
                Err("the service account's user name is required".into())
            }
            Self::Ews { url, fingerprint, .. } => EwsAccount::validate(url, fingerprint.as_deref()),
        }
    }

    /// Creates the import source for one user, without any I/O.
    pub(crate) fn open(
        &self,
        credentials: &SourceCredentials<'_>,
    ) -> Result<Box<dyn ImportSource>, SourceError> {
        let older_ciphers = OlderCiphers::of_source(self.allows_older_ciphers());
        match self {
            Self::Imap { host, port, security, fingerprint, login_method, .. } => {
                let (port, security, fingerprint) = (*port, *security, fingerprint.as_deref());
                ImapSettings { host, port, security, fingerprint, older_ciphers, login_method }
                    .open(credentials)
            }
            Self::Dav { urls, fingerprint, administrator, .. } => {
                let (user, password) = account_of(administrator.as_deref(), credentials)?;
                Ok(Box::new(DavSource::new(DavAccount {
                    urls: urls.clone(),
                    fingerprint: fingerprint.clone(),
                    older_ciphers,
                    owner: credentials.login.to_owned(),
                    user,
                    password,
                    is_owner_login: administrator.is_none(),
                })))
            }
            Self::Files { place: location } => {
                let location =
                    location.open(credentials.administrator_password.unwrap_or_default());
                let location =
                    location.map_err(|error| SourceError::Permanent(error.to_string()))?;
                let files =
                    FileSource::new(location, credentials.login, credentials.scratch.to_owned());
                let files = files.with_other_users(credentials.all_logins.to_vec());
                Ok(Box::new(files.with_kerio_route(credentials.kerio_route.clone())))
            }
            Self::Ews { url, fingerprint, administrator, .. } => {
                let (user, password) = account_of(administrator.as_deref(), credentials)?;
                Ok(Box::new(EwsSource::new(EwsAccount {
                    url: url.clone(),
                    fingerprint: fingerprint.clone(),
                    older_ciphers,
                    mailbox: credentials.login.to_owned(),
                    user,
                    password,
                })?))
            }
        }
    }
}
