//! The command line. Everything but `run` and `setup` goes through the admin API of a running node.

/// Prints a line. A reader that has had enough (`| head`) ends the program quietly.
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
mod auth;
mod backup;
mod bin;
mod calendars;
mod certificate;
mod cluster;
mod cluster_screen;
mod contacts;
mod directory;
mod export;
mod imports;
mod keeping;
mod kept;
mod leavers;
mod mail;
mod manual;
mod migration;
mod named;
mod order;
mod output;
mod place;
pub(crate) mod ports;
mod recover;
mod relay;
mod removal;
mod resources;
mod selfcheck;
pub(crate) mod setup;
mod sharing;
mod sign_on;
mod stores;
mod system;
pub(crate) use system::utc;
mod updates;

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::{Args, Parser, Subcommand};
use posthouse_appliance::ApplianceCommand;
use posthouse_datadir::{Profile, client::Client, notice::SetupNotice};

use self::updates::UpdateCommand;
use crate::logging;

/// A company's own mail and groupware. Source: AGPL-3.0-or-later.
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
    /// Data folder of the node.
    #[arg(long, global = true, env = "POSTHOUSE_DATA", default_value = "/var/lib/posthouse")]
    data: PathBuf,
    /// Print the API's JSON instead of a table.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

impl Arguments {
    /// Data folder of the node.
    pub(crate) fn data(&self) -> &Path {
        &self.data
    }
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the node until it is stopped.
    Run(RunArguments),
    /// Set the node up in this terminal, or from an answers file. It must not be running.
    Setup(setup::SetupArguments),
    /// Make this data folder that of a new node of a cluster, with a code from `posthouse cluster invite`. It
    /// must not be running.
    Join(crate::join::JoinArguments),
    /// Where the services of this node listen. Also while it does not run.
    Ports(ports::PortsArguments),
    /// Backups: by a timetable or into one file, and a node of one.
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Updates of the appliance.
    #[command(subcommand)]
    Update(UpdateCommand),
    /// The console of the appliance, on the terminal that this is started on.
    #[command(hide = true)]
    Console,
    /// What the units of the appliance call.
    #[command(subcommand, hide = true)]
    Appliance(ApplianceCommand),
    /// How the node is doing.
    Status,
    /// Show that mail, sign-on and address book work, with a user made for it and removed again.
    Check,
    /// Domains.
    #[command(subcommand)]
    Domain(accounts::DomainCommand),
    /// Users.
    #[command(subcommand)]
    User(accounts::UserCommand),
    /// Mailboxes of users who were removed: opening, giving away, erasing.
    #[command(subcommand)]
    Kept(kept::KeptCommand),
    /// How long deleted items can be got back, and what is cleaned out by age.
    #[command(subcommand)]
    Keeping(keeping::KeepingCommand),
    /// Moving out: a mailbox or a domain as mbox or Maildir, with .ics and .vcf.
    #[command(subcommand)]
    Export(export::ExportCommand),
    /// Templates for new users.
    #[command(subcommand)]
    Template(imports::TemplateCommand),
    /// Groups.
    #[command(subcommand)]
    Group(accounts::GroupCommand),
    /// Aliases.
    #[command(subcommand)]
    Alias(accounts::AliasCommand),
    /// People without a mailbox here whom the address book shows.
    #[command(subcommand)]
    Contact(contacts::ContactCommand),
    /// Calendars, lists of tasks, notebooks and address books of users: import, export, publishing.
    #[command(subcommand)]
    Calendar(calendars::CalendarCommand),
    /// What was deleted in a mailbox: look at it, get it back, see who did it.
    #[command(subcommand)]
    Bin(bin::BinCommand),
    /// Who sees folders of somebody else: mail, calendars, address books.
    #[command(subcommand)]
    Folder(sharing::FolderCommand),
    /// Who acts in the name of a user; members of shared mailboxes.
    #[command(subcommand)]
    Deputy(sharing::DeputyCommand),
    /// Mailboxes such as info@, which their members read and answer.
    #[command(subcommand)]
    SharedMailbox(sharing::SharedMailboxCommand),
    /// Folders of mail, calendars and address books that belong to a domain.
    PublicFolder(sharing::PublicArguments),
    /// Rooms and equipment.
    #[command(subcommand)]
    Resource(resources::ResourceCommand),
    /// Where mail for an address goes, and why.
    Resolve {
        /// The address.
        address: String,
    },
    /// External directories that accounts are mapped from.
    #[command(subcommand)]
    Source(system::SourceCommand),
    /// Membership in the company's directory: joining, keys, names, leaving.
    #[command(subcommand)]
    Directory(directory::DirectoryCommand),
    /// Sign-on: explanations, keytab.
    #[command(subcommand)]
    Auth(system::AuthCommand),
    /// The certificate that clients see.
    #[command(subcommand)]
    Certificate(certificate::CertificateCommand),
    /// Messages that wait for another server.
    #[command(subcommand)]
    Queue(system::QueueCommand),
    /// Where a message is: what became of it, and why.
    Message(mail::MessageArguments),
    /// The DNS records that a domain needs, and what there is.
    Dns {
        /// The domain; left out: the primary one.
        domain: Option<String>,
    },
    /// Whose mail is always or never wanted.
    #[command(subcommand)]
    Sender(mail::SenderCommand),
    /// The script (Sieve) that sorts everybody's mail, or that of a domain, before the users' own.
    #[command(subcommand)]
    Script(mail::ScriptCommand),
    /// The mail rules and the out-of-office reply of a user.
    #[command(subcommand)]
    Rules(mail::RulesCommand),
    /// Move here from another server, or from files.
    #[command(subcommand)]
    Migration(migration::MigrationCommand),
    /// Mail that waits at another server until it is asked for (ETRN).
    #[command(subcommand)]
    Pickup(named::PickupCommand),
    /// Networks with a name, written @name wherever networks are asked for.
    #[command(subcommand)]
    Network(named::NamedCommand),
    /// Times with a name, for what is done in some hours only.
    #[command(subcommand)]
    Time(named::NamedCommand),
    /// The server that takes mail for outside, where this one cannot send it there itself.
    #[command(subcommand)]
    Relay(relay::RelayCommand),
    /// What the webmail looks like, and what users may do there.
    #[command(subcommand)]
    Appearance(appearance::AppearanceCommand),
    /// Settings of the whole domain.
    #[command(subcommand)]
    Setting(system::SettingCommand),
    /// Nodes of the cluster: their state, joining, leaving, replacing.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Stores of the cluster, and moves of mailboxes between them.
    #[command(subcommand)]
    Store(stores::StoreCommand),
    /// The archive: rules, holds, search, export, and whether it is unchanged.
    #[command(subcommand)]
    Archive(archive::ArchiveCommand),
    /// Who changed what.
    Audit {
        /// Only lines in which this stands, or that are by this address.
        #[arg(default_value = "")]
        search: String,
        /// At most so many lines.
        #[arg(long, default_value_t = 50)]
        limit: usize,
    },
    /// Fill the domain for trials.
    #[command(subcommand)]
    Demo(system::DemoCommand),
    /// Print the API's OpenAPI document.
    Openapi,
    /// Print what lets a shell complete the commands.
    Completions(manual::CompletionsArguments),
    /// Write manual pages of all commands into a folder.
    Manual(manual::ManualArguments),
}

/// How to run the node.
#[derive(Clone, Debug, Args)]
pub(crate) struct RunArguments {
    /// Ports where `node.toml` does not say: well-known ones, unprivileged ones on 127.0.0.1, or free ones.
    #[arg(long, value_enum)]
    pub(crate) listen: Option<Profile>,
    /// Set a new node up from this answers file (TOML). Without it: from the systemd credential `answers`, if there is one.
    #[arg(long)]
    pub(crate) answers: Option<PathBuf>,
    /// Highest level of commands to take part in, besides what `node.toml` says; for a release on trial.
    #[arg(long, env = "POSTHOUSE_MAX_LEVEL", hide = true)]
    pub(crate) max_level: Option<u32>,
    /// How log lines look.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) log_format: logging::Format,
    /// What is logged, such as `info,mail=debug`.
    #[arg(long, env = "POSTHOUSE_LOG")]
    pub(crate) log_filter: Option<String>,
}

/// What commands that talk to a node need.
pub(crate) struct Session {
    client: Client,
    json: bool,
}

/// Runs a command.
pub(crate) async fn dispatch(arguments: Arguments) -> Result<()> {
    let Arguments { data, json, command } = arguments;
    match command {
        Command::Run(run) => {
            logging::start(run.log_format, run.log_filter.as_deref())?;
            return crate::run::run(&data, &run).await;
        }
        Command::Setup(setup) => return setup::setup(&data, setup).await,
        Command::Join(join) => return crate::join::command(&data, join, json).await,
        Command::Archive(command) => return archive::archive(&data, command, json).await,
        Command::Ports(ports) => return ports::command(&data, &ports),
        Command::Backup(command) => return backup::backup(&data, command, json).await,
        Command::Status => {
            if let Some(notice) = SetupNotice::of(&data) {
                return setup::tell_where(&notice, json);
            }
        }
        Command::Update(UpdateCommand::Machine(update)) => {
            return posthouse_appliance::update(&data, update, json).await;
        }
        Command::Console => return posthouse_appliance::console(&data),
        Command::Appliance(command) => return posthouse_appliance::command(&data, &command),
        Command::Openapi => {
            say!("{}", posthouse_http::openapi().trim_end());
            return Ok(());
        }
        Command::Completions(shell) => return manual::completions(&shell),
        Command::Manual(folder) => return manual::manual(&folder),
        _ => {}
    }
    let session = Session { client: Client::of(&data)?, json };
    match command {
        Command::Status => system::status(&session).await,
        Command::Check => selfcheck::check(&session, &data).await,
        Command::Domain(command) => accounts::domain(&session, command).await,
        Command::User(command) => accounts::user(&session, command).await,
        Command::Kept(command) => kept::kept(&session, command).await,
        Command::Keeping(command) => keeping::keeping(&session, command).await,
        Command::Export(command) => export::export(&session, command).await,
        Command::Template(command) => imports::template(&session, command).await,
        Command::Group(command) => accounts::group(&session, command).await,
        Command::Alias(command) => accounts::alias(&session, command).await,
        Command::Contact(command) => contacts::contact(&session, command).await,
        Command::Calendar(command) => calendars::calendar(&session, command).await,
        Command::Bin(command) => bin::bin(&session, command).await,
        Command::Folder(command) => sharing::folder(&session, command).await,
        Command::Deputy(command) => sharing::deputy(&session, command).await,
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
        Command::Pickup(command) => named::pickup(&session, command).await,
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
