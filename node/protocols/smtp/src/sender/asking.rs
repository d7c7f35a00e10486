//! Asking another server without sending it anything: whether it knows a recipient, and whether a relay host takes our mail.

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

/// A sender or an administrator is waiting.
const PATIENCE: Duration = Duration::from_secs(15);

/// What a server says about a recipient.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Said {
    /// It takes the mail.
    Yes,
    /// It does not, with its own words.
    No(String),
    /// It does not answer, or not now.
    Nothing(String),
}

/// What one needs to ask.
#[derive(Clone, Copy)]
pub(crate) struct Asker<'a> {
    pub(crate) resolver: &'a Resolver,
    pub(crate) auth: &'a Authenticator,
    /// What this host calls itself.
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

    /// Asks for a recipient.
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

    /// Signs on at a relay host and asks whether it takes mail of `sender` for `recipient`. What was said, and why it failed.
    pub(crate) async fn rehearse(
        &self,
        relay: Relay,
        (sender, recipient): (&str, &str),
    ) -> (Vec<String>, Result<(), String>) {
        let commands = [format!("MAIL FROM:<{sender}>\r\n"), format!("RCPT TO:<{recipient}>\r\n")];
        self.talk(relay, &commands).await
    }

    /// Asks for the mail of domains (ETRN, RFC 1985). What was said, and why it failed.
    pub(crate) async fn pick_up(
        &self,
        server: Relay,
        domains: &[String],
    ) -> (Vec<String>, Result<(), String>) {
        let commands: Vec<_> = domains.iter().map(|domain| format!("ETRN {domain}\r\n")).collect();
        self.talk(server, &commands).await
    }

    /// Says commands until one is refused.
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
