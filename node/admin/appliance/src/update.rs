//! A/B updates. A signed release is written to the inactive slot, booted on trial, and kept only if
//! it passes the health checks.

mod boot;
mod bundle;
mod door;
mod install;
mod trial;

use std::{
    io::{BufReader, Read},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use posthouse_datadir::{Layout, fetch, web_client::Reach};
use posthouse_http::NoUpdates;

use self::{boot::Boot, trial::State};
use super::system;

pub(super) use trial::prepare as prepare_trial;

/// The directory of the update signing keys that this release trusts.
const KEYS: &str = "/usr/share/posthouse/update-keys";
/// The file name suffix of update bundles.
pub(super) const SUFFIX: &str = ".update";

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
    /// Run the health checks for the running release, if it is on trial.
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
    },
}

/// Returns the version of the running release from the kernel command line, which also identifies
/// the verified root file system.
pub(super) fn running() -> Option<String> {
    system::kernel_parameter("posthouse.version")
}

/// Returns whether the running release is on trial.
pub(super) fn on_trial() -> bool {
    running().is_some_and(|running| Boot::of_machine().on_trial(&running).unwrap_or(false))
}

/// Runs a `posthouse update` command.
pub async fn command(data: &Path, command: UpdateCommand, json: bool) -> Result<()> {
    match command {
        UpdateCommand::Install { source, restart } => {
            install(source, |line| println!("{line}")).await?;
            if restart { system::end("reboot") } else { Ok(()) }
        }
        UpdateCommand::Status => status(json),
        UpdateCommand::Revert => {
            revert(data)?;
            system::end("reboot")
        }
        UpdateCommand::Trial => trial::judge(data).await,
        UpdateCommand::Answer => {
            let data = data.to_owned();
            let work =
                move || door::answer(&data, std::io::stdin().lock(), std::io::stdout().lock());
            tokio::task::spawn_blocking(work).await?
        }
        UpdateCommand::Pack { folder, release, built, key, output } => {
            let mut file = std::io::BufWriter::new(std::fs::File::create(output)?);
            bundle::pack(&folder, &release, built, &key, &mut file)
        }
        UpdateCommand::Sign { path, key } => bundle::sign(&path, &key),
        UpdateCommand::NewKey { path } => bundle::new_key(&path),
    }
}

/// Installs an update from a file or URL and returns its version. `on_progress` receives progress
/// messages.
pub(super) async fn install(
    source: String,
    mut tell: impl FnMut(&str) + Send + 'static,
) -> Result<String> {
    if source.starts_with("http://") || source.starts_with("https://") {
        let (reader, transfer) = fetch::open(&source, Reach::Any).await?;
        let work = tokio::task::spawn_blocking(move || {
            let mut reader = reader;
            install::install(&mut reader, &mut tell)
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
        install::install(&mut reader, &mut tell)
    });
    work.await?
}

/// Makes the other release the boot default and returns its version.
pub(super) fn revert(data: &Path) -> Result<String> {
    let running = running().context(NoUpdates::BY_HAND)?;
    let boot = Boot::of_machine();
    let other = boot.other(&running);
    let other = other.context("there is no other release on this machine that was ever good")?;
    // Unreadable node data does not block the rollback, because it is a typical reason for one.
    let agreed = Layout::existing(data)
        .ok()
        .and_then(|layout| posthouse_directory::agreed_level(&layout.domain()).ok());
    if let Some(reason) = agreed.and_then(|agreed| State::load().too_old(&other, agreed)) {
        bail!(reason);
    }
    boot.give_up(&running, &other)?;
    Ok(other)
}

/// Returns the update status as lines of text.
pub(super) fn describe() -> Vec<String> {
    let running = running().unwrap_or_else(|| "not an appliance".to_owned());
    let mut lines = vec![format!("Running     {running}")];
    for release in Boot::of_machine().releases() {
        lines.push(format!("Installed   {} ({})", release.version, release.in_words()));
    }
    if let Some(last) = State::load().last {
        lines.push(last.in_words());
    }
    lines
}

/// Removes all releases but one from a boot partition, and marks that one as good.
pub(super) fn keep_only(esp: &Path, version: &str) -> Result<()> {
    Boot::new(esp, true).keep_only(version)
}

/// Returns a warning if the last update was rolled back.
pub(super) fn warning() -> Option<String> {
    let last = State::load().last.filter(|last| !last.kept)?;
    Some(format!("The update to {} was taken back: {}", last.version, last.reason))
}

fn status(json: bool) -> Result<()> {
    if json {
        println!("{}", serde_json::to_string(&State::load())?);
    } else {
        for line in describe() {
            println!("{line}");
        }
    }
    Ok(())
}
