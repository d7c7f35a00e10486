//! Describes migration sources, and opens them for one user.

use posthouse_import::{
    ImportSource, SourceError,
    dav::{DavAccount, DavSource},
    files::FileSource,
};
use posthouse_remote_storage::StorageLocation;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    credentials::SourceCredentials,
    imap::{ImapSettings, MigrationLogin, Security},
};

/// A migration source: a server or a set of files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[schema(as = MigrationOrigin)]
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
}

impl MigrationSource {
    /// Returns the location of the source, for display.
    pub fn address(&self) -> String {
        match self {
            Self::Imap { host, .. } => format!("imap://{host}"),
            Self::Dav { urls, .. } => urls.join(" "),
            Self::Files { place: location } => location.to_string(),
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
        )
    }

    /// Returns whether the source is a server. Objects from a server are stored byte for byte, and
    /// a folder that disappears from it was deleted. A file that disappears implies no deletion.
    pub(crate) fn is_server(&self) -> bool {
        !matches!(self, Self::Files { .. })
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        match self {
            Self::Imap { host, port, security, fingerprint, login_method } => {
                let (port, security, fingerprint) = (*port, *security, fingerprint.as_deref());
                ImapSettings { host, port, security, fingerprint, login_method }.validate()
            }
            Self::Dav { urls, fingerprint, administrator } => {
                let is_owner_login = administrator.is_none();
                DavAccount::validate(urls, fingerprint.as_deref(), is_owner_login)
            }
            Self::Files { place: location } => {
                location.open("").map(drop).map_err(|error| error.message)
            }
        }
    }

    /// Creates the import source for one user, without any I/O.
    pub(crate) fn open(
        &self,
        credentials: &SourceCredentials<'_>,
    ) -> Result<Box<dyn ImportSource>, SourceError> {
        match self {
            Self::Imap { host, port, security, fingerprint, login_method } => {
                let (port, security, fingerprint) = (*port, *security, fingerprint.as_deref());
                ImapSettings { host, port, security, fingerprint, login_method }.open(credentials)
            }
            Self::Dav { urls, fingerprint, administrator } => {
                let (user, password, of) = match administrator {
                    Some(name) => {
                        (name.as_str(), credentials.administrator_password, "the administrator's")
                    }
                    None => (credentials.login, credentials.user_password, "the user's"),
                };
                let missing = || {
                    SourceError::Permanent(format!(
                        "{of} password for the source server is missing: enter it"
                    ))
                };
                Ok(Box::new(DavSource::new(DavAccount {
                    urls: urls.clone(),
                    fingerprint: fingerprint.clone(),
                    owner: credentials.login.to_owned(),
                    user: user.to_owned(),
                    password: password.ok_or_else(missing)?.to_owned().into(),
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
                Ok(Box::new(files.with_other_users(credentials.all_logins.to_vec())))
            }
        }
    }
}
