//! Relay hosts (smart hosts), which receive outbound mail regardless of MX records, and the other
//! servers of split domains.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_auth::Authenticator;
use posthouse_directory::{Relay, RelayDkim, RelayTls};
use posthouse_net::tls;

use super::QueueContext;

/// The lines of an SMTP session in both directions, without passwords.
pub(super) type Transcript = Arc<Mutex<Vec<String>>>;

/// The connection parameters of a relay host.
pub(super) struct RelayTarget {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls_mode: RelayTls,
    pub(super) tls: Arc<rustls::ClientConfig>,
    /// The user name and password.
    pub(super) credentials: Option<(String, String)>,
    pub(super) dkim: RelayDkim,
    /// Receives the session transcript, if one was requested.
    pub(super) transcript: Option<Transcript>,
}

impl RelayTarget {
    /// Builds the parameters from the stored configuration. An error describes a problem that an
    /// administrator must fix.
    pub(super) fn from_config(relay: Relay, auth: Option<&Authenticator>) -> Result<Self, String> {
        let Relay { host, port, tls: tls_mode, ca, user, password, dkim } = relay;
        let tls = tls::verifying(&ca)?;
        let credentials = match user.is_empty() {
            true => None,
            false => {
                let secret = auth.and_then(|auth| auth.unseal(Relay::SECRET_CONTEXT, &password));
                let secret = secret.and_then(|secret| String::from_utf8(secret).ok());
                Some((
                    user,
                    secret.ok_or("its stored password cannot be read; enter the password again")?,
                ))
            }
        };
        Ok(Self { host, port, tls_mode, tls, credentials, dkim, transcript: None })
    }
}

impl QueueContext {
    /// Returns the fixed next hop for a domain: the other server if it is a local split domain, and
    /// otherwise the relay host for this envelope sender.
    pub(super) fn relay(&self, domain: &str, sender: &str) -> Result<Option<RelayTarget>, String> {
        let relay = match self.directory.domain_by_name(domain) {
            Some(local) => self.directory.split_domain_host(local.id),
            None => self.directory.relay_for(sender),
        };
        let relay = relay.map_err(|error| error.to_string())?;
        relay.map(|relay| RelayTarget::from_config(relay, self.auth.as_ref())).transpose()
    }
}
