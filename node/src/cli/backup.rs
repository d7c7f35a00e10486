//! `posthouse backup`: taking one from the running node, looking at one, and making a node of one.

use std::{
    fs,
    io::{IsTerminal, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use posthouse_local::{Layout, NodeConfig, Profile, client::Client};
use posthouse_backups::file::{Contents, Restore};
use serde::Serialize;
use serde_json::json;
use zeroize::Zeroizing;

use super::{Session, setup::tell_how_to_start, utc};
use crate::restore::{self, Restored};

/// What can be done with backups.
#[derive(Debug, Subcommand)]
#[command(after_help = "\
A backup has all of the domain: users, settings and certificates, and the mail of all stores. It is one file, encrypted with a passphrase.

Examples:
  posthouse backup create /mnt/backup/today.posthouse
  posthouse backup create /mnt/backup/today.posthouse --passphrase-file /root/backup.passphrase
  posthouse backup check /mnt/backup/today.posthouse
  posthouse backup restore today.posthouse --data /var/lib/posthouse       on a new machine, before its first start")]
pub(super) enum BackupCommand {
    /// Write a backup of the whole domain into a file, while everything goes on.
    Create(FileArguments),
    /// Read a backup from its beginning to its end, and say what is in it. Needs no node.
    Check(FileArguments),
    /// Make this data folder that of the first node of the domain that a backup has. All nodes of then must be off for good.
    Restore {
        #[command(flatten)]
        file: FileArguments,
        /// Ports that the node will use; see `posthouse run --help`.
        #[arg(long, value_enum)]
        listen: Option<Profile>,
    },
}

/// A backup and how it is opened.
#[derive(Debug, Args)]
pub(super) struct FileArguments {
    /// The file.
    file: PathBuf,
    /// The passphrase is the first line of this file. Left out: it is asked for.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
}

impl FileArguments {
    fn passphrase(&self, new: bool) -> Result<Zeroizing<String>> {
        let Some(path) = &self.passphrase_file else { return ask(new) };
        let text = fs::read_to_string(path).map(Zeroizing::new);
        let text = text.with_context(|| format!("{} cannot be read", path.display()))?;
        Ok(Zeroizing::new(text.lines().next().unwrap_or_default().to_owned()))
    }

    async fn open(&self) -> Result<tokio::fs::File> {
        let opened = tokio::fs::File::open(&self.file).await;
        opened.with_context(|| format!("{} cannot be read", self.file.display()))
    }
}

fn ask(new: bool) -> Result<Zeroizing<String>> {
    if !std::io::stdin().is_terminal() {
        bail!("nobody can be asked for the passphrase here: name a file with --passphrase-file");
    }
    let first = Zeroizing::new(rpassword::prompt_password("Passphrase of the backup: ")?);
    if new && *first != rpassword::prompt_password("Once more: ")? {
        bail!("these are two different passphrases; nothing was done");
    }
    Ok(first)
}

/// What [`BackupCommand::Check`] prints.
#[derive(Serialize)]
struct Checked<'a> {
    domain: &'a str,
    host: &'a str,
    at: posthouse_cluster::Timestamp,
    #[serde(flatten)]
    contents: Contents,
}

pub(super) async fn backup(data: &Path, command: BackupCommand, json: bool) -> Result<()> {
    match command {
        BackupCommand::Create(file) => {
            create(&Session { client: Client::of(data)?, json }, &file).await
        }
        BackupCommand::Check(file) => check(&file, json).await,
        BackupCommand::Restore { file, listen } => restore(data, &file, listen, json).await,
    }
}

async fn create(session: &Session, arguments: &FileArguments) -> Result<()> {
    let passphrase = arguments.passphrase(true)?;
    let ready = session.post("backups", &json!({ "passphrase": *passphrase })).await?;
    let id = ready["id"].as_str().context("the node's answer makes no sense")?;
    // the name is there only when all of it is
    let mut part = arguments.file.clone().into_os_string();
    part.push(".part");
    let part = PathBuf::from(part);
    let written = write(session, &format!("backups/{id}"), &part).await;
    let done = written.and_then(|bytes| {
        fs::rename(&part, &arguments.file)?;
        // only then the name is sure to be there after a power cut
        let folder = part.parent().filter(|folder| !folder.as_os_str().is_empty());
        fs::File::open(folder.unwrap_or(Path::new(".")))?.sync_all()?;
        Ok(bytes)
    });
    let bytes = done.inspect_err(|_| drop(fs::remove_file(&part)))?;
    let text = format!("{} has the backup: {} MB.", arguments.file.display(), bytes / 1_000_000);
    session.done(&text, &json!({ "file": arguments.file, "bytes": bytes }))
}

async fn write(session: &Session, path: &str, part: &Path) -> Result<u64> {
    let mut options = fs::OpenOptions::new();
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options.write(true).create(true).truncate(true).open(part);
    let mut file = file.with_context(|| format!("{} cannot be written", part.display()))?;
    let mut bytes = 0;
    session
        .client
        .download(path, |piece| {
            bytes += piece.len() as u64;
            file.write_all(piece)
        })
        .await
        .with_context(|| format!("no backup was made, and {} is gone again", part.display()))?;
    file.sync_all()?;
    Ok(bytes)
}

async fn check(arguments: &FileArguments, json: bool) -> Result<()> {
    let passphrase = arguments.passphrase(false)?;
    let mut backup = Restore::open(arguments.open().await?, &passphrase).await?;
    backup.directory(|_| Ok(())).await?;
    let contents = backup.mailboxes(None, &|_| {}).await?;
    let start = backup.start();
    let checked = Checked { domain: &start.domain, host: &start.host, at: start.at, contents };
    if json {
        say!("{}", serde_json::to_string(&checked)?);
        return Ok(());
    }
    let Contents { mailboxes, messages, bytes } = contents;
    say!("{} of {}, whole", start.domain, utc(start.at.0));
    say!("{mailboxes} mailboxes with {messages} messages, {} MB", bytes / 1_000_000);
    Ok(())
}

async fn restore(
    data: &Path,
    arguments: &FileArguments,
    listen: Option<Profile>,
    json: bool,
) -> Result<()> {
    // files of root can be read only before
    let passphrase = arguments.passphrase(false)?;
    let input = arguments.open().await?;
    crate::owner::act_as_owner(data)?;
    let layout = Layout::create(data)?;
    restore::clean_up(&layout)?;
    let mut config = NodeConfig::load(&layout.data)?;
    config.profile = listen.unwrap_or(config.profile);
    let tell = |found: &Contents| {
        if !json && found.mailboxes.is_power_of_two() {
            say!("… {} mailboxes, {} MB", found.mailboxes, found.bytes / 1_000_000);
        }
    };
    let restored = restore::restore(&layout, &config, input, &passphrase, &tell).await?;
    if json {
        say!("{}", serde_json::to_string(&restored)?);
        return Ok(());
    }
    let Restored { host, domain, at, contents } = restored;
    say!("This is {host} of {domain} now, as it was at {}.", utc(at.0));
    say!("{} mailboxes with {} messages are back.", contents.mailboxes, contents.messages);
    tell_how_to_start(&layout);
    Ok(())
}
