//! A/B updates. A signed release is written to the inactive one of two system partitions (slots)
//! and booted on trial: it is kept only if it passes the health checks, and is otherwise rolled
//! back.

mod boot;
mod bundle;
mod handler;
mod install;
mod publish;
mod trial;

use std::{
    io::{BufReader, Read},
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use posthouse_api_types::MANUAL_UPDATE_NOTE;
use posthouse_datadir::{DataDirectory, fetch, web_client::AddressPolicy};
use posthouse_releases::SigningKey;

use self::{boot::BootPartition, trial::UpdateState};
use super::system;

pub(super) use trial::prepare as prepare_trial;

/// The directory of the update signing keys that this release trusts.
const TRUSTED_KEYS_DIR: &str = "/usr/share/posthouse/update-keys";
/// The file name suffix of update bundles.
pub(super) const FILE_SUFFIX: &str = ".update";

/// Manage appliance updates.
#[derive(Debug, Subcommand)]
#[command(after_help = "\
Examples:
  posthouse update install /media/posthouse-1.1.0.update
  posthouse update install https://updates.example.test/posthouse-1.1.0.update
  posthouse update status")]
pub enum UpdateCommand {
    /// Write a signed update to the inactive slot. It is tested at the next boot.
    Install {
        /// The path or URL of the update.
        source: String,
        /// Reboot after installing.
        #[arg(long)]
        restart: bool,
    },
    /// Show the installed releases and the result of the last update.
    Status,
    /// Roll back to the other release and reboot.
    Revert,
    /// Run the health checks for a newly installed release, and then confirm it or roll it back.
    #[command(hide = true)]
    Trial,
    /// Handle one request from the node on stdin and stdout.
    #[command(hide = true)]
    Answer,
    /// Build an update from a directory that contains the parts of a release.
    #[command(hide = true)]
    Pack {
        /// The directory with the parts.
        folder: PathBuf,
        /// The version of the release.
        #[arg(long)]
        release: String,
        /// The commit time of the release.
        #[arg(long, default_value_t = 0)]
        built: i64,
        /// The signing key.
        #[arg(long)]
        key: PathBuf,
        /// The update file to write.
        #[arg(long)]
        output: PathBuf,
    },
    /// Sign a file, such as the checksums of a release. The signature is written next to the file.
    #[command(hide = true)]
    Sign {
        /// The file to sign.
        path: PathBuf,
        /// The signing key.
        #[arg(long)]
        key: PathBuf,
    },
    /// Generate an update signing key. The public key is written next to it.
    #[command(hide = true)]
    NewKey {
        /// The path of the private key.
        path: PathBuf,
        /// The key to replace. Nodes that trust it or one of its predecessors accept the new key.
        #[arg(long)]
        replaces: Option<PathBuf>,
    },
    /// Add a release to the signed release index, or renew the index.
    #[command(hide = true)]
    Index(publish::IndexArguments),
}

/// Returns the version of the running release from the kernel command line, which also identifies
/// the verified root file system.
pub(super) fn running_version() -> Option<String> {
    system::kernel_parameter("posthouse.version")
}

/// Returns whether the running release is on trial.
pub(super) fn on_trial() -> bool {
    running_version()
        .is_some_and(|running| BootPartition::system().on_trial(&running).unwrap_or(false))
}

/// Runs a `posthouse update` command.
pub async fn command(data: &Path, command: UpdateCommand, json: bool) -> Result<()> {
    match command {
        UpdateCommand::Install { source, restart } => {
            install(source, |line| println!("{line}")).await?;
            if restart { system::shut_down("reboot") } else { Ok(()) }
        }
        UpdateCommand::Status => print_status(json),
        UpdateCommand::Revert => {
            revert(data)?;
            system::shut_down("reboot")
        }
        UpdateCommand::Trial => trial::run_trial(data).await,
        UpdateCommand::Answer => {
            let data = data.to_owned();
            let work = move || {
                handler::handle_request(&data, std::io::stdin().lock(), std::io::stdout().lock())
            };
            tokio::task::spawn_blocking(work).await?
        }
        UpdateCommand::Pack { folder, release, built, key, output } => {
            let mut file = std::io::BufWriter::new(std::fs::File::create(output)?);
            bundle::pack(&folder, &release, built, &key, &mut file)
        }
        UpdateCommand::Sign { path, key } => bundle::sign(&path, &key),
        UpdateCommand::NewKey { path, replaces } => {
            let old = replaces.as_deref().map(SigningKey::read).transpose()?;
            SigningKey::generate(&path, old.as_ref()).map(drop)
        }
        UpdateCommand::Index(arguments) => {
            publish::write_index(&arguments, UNIX_EPOCH.elapsed()?.as_secs())
        }
    }
}

/// Installs an update from a file or URL and returns its version. `on_progress` receives progress
/// messages.
pub(super) async fn install(
    source: String,
    mut on_progress: impl FnMut(&str) + Send + 'static,
) -> Result<String> {
    if source.starts_with("http://") || source.starts_with("https://") {
        let (reader, transfer) = fetch::open(&source, AddressPolicy::Any).await?;
        let work = tokio::task::spawn_blocking(move || {
            let mut reader = reader;
            install::install(&mut reader, &mut on_progress)
        });
        let installed = work.await?;
        // A download error is the root cause of any error that the installer saw.
        return match (installed, transfer.await?) {
            (Err(_), Err(cause)) => Err(cause),
            (installed, _) => installed,
        };
    }
    let file = std::fs::File::open(&source).with_context(|| format!("{source} cannot be read"))?;
    let work = tokio::task::spawn_blocking(move || {
        let mut reader: Box<dyn Read> = Box::new(BufReader::with_capacity(1 << 20, file));
        install::install(&mut reader, &mut on_progress)
    });
    work.await?
}

/// Makes the other release the boot default and returns its version.
pub(super) fn revert(data: &Path) -> Result<String> {
    let running = running_version().context(MANUAL_UPDATE_NOTE)?;
    let boot = BootPartition::system();
    let other = boot.fallback(&running);
    let other = other.context("this machine has no other release that has passed its trial")?;
    // Refuse the rollback if the other release does not support the cluster's feature level. If the
    // level cannot be read, allow it, because unreadable node data is a typical reason for a
    // rollback.
    let agreed = DataDirectory::existing(data)
        .ok()
        .and_then(|layout| posthouse_directory::read_cluster_level(&layout.domain()).ok());
    if let Some(reason) =
        agreed.and_then(|agreed| UpdateState::load().rollback_blocker(&other, agreed))
    {
        bail!(reason);
    }
    boot.roll_back(&running, &other)?;
    Ok(other)
}

/// Returns the update status as lines of text.
pub(super) fn status_lines() -> Vec<String> {
    let running = running_version().unwrap_or_else(|| "not an appliance".to_owned());
    let mut lines = vec![format!("Running     {running}")];
    for release in BootPartition::system().releases() {
        lines.push(format!("Installed   {} ({})", release.version, release.status_text()));
    }
    if let Some(last) = UpdateState::load().last {
        lines.push(last.describe());
    }
    lines
}

/// Removes all releases but one from a boot partition, and marks that one as good.
pub(super) fn keep_only(esp: &Path, version: &str) -> Result<()> {
    BootPartition::new(esp, true).keep_only(version)
}

/// Returns a warning if the last update was rolled back.
pub(super) fn rollback_warning() -> Option<String> {
    let last = UpdateState::load().last.filter(|last| !last.kept)?;
    Some(format!("The update to {} was rolled back: {}", last.version, last.reason))
}

fn print_status(json: bool) -> Result<()> {
    if json {
        println!("{}", serde_json::to_string(&UpdateState::load())?);
    } else {
        for line in status_lines() {
            println!("{line}");
        }
    }
    Ok(())
}
