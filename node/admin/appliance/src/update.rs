//! Updates: a signed release into the slot that does not run, tried, and kept only if it works.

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

/// Keys whose updates this release trusts.
const KEYS: &str = "/usr/share/posthouse/update-keys";
/// How files with updates end.
pub(super) const SUFFIX: &str = ".update";

/// `posthouse update`.
#[derive(Debug, Subcommand)]
#[command(after_help = "\
Examples:
  posthouse update install /media/posthouse-1.1.0.update
  posthouse update install https://updates.example.test/posthouse-1.1.0.update
  posthouse update status")]
pub enum UpdateCommand {
    /// Write a signed update to the slot that does not run; it is tried at the next start.
    Install {
        /// File or URL.
        source: String,
        /// Start the machine again afterwards.
        #[arg(long)]
        restart: bool,
    },
    /// Releases on this machine, and how the last update came out.
    Status,
    /// Go back to the other release, and start the machine again.
    Revert,
    /// Judge the release that runs, if it is on trial.
    #[command(hide = true)]
    Trial,
    /// Answer the node, which asks through stdin and listens to stdout.
    #[command(hide = true)]
    Answer,
    /// Make an update out of a folder with the parts of a release.
    #[command(hide = true)]
    Pack {
        /// The folder.
        folder: PathBuf,
        /// Its version.
        #[arg(long)]
        release: String,
        /// Time of its commit.
        #[arg(long, default_value_t = 0)]
        built: i64,
        /// Key to sign with.
        #[arg(long)]
        key: PathBuf,
        /// The update.
        #[arg(long)]
        output: PathBuf,
    },
    /// Sign a file, such as the list of hashes of a release; the signature is put beside it.
    #[command(hide = true)]
    Sign {
        /// The file.
        path: PathBuf,
        /// Key to sign with.
        #[arg(long)]
        key: PathBuf,
    },
    /// Make a key to sign updates with; the public one is put beside it.
    #[command(hide = true)]
    NewKey {
        /// The secret key.
        path: PathBuf,
    },
}

/// The release that runs, by the kernel's command line, which the verified root belongs to.
pub(super) fn running() -> Option<String> {
    system::kernel_parameter("posthouse.version")
}

/// Whether the release that runs is being tried.
pub(super) fn on_trial() -> bool {
    running().is_some_and(|running| Boot::of_machine().on_trial(&running).unwrap_or(false))
}

/// Runs a command.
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

/// Installs from a file or URL; `tell` hears how far it is. Returns the version.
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
        // what the transfer says is the cause of what the reader saw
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

/// Lets the other release be started from now on.
pub(super) fn revert(data: &Path) -> Result<String> {
    let running = running().context(NoUpdates::BY_HAND)?;
    let boot = Boot::of_machine();
    let other = boot.other(&running);
    let other = other.context("there is no other release on this machine that was ever good")?;
    // a node whose data cannot be read is what people go back for
    let agreed = Layout::existing(data)
        .ok()
        .and_then(|layout| posthouse_directory::agreed_level(&layout.domain()).ok());
    if let Some(reason) = agreed.and_then(|agreed| State::load().too_old(&other, agreed)) {
        bail!(reason);
    }
    boot.give_up(&running, &other)?;
    Ok(other)
}

/// The state of updates as lines.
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

/// Leaves only one release on a boot partition, as the good one.
pub(super) fn keep_only(esp: &Path, version: &str) -> Result<()> {
    Boot::new(esp, true).keep_only(version)
}

/// The line about an update that was taken back, if the last one was.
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
