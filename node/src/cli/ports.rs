//! `posthouse ports`: shows and changes the listening ports in `node.toml`.

use std::path::Path;

use anyhow::Result;
use clap::Args;
use posthouse_cli::say;
use posthouse_datadir::{
    DataDirectory, NodeConfig,
    ports::{PortChange, apply_changes, status_lines},
};

/// The port changes.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  posthouse ports                       show the ports of this node
  posthouse ports pop3=off imap=off     allow POP3 and IMAP only with implicit TLS
  posthouse ports smtp=2525
  posthouse ports smtp=usual

This command does not show the settings for all nodes; see `posthouse service`.")]
pub(crate) struct PortsArguments {
    /// `SERVICE=PORT`, `SERVICE=off` or `SERVICE=usual`. Without arguments, the ports are only
    /// shown.
    changes: Vec<PortChange>,
}

/// Shows the ports configured in a data directory, or changes them for the next start of the node.
pub(crate) fn command(data: &Path, arguments: &PortsArguments) -> Result<()> {
    crate::privileges::switch_to_data_dir_owner(data)?;
    let layout = DataDirectory::create(data)?;
    let mut config = NodeConfig::load(&layout.data)?;
    if !arguments.changes.is_empty() {
        apply_changes(&mut config, &arguments.changes)?;
        config.save(&layout.data)?;
    }
    for line in status_lines(&config) {
        say!("{line}");
    }
    if !arguments.changes.is_empty() {
        say!("\nRestart the node to apply the change.");
    }
    Ok(())
}
