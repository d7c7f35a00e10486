//! The node that a command addresses: the local one, or the one that `--server` names.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::Args;
use posthouse_datadir::{client::AdminClient, remote::RemoteNode};

use crate::input_file::read_secret;

const TOKEN_VARIABLE: &str = "POSTHOUSE_TOKEN";

// These options are not global, because several commands have their own `--server` or `--ca-file`.
// This is not a doc comment, which clap would use as the help text of the binary.
#[derive(Debug, Args)]
pub struct Target {
    /// Data directory of the node.
    #[arg(long, global = true, env = "POSTHOUSE_DATA", default_value = "/var/lib/posthouse")]
    data: PathBuf,
    /// Run the command against the node at this HTTPS URL, with the API token in the variable
    /// `POSTHOUSE_TOKEN` or in --token-file. Must precede the command.
    #[arg(long, value_name = "URL", env = "POSTHOUSE_SERVER", hide_env_values = true)]
    server: Option<String>,
    /// File whose first line is the API token for --server.
    #[arg(long, value_name = "FILE", env = "POSTHOUSE_TOKEN_FILE", hide_env_values = true)]
    #[arg(requires = "server")]
    token_file: Option<PathBuf>,
    /// PEM file with the CA certificate for --server. Defaults to the system's trusted CAs.
    #[arg(long, value_name = "FILE", env = "POSTHOUSE_CA_FILE", requires = "server")]
    ca_file: Option<PathBuf>,
}

impl Target {
    /// Returns the data directory, or an error if the command addresses another machine.
    pub fn local_data(&self) -> Result<&Path> {
        if self.server.is_some() {
            bail!(
                "this command works only on the node itself: run it there, without --server and \
                 POSTHOUSE_SERVER"
            );
        }
        Ok(&self.data)
    }

    pub(crate) fn client(&self) -> Result<AdminClient> {
        let Some(url) = &self.server else { return AdminClient::new(&self.data) };
        let node = RemoteNode::new(url, self.ca_file.as_deref())?;
        let token = self.token()?.with_context(|| {
            format!(
                "--server needs an API token: create one under Authentication › API tokens, and \
                 pass it in the variable {TOKEN_VARIABLE} or with --token-file"
            )
        })?;
        Ok(AdminClient::remote(node, token))
    }

    fn token(&self) -> Result<Option<String>> {
        let text = match &self.token_file {
            // The error omits the path, which is the token itself if the two were confused.
            Some(file) => read_secret(file).map_err(|error| {
                anyhow::anyhow!("cannot read --token-file: {}", error.root_cause())
            })?,
            None => std::env::var(TOKEN_VARIABLE).unwrap_or_default().into(),
        };
        Ok(Some(text.trim().to_owned()).filter(|token| !token.is_empty()))
    }
}
