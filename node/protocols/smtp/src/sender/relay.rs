//! Relay hosts: mail for outside goes there, whatever DNS says of its domain; and servers that have a part of a domain's recipients.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_auth::Authenticator;
use posthouse_directory::{Relay, RelayDkim, RelayTls};

use super::{SenderContext, tls};

/// What both sides say, without passwords.
pub(super) type Talk = Arc<Mutex<Vec<String>>>;

/// One that can be connected to.
pub(super) struct RelayTo {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) protection: RelayTls,
    pub(super) tls: Arc<rustls::ClientConfig>,
    /// Name and password.
    pub(super) account: Option<(String, String)>,
    pub(super) dkim: RelayDkim,
    /// Whoever wants to see what is said.
    pub(super) talk: Option<Talk>,
}

impl RelayTo {
    /// The error is what an administrator has to mend.
    pub(super) fn of(relay: Relay, auth: Option<&Authenticator>) -> Result<Self, String> {
        let Relay { host, port, tls: protection, ca, user, password, dkim } = relay;
        let tls = tls::checked(&ca)?;
        let account = match user.is_empty() {
            true => None,
            false => {
                let secret = auth.and_then(|auth| auth.unseal(Relay::SECRET_CONTEXT, &password));
                let secret = secret.and_then(|secret| String::from_utf8(secret).ok());
                Some((user, secret.ok_or("its password cannot be read: set it anew")?))
            }
        };
        Ok(Self { host, port, protection, tls, account, dkim, talk: None })
    }
}

impl SenderContext {
    /// The server for a domain's mail: where its other recipients are if it is ours, else the relay host for mail of this envelope sender.
    pub(super) fn relay(&self, domain: &str, sender: &str) -> Result<Option<RelayTo>, String> {
        let relay = match self.directory.domain_named(domain) {
            Some(ours) => self.directory.elsewhere(ours.id),
            None => self.directory.relay_for(sender),
        };
        relay.map(|relay| RelayTo::of(relay, self.auth.as_ref())).transpose()
    }
}
