//! `posthouse ports`: shows and changes the listening ports in `node.toml`.

use std::path::Path;

use anyhow::Result;
use clap::Args;
use posthouse_datadir::{
    Layout, NodeConfig,
    ports::{PortChange, change, lines},
};

/// The port changes.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  posthouse ports                       what this node listens on
  posthouse ports pop3=off imap=off     only with TLS from the start
  posthouse ports smtp=2525
  posthouse ports smtp=usual")]
pub(crate) struct PortsArguments {
    /// `SERVICE=PORT`, `SERVICE=off` or `SERVICE=usual`. Without arguments, the ports are only
    /// shown.
    changes: Vec<PortChange>,
}

/// Shows the ports configured in a data directory, or changes them for the next start of the node.
pub(crate) fn command(data: &Path, arguments: &PortsArguments) -> Result<()> {
    crate::owner::act_as_owner(data)?;
    let layout = Layout::create(data)?;
    let mut config = NodeConfig::load(&layout.data)?;
    if !arguments.changes.is_empty() {
        change(&mut config, &arguments.changes)?;
        config.save(&layout.data)?;
    }
    for line in lines(&config) {
        say!("{line}");
    }
    if !arguments.changes.is_empty() {
        say!("\nThis holds when the node has started again.");
    }
    Ok(())
}
