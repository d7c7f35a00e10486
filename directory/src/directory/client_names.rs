//! The host name and the URL under which clients reach the cluster.
//!
//! Both come from settings and never from the `Host` header of a request, which the client chooses.

use super::Directory;
use crate::{key, parse_host, parse_hosts, parse_https_origin};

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
        let (host, port) =
            self.public_origin(https_port).unwrap_or_else(|| (node_host.to_owned(), 443));
        if port == 443 { format!("https://{host}") } else { format!("https://{host}:{port}") }
    }

    /// Returns the host name and port of [`Directory::public_url`], or `None` if neither setting is
    /// set.
    pub fn public_origin(&self, https_port: u16) -> Option<(String, u16)> {
        let configured = parse_https_origin(&self.text(key::PUBLIC_URL)).ok();
        configured.or_else(|| Some((self.client_host_name()?, https_port)))
    }

    /// Returns the names that a certificate must cover besides the nodes' host names: the client
    /// host name, followed by `tls.names`.
    pub fn shared_certificate_names(&self) -> Vec<String> {
        let client_host = self.client_host_name();
        let mut listed = parse_hosts(&self.text(key::TLS_NAMES)).unwrap_or_default();
        listed.retain(|name| Some(name) != client_host.as_ref());
        client_host.into_iter().chain(listed).collect()
    }
}
