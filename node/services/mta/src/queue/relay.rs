//! Relay hosts (smart hosts), which receive outbound mail regardless of MX records, and the other
//! servers of split domains.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_auth::Authenticator;
use posthouse_directory::{Relay, RelayDkim, RelayTls};
use posthouse_net::tls;
use zeroize::Zeroizing;

use super::{
    QueueContext,
    client::{ClientError, SmtpClient},
    relay_token::TokenCache,
};

/// The lines of an SMTP session in both directions, without passwords.
pub(super) type Transcript = Arc<Mutex<Vec<String>>>;

/// The credentials for SMTP authentication.
pub(super) struct Credentials {
    pub(super) user: String,
    pub(super) secret: Zeroizing<String>,
    /// The secret is an OAuth access token instead of a password.
    pub(super) is_token: bool,
}

/// The connection parameters of a relay host.
pub(super) struct RelayTarget {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls_mode: RelayTls,
    pub(super) tls: Arc<rustls::ClientConfig>,
    pub(super) credentials: Option<Credentials>,
    pub(super) dkim: RelayDkim,
    /// Receives the session transcript, if one was requested.
    pub(super) transcript: Option<Transcript>,
}

impl RelayTarget {
    /// Builds the parameters from the stored configuration, and obtains an access token if the host
    /// requires one. An error describes the problem for an administrator.
    pub(super) async fn from_config(
        relay: Relay,
        auth: Option<&Authenticator>,
        tokens: &TokenCache,
        now: Duration,
    ) -> Result<Self, String> {
        let Relay { host, port, tls: tls_mode, ca, user, password, dkim, oauth, .. } = relay;
        let tls = tls::verifying(&ca)?;
        let unseal = |sealed: &[u8]| {
            let secret = auth.and_then(|auth| auth.unseal(Relay::SECRET_CONTEXT, sealed));
            let secret = secret.and_then(|secret| String::from_utf8(secret).ok());
            let text = "its stored password cannot be read; enter the password again";
            secret.map(Zeroizing::new).ok_or(text)
        };
        let credentials = match oauth {
            _ if user.is_empty() => None,
            Some(client) => {
                let client_secret = unseal(&client.client_secret)?;
                let secret = tokens.get(&client, &client_secret, now).await?;
                Some(Credentials { user, secret, is_token: true })
            }
            None => Some(Credentials { user, secret: unseal(&password)?, is_token: false }),
        };
        Ok(Self { host, port, tls_mode, tls, credentials, dkim, transcript: None })
    }
}

impl QueueContext {
    /// Returns the fixed next hop for a domain: the other server if it is a local split domain, and
    /// otherwise the relay host for this envelope sender.
    pub(super) async fn relay(
        &self,
        domain: &str,
        sender: &str,
    ) -> Result<Option<RelayTarget>, String> {
        let relay = match self.directory.domain_by_name(domain) {
            Some(local) => self.directory.split_domain_host(local.id),
            None => self.directory.relay_for(sender),
        };
        let Some(relay) = relay.map_err(|error| error.to_string())? else { return Ok(None) };
        let now = self.env.clock.monotonic();
        RelayTarget::from_config(relay, self.auth.as_ref(), &self.relay_tokens, now).await.map(Some)
    }

    /// Connects to a relay host. If the host refuses the session, its access token is not reused.
    pub(super) async fn connect_relay(
        &self,
        address: SocketAddr,
        relay: &RelayTarget,
    ) -> Result<SmtpClient, ClientError> {
        let connected = SmtpClient::connect_relay(address, &self.host, relay, &self.stop).await;
        if let (Err(ClientError::Refused(_)), Some(credentials)) = (&connected, &relay.credentials)
        {
            self.relay_tokens.remove(&credentials.secret);
        }
        connected
    }
}
