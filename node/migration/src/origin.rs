//! Where things come from, and how that is opened for one person.

use posthouse_foreign::{Source, Trouble};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::imap::Server;

/// A server, or files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[schema(as = MigrationOrigin)]
pub enum Origin {
    /// Mail by IMAP.
    Imap {
        /// Name or address.
        host: String,
        /// Usually 993 with `tls`, else 143.
        port: u16,
        /// How the line is protected.
        #[serde(default)]
        security: Security,
        /// SHA-256 of a certificate that is trusted whoever has signed it.
        #[serde(default)]
        fingerprint: Option<String>,
        /// Whose password opens the mailboxes.
        #[serde(default)]
        sign_on: SignOn,
    },
}

/// How the line to an IMAP server is protected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = MigrationSecurity)]
pub enum Security {
    /// TLS from the beginning.
    #[default]
    Tls,
    /// STARTTLS; nothing is sent without it.
    Starttls,
    /// Not at all: passwords and mail can be read on the way.
    None,
}

/// Whose password opens the mailboxes of an IMAP server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "by", rename_all = "snake_case")]
#[schema(as = MigrationSignOn)]
pub enum SignOn {
    /// Each person's own.
    #[default]
    Own,
    /// An administrator's, who acts for each person (SASL PLAIN): Dovecot, Zimbra, Cyrus.
    Administrator {
        /// The administrator.
        name: String,
    },
    /// That of a master user of Dovecot: `person*master`.
    Master {
        /// The master user.
        name: String,
        /// Between the two names, usually `*`.
        separator: String,
    },
    /// That of an account with full access to the mailboxes of Exchange: `DOMAIN/administrator/person`.
    Exchange {
        /// `DOMAIN/administrator`.
        name: String,
    },
    /// The master password of Kerio Connect.
    Kerio,
    /// The secret of an application that is registered with Microsoft 365.
    Microsoft {
        /// Id of the tenant.
        tenant: String,
        /// Id of the application.
        client: String,
    },
}

/// Somebody for whom an origin is opened.
pub(crate) struct Whose<'a> {
    /// The name there.
    pub login: &'a str,
    /// Their own password.
    pub own: Option<&'a str>,
    /// That of the origin's administrator.
    pub administrator: Option<&'a str>,
}

impl Origin {
    /// Where it is, for people. A password is kept only while this stays the same.
    pub fn address(&self) -> String {
        match self {
            Self::Imap { host, .. } => format!("imap://{host}"),
        }
    }

    /// Whether it is a server. Its objects are stored byte for byte, and a folder that it has no more was deleted; a file that was taken
    /// away says nothing.
    pub(crate) fn is_server(&self) -> bool {
        matches!(self, Self::Imap { .. })
    }

    /// What is wrong with it.
    pub(crate) fn check(&self) -> Result<(), String> {
        match self {
            Self::Imap { host, port, security, fingerprint, sign_on } => {
                let (port, security, fingerprint) = (*port, *security, fingerprint.as_deref());
                Server { host, port, security, fingerprint, sign_on }.check()
            }
        }
    }

    /// Without IO.
    pub(crate) fn open(&self, whose: &Whose<'_>) -> Result<Box<dyn Source>, Trouble> {
        match self {
            Self::Imap { host, port, security, fingerprint, sign_on } => {
                let (port, security, fingerprint) = (*port, *security, fingerprint.as_deref());
                Server { host, port, security, fingerprint, sign_on }.open(whose)
            }
        }
    }
}
