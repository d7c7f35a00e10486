//! Searching, reading and exporting, with the right of a user.

use std::{
    fs,
    io::{IsTerminal, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use serde_json::json;

use super::{Column, DIRECTIONS, Days, Session, readable, verify};
use crate::cli::accounts::encode;

const FOUND: &[Column] = &[
    ("ID", "id"),
    ("ACCEPTED", "at"),
    ("WAY", "directions"),
    ("SENDER", "sender"),
    ("RECIPIENTS", "to"),
    ("SUBJECT", "subject"),
];

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum SearchCommand {
    /// Search, the newest mail first. It is in the audit log.
    Search {
        #[command(flatten)]
        question: Box<Question>,
        /// At most so many, up to 200.
        #[arg(long, default_value_t = 50)]
        limit: u32,
        /// Go on where a search before has said.
        #[arg(long)]
        from: Option<String>,
    },
    /// Write one message into a file. It is in the audit log.
    Get {
        /// As a search shows it.
        id: String,
        /// The file.
        file: PathBuf,
        /// A user who has the right to search.
        #[arg(long)]
        by: String,
    },
    /// Write all that a search finds into a zip file, with envelopes and hashes. It is in the audit log.
    Export {
        /// The file.
        file: PathBuf,
        #[command(flatten)]
        question: Box<Question>,
    },
}

/// Parts of addresses and words are enough, in any case.
#[derive(Debug, Args)]
pub(in crate::cli) struct Question {
    /// A user who has the right to search.
    #[arg(long)]
    by: String,
    /// In the envelope, in From, or signed on.
    #[arg(long)]
    sender: Option<String>,
    /// As given or as reached, hidden ones too.
    #[arg(long)]
    recipient: Option<String>,
    /// Sender or recipient.
    #[arg(long)]
    person: Option<String>,
    /// In the subject.
    #[arg(long)]
    subject: Option<String>,
    /// Each of them in the text or the subject.
    #[arg(long)]
    words: Option<String>,
    /// Only of this direction.
    #[arg(long, value_parser = DIRECTIONS)]
    direction: Option<String>,
    #[command(flatten)]
    days: Days,
}

impl Question {
    fn query(self) -> String {
        let parts = [
            ("by", Some(self.by)),
            ("sender", self.sender),
            ("recipient", self.recipient),
            ("person", self.person),
            ("subject", self.subject),
            ("words", self.words),
            ("direction", self.direction),
            ("since", self.days.since.map(|at| at.to_string())),
            ("before", self.days.before().map(|at| at.to_string())),
        ];
        let parts = parts
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{name}={}", encode(&value?))));
        parts.collect::<Vec<_>>().join("&")
    }
}

pub(super) async fn run(session: &Session, command: SearchCommand) -> Result<()> {
    match command {
        SearchCommand::Search { question, limit, from } => {
            let from = from.map(|from| format!("&from={}", encode(&from))).unwrap_or_default();
            let path = format!("archive/messages?{}&limit={limit}{from}", question.query());
            let found = session.get(&path).await?;
            if session.json {
                return session.print_object(&found);
            }
            let mut items = readable(session, found["items"].clone(), &["at"], &[]);
            for item in items.as_array_mut().into_iter().flatten() {
                let to = item["recipients"].as_array().into_iter().flatten();
                item["to"] = to.map(|one| one["address"].clone()).collect();
            }
            session.print_list(&items, FOUND)?;
            if let Some(next) = found["next"].as_str() {
                say!("There is more: --from {next}");
            }
            if found["damaged"] != 0 {
                say!("{} records cannot be read: run posthouse archive verify", found["damaged"]);
            }
            Ok(())
        }
        SearchCommand::Get { id, file, by } => {
            save(
                session,
                &format!("archive/messages/{}/file?by={}", encode(&id), encode(&by)),
                &file,
            )
            .await?;
            session.done(&format!("{} has the message.", file.display()), &json!({ "file": file }))
        }
        SearchCommand::Export { file, question } => {
            save(session, &format!("archive/export?{}", question.query()), &file).await?;
            verify::tell(&verify::read(&file).await?, None, session.json)
        }
    }
}

/// The name is there only when all of it is.
async fn save(session: &Session, path: &str, file: &Path) -> Result<()> {
    let mut part = file.as_os_str().to_owned();
    part.push(".part");
    let opened =
        fs::OpenOptions::new().mode(0o600).write(true).create(true).truncate(true).open(&part);
    let mut out = opened.with_context(|| format!("{} cannot be written", file.display()))?;
    let (mut bytes, shows) = (0, !session.json && std::io::stderr().is_terminal());
    let take = |piece: &[u8]| {
        let before = bytes / 1_000_000;
        bytes += piece.len();
        if shows && bytes / 1_000_000 > before {
            eprint!("{} MB\r", bytes / 1_000_000);
        }
        out.write_all(piece)
    };
    let taken = session.client.download(path, take).await;
    let done = taken.and_then(|()| Ok(out.sync_all().and_then(|()| fs::rename(&part, file))?));
    done.inspect_err(|_| drop(fs::remove_file(&part)))
}
