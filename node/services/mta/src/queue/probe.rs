//! SMTP sessions that send no message: recipient callouts, relay host connection tests and ETRN
//! requests.

use std::{net::SocketAddr, time::Duration};

use posthouse_auth::Authenticator;
use posthouse_directory::Relay;
use posthouse_net::dns::Resolver;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{
    client::{ClientError, SmtpClient},
    relay::{RelayTarget, Transcript},
    relay_token::TokenCache,
};

/// The timeout for a whole probe. It is short because an SMTP client or an administrator is
/// waiting.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);

/// The result of a recipient callout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CalloutResult {
    /// The server accepts the recipient.
    Accepted,
    /// The server rejects the recipient permanently with this reply.
    Rejected(String),
    /// The server is unreachable or reports a temporary failure.
    Unavailable(String),
}

/// The result of a test session with another server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectionTest {
    /// The session transcript, without passwords.
    pub transcript: Vec<String>,
    /// The reason for the failure, or empty on success.
    pub problem: String,
}

/// Runs probe sessions against another server.
#[derive(Clone, Copy)]
pub(crate) struct Prober<'a> {
    pub(crate) resolver: &'a Resolver,
    pub(crate) auth: &'a Authenticator,
    /// The name that this host sends in EHLO.
    pub(crate) host: &'a str,
}

impl Prober<'_> {
    /// Builds the connection parameters. An access token is always requested from the provider, so
    /// that a test covers the client secret.
    async fn target(&self, relay: Relay) -> Result<RelayTarget, String> {
        let tokens = TokenCache::default();
        RelayTarget::from_config(relay, Some(self.auth), &tokens, Duration::ZERO).await
    }

    async fn connect(&self, relay: &RelayTarget) -> Result<SmtpClient, String> {
        let addresses = match relay.host.parse() {
            Ok(address) => vec![address],
            Err(_) => self.resolver.addresses(&relay.host).await?,
        };
        let mut last_error = format!("{} has no IP address", relay.host);
        for address in addresses {
            let address = SocketAddr::new(address, relay.port);
            match SmtpClient::connect_relay(address, self.host, relay, &CancellationToken::new())
                .await
            {
                Ok(client) => return Ok(client),
                Err(error) => last_error = format!("{address}: {error}"),
            }
        }
        Err(last_error)
    }

    /// Checks with a callout whether the server accepts `recipient`.
    pub(crate) async fn verify_recipient(&self, relay: Relay, recipient: &str) -> CalloutResult {
        let probe = async {
            let relay = self.target(relay).await.map_err(CalloutResult::Unavailable)?;
            let mut client = self.connect(&relay).await.map_err(CalloutResult::Unavailable)?;
            let unavailable = |error: ClientError| CalloutResult::Unavailable(error.to_string());
            let from = client.command("MAIL FROM:<>\r\n").await.map_err(unavailable)?;
            if !from.is_positive() {
                return Err(CalloutResult::Unavailable(from.text()));
            }
            let response =
                client.command(&format!("RCPT TO:<{recipient}>\r\n")).await.map_err(unavailable)?;
            tokio::spawn(client.quit());
            Ok(match () {
                () if response.is_positive() => CalloutResult::Accepted,
                () if response.is_permanent() => CalloutResult::Rejected(response.text()),
                () => CalloutResult::Unavailable(response.text()),
            })
        };
        match timeout(PROBE_TIMEOUT, probe).await {
            Ok(result) => result.unwrap_or_else(|result| result),
            Err(_) => CalloutResult::Unavailable("timed out".to_owned()),
        }
    }

    /// Authenticates to a relay host and checks whether it accepts mail from `sender` to
    /// `recipient`.
    pub(crate) async fn test_relay(
        &self,
        relay: Relay,
        sender: &str,
        recipient: &str,
    ) -> ConnectionTest {
        let commands = [format!("MAIL FROM:<{sender}>\r\n"), format!("RCPT TO:<{recipient}>\r\n")];
        self.run_commands(relay, &commands).await
    }

    /// Asks a server to deliver its queued mail for `domains` (ETRN, RFC 1985).
    pub(crate) async fn send_etrn(&self, server: Relay, domains: &[String]) -> ConnectionTest {
        let commands: Vec<_> = domains.iter().map(|domain| format!("ETRN {domain}\r\n")).collect();
        self.run_commands(server, &commands).await
    }

    /// Sends `commands` in order and stops at the first rejection.
    async fn run_commands(&self, relay: Relay, commands: &[String]) -> ConnectionTest {
        let transcript = Transcript::default();
        let probe = async {
            let relay =
                RelayTarget { transcript: Some(transcript.clone()), ..self.target(relay).await? };
            let mut client = self.connect(&relay).await?;
            for command in commands {
                let response = client.command(command).await.map_err(|error| error.to_string())?;
                if !response.is_positive() {
                    return Err(response.text());
                }
            }
            client.quit().await;
            Ok(())
        };
        let outcome = timeout(PROBE_TIMEOUT, probe).await;
        let outcome = outcome.unwrap_or_else(|_| Err("timed out".to_owned()));
        let transcript = transcript.lock().clone();
        ConnectionTest { transcript, problem: outcome.err().unwrap_or_default() }
    }
}
