//! The commands of `posthouse` that use the admin API of a running node.
//!
//! The binary includes [`ApiCommand`], [`backup::BackupApiCommand`] and [`ClusterUpdateCommand`] in
//! its command tree. Each module implements one group of commands with a [`CliSession`]. This crate
//! does not depend on the API server.
#![forbid(unsafe_code)]

/// Prints a line to standard output. The process exits silently on a broken pipe, as with `| head`.
#[macro_export]
macro_rules! say {
    ($($arguments:tt)*) => {
        if let Err(error) = std::io::Write::write_fmt(
            &mut std::io::stdout(),
            format_args!("{}\n", format_args!($($arguments)*)),
        ) && error.kind() == std::io::ErrorKind::BrokenPipe
        {
            std::process::exit(0);
        }
    };
}

mod accounts;
mod aliases;
mod appearance;
mod archive;
mod authentication;
pub mod backup;
mod backup_target;
mod calendars;
mod certificate;
mod client;
mod cluster;
mod cluster_operation;
mod cluster_status;
mod command;
mod contacts;
mod credentials;
mod directory;
mod domains;
mod export;
mod groups;
mod leavers;
mod lookup;
mod mail;
mod migration;
mod named;
mod output;
mod passwords;
mod recover;
mod recoverable_items;
mod relay;
mod resources;
mod retained_mailboxes;
mod retention;
mod selfcheck;
mod setup_notice;
mod sharing;
mod stores;
mod system;
mod templates;
mod updates;
mod user_import;
mod user_removal;
mod users;

use std::path::Path;

use anyhow::Result;
use posthouse_datadir::client::AdminClient;

pub use self::{
    backup_target::TARGET_HELP,
    command::{ApiCommand, dispatch},
    output::sanitize_char,
    system::format_utc,
    updates::{ClusterUpdateCommand, updates},
};

/// The API client and the output format for commands that talk to a running node.
pub struct CliSession {
    client: AdminClient,
    json: bool,
}

impl CliSession {
    /// Creates a session with the node whose data directory is `data`.
    pub fn new(data: &Path, json: bool) -> Result<Self> {
        Ok(Self { client: AdminClient::new(data)?, json })
    }
}
