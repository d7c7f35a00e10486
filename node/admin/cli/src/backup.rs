//! `posthouse backup`: creates backups of the running cluster, inspects them and restores items
//! from them.

mod deleted_groups;
mod granular_restore;
pub(super) mod plans;
mod recovery;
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
    api::{BackupInput, ReadyBackup},
    file::{BackupTotals, FullRestore},
};
use serde::Serialize;
use serde_json::json;
use zeroize::Zeroizing;

use self::plans::{PlanCommand, PlanSelector};
use super::{
    CliSession, Target,
    backup_target::{self, TargetSecret},
    format_utc,
    input_file::read_secret,
    units::format_size,
};

// This is not a doc comment, because the binary flattens these subcommands into `posthouse backup`,
// and clap would use a doc comment as that command's help text.
#[derive(Debug, Subcommand)]
pub enum BackupApiCommand {
    /// Manage backup jobs: destination, schedule and retention.
    #[command(subcommand)]
    Plan(PlanCommand),
    /// Create a restore point now and wait for it to complete.
    #[command(name = "run")]
    Now(PlanSelector),
    /// List the restore points of a backup job. With --from, list those at a backup destination,
    /// which needs no running node.
    #[command(after_help = backup_target::TARGET_HELP)]
    Points {
        #[command(flatten)]
        plan: PlanSelector,
        #[command(flatten)]
        place: RepositoryArguments,
    },
    /// Test that the newest restore point can be restored, by comparing item counts and hashes.
    TestRestore(PlanSelector),
    /// Run a recovery drill: a restore test in isolation, with a report for an auditor.
    Drill(recovery::DrillArguments),
    /// End the standby of a restored cluster, so that it replaces the original.
    TakeOver(recovery::TakeoverArguments),
    #[command(flatten)]
    Parts(granular_restore::GranularRestoreCommand),
    /// Write an online backup of the whole cluster to a file.
    Create {
        #[command(flatten)]
        file: BackupFileArguments,
        /// Write this restore point instead of the current state.
        #[arg(long)]
        point: Option<u64>,
        /// The backup job that the restore point belongs to, if there are several.
        #[arg(long, requires = "point")]
        plan: Option<String>,
    },
    /// Verify a whole backup file and summarise its contents. Needs no running node.
    Check(BackupFileArguments),
}

/// A backup file and its passphrase.
#[derive(Debug, Args)]
pub struct BackupFileArguments {
    /// The backup file.
    file: PathBuf,
    /// Read the passphrase from the first line of this file instead of prompting for it.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
}

/// A backup target and its credentials.
#[derive(Debug, Args)]
pub struct RepositoryArguments {
    /// The destination of a backup job.
    #[arg(long, value_name = "DESTINATION")]
    from: Option<String>,
    #[command(flatten)]
    secret: TargetSecret,
    /// Read the passphrase from the first line of this file instead of prompting for it.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
}

impl RepositoryArguments {
    /// Returns the arguments for reading the backup file `file` with the same `--passphrase-file`
    /// option.
    pub fn for_file(self, file: PathBuf) -> BackupFileArguments {
        BackupFileArguments { file, passphrase_file: self.passphrase_file }
    }

    /// Opens the repository at the backup target.
    pub async fn open(&self) -> Result<Repository> {
        let location = backup_target::parse_target(
            self.from.as_deref().context("specify a backup destination with --from")?,
        )?;
        let place = location.open(&self.secret.read_for(&location)?)?;
        Ok(Repository::open(place, &passphrase(self.passphrase_file.as_deref(), false)?).await?)
    }
}

fn passphrase(file: Option<&Path>, new: bool) -> Result<Zeroizing<String>> {
    file.map_or_else(|| prompt_passphrase(new), read_secret)
}

impl BackupFileArguments {
    /// Reads the passphrase or prompts for it, twice if it is `new`.
    pub fn passphrase(&self, new: bool) -> Result<Zeroizing<String>> {
        passphrase(self.passphrase_file.as_deref(), new)
    }

    /// Opens the file for reading.
    pub async fn open(&self) -> Result<tokio::fs::File> {
        let opened = tokio::fs::File::open(&self.file).await;
        opened.with_context(|| format!("cannot read {}", self.file.display()))
    }
}

fn prompt_passphrase(new: bool) -> Result<Zeroizing<String>> {
    if !std::io::stdin().is_terminal() {
        bail!("cannot prompt for the passphrase without a terminal: use --passphrase-file");
    }
    let first = Zeroizing::new(rpassword::prompt_password("Backup passphrase: ")?);
    if new && *first != rpassword::prompt_password("Repeat the passphrase: ")? {
        bail!("the passphrases do not match; nothing was changed");
    }
    Ok(first)
}

/// The output of [`BackupApiCommand::Check`].
#[derive(Serialize)]
struct BackupSummary<'a> {
    domain: &'a str,
    host: &'a str,
    at: posthouse_cluster::Timestamp,
    #[serde(flatten)]
    contents: BackupTotals,
}

/// Runs a command of `posthouse backup`.
pub async fn backup(target: &Target, command: BackupApiCommand, json: bool) -> Result<()> {
    let session = || CliSession::new(target, json);
    match command {
        BackupApiCommand::Plan(command) => plans::plan(&session()?, command).await,
        BackupApiCommand::Parts(command) => granular_restore::command(&session()?, command).await,
        BackupApiCommand::Now(plan) => plans::run_job(&session()?, &plan, BackupJob::Backup).await,
        BackupApiCommand::TestRestore(plan) => {
            plans::run_job(&session()?, &plan, BackupJob::RestoreTest).await
        }
        BackupApiCommand::Drill(arguments) => recovery::drill(&session()?, arguments).await,
        BackupApiCommand::TakeOver(arguments) => recovery::take_over(&session()?, arguments).await,
        BackupApiCommand::Points { place, .. } if place.from.is_some() => {
            plans::print_points(&place.open().await?.points().await?, json)
        }
        BackupApiCommand::Points { plan, .. } => plans::points(&session()?, &plan).await,
        BackupApiCommand::Create { file, point, plan } => {
            create(&session()?, &file, plan.as_deref(), point).await
        }
        BackupApiCommand::Check(file) => check(&file, json).await,
    }
}

async fn create(
    session: &CliSession,
    arguments: &BackupFileArguments,
    plan: Option<&str>,
    point: Option<u64>,
) -> Result<()> {
    let passphrase = arguments.passphrase(true)?.to_string();
    let plan = match point {
        Some(_) => Some(plans::find(session, plan).await?.id),
        None => None,
    };
    let input = BackupInput { passphrase, plan, point };
    let id = session.post_as::<ReadyBackup>("backups", &input).await?.id;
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
    let size = format_size(bytes);
    let text = format!("The backup was written to {} ({size}).", arguments.file.display());
    session.override_changed(true);
    session.print_success(&text, &json!({ "file": arguments.file, "bytes": bytes }))
}

async fn download_to_file(session: &CliSession, path: &str, part: &Path) -> Result<u64> {
    let mut options = fs::OpenOptions::new();
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options.write(true).create(true).truncate(true).open(part);
    let mut file = file.with_context(|| format!("cannot write {}", part.display()))?;
    let mut bytes = 0;
    session
        .client
        .download(path, |chunk| {
            bytes += chunk.len() as u64;
            file.write_all(chunk)
        })
        .await
        .with_context(|| {
            format!("the backup failed, and the incomplete file {} was deleted", part.display())
        })?;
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
    say!("The backup of {} from {} is intact.", start.domain, format_utc(start.at.0));
    say!("{mailboxes} mailboxes with {messages} messages, {}", format_size(bytes));
    Ok(())
}
