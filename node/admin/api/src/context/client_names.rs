//! The host name and the URL that this node gives to clients.

use std::net::SocketAddr;

use posthouse_http::ClientSettings;

use super::HttpContext;

impl HttpContext {
    /// Returns the origin for links and URLs. See [`posthouse_directory::Directory::public_url`].
    pub fn public_url(&self) -> String {
        self.directory.public_url(&self.host, self.https_port())
    }

    /// Returns the host name and port of the public URL, or `None` if the settings define none.
    pub(crate) fn public_origin(&self) -> Option<(String, u16)> {
        self.directory.public_origin(self.https_port())
    }

    /// Returns the settings that autoconfig and Autodiscover give to clients.
    pub(crate) fn client_settings(&self) -> ClientSettings {
        ClientSettings::load(&self.directory, &self.auth, &self.host, self.https_port())
    }

    /// Returns the port of the HTTPS listener, or 443 if the node has none.
    pub(crate) fn https_port(&self) -> u16 {
        let https = (self.nodes.services)().into_iter().find(|service| service.name == "https");
        let address = https.and_then(|https| https.addresses.first()?.parse::<SocketAddr>().ok());
        address.map_or(443, |address| address.port())
    }
}
