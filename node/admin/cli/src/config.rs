//! `posthouse config`: exports, compares and applies the configuration file.

mod apply;
mod export;
mod history;
mod input;
mod pin;
mod render;

use std::{
    fmt::{self, Display},
    io::{BufWriter, ErrorKind, Write},
    path::PathBuf,
};

use anyhow::{Context, Result};
use clap::Subcommand;
use hyper::Method;
use posthouse_datadir::client::AdminClient;
use serde::{Serialize, de::DeserializeOwned};

pub use self::apply::apply_unattended;
use self::{apply::Approval, input::Input};
use crate::CliSession;

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Print the configuration as a TOML file, without secrets.
    Export {
        /// Replace this file instead of printing the configuration.
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// Show what applying a file would change. Exits with 3 if there are differences.
    Diff {
        /// The configuration file, or `-` for standard input.
        file: PathBuf,
        /// Include the removal of what the file does not mention.
        #[arg(long)]
        prune: bool,
    },
    /// Make the configuration what a file says.
    #[command(after_help = "\
Examples:
  posthouse config apply mail.toml
  posthouse config apply mail.toml --prune --yes --exit-code")]
    Apply {
        /// The configuration file, or `-` for standard input.
        file: PathBuf,
        /// Remove or reset what the file does not mention. Mailboxes are never deleted.
        #[arg(long)]
        prune: bool,
        #[command(flatten)]
        approval: Approval,
    },
    /// Print the JSON Schema of the file, for editors.
    Schema,
    /// List the changes of the configuration, newest first.
    History {
        /// Show only the objects whose key contains this text, such as alice or relay.
        object: Option<String>,
        /// Show at most this many changes.
        #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=200))]
        limit: u16,
        /// Show only the changes before the one with this number.
        #[arg(long, value_name = "CHANGE")]
        before: Option<u64>,
    },
    /// Put an object back as it was before a change.
    Restore {
        /// The number of the change, from `config history`.
        change: u64,
        /// Restore the state after the change instead.
        #[arg(long)]
        after: bool,
        #[command(flatten)]
        approval: Approval,
    },
    /// Pin a file, so that a later difference from it raises a finding, or show the pin.
    Pin {
        /// The configuration file, or `-` for standard input.
        file: Option<PathBuf>,
        /// Compare only what the file mentions.
        #[arg(long, requires = "file")]
        partial: bool,
    },
    /// Remove the pin.
    Unpin,
}

/// Ends a command that has found or made changes. It is not reported as an error.
#[derive(Debug)]
pub struct Changed;

impl Changed {
    /// The exit code of such a command.
    pub const EXIT_CODE: u8 = 3;
}

impl Display for Changed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("there are changes")
    }
}

impl std::error::Error for Changed {}

pub(super) async fn run(session: &CliSession, command: ConfigCommand) -> Result<()> {
    match command {
        ConfigCommand::Export { output } => export::export(session, output.as_deref()).await,
        ConfigCommand::Diff { file, prune } => {
            apply::diff(session, &Input::read(&file)?.into_request(prune)).await
        }
        ConfigCommand::Apply { file, prune, approval } => {
            let mut request = Input::read(&file)?.into_request(prune);
            // A plan without changes is the only request, so the node must know its purpose.
            request.plan_path.push_str("?applying=true");
            apply::apply(session, request, &approval).await
        }
        ConfigCommand::Schema => print_json(&session.get("config/schema").await?),
        ConfigCommand::History { object, limit, before } => {
            history::list(session, object.as_deref(), limit, before).await
        }
        ConfigCommand::Restore { change, after, approval } => {
            history::restore(session, change, after, &approval).await
        }
        ConfigCommand::Pin { file: Some(file), partial } => pin::set(session, &file, partial).await,
        ConfigCommand::Pin { file: None, .. } => pin::show(session).await,
        ConfigCommand::Unpin => pin::remove(session).await,
    }
}

/// Calls the API without an untyped copy of the response, which for a long plan would be several
/// times its size.
async fn call<T: DeserializeOwned>(
    client: &AdminClient,
    method: Method,
    path: &str,
    body: Option<&serde_json::Value>,
) -> Result<T> {
    let body = body.map(serde_json::to_vec).transpose()?.unwrap_or_default();
    let response = client.send(method, path, "application/json", body).await?;
    serde_json::from_slice(&response).context(
        "the node's response has an unexpected format: use the posthouse binary of the release \
         that the node runs",
    )
}

/// Prints lines. Unlike `say!`, it continues after a closed pipe, which must neither end an
/// application as if it had succeeded nor change the exit code.
fn print_lines(lines: impl IntoIterator<Item = impl Display>) -> Result<()> {
    let mut out = BufWriter::new(std::io::stdout().lock());
    let written = lines.into_iter().try_for_each(|line| writeln!(out, "{line}"));
    match written.and_then(|()| out.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result.context("cannot write to standard output"),
    }
}

fn print_json(value: &impl Serialize) -> Result<()> {
    print_lines([serde_json::to_string_pretty(value)?])
}
