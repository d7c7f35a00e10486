//! `posthouse export`: exports a mailbox or a domain to files.

use std::{
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use posthouse_migration::export::Unpacker;
use posthouse_net::percent;

use super::{CliSession, units::format_size};

/// The interval between progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Subcommand)]
pub enum ExportCommand {
    /// Export the mail, calendars and contacts of one mailbox to a new directory.
    #[command(
        after_help = "Example:\n  posthouse export mailbox anna@example.test /srv/anna --format maildir"
    )]
    Mailbox {
        /// Name, address or ID of a user, a shared mailbox, a room or a retained mailbox.
        name: String,
        #[command(flatten)]
        to: ExportTarget,
    },
    /// Export all mailboxes of a domain to a new directory.
    Domain {
        /// Domain name.
        name: String,
        #[command(flatten)]
        to: ExportTarget,
    },
}

#[derive(Debug, Args)]
pub struct ExportTarget {
    /// The output directory. It gets this name only when the export is complete.
    folder: PathBuf,
    /// The format for mail.
    #[arg(long, default_value = "mbox", value_parser = ["mbox", "maildir"])]
    format: String,
}

/// Looks up a mailbox. An account takes precedence over a retained mailbox of the same name.
async fn mailbox_id(session: &CliSession, name: &str) -> Result<String> {
    for kind in ["users", "resources"] {
        if let Some(id) = session.find_uuid(kind, name).await? {
            return Ok(id.to_string());
        }
    }
    let path = format!("retained-mailboxes?search={}", percent::encode(name));
    let field = if name.contains('@') { "/mail" } else { "/name" };
    let retained = session.listed_id(&path, field, "retained mailbox", name).await;
    retained.with_context(|| format!("{name} was not found among the users and resources"))
}

pub(super) async fn export(session: &CliSession, command: ExportCommand) -> Result<()> {
    let (path, ExportTarget { folder, format }) = match command {
        ExportCommand::Mailbox { name, to } => {
            (format!("mailboxes/{}", mailbox_id(session, &name).await?), to)
        }
        ExportCommand::Domain { name, to } => {
            (format!("domains/{}", session.id("domains", &name).await?), to)
        }
    };
    let Some(name) = folder.file_name().filter(|_| folder.symlink_metadata().is_err()) else {
        bail!("{} already exists: specify a new directory", folder.display());
    };
    let part = folder.with_file_name(format!("{}.unfinished", name.display()));
    let created = std::fs::DirBuilder::new().mode(0o700).create(&part);
    created.with_context(|| {
        format!(
            "cannot create {}; if it is left over from an earlier export, remove it",
            part.display()
        )
    })?;
    let (mut unpacker, mut bytes, mut last_report) = (Unpacker::new(&part), 0, Instant::now());
    let path = format!("{path}/export?format={format}&packing=pieces");
    let downloaded = session.client.download(&path, |chunk| {
        bytes += chunk.len();
        if last_report.elapsed() > PROGRESS_INTERVAL {
            eprintln!("{} so far", format_size(bytes as u64));
            last_report = Instant::now();
        }
        unpacker.feed(chunk)
    });
    let written = match downloaded.await.and_then(|()| Ok(unpacker.finish()?)) {
        Ok(written) => written,
        Err(error) => {
            // This command created the directory, so it is safe to remove, and removing it frees a
            // full disk.
            let _ = std::fs::remove_dir_all(&part);
            return Err(error.context("nothing was exported"));
        }
    };
    std::fs::rename(&part, &folder)
        .with_context(|| format!("cannot rename the export; it remains in {}", part.display()))?;
    let text = format!(
        "Exported to {}: {} messages, and {} events, tasks, notes and contacts.",
        folder.display(),
        written.messages,
        written.objects
    );
    session.print_success(&text, &serde_json::to_value(written)?)?;
    if written.missing > 0 {
        bail!(
            "{} items are damaged and were not exported: see \"Not exported.txt\" in the folders",
            written.missing
        );
    }
    Ok(())
}
