//! The location of a mailbox, with the credentials to read it.

use posthouse_remote_storage::{
    http::{HttpClient, Uri},
    net::OlderCiphers,
};
use zeroize::Zeroizing;

const DEFAULT_PATH: &str = "/EWS/Exchange.asmx";
const MAX_URL: usize = 1000;

/// A mailbox and the account that reads it. It deliberately does not implement `Debug`.
#[derive(Clone)]
pub struct EwsAccount {
    /// The `https` URL of the endpoint. Without a path, it stands for `/EWS/Exchange.asmx`.
    pub url: String,
    /// The SHA-256 fingerprint of a trusted certificate.
    pub fingerprint: Option<String>,
    /// Whether the server may use older protocol versions and cipher suites.
    pub older_ciphers: OlderCiphers,
    /// An email address of the mailbox.
    pub mailbox: String,
    /// The account that signs in, as `DOMAIN\name`, `DOMAIN/name` or a user principal name.
    pub user: String,
    pub password: Zeroizing<String>,
}

/// The server and the path to which requests are sent.
pub(crate) struct Endpoint {
    pub client: HttpClient,
    pub host: String,
    pub path: String,
}

impl Endpoint {
    pub(crate) fn new(
        url: &str,
        fingerprint: Option<&str>,
        older_ciphers: OlderCiphers,
    ) -> Result<Self, String> {
        let uri = url.parse::<Uri>().ok().filter(|_| url.len() <= MAX_URL);
        let uri = uri.filter(|uri| uri.scheme_str() == Some("https"));
        let uri = uri.ok_or("the EWS URL must have the form https://host/EWS/Exchange.asmx")?;
        let path = uri.path_and_query().map(|path| path.as_str()).filter(|path| *path != "/");
        let client = HttpClient::new(url, fingerprint).map_err(|error| error.message)?;
        Ok(Self {
            client: client.with_older_ciphers(older_ciphers),
            host: uri.host().unwrap_or_default().to_owned(),
            path: path.unwrap_or(DEFAULT_PATH).to_owned(),
        })
    }
}

impl EwsAccount {
    /// Validates the settings that do not depend on the mailbox.
    pub fn validate(url: &str, fingerprint: Option<&str>) -> Result<(), String> {
        Endpoint::new(url, fingerprint, OlderCiphers::Never).map(drop)
    }

    /// Returns the user name as Windows spells it. Exchange's IMAP service uses a slash instead of
    /// the backslash, so both are accepted.
    pub(crate) fn windows_name(&self) -> String {
        if self.user.contains('@') { self.user.clone() } else { self.user.replacen('/', "\\", 1) }
    }
}
