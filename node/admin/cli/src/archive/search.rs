//! Searches, reads and exports the archive with the permissions of a given user.

use std::{
    fs,
    io::{IsTerminal, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use posthouse_archive::{ArchivedMessage, api::ArchiveSearchResults};
use posthouse_net::percent;
use serde_json::json;

use super::{DIRECTIONS, DateRange, verify};
use crate::{CliSession, format_utc, output::TableColumn, units::format_size};

const RESULT_COLUMNS: &[TableColumn<ArchivedMessage>] = &[
    ("ID", |message| json!(message.id)),
    ("ACCEPTED", |message| json!(format_utc(message.at))),
    ("DIRECTION", |message| json!(message.directions)),
    ("SENDER", |message| json!(message.sender)),
    ("RECIPIENTS", |message| {
        json!(message.recipients.iter().map(|to| &to.address).collect::<Vec<_>>())
    }),
    ("SUBJECT", |message| json!(message.subject)),
];

#[derive(Debug, Subcommand)]
pub enum SearchCommand {
    /// Search the archive, newest mail first. The search is recorded in the audit log.
    Search {
        #[command(flatten)]
        question: Box<SearchCriteria>,
        /// Maximum number of results, up to 200.
        #[arg(long, default_value_t = 50)]
        limit: u32,
        /// Continue from the position that a previous search printed.
        #[arg(long)]
        from: Option<String>,
    },
    /// Save one message to a file. The access is recorded in the audit log.
    Get {
        /// The message id shown by a search.
        id: String,
        /// The output file.
        file: PathBuf,
        /// A user who has permission to search the archive.
        #[arg(long)]
        by: String,
    },
    /// Export all search results to a zip file, with envelopes and hashes. The export is recorded
    /// in the audit log.
    Export {
        /// The output file.
        file: PathBuf,
        #[command(flatten)]
        question: Box<SearchCriteria>,
    },
}

/// Addresses and words match as case-insensitive substrings.
#[derive(Debug, Args)]
pub struct SearchCriteria {
    /// A user who has permission to search the archive.
    #[arg(long)]
    by: String,
    /// Match the envelope sender, the From header or the authenticated user.
    #[arg(long)]
    sender: Option<String>,
    /// Match an original or final recipient, including Bcc recipients.
    #[arg(long)]
    recipient: Option<String>,
    /// Match the sender or a recipient.
    #[arg(long)]
    person: Option<String>,
    /// Match the subject.
    #[arg(long)]
    subject: Option<String>,
    /// Words that must all occur in the body or the subject.
    #[arg(long)]
    words: Option<String>,
    /// Match only mail in this direction.
    #[arg(long, value_parser = DIRECTIONS)]
    direction: Option<String>,
    #[command(flatten)]
    days: DateRange,
}

impl SearchCriteria {
    fn into_query_string(self) -> String {
        let parts = [
            ("by", Some(self.by)),
            ("sender", self.sender),
            ("recipient", self.recipient),
            ("person", self.person),
            ("subject", self.subject),
            ("words", self.words),
            ("direction", self.direction),
            ("since", self.days.since.map(|at| at.to_string())),
            ("before", self.days.end_exclusive().map(|at| at.to_string())),
        ];
        let parts = parts
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{name}={}", percent::encode(&value?))));
        parts.collect::<Vec<_>>().join("&")
    }
}

pub(super) async fn run(session: &CliSession, command: SearchCommand) -> Result<()> {
    match command {
        SearchCommand::Search { question, limit, from } => {
            let from =
                from.map(|from| format!("&from={}", percent::encode(&from))).unwrap_or_default();
            let path =
                format!("archive/messages?{}&limit={limit}{from}", question.into_query_string());
            let found = session.get_as::<ArchiveSearchResults>(&path).await?;
            if session.json {
                return session.print_object(&found.json);
            }
            session.print_rows(&found.json, &found.items, None, RESULT_COLUMNS)?;
            if let Some(next) = &found.next {
                say!("To show more results, add --from {next}");
            }
            if found.archiving_disabled {
                say!("Archiving is turned off. Only mail that was archived earlier can be found.");
            }
            if found.unexamined != 0 {
                say!(
                    "The attachments of {} messages are not indexed yet. Search again later.",
                    found.unexamined
                );
            }
            if found.damaged != 0 {
                say!("{} records cannot be read: run posthouse archive verify", found.damaged);
            }
            Ok(())
        }
        SearchCommand::Get { id, file, by } => {
            download_to_file(
                session,
                &format!(
                    "archive/messages/{}/file?by={}",
                    percent::encode(&id),
                    percent::encode(&by)
                ),
                &file,
            )
            .await?;
            session.print_success(
                &format!("The message was saved to {}.", file.display()),
                &json!({ "file": file }),
            )
        }
        SearchCommand::Export { file, question } => {
            download_to_file(
                session,
                &format!("archive/export?{}", question.into_query_string()),
                &file,
            )
            .await?;
            verify::print_result(&verify::read(&file).await?, None, session.json)
        }
    }
}

/// Downloads to a temporary file and renames it, so that `file` exists only when it is complete.
async fn download_to_file(session: &CliSession, path: &str, file: &Path) -> Result<()> {
    let mut part = file.as_os_str().to_owned();
    part.push(".part");
    let opened =
        fs::OpenOptions::new().mode(0o600).write(true).create(true).truncate(true).open(&part);
    let mut out = opened.with_context(|| format!("cannot write {}", file.display()))?;
    let (mut bytes, show_progress) = (0_u64, !session.json && std::io::stderr().is_terminal());
    let write_chunk = |chunk: &[u8]| {
        let before = bytes >> 20;
        bytes += chunk.len() as u64;
        if show_progress && (bytes >> 20) > before {
            eprint!("{:12}\r", format_size(bytes));
        }
        out.write_all(chunk)
    };
    let downloaded = session.client.download(path, write_chunk).await;
    let done =
        downloaded.and_then(|()| Ok(out.sync_all().and_then(|()| fs::rename(&part, file))?));
    done.inspect_err(|_| drop(fs::remove_file(&part)))
}
