//! `posthouse relay`: the relay host (smart host) for outbound mail.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand, ValueEnum};
use posthouse_api_types::{
    DkimSignatures, RelayInput, RelayOAuthClient, RelayTest, RelayTestInput, RelayTlsMode,
    RelayView,
};

use super::{CliSession, client::ApiResponse, input_file::read_pem, output::sanitized};

/// The TLS mode of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum TlsMode {
    /// Require STARTTLS.
    Starttls,
    /// Use implicit TLS, usually on port 465.
    Tls,
    /// Do not use TLS. Suitable for a server on the same network.
    None,
}

/// The DKIM signatures that are added to mail sent through a relay host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DkimMode {
    /// Add the RSA and Ed25519 signatures, as in direct delivery.
    Both,
    /// Add one RSA signature that does not cover Date and Message-ID, as Amazon SES requires.
    Rsa,
    /// Add no signature, because the smart host signs the mail itself.
    None,
}

/// An SMTP server and the credentials for it.
#[derive(Debug, Args)]
pub struct SmtpServerArguments {
    /// Host name, followed by :PORT if the port is not the default.
    host: String,
    /// TLS mode of the connection.
    #[arg(long, value_enum, default_value = "starttls")]
    tls: TlsMode,
    /// User name for authentication. The password is prompted for.
    #[arg(long)]
    user: Option<String>,
    /// Read the password from standard input.
    #[arg(long, requires = "user")]
    password_stdin: bool,
    /// CA certificates for verifying the server, if they are not in the system trust store.
    #[arg(long)]
    ca_file: Option<PathBuf>,
}

impl SmtpServerArguments {
    /// Returns the server in the API's format. Prompts for the password.
    pub(super) fn into_input(self) -> Result<RelayInput> {
        let Self { host, tls, user, password_stdin, ca_file } = self;
        let (name, port) = host_and_port(&host)?;
        let password = match &user {
            Some(user) => Some(password(user, password_stdin)?),
            None => None,
        };
        let ca = match &ca_file {
            Some(file) => read_pem(file)?,
            None => String::new(),
        };
        let tls = match tls {
            TlsMode::Starttls => RelayTlsMode::StartTls,
            TlsMode::Tls => RelayTlsMode::Tls,
            TlsMode::None => RelayTlsMode::None,
        };
        let user = user.unwrap_or_default();
        Ok(RelayInput { host: name, port, tls, ca, user, password, ..RelayInput::default() })
    }
}

/// The OAuth client for XOAUTH2 authentication.
#[derive(Debug, Args)]
pub(crate) struct OAuthArguments {
    /// Authenticate with XOAUTH2 and tokens from this endpoint. Enter the client secret as the
    /// password.
    #[arg(long, value_name = "URL", requires_all = ["user", "oauth_client_id"])]
    oauth_token_url: Option<String>,
    /// OAuth client ID (application ID).
    #[arg(long, value_name = "ID", requires = "oauth_token_url")]
    oauth_client_id: Option<String>,
    /// OAuth scope. The default is that of Microsoft 365.
    #[arg(long, value_name = "SCOPE", requires = "oauth_token_url")]
    oauth_scope: Option<String>,
}

impl OAuthArguments {
    fn into_client(self) -> Option<RelayOAuthClient> {
        Some(RelayOAuthClient {
            token_url: self.oauth_token_url?,
            client_id: self.oauth_client_id?,
            scope: self.oauth_scope.unwrap_or_default(),
        })
    }
}

#[derive(Debug, Args)]
pub struct RelayArguments {
    #[command(flatten)]
    server: SmtpServerArguments,
    /// The DKIM signatures to add. Without this option the stored value is kept; a new smart
    /// host starts with rsa.
    #[arg(long, value_enum)]
    dkim: Option<DkimMode>,
    #[command(flatten)]
    oauth: Box<OAuthArguments>,
    /// The domain that the provider names for the include mechanism of SPF records.
    #[arg(long, value_name = "DOMAIN")]
    spf_include: Option<String>,
}

impl RelayArguments {
    /// Returns the relay host in the API's format. Prompts for the password.
    pub(super) fn into_input(self) -> Result<RelayInput> {
        let Self { server, dkim, oauth, spf_include } = self;
        let dkim = dkim.map(|dkim| match dkim {
            DkimMode::Both => DkimSignatures::Both,
            DkimMode::Rsa => DkimSignatures::Rsa,
            DkimMode::None => DkimSignatures::None,
        });
        Ok(RelayInput { dkim, oauth: oauth.into_client(), spf_include, ..server.into_input()? })
    }
}

#[derive(Debug, Args)]
pub struct RelayScope {
    /// Apply only to mail from senders in this domain.
    #[arg(long)]
    domain: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum RelayCommand {
    /// Show the smart host.
    Show(RelayScope),
    /// Send outbound mail through a smart host, such as your provider's server or an existing
    /// company gateway.
    #[command(
        after_help = "Examples:\n  posthouse relay set smtp.provider.example --user company\n  posthouse relay set gateway.example.com:25 --tls none --domain example.com"
    )]
    Set {
        #[command(flatten)]
        relay: RelayArguments,
        #[command(flatten)]
        whose: RelayScope,
    },
    /// Authenticate to the smart host and check that it accepts a recipient, without sending mail.
    /// Shows the SMTP transcript.
    Test {
        /// An external recipient address.
        recipient: String,
        #[command(flatten)]
        whose: RelayScope,
    },
    /// Remove the smart host and deliver directly to the MX hosts of the recipient domains.
    Remove(RelayScope),
}

pub(super) async fn relay(session: &CliSession, command: RelayCommand) -> Result<()> {
    match command {
        RelayCommand::Show(whose) => {
            let relay = session.get_as::<RelayView>(&path(session, &whose).await?).await?;
            let absent = match whose.domain {
                Some(_) => "This domain has no smart host of its own.",
                None => "No smart host is set.",
            };
            match relay.host.is_empty() {
                true => session.print_success(absent, &relay.json),
                false => session.print_object(&relay.json),
            }
        }
        RelayCommand::Set { relay, whose } => {
            let input = relay.into_input()?;
            let relay = session.put_as::<RelayView>(&path(session, &whose).await?, &input).await?;
            let text = format!("Outbound mail is sent through {}:{}.", input.host, relay.port);
            session.print_success(&text, &relay.json)
        }
        RelayCommand::Test { recipient, whose } => {
            let domain = session.optional_uuid("domains", whose.domain.as_deref()).await?;
            test_relay(session, &RelayTestInput { domain, provider: None, recipient }).await
        }
        RelayCommand::Remove(whose) => {
            let path = path(session, &whose).await?;
            let text = match is_unset(session, &path).await {
                true => "No smart host was set.",
                false => "The smart host was removed.",
            };
            session.print_state(text, &session.put(&path, &RelayInput::default()).await?)
        }
    }
}

/// Returns whether `path` is known to have no relay host. An unreadable one can still be removed.
pub(super) async fn is_unset(session: &CliSession, path: &str) -> bool {
    session.get_as::<RelayView>(path).await.is_ok_and(|relay| relay.host.is_empty())
}

pub(super) async fn test_relay(session: &CliSession, input: &RelayTestInput) -> Result<()> {
    let result = session.post_as("relay/test", input).await?;
    let success = format!("The smart host accepts mail for {}.", input.recipient);
    print_transcript(session, &result, &success)
}

/// Prints the SMTP transcript of a connection test, followed by its result.
pub(super) fn print_transcript(
    session: &CliSession,
    result: &ApiResponse<RelayTest>,
    success: &str,
) -> Result<()> {
    if session.json {
        return session.print_object(&result.json);
    }
    for line in &result.talk {
        say!("{}", sanitized(line));
    }
    match result.problem.as_str() {
        "" => say!("{success}"),
        problem => anyhow::bail!("the SMTP session failed: {}", sanitized(problem)),
    }
    Ok(())
}

async fn path(session: &CliSession, whose: &RelayScope) -> Result<String> {
    Ok(match &whose.domain {
        Some(domain) => format!("domains/{}/relay", session.id("domains", domain).await?),
        None => "relay".to_owned(),
    })
}

pub(super) fn password(user: &str, from_stdin: bool) -> Result<String> {
    if from_stdin {
        return Ok(crate::prompt::read_line()?.as_str().to_owned());
    }
    rpassword::prompt_password(format!("Password for {user}: "))
        .context("cannot prompt for the password without a terminal: use --password-stdin")
}

/// Parses `host`, `host:port` or `[address]:port`.
pub(super) fn host_and_port(text: &str) -> Result<(String, Option<u16>)> {
    // A URL can contain a password, so the error does not repeat it.
    ensure!(!text.contains("://"), "give the server as HOST or HOST:PORT, not as a URL");
    match text.rsplit_once(':').filter(|(host, _)| !host.contains(':') || host.ends_with(']')) {
        Some((host, port)) => Ok((
            host.to_owned(),
            Some(port.parse().with_context(|| format!("{port} is not a valid port number"))?),
        )),
        None => Ok((text.to_owned(), None)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_is_a_host_with_an_optional_port_and_never_a_url() {
        assert_eq!(host_and_port("[::1]:25").unwrap(), ("[::1]".to_owned(), Some(25)));
        for url in ["smtp://relay.test", "smtps://relay.test:465", "http://a:b@proxy.test:3128/"] {
            assert!(host_and_port(url).unwrap_err().to_string().contains("not as a URL"), "{url}");
        }
    }
}
