//! `posthouse backup`: adds the restore of a whole node to the backup commands of `posthouse-cli`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Subcommand;
use posthouse_backup::file::{BackupTotals, FullRestore};
use posthouse_cli::{
    TARGET_HELP, Target,
    backup::{BackupApiCommand, RepositoryArguments},
    format_size, format_utc, sanitize_char, say,
};
use posthouse_datadir::{DataDirectory, NodeConfig, PortProfile};

use super::setup::print_start_hint;
use crate::restore::{self, RestoreSummary};

/// Backup commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "\
A backup contains the whole cluster: users, settings, certificates and the mail of all stores. It is encrypted with a passphrase.
A backup job (`plan`) creates incremental restore points on a schedule; `create` writes a full backup to one file.

Examples:
  posthouse backup plan add nightly --to smb://backup@nas.example.com/backups/mail
  posthouse backup run
  posthouse backup drill
  posthouse backup restore-items anna --folder Projects
  posthouse backup restore --from smb://backup@nas.example.com/backups/mail       on a new machine, before its first start
  posthouse backup create /mnt/backup/today.posthouse
  posthouse backup create /mnt/backup/today.posthouse --passphrase-file /root/backup.passphrase
  posthouse backup check /mnt/backup/today.posthouse
  posthouse backup restore today.posthouse --data /var/lib/posthouse       on a new machine, before its first start")]
pub(super) enum BackupCommand {
    #[command(flatten)]
    Api(BackupApiCommand),
    /// Restore a backup into this data directory as the first node of a new cluster, which stays on
    /// standby until `take-over`.
    #[command(after_help = TARGET_HELP)]
    Restore {
        /// The backup file.
        #[arg(required_unless_present = "from", conflicts_with = "from")]
        file: Option<PathBuf>,
        #[command(flatten)]
        place: RepositoryArguments,
        /// The restore point at the backup destination. Defaults to the newest.
        #[arg(long, requires = "from", conflicts_with = "file")]
        point: Option<u64>,
        /// Ports that the node will use; see `posthouse run --help`.
        #[arg(long, value_enum)]
        listen: Option<PortProfile>,
    },
}

pub(super) async fn backup(target: &Target, command: BackupCommand, json: bool) -> Result<()> {
    match command {
        BackupCommand::Api(command) => posthouse_cli::backup::backup(target, command, json).await,
        // Files that only root can read must be opened before `restore` switches to the owner of
        // the data directory.
        BackupCommand::Restore { file: Some(file), place, listen, .. } => {
            let data = target.local_data()?;
            let file = place.for_file(file);
            let (passphrase, input) = (file.passphrase(false)?, file.open().await?);
            restore(data, FullRestore::open(input, &passphrase), listen, json).await
        }
        BackupCommand::Restore { file: None, place, point, listen } => {
            let data = target.local_data()?;
            restore(data, FullRestore::from_point(&place.open().await?, point), listen, json).await
        }
    }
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
            say!("… {} mailboxes, {}", found.mailboxes, format_size(found.bytes));
        }
    };
    let restored = restore::restore(&layout, &config, backup, &on_progress).await?;
    if json {
        say!("{}", serde_json::to_string(&restored)?);
        return Ok(());
    }
    let RestoreSummary { host, domain, at, contents, queued, lost } = restored;
    say!("This node was restored as {host} of {domain}, from the backup of {}.", format_utc(at.0));
    say!("{} mailboxes with {} messages were restored.", contents.mailboxes, contents.messages);
    for what in lost {
        say!(
            "Missing or damaged at the backup destination: {}",
            what.chars().map(sanitize_char).collect::<String>()
        );
    }
    say!("Queued messages that wait for the takeover: {queued}.");
    say!("The node starts on standby, and changes nothing outside itself. If it replaces the");
    say!("original cluster, run `posthouse backup take-over` when it has started.");
    print_start_hint(&layout);
    Ok(())
}
