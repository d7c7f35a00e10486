//! The host name and the URL under which clients reach the cluster.
//!
//! Both come from settings and never from the `Host` header of a request, which the client chooses.

use super::Directory;
use crate::{key, parse_host, parse_https_origin, settings::https_origin};

impl Directory {
    /// Returns the client host name in lower-case ASCII, or `None` if it is not set.
    pub fn client_host_name(&self) -> Option<String> {
        parse_host(&self.text(key::CLIENT_HOST_NAME)).ok()
    }

    /// Returns the host name that a node gives to clients: the client host name if it is set, and
    /// otherwise `node_host`, the node's own name.
    pub fn host_for_clients(&self, node_host: &str) -> String {
        self.client_host_name().unwrap_or_else(|| node_host.to_owned())
    }

    /// Returns the origin for links and URLs, such as `https://mail.example.com`, without a
    /// trailing slash.
    ///
    /// This is `http.public_url` if it is set, and otherwise the client host name with
    /// `https_port`. If neither setting is set, it is `node_host` with the default port.
    pub fn public_url(&self, node_host: &str, https_port: u16) -> String {
        match (parse_https_origin(&self.text(key::PUBLIC_URL)), self.client_host_name()) {
            (Ok((host, port)), _) => https_origin(&host, port),
            (Err(_), Some(host)) => https_origin(&host, https_port),
            (Err(_), None) => format!("https://{node_host}"),
        }
    }
}
