//! Where things come from, and how that is opened for one person.

use std::path::Path;

use posthouse_import::{
    Source, Trouble,
    dav::{Dav, DavAccount},
    files::Files,
};
use posthouse_remote_storage::Location;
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
    /// Calendars and contacts by CalDAV and CardDAV.
    Dav {
        /// The server, or where a person's collections are; 4 at most. `{name}` stands for the person's name there, `{local}` and
        /// `{domain}` for its parts.
        urls: Vec<String>,
        /// SHA-256 of a certificate that is trusted whoever has signed it.
        #[serde(default)]
        fingerprint: Option<String>,
        /// Who signs on for everybody; the URLs must name the person then. Without one, each person's own password is used.
        #[serde(default)]
        administrator: Option<String>,
    },
    /// Files, in a folder or with a name for each person: mbox, Maildir, `.eml`, Kerio's store, PST, `.ics`, `.vcf`.
    Files {
        /// Where they lie. The origin's password is its secret.
        place: Location,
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
    /// A folder of this node for what has to be unpacked.
    pub scratch: &'a Path,
    /// The names there of all people of the move; needed for files only.
    pub all: &'a [String],
}

impl Origin {
    /// Where it is, for people.
    pub fn address(&self) -> String {
        match self {
            Self::Imap { host, .. } => format!("imap://{host}"),
            Self::Dav { urls, .. } => urls.join(" "),
            Self::Files { place } => place.to_string(),
        }
    }

    /// Who gets a password, and how. One that is kept is used only while this stays the same.
    pub(crate) fn receiver(&self) -> String {
        let Self::Imap { host, port, security, sign_on, .. } = self else { return self.address() };
        let clear = if *security == Security::None { ", clear" } else { "" };
        // this secret goes to Microsoft; the server gets only a token
        let token = if matches!(sign_on, SignOn::Microsoft { .. }) { ", token" } else { "" };
        format!("{host}:{port}{clear}{token}")
    }

    /// Whether it is opened by each person's own password.
    pub(crate) fn takes_own_passwords(&self) -> bool {
        matches!(
            self,
            Self::Imap { sign_on: SignOn::Own, .. } | Self::Dav { administrator: None, .. }
        )
    }

    /// Whether it is a server. Its objects are stored byte for byte, and a folder that it has no more was deleted; a file that was taken
    /// away says nothing.
    pub(crate) fn is_server(&self) -> bool {
        !matches!(self, Self::Files { .. })
    }

    /// What is wrong with it.
    pub(crate) fn check(&self) -> Result<(), String> {
        match self {
            Self::Imap { host, port, security, fingerprint, sign_on } => {
                let (port, security, fingerprint) = (*port, *security, fingerprint.as_deref());
                Server { host, port, security, fingerprint, sign_on }.check()
            }
            Self::Dav { urls, fingerprint, administrator } => {
                let is_own = administrator.is_none();
                DavAccount::check(urls, fingerprint.as_deref(), is_own)
            }
            Self::Files { place } => place.open("").map(drop).map_err(|error| error.what),
        }
    }

    /// Without IO.
    pub(crate) fn open(&self, whose: &Whose<'_>) -> Result<Box<dyn Source>, Trouble> {
        match self {
            Self::Imap { host, port, security, fingerprint, sign_on } => {
                let (port, security, fingerprint) = (*port, *security, fingerprint.as_deref());
                Server { host, port, security, fingerprint, sign_on }.open(whose)
            }
            Self::Dav { urls, fingerprint, administrator } => {
                let (user, password, of) = match administrator {
                    Some(name) => (name.as_str(), whose.administrator, "the administrator's"),
                    None => (whose.login, whose.own, "this person's"),
                };
                let missing =
                    || Trouble::Lasting(format!("{of} password there is missing: enter it"));
                Ok(Box::new(Dav::new(DavAccount {
                    urls: urls.clone(),
                    fingerprint: fingerprint.clone(),
                    person: whose.login.to_owned(),
                    user: user.to_owned(),
                    password: password.ok_or_else(missing)?.to_owned().into(),
                    is_own: administrator.is_none(),
                })))
            }
            Self::Files { place } => {
                let place = place.open(whose.administrator.unwrap_or_default());
                let place = place.map_err(|error| Trouble::Lasting(error.to_string()))?;
                let files = Files::new(place, whose.login, whose.scratch.to_owned());
                Ok(Box::new(files.beside(whose.all.to_vec())))
            }
        }
    }
}
