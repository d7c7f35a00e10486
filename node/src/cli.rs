//! The command tree, and the commands that need the server's internals. The commands that use the
//! admin API of a running node are in `posthouse-cli`.

mod backup;
pub(crate) mod errors;
mod help;
mod manual;
mod ports;
mod setup;

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use posthouse_appliance::ApplianceCommand;
use posthouse_cli::{ApiCommand, CliSession, ClusterUpdateCommand, Target, say};

use crate::run::RunArguments;

/// Self-hosted mail and groupware server. Source: AGPL-3.0-or-later.
#[derive(Debug, Parser)]
#[command(name = "posthouse", version, about, propagate_version = true)]
#[command(after_help = "\
Examples:
  posthouse run --data /var/lib/posthouse           start the node
  posthouse setup --data /var/lib/posthouse         set up the node in this terminal
  posthouse user add anna --display-name 'Anna Berg'
  posthouse resolve sales@example.test              show where mail for an address is delivered
  posthouse auth explain anna                       show why anna's recent sign-ins failed")]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,
    /// Print the JSON response of the API instead of a table, and errors as a JSON object on
    /// standard error.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

impl Arguments {
    /// Parses the command line of this process.
    pub(crate) fn from_command_line() -> Result<Self, clap::Error> {
        let matches = help::with_grouped_commands(Self::command()).try_get_matches()?;
        Self::from_arg_matches(&matches)
    }

    /// Returns the data directory of the node, unless the command addresses another machine.
    pub(crate) fn data(&self) -> Option<&Path> {
        self.target.local_data().ok()
    }

    /// Returns whether `--json` was given.
    pub(crate) fn json(&self) -> bool {
        self.json
    }

    /// Returns whether the command is `extract-text`.
    pub(crate) fn is_extract_text(&self) -> bool {
        matches!(self.command, Command::ExtractText)
    }

    /// Returns whether the command is `run`.
    pub(crate) fn is_run(&self) -> bool {
        matches!(self.command, Command::Run(_))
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
    /// Run the privileged service that assigns floating addresses to this machine.
    AddressService {
        /// Unix socket to listen on, unless systemd provides one.
        #[arg(long, value_name = "PATH", default_value = posthouse_floating_address::DEFAULT_SOCKET)]
        socket: PathBuf,
    },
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
    /// Print the text of the document on standard input. The node runs this for attachments.
    #[command(hide = true)]
    ExtractText,
    #[command(flatten)]
    Api(ApiCommand),
    /// Print the API's OpenAPI document.
    Openapi,
    /// Print a shell completion script.
    Completions(manual::CompletionsArguments),
    /// Write man pages for all commands to a directory.
    Manual(manual::ManualArguments),
}

/// Update commands.
#[derive(Debug, Subcommand)]
enum UpdateCommand {
    #[command(flatten)]
    Machine(posthouse_appliance::UpdateCommand),
    /// Perform a rolling update of all appliances in the cluster.
    #[command(subcommand)]
    Cluster(ClusterUpdateCommand),
}

/// Runs the command given on the command line.
pub(crate) async fn dispatch(arguments: Arguments) -> Result<()> {
    let Arguments { target, json, command } = arguments;
    let data = || target.local_data();
    match command {
        Command::Run(run) => {
            let data = data()?;
            posthouse_logging::init(run.log_format, run.log_filter.as_deref())?;
            let outcome = crate::run::run(data, &run).await;
            posthouse_logging::finish(outcome.as_ref().err());
            outcome
        }
        Command::Setup(setup) => setup::setup(data()?, setup).await,
        Command::Join(join) => crate::join::command(data()?, join, json).await,
        Command::Ports(ports) => ports::command(data()?, &ports),
        Command::AddressService { socket } => {
            target.local_data()?;
            posthouse_logging::init(posthouse_logging::LogFormat::Text, None)?;
            posthouse_floating_address::serve(&socket).await
        }
        Command::Backup(command) => backup::backup(&target, command, json).await,
        Command::Update(UpdateCommand::Machine(update)) => {
            posthouse_appliance::update(data()?, update, json).await
        }
        Command::Update(UpdateCommand::Cluster(command)) => {
            posthouse_cli::updates(&CliSession::new(&target, json)?, command).await
        }
        Command::Console => posthouse_appliance::console(data()?),
        Command::Appliance(command) => {
            posthouse_appliance::command(data()?, &command, crate::setup::check_configuration)
        }
        Command::ExtractText => crate::text_extraction::command(),
        Command::Api(command) => posthouse_cli::dispatch(&target, command, json).await,
        Command::Openapi => {
            say!("{}", posthouse_api::openapi().trim_end());
            Ok(())
        }
        Command::Completions(shell) => manual::completions(&shell),
        Command::Manual(folder) => manual::manual(&folder),
    }
}
