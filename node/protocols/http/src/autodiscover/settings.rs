//! The settings that autoconfig and Autodiscover give to clients.

use posthouse_auth::{Authenticator, Service, membership::Membership};
use posthouse_directory::{ClientPorts, Directory, key};

use crate::exchange::{ACTIVESYNC_SEGMENT, EWS_PATH};

/// The services for which autoconfig can name Kerberos.
const MAIL_SERVICES: [Service; 3] = [Service::Imap, Service::Pop3, Service::Submission];

/// The server settings for clients.
#[derive(Clone, Debug)]
pub struct ClientSettings {
    /// The host name for IMAP, POP3 and SMTP.
    pub host: String,
    pub ports: ClientPorts,
    /// The origin of CalDAV, CardDAV and Autodiscover, without a trailing slash.
    pub public_url: String,
    /// The services for which Kerberos is offered.
    pub kerberos: Vec<Service>,
    /// Whether Kerberos is listed before the password.
    pub prefers_kerberos: bool,
    /// The URL of the ActiveSync endpoint, or `None` while ActiveSync is disabled.
    pub activesync_url: Option<String>,
    /// The URL of the EWS endpoint, or `None` while EWS is disabled or some node lacks it.
    pub ews_url: Option<String>,
}

impl ClientSettings {
    /// Reads the current settings of the node that is named `node_host`.
    pub fn load(
        directory: &Directory,
        auth: &Authenticator,
        node_host: &str,
        https_port: u16,
    ) -> Self {
        let host = directory.host_for_clients(node_host);
        let position = directory.text(key::AUTOCONFIG_KERBEROS);
        let is_offered = position != "off";
        let membership = Membership::new(auth.clone(), directory.clone());
        let kerberos = MAIL_SERVICES
            .into_iter()
            .filter(|service| is_offered && membership.accepts_tickets_for(*service, &host))
            .collect();
        let public_url = directory.public_url(node_host, https_port);
        let activesync_url = directory
            .flag(key::ACTIVESYNC_ENABLED)
            .then(|| format!("{public_url}/{ACTIVESYNC_SEGMENT}"));
        let ews_url = directory.flag(key::EWS_ENABLED).then(|| format!("{public_url}{EWS_PATH}"));
        let prefers_kerberos = position == "first";
        let ports = directory.client_ports();
        Self { host, ports, public_url, kerberos, prefers_kerberos, activesync_url, ews_url }
    }
}
