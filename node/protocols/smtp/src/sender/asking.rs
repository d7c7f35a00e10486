//! SMTP sessions that send no message: recipient callouts, relay host connection tests and ETRN
//! requests.

use std::{net::SocketAddr, time::Duration};

use posthouse_auth::Authenticator;
use posthouse_directory::Relay;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{
    Resolver,
    client::{Client, HopError},
    relay::{RelayTo, Talk},
};

/// The timeout for a whole probe. It is short because an SMTP client or an administrator is
/// waiting.
const PATIENCE: Duration = Duration::from_secs(15);

/// The result of a recipient callout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Said {
    /// The server accepts the recipient.
    Yes,
    /// The server rejects the recipient permanently with this reply.
    No(String),
    /// The server is unreachable or reports a temporary failure.
    Nothing(String),
}

/// Runs probe sessions against another server.
#[derive(Clone, Copy)]
pub(crate) struct Asker<'a> {
    pub(crate) resolver: &'a Resolver,
    pub(crate) auth: &'a Authenticator,
    /// The name that this host sends in EHLO.
    pub(crate) host: &'a str,
}

impl Asker<'_> {
    async fn connect(&self, relay: &RelayTo) -> Result<Client, String> {
        let addresses = match relay.host.parse() {
            Ok(address) => vec![address],
            Err(_) => self.resolver.addresses(&relay.host).await?,
        };
        let mut why = format!("{} has no address", relay.host);
        for address in addresses {
            let address = SocketAddr::new(address, relay.port);
            match Client::connect_relay(address, self.host, relay, &CancellationToken::new()).await
            {
                Ok(client) => return Ok(client),
                Err(error) => why = format!("{address}: {error}"),
            }
        }
        Err(why)
    }

    /// Checks with a callout whether the server accepts `recipient`.
    pub(crate) async fn knows(&self, relay: Relay, recipient: &str) -> Said {
        let asked = async {
            let relay = RelayTo::of(relay, Some(self.auth)).map_err(Said::Nothing)?;
            let mut client = self.connect(&relay).await.map_err(Said::Nothing)?;
            let broken = |error: HopError| Said::Nothing(error.to_string());
            let from = client.command("MAIL FROM:<>\r\n").await.map_err(broken)?;
            if !from.is_positive() {
                return Err(Said::Nothing(from.text()));
            }
            let answer =
                client.command(&format!("RCPT TO:<{recipient}>\r\n")).await.map_err(broken)?;
            tokio::spawn(client.quit());
            Ok(match () {
                () if answer.is_positive() => Said::Yes,
                () if answer.is_permanent() => Said::No(answer.text()),
                () => Said::Nothing(answer.text()),
            })
        };
        match timeout(PATIENCE, asked).await {
            Ok(said) => said.unwrap_or_else(|said| said),
            Err(_) => Said::Nothing("it takes too long".to_owned()),
        }
    }

    /// Authenticates to a relay host and checks whether it accepts mail from `sender` to
    /// `recipient`. Returns the transcript and the result.
    pub(crate) async fn rehearse(
        &self,
        relay: Relay,
        (sender, recipient): (&str, &str),
    ) -> (Vec<String>, Result<(), String>) {
        let commands = [format!("MAIL FROM:<{sender}>\r\n"), format!("RCPT TO:<{recipient}>\r\n")];
        self.talk(relay, &commands).await
    }

    /// Asks a server to deliver its queued mail for `domains` (ETRN, RFC 1985). Returns the
    /// transcript and the result.
    pub(crate) async fn pick_up(
        &self,
        server: Relay,
        domains: &[String],
    ) -> (Vec<String>, Result<(), String>) {
        let commands: Vec<_> = domains.iter().map(|domain| format!("ETRN {domain}\r\n")).collect();
        self.talk(server, &commands).await
    }

    /// Sends `commands` in order and stops at the first rejection.
    async fn talk(&self, relay: Relay, commands: &[String]) -> (Vec<String>, Result<(), String>) {
        let talk = Talk::default();
        let asked = async {
            let relay =
                RelayTo { talk: Some(talk.clone()), ..RelayTo::of(relay, Some(self.auth))? };
            let mut client = self.connect(&relay).await?;
            for command in commands {
                let answer = client.command(command).await.map_err(|error| error.to_string())?;
                if !answer.is_positive() {
                    return Err(answer.text());
                }
            }
            client.quit().await;
            Ok(())
        };
        let outcome = timeout(PATIENCE, asked).await;
        let outcome = outcome.unwrap_or_else(|_| Err("it takes too long".to_owned()));
        let said = talk.lock().clone();
        (said, outcome)
    }
}
