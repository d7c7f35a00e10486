//! `posthouse backup`: creates backups of the running cluster, inspects them and restores a node
//! from them.

mod granular_restore;
pub(super) mod plans;
mod restore_jobs;

use std::{
    fs,
    io::{IsTerminal, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use posthouse_backup::{
    BackupJob, Repository,
    file::{BackupTotals, FullRestore},
};
use posthouse_datadir::{DataDirectory, NodeConfig, PortProfile, client::AdminClient};
use serde::Serialize;
use serde_json::json;
use zeroize::Zeroizing;

use self::plans::{PlanCommand, PlanSelector};
use super::{
    CliSession,
    backup_target::{self, TargetSecret},
    format_utc,
    output::sanitize_char,
    setup::print_start_hint,
};
use crate::restore::{self, RestoreSummary};

/// Backup commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "\
A backup has all of the domain: users, settings and certificates, and the mail of all stores. It is encrypted with a passphrase.
A plan makes restore points by a timetable, and sends only what is new; `create` writes everything into one file.

Examples:
  posthouse backup plan add nightly --to smb://backup@nas.example.com/backups/mail
  posthouse backup now
  posthouse backup rehearse
  posthouse backup bring anna --folder Projects
  posthouse backup restore --from smb://backup@nas.example.com/backups/mail       on a new machine, before its first start
  posthouse backup create /mnt/backup/today.posthouse
  posthouse backup create /mnt/backup/today.posthouse --passphrase-file /root/backup.passphrase
  posthouse backup check /mnt/backup/today.posthouse
  posthouse backup restore today.posthouse --data /var/lib/posthouse       on a new machine, before its first start")]
pub(super) enum BackupCommand {
    /// Manage backup plans: target, schedule and retention.
    #[command(subcommand)]
    Plan(PlanCommand),
    /// Create a restore point now and wait for it to complete.
    Now(PlanSelector),
    /// List the restore points of a plan. With --from, list those at a backup target, which needs
    /// no running node.
    #[command(after_help = backup_target::TARGET_HELP)]
    Points {
        #[command(flatten)]
        plan: PlanSelector,
        #[command(flatten)]
        place: RepositoryArguments,
    },
    /// Run a restore test on the newest restore point, comparing counts and hashes.
    #[command(name = "rehearse")]
    TestRestore(PlanSelector),
    #[command(flatten)]
    Parts(granular_restore::GranularRestoreCommand),
    /// Write an online backup of the whole cluster to a file.
    Create {
        #[command(flatten)]
        file: BackupFileArguments,
        /// Write this restore point instead of the current state.
        #[arg(long)]
        point: Option<u64>,
        /// The plan that the restore point belongs to, if there are several plans.
        #[arg(long, requires = "point")]
        plan: Option<String>,
    },
    /// Verify a whole backup file and summarise its contents. Needs no running node.
    Check(BackupFileArguments),
    /// Restore a backup into this data directory as the first node of the cluster. All nodes of the
    /// original cluster must be permanently shut down.
    #[command(after_help = backup_target::TARGET_HELP)]
    Restore {
        /// The backup file.
        #[arg(required_unless_present = "from", conflicts_with = "from")]
        file: Option<PathBuf>,
        #[command(flatten)]
        place: RepositoryArguments,
        /// The restore point at the backup target. Defaults to the newest.
        #[arg(long, requires = "from", conflicts_with = "file")]
        point: Option<u64>,
        /// Ports that the node will use; see `posthouse run --help`.
        #[arg(long, value_enum)]
        listen: Option<PortProfile>,
    },
}

/// A backup file and its passphrase.
#[derive(Debug, Args)]
pub(super) struct BackupFileArguments {
    /// The backup file.
    file: PathBuf,
    /// Read the passphrase from the first line of this file instead of prompting for it.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
}

/// A backup target and its credentials.
#[derive(Debug, Args)]
pub(super) struct RepositoryArguments {
    /// The backup target of a plan.
    #[arg(long, value_name = "PLACE")]
    from: Option<String>,
    #[command(flatten)]
    secret: TargetSecret,
    /// Read the passphrase from the first line of this file instead of prompting for it.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
}

impl RepositoryArguments {
    async fn open(&self) -> Result<Repository> {
        let location =
            backup_target::parse_target(self.from.as_deref().context("name a place with --from")?)?;
        let place = location.open(&self.secret.read_for(&location)?)?;
        Ok(Repository::open(place, &passphrase(self.passphrase_file.as_deref(), false)?).await?)
    }
}

fn passphrase(file: Option<&Path>, new: bool) -> Result<Zeroizing<String>> {
    file.map_or_else(|| prompt_passphrase(new), backup_target::read_first_line)
}

impl BackupFileArguments {
    fn passphrase(&self, new: bool) -> Result<Zeroizing<String>> {
        passphrase(self.passphrase_file.as_deref(), new)
    }

    async fn open(&self) -> Result<tokio::fs::File> {
        let opened = tokio::fs::File::open(&self.file).await;
        opened.with_context(|| format!("{} cannot be read", self.file.display()))
    }
}

fn prompt_passphrase(new: bool) -> Result<Zeroizing<String>> {
    if !std::io::stdin().is_terminal() {
        bail!("nobody can be asked for the passphrase here: name a file with --passphrase-file");
    }
    let first = Zeroizing::new(rpassword::prompt_password("Passphrase of the backup: ")?);
    if new && *first != rpassword::prompt_password("Once more: ")? {
        bail!("these are two different passphrases; nothing was done");
    }
    Ok(first)
}

/// The output of [`BackupCommand::Check`].
#[derive(Serialize)]
struct BackupSummary<'a> {
    domain: &'a str,
    host: &'a str,
    at: posthouse_cluster::Timestamp,
    #[serde(flatten)]
    contents: BackupTotals,
}

pub(super) async fn backup(data: &Path, command: BackupCommand, json: bool) -> Result<()> {
    let session = || AdminClient::new(data).map(|client| CliSession { client, json });
    match command {
        BackupCommand::Plan(command) => plans::plan(&session()?, command).await,
        BackupCommand::Parts(command) => granular_restore::command(&session()?, command).await,
        BackupCommand::Now(plan) => plans::run_job(&session()?, &plan, BackupJob::Backup).await,
        BackupCommand::TestRestore(plan) => {
            plans::run_job(&session()?, &plan, BackupJob::RestoreTest).await
        }
        BackupCommand::Points { place, .. } if place.from.is_some() => {
            plans::print_points(&place.open().await?.points().await?, json)
        }
        BackupCommand::Points { plan, .. } => plans::points(&session()?, &plan).await,
        BackupCommand::Create { file, point, plan } => {
            create(&session()?, &file, plan.as_deref(), point).await
        }
        BackupCommand::Check(file) => check(&file, json).await,
        // Files that only root can read must be opened before `restore` switches to the owner of
        // the data directory.
        BackupCommand::Restore { file: Some(file), place, listen, .. } => {
            let file = BackupFileArguments { file, passphrase_file: place.passphrase_file };
            let (passphrase, input) = (file.passphrase(false)?, file.open().await?);
            restore(data, FullRestore::open(input, &passphrase), listen, json).await
        }
        BackupCommand::Restore { file: None, place, point, listen } => {
            restore(data, FullRestore::from_point(&place.open().await?, point), listen, json).await
        }
    }
}

async fn create(
    session: &CliSession,
    arguments: &BackupFileArguments,
    plan: Option<&str>,
    point: Option<u64>,
) -> Result<()> {
    let mut input = json!({ "passphrase": *arguments.passphrase(true)? });
    if point.is_some() {
        (input["plan"], input["point"]) =
            (json!(plans::find(session, plan).await?.id), json!(point));
    }
    let ready = session.post("backups", &input).await?;
    let id = ready["id"].as_str().context("the node's answer makes no sense")?;
    // The file gets its final name only when it is complete.
    let mut part = arguments.file.clone().into_os_string();
    part.push(".part");
    let part = PathBuf::from(part);
    let written = download_to_file(session, &format!("backups/{id}"), &part).await;
    let done = written.and_then(|bytes| {
        fs::rename(&part, &arguments.file)?;
        // The rename survives a power failure only after the parent directory is synced.
        let folder = part.parent().filter(|folder| !folder.as_os_str().is_empty());
        fs::File::open(folder.unwrap_or(Path::new(".")))?.sync_all()?;
        Ok(bytes)
    });
    let bytes = done.inspect_err(|_| drop(fs::remove_file(&part)))?;
    let text = format!("{} has the backup: {} MB.", arguments.file.display(), bytes / 1_000_000);
    session.print_success(&text, &json!({ "file": arguments.file, "bytes": bytes }))
}

async fn download_to_file(session: &CliSession, path: &str, part: &Path) -> Result<u64> {
    let mut options = fs::OpenOptions::new();
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options.write(true).create(true).truncate(true).open(part);
    let mut file = file.with_context(|| format!("{} cannot be written", part.display()))?;
    let mut bytes = 0;
    session
        .client
        .download(path, |chunk| {
            bytes += chunk.len() as u64;
            file.write_all(chunk)
        })
        .await
        .with_context(|| format!("no backup was made, and {} is gone again", part.display()))?;
    file.sync_all()?;
    Ok(bytes)
}

async fn check(arguments: &BackupFileArguments, json: bool) -> Result<()> {
    let passphrase = arguments.passphrase(false)?;
    let mut backup = FullRestore::open(arguments.open().await?, &passphrase).await?;
    backup.read_directory(|_| Ok(())).await?;
    let contents = backup.restore_mailboxes(None, &|_| {}).await?;
    let start = backup.header();
    let checked =
        BackupSummary { domain: &start.domain, host: &start.host, at: start.at, contents };
    if json {
        say!("{}", serde_json::to_string(&checked)?);
        return Ok(());
    }
    let BackupTotals { mailboxes, messages, bytes } = contents;
    say!("{} of {}, whole", start.domain, format_utc(start.at.0));
    say!("{mailboxes} mailboxes with {messages} messages, {} MB", bytes / 1_000_000);
    Ok(())
}

async fn restore<R: tokio::io::AsyncRead + Unpin + Send>(
    data: &Path,
    backup: impl Future<Output = posthouse_backup::Result<FullRestore<R>>>,
    listen: Option<PortProfile>,
    json: bool,
) -> Result<()> {
    crate::privileges::switch_to_data_dir_owner(data)?;
    let layout = DataDirectory::create(data)?;
    restore::clean_up_interrupted(&layout)?;
    let mut config = NodeConfig::load(&layout.data)?;
    config.profile = listen.unwrap_or(config.profile);
    let on_progress = |found: &BackupTotals| {
        if !json && found.mailboxes.is_power_of_two() {
            say!("… {} mailboxes, {} MB", found.mailboxes, found.bytes / 1_000_000);
        }
    };
    let restored = restore::restore(&layout, &config, backup, &on_progress).await?;
    if json {
        say!("{}", serde_json::to_string(&restored)?);
        return Ok(());
    }
    let RestoreSummary { host, domain, at, contents, lost } = restored;
    say!("This is {host} of {domain} now, as it was at {}.", format_utc(at.0));
    say!("{} mailboxes with {} messages are back.", contents.mailboxes, contents.messages);
    for what in lost {
        say!(
            "Missing or damaged at the place: {}",
            what.chars().map(sanitize_char).collect::<String>()
        );
    }
    print_start_hint(&layout);
    Ok(())
}
