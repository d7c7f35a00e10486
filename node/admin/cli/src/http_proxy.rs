//! `posthouse http-proxy`: the proxy for outgoing HTTP and HTTPS requests.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{HttpProxyInput, HttpProxyView};

use super::{CliSession, prompt::PasswordArguments, relay::host_and_port};

const PATH: &str = "http-proxy";

#[derive(Debug, Subcommand)]
pub enum HttpProxyCommand {
    /// Show the proxy.
    Show,
    /// Send outgoing HTTP and HTTPS requests through a proxy.
    #[command(
        after_help = "Example:\n  posthouse http-proxy set proxy.example.com:8080 --user posthouse"
    )]
    Set {
        /// Host name or IP address, followed by :PORT if the port is not 3128.
        host: String,
        /// User name for Basic authentication.
        #[arg(long)]
        user: Option<String>,
        #[command(flatten)]
        password: PasswordArguments,
        /// Comma-separated networks that are reached directly. Without this option the stored list
        /// is kept; a new proxy starts with the loopback and private networks.
        #[arg(long, value_name = "NETWORKS")]
        bypass: Option<String>,
    },
    /// Remove the proxy and connect directly.
    Remove,
}

pub(super) async fn http_proxy(session: &CliSession, command: HttpProxyCommand) -> Result<()> {
    let input = match command {
        HttpProxyCommand::Show => None,
        HttpProxyCommand::Remove => Some(HttpProxyInput::default()),
        HttpProxyCommand::Set { host, user, password, bypass } => {
            let (host, port) = host_and_port(&host)?;
            let password = user.as_ref().map(|user| password.read(user)).transpose()?;
            let password = password.map(|password| password.as_str().to_owned());
            let user = user.unwrap_or_default();
            Some(HttpProxyInput { host, port, user, password, bypass_networks: bypass })
        }
    };
    let proxy = match input {
        Some(input) => session.put_as::<HttpProxyView>(PATH, &input).await?,
        None => session.get_as(PATH).await?,
    };
    if proxy.host.is_empty() {
        return session.print_state("No HTTP proxy is used.", &proxy.json);
    }
    session.print_object(&proxy.json)
}
