//! The proxy for the server's outgoing HTTP and HTTPS requests.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Document, DocumentSpace};

/// The cluster's HTTP proxy. Without this document, all requests are sent directly.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HttpProxyConfig {
    /// The host name or IP address of the proxy.
    pub host: String,
    pub port: u16,
    /// The user name for Basic authentication. Empty disables authentication.
    pub user: String,
    /// The password, encrypted by the vault of the `auth` crate.
    pub password: Vec<u8>,
    /// The networks that are reached directly; see [`crate::parse_networks`].
    pub bypass_networks: String,
}

impl HttpProxyConfig {
    /// The key of the only document.
    pub const KEY: Uuid = Uuid::nil();
    /// The context under which the vault encrypts [`Self::password`].
    pub const SECRET_CONTEXT: &'static str = "http_proxy.password";
}

impl Document for HttpProxyConfig {
    const SPACE: DocumentSpace = DocumentSpace::HttpProxy;
    type Key = Uuid;
}
