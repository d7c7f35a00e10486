//! The proxy for the server's outgoing HTTP and HTTPS requests.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The HTTP proxy. Its password is never returned.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct HttpProxyView {
    /// The host name or IP address; empty if no proxy is used.
    pub host: String,
    pub port: u16,
    /// The user name; empty if the proxy needs no authentication.
    pub user: String,
    /// The comma-separated networks that are reached directly.
    pub bypass_networks: String,
}

/// The HTTP proxy to use.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct HttpProxyInput {
    /// The host name or IP address. An empty value removes the proxy.
    pub host: String,
    /// The port. The default is 3128.
    pub port: Option<u16>,
    /// The user name for Basic authentication; empty for none.
    pub user: String,
    /// The password. If it is omitted, the stored password is kept for the same host, port and user.
    pub password: Option<String>,
    /// The comma-separated networks that are reached directly. If this is omitted, the stored list
    /// is kept, which initially has the loopback and private networks.
    pub bypass_networks: Option<String>,
}
