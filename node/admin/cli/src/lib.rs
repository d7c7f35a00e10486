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

mod account_links;
mod account_rules;
mod accounts;
mod address_conflicts;
mod alerts;
mod aliases;
mod antivirus;
mod api_tokens;
mod appearance;
mod applied_rules;
mod archive;
mod audit;
mod auth;
mod authentication;
pub mod backup;
mod backup_target;
mod calendars;
mod certificate;
mod client;
mod clock;
mod cluster;
mod cluster_diverged;
mod cluster_invites;
mod cluster_operation;
mod cluster_status;
mod collection;
mod command;
mod config;
mod connections;
mod contacts;
mod credentials;
mod deliverability;
mod demo;
mod devices;
mod directory;
mod disclaimers;
mod domains;
mod etrn;
mod export;
mod floating_address;
mod forwards;
mod groups;
mod http_proxy;
mod input_file;
mod internet_calendars;
mod jobs;
mod journaling;
mod layout;
mod leavers;
mod log;
mod lookup;
mod mail;
mod mail_flow;
mod mailing_lists;
mod message_removals;
mod migration;
mod networks_and_times;
mod new_account;
mod newsgroups;
mod notice_languages;
mod outcome;
mod outlook;
mod output;
mod passwords;
mod performance;
mod procedures;
mod prompt;
mod quarantine;
mod queue;
mod recover;
mod recoverable_items;
mod relay;
mod resolve;
mod resources;
mod retained_mailboxes;
mod retention;

mod group_activity;
mod mail_statistics;
mod rule_targets;
mod selfcheck;
mod services;
mod settings;
mod setup_notice;
mod sharing;
mod sign_in;
mod sites;
mod source_preview;
mod sources;
mod spam_evaluation;
mod spam_filter;
mod status;
mod stores;
mod support_bundle;
mod target;
mod templates;
mod time;
mod tls_policies;
mod top_addresses;
mod units;
mod updates;
mod user_filter;
mod user_import;
mod user_removal;
mod users;

use anyhow::Result;
use posthouse_datadir::client::AdminClient;

pub use self::{
    backup_target::TARGET_HELP,
    command::{ApiCommand, dispatch},
    config::{Changed, apply_unattended},
    output::sanitize_char,
    source_preview::source_preview_lines,
    target::Target,
    time::format_utc,
    units::format_size,
    updates::{ClusterUpdateCommand, updates},
};

/// The API client and the output format for commands that talk to a running node.
pub struct CliSession {
    client: AdminClient,
    json: bool,
}

impl CliSession {
    /// Creates a session with the node that `target` addresses.
    pub fn new(target: &Target, json: bool) -> Result<Self> {
        Ok(Self { client: target.client()?, json })
    }
}
