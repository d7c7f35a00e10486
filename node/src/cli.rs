//! The command-line interface. Except for `run` and `setup`, commands use the admin API of a
//! running node.

/// Prints a line to standard output. The process exits silently on a broken pipe, as with `| head`.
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
mod appearance;
mod archive;
mod authentication;
mod backup;
mod backup_target;
mod calendars;
mod certificate;
mod cluster;
mod cluster_operation;
mod cluster_status;
mod contacts;
mod credentials;
mod directory;
mod export;
mod leavers;
mod mail;
mod manual;
mod migration;
mod named;
mod output;
pub(crate) mod ports;
mod recover;
mod recoverable_items;
mod relay;
mod resources;
mod retained_mailboxes;
mod retention;
mod selfcheck;
pub(crate) mod setup;
mod sharing;
mod stores;
mod system;
mod user_import;
mod user_removal;
pub(crate) use system::format_utc;
mod updates;

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::{Args, Parser, Subcommand};
use posthouse_appliance::ApplianceCommand;
use posthouse_datadir::{PortProfile, client::AdminClient, notice::SetupNotice};

use self::updates::UpdateCommand;
use crate::logging;

/// Self-hosted mail and groupware server. Source: AGPL-3.0-or-later.
#[derive(Debug, Parser)]
#[command(name = "posthouse", version, about, propagate_version = true)]
#[command(after_help = "\
Examples:
  posthouse run --data /var/lib/posthouse           start the node
  posthouse setup --data /var/lib/posthouse         set it up in this terminal
  posthouse user add anna --display-name 'Anna Berg'
  posthouse resolve sales@example.test              where mail for an address goes, and why
  posthouse auth explain anna                       why the last sign-ons of anna failed")]
pub(crate) struct Arguments {
    /// Data directory of the node.
    #[arg(long, global = true, env = "POSTHOUSE_DATA", default_value = "/var/lib/posthouse")]
    data: PathBuf,
    /// Print the JSON response of the API instead of a table.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

impl Arguments {
    /// Returns the data directory of the node.
    pub(crate) fn data(&self) -> &Path {
        &self.data
    }
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the node until it is stopped.
    Run(RunArguments),
    /// Set up the node interactively or from an answers file. The node must not be running.
    Setup(setup::SetupArguments),
    /// Join a cluster as a new node, with a code from `posthouse cluster invite`. The node must not
    /// be running.
    Join(crate::join::JoinArguments),
    /// Show or change the ports that this node listens on. Also works while the node is stopped.
    Ports(ports::PortsArguments),
    /// Create scheduled or single-file backups, and restore from them.
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Update the appliance.
    #[command(subcommand)]
    Update(UpdateCommand),
    /// Run the appliance console on the current terminal.
    #[command(hide = true)]
    Console,
    /// Internal commands for the systemd units of the appliance.
    #[command(subcommand, hide = true)]
    Appliance(ApplianceCommand),
    /// Show the status of the node.
    Status,
    /// Test mail delivery, sign-in and the address book with a temporary user.
    Check,
    /// Manage domains.
    #[command(subcommand)]
    Domain(accounts::DomainCommand),
    /// Manage users.
    #[command(subcommand)]
    User(accounts::UserCommand),
    /// Open, transfer or erase the retained mailboxes of removed users.
    #[command(subcommand)]
    Kept(retained_mailboxes::RetainedMailboxCommand),
    /// Manage retention: how long deleted items are recoverable, and when old mail is deleted.
    #[command(subcommand)]
    Keeping(retention::RetentionCommand),
    /// Export a mailbox or a domain as mbox or Maildir, with .ics and .vcf files.
    #[command(subcommand)]
    Export(export::ExportCommand),
    /// Manage templates for new users.
    #[command(subcommand)]
    Template(user_import::TemplateCommand),
    /// Manage groups.
    #[command(subcommand)]
    Group(accounts::GroupCommand),
    /// Manage aliases.
    #[command(subcommand)]
    Alias(accounts::AliasCommand),
    /// Manage external contacts in the address book.
    #[command(subcommand)]
    Contact(contacts::ContactCommand),
    /// Import, export and publish users' calendars, task lists, notebooks and address books.
    #[command(subcommand)]
    Calendar(calendars::CalendarCommand),
    /// List and recover the deleted items of a mailbox, and see who deleted them.
    #[command(subcommand)]
    Bin(recoverable_items::RecoverableItemsCommand),
    /// Share mail folders, calendars and address books with other users.
    #[command(subcommand)]
    Folder(sharing::FolderCommand),
    /// Manage delegates of users and members of shared mailboxes.
    #[command(subcommand)]
    #[command(name = "deputy")]
    Delegate(sharing::DelegateCommand),
    /// Manage shared mailboxes, such as info@, whose members read and answer the mail.
    #[command(subcommand)]
    SharedMailbox(sharing::SharedMailboxCommand),
    /// Manage the public mail folders, calendars and address books of a domain.
    PublicFolder(sharing::PublicFolderArguments),
    /// Manage rooms and equipment.
    #[command(subcommand)]
    Resource(resources::ResourceCommand),
    /// Show where mail for an address is delivered, and why.
    Resolve {
        /// The address to resolve.
        address: String,
    },
    /// Manage the external directories that accounts are synchronised from.
    #[command(subcommand)]
    Source(system::SourceCommand),
    /// Join or leave a directory domain, and manage its keys and service principal names.
    #[command(subcommand)]
    Directory(directory::DirectoryCommand),
    /// Diagnose sign-in failures, and manage credentials, access rules and the keytab.
    #[command(subcommand)]
    Auth(system::AuthCommand),
    /// Manage the TLS certificate that clients see.
    #[command(subcommand)]
    Certificate(certificate::CertificateCommand),
    /// Manage the outbound mail queue.
    #[command(subcommand)]
    Queue(system::QueueCommand),
    /// Track messages: show what happened to them, and why.
    Message(mail::MessageArguments),
    /// Compare the DNS records that a domain needs with the published ones.
    Dns {
        /// The domain. Defaults to the primary domain.
        domain: Option<String>,
    },
    /// Manage the sender allow list and block list.
    #[command(subcommand)]
    Sender(mail::SenderCommand),
    /// Manage the global or per-domain Sieve script, which runs before the users' own rules.
    #[command(subcommand)]
    Script(mail::ScriptCommand),
    /// Manage the mail rules and the out-of-office reply of a user.
    #[command(subcommand)]
    Rules(mail::RulesCommand),
    /// Migrate from another server or from files.
    #[command(subcommand)]
    Migration(migration::MigrationCommand),
    /// Poll other servers for queued mail (ETRN).
    #[command(subcommand)]
    Pickup(named::EtrnCommand),
    /// Manage named network groups. Write @name wherever a network is expected.
    #[command(subcommand)]
    Network(named::NamedListCommand),
    /// Manage named time ranges, which restrict tasks to certain hours.
    #[command(subcommand)]
    Time(named::NamedListCommand),
    /// Manage the relay host (smart host) for outbound mail.
    #[command(subcommand)]
    Relay(relay::RelayCommand),
    /// Configure the appearance of the webmail and the features that users may use.
    #[command(subcommand)]
    Appearance(appearance::AppearanceCommand),
    /// Manage cluster-wide settings.
    #[command(subcommand)]
    Setting(system::SettingCommand),
    /// Show the cluster status, and add, remove or replace nodes.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Manage the stores of the cluster, and move mailboxes between them.
    #[command(subcommand)]
    Store(stores::StoreCommand),
    /// Manage the archive: rules, holds, search, export and integrity checks.
    #[command(subcommand)]
    Archive(archive::ArchiveCommand),
    /// Show the audit log.
    Audit {
        /// Show only entries that contain this text or were made by this address.
        #[arg(default_value = "")]
        search: String,
        /// Maximum number of entries.
        #[arg(long, default_value_t = 50)]
        limit: usize,
    },
    /// Create demo data for evaluation.
    #[command(subcommand)]
    Demo(system::DemoCommand),
    /// Print the API's OpenAPI document.
    Openapi,
    /// Print a shell completion script.
    Completions(manual::CompletionsArguments),
    /// Write man pages for all commands to a directory.
    Manual(manual::ManualArguments),
}

/// Options for running the node.
#[derive(Clone, Debug, Args)]
pub(crate) struct RunArguments {
    /// Port profile for services that `node.toml` does not configure: well-known ports,
    /// unprivileged ports on 127.0.0.1, or any free ports.
    #[arg(long, value_enum)]
    pub(crate) listen: Option<PortProfile>,
    /// Set up a new node from this answers file (TOML). Defaults to the systemd credential
    /// `answers`, if it exists.
    #[arg(long)]
    pub(crate) answers: Option<PathBuf>,
    /// Highest cluster feature level to support, in addition to the limit in `node.toml`. Used
    /// while a release is on trial.
    #[arg(long, env = "POSTHOUSE_MAX_LEVEL", hide = true)]
    pub(crate) max_level: Option<u32>,
    /// Log format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) log_format: logging::LogFormat,
    /// Log filter, such as `info,mail=debug`.
    #[arg(long, env = "POSTHOUSE_LOG")]
    pub(crate) log_filter: Option<String>,
}

/// The API client and the output format for commands that talk to a running node.
pub(crate) struct CliSession {
    client: AdminClient,
    json: bool,
}

/// Runs the command given on the command line.
pub(crate) async fn dispatch(arguments: Arguments) -> Result<()> {
    let Arguments { data, json, command } = arguments;
    match command {
        Command::Run(run) => {
            logging::init(run.log_format, run.log_filter.as_deref())?;
            return crate::run::run(&data, &run).await;
        }
        Command::Setup(setup) => return setup::setup(&data, setup).await,
        Command::Join(join) => return crate::join::command(&data, join, json).await,
        Command::Archive(command) => return archive::archive(&data, command, json).await,
        Command::Ports(ports) => return ports::command(&data, &ports),
        Command::Backup(command) => return backup::backup(&data, command, json).await,
        Command::Status => {
            if let Some(notice) = SetupNotice::for_data_directory(&data) {
                return setup::print_setup_urls(&notice, json);
            }
        }
        Command::Update(UpdateCommand::Machine(update)) => {
            return posthouse_appliance::update(&data, update, json).await;
        }
        Command::Console => return posthouse_appliance::console(&data),
        Command::Appliance(command) => return posthouse_appliance::command(&data, &command),
        Command::Openapi => {
            say!("{}", posthouse_api::openapi().trim_end());
            return Ok(());
        }
        Command::Completions(shell) => return manual::completions(&shell),
        Command::Manual(folder) => return manual::manual(&folder),
        _ => {}
    }
    let session = CliSession { client: AdminClient::new(&data)?, json };
    match command {
        Command::Status => system::status(&session).await,
        Command::Check => selfcheck::check(&session, &data).await,
        Command::Domain(command) => accounts::domain(&session, command).await,
        Command::User(command) => accounts::user(&session, command).await,
        Command::Kept(command) => retained_mailboxes::run(&session, command).await,
        Command::Keeping(command) => retention::run_command(&session, command).await,
        Command::Export(command) => export::export(&session, command).await,
        Command::Template(command) => user_import::template(&session, command).await,
        Command::Group(command) => accounts::group(&session, command).await,
        Command::Alias(command) => accounts::alias(&session, command).await,
        Command::Contact(command) => contacts::contact(&session, command).await,
        Command::Calendar(command) => calendars::calendar(&session, command).await,
        Command::Bin(command) => recoverable_items::run(&session, command).await,
        Command::Folder(command) => sharing::folder(&session, command).await,
        Command::Delegate(command) => sharing::delegate(&session, command).await,
        Command::SharedMailbox(command) => sharing::shared_mailbox(&session, command).await,
        Command::PublicFolder(command) => sharing::public_folder(&session, command).await,
        Command::Resource(command) => resources::resource(&session, command).await,
        Command::Resolve { address } => system::resolve(&session, &address).await,
        Command::Source(command) => system::source(&session, command).await,
        Command::Directory(command) => directory::directory(&session, command).await,
        Command::Auth(command) => system::auth(&session, command).await,
        Command::Certificate(command) => certificate::certificate(&session, command).await,
        Command::Queue(command) => system::queue(&session, command).await,
        Command::Message(wanted) => mail::message(&session, wanted).await,
        Command::Dns { domain } => mail::dns(&session, domain).await,
        Command::Sender(command) => mail::sender(&session, command).await,
        Command::Rules(command) => mail::rules(&session, command).await,
        Command::Script(command) => mail::script(&session, command).await,
        Command::Migration(command) => migration::migration(&session, command).await,
        Command::Pickup(command) => named::etrn(&session, command).await,
        Command::Network(command) => named::network(&session, command).await,
        Command::Time(command) => named::time(&session, command).await,
        Command::Appearance(command) => appearance::appearance(&session, command).await,
        Command::Relay(command) => relay::relay(&session, command).await,
        Command::Setting(command) => system::setting(&session, command).await,
        Command::Cluster(cluster::ClusterCommand::Recover(order)) => {
            recover::recover(&session, &data, order).await
        }
        Command::Cluster(command) => cluster::cluster(&session, command).await,
        Command::Store(command) => stores::store(&session, command).await,
        Command::Update(UpdateCommand::Cluster(command)) => {
            updates::updates(&session, command).await
        }
        Command::Audit { search, limit } => system::audit(&session, &search, limit).await,
        Command::Demo(command) => system::demo(&session, command).await,
        Command::Run(_)
        | Command::Setup(_)
        | Command::Join(_)
        | Command::Archive(_)
        | Command::Ports(_)
        | Command::Backup(_)
        | Command::Openapi
        | Command::Completions(_)
        | Command::Manual(_)
        | Command::Update(_)
        | Command::Console
        | Command::Appliance(_) => Ok(()),
    }
}
