//! `posthouse quarantine`: mail that is held instead of being delivered.

use anyhow::{Result, ensure};
use clap::Subcommand;
use posthouse_api_types::{
    DigestResult, HeldMessageList, HeldMessagePreview, HeldMessageView, ReleaseInput,
};
use posthouse_net::percent;
use serde_json::json;

use super::{
    CliSession,
    output::{TableColumn, sanitized},
    time::format_utc,
};

pub(super) const COLUMNS: &[TableColumn<HeldMessageView>] = &[
    ("ID", |held| json!(held.id)),
    ("RECEIVED", |held| json!(format_utc(held.received))),
    ("RECIPIENT", |held| json!(held.recipient)),
    ("SENDER", |held| json!(held.sender)),
    ("SUBJECT", |held| json!(held.subject)),
    ("REASON", |held| json!(held.reason)),
    ("DETAIL", |held| json!(held.detail)),
];

#[derive(Debug, Subcommand)]
pub enum QuarantineCommand {
    /// List held messages, newest first.
    List {
        /// Part of the recipient, sender or subject, or of the name of a rule, attachment or virus.
        search: Option<String>,
        /// Maximum number of messages.
        #[arg(long, default_value_t = 200)]
        limit: u32,
    },
    /// Show a held message as plain text.
    Show {
        /// Id of the message.
        id: String,
    },
    /// Scan held messages again and deliver them.
    Release {
        /// Ids of the messages.
        #[arg(required = true)]
        ids: Vec<String>,
        /// Deliver without a new virus scan, for a false positive of the scanner.
        #[arg(long)]
        skip_virus_scan: bool,
    },
    /// Permanently delete held messages.
    Remove {
        /// Ids of the messages.
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Send the digests of newly held mail now, and the summary for `quarantine.summary_to`.
    SendDigests,
}

fn path(id: &str) -> String {
    format!("quarantine/{}", percent::encode(id))
}

pub(super) async fn run(session: &CliSession, command: QuarantineCommand) -> Result<()> {
    match command {
        QuarantineCommand::List { search, limit } => {
            let search = percent::encode(&search.unwrap_or_default());
            let path = format!("quarantine?limit={limit}&search={search}");
            let list = session.get_as::<HeldMessageList>(&path).await?;
            session.print_rows(&list.json, &list.items, Some(list.total), COLUMNS)?;
            ensure!(!list.incomplete, "the list is incomplete, because a store did not respond");
            Ok(())
        }
        QuarantineCommand::Show { id } => {
            let preview = session.get_as::<HeldMessagePreview>(&path(&id)).await?;
            session.print_success(&describe(&preview), &preview.json)
        }
        QuarantineCommand::Release { ids, skip_virus_scan } => {
            let release = async |id: &str| {
                let input = ReleaseInput { skip_virus_scan };
                session.post(&format!("{}/release", path(id)), &input).await?;
                anyhow::Ok(format!("{id} was released."))
            };
            session.for_each_name(&ids, release).await
        }
        QuarantineCommand::Remove { ids } => {
            let remove = async |id: &str| {
                session.delete(&path(id)).await?;
                anyhow::Ok(format!("{id} was deleted."))
            };
            session.for_each_name(&ids, remove).await
        }
        QuarantineCommand::SendDigests => {
            let result = session.post_as::<DigestResult>("quarantine/digests", &json!({})).await?;
            session.override_changed(result.sent > 0);
            session.print_state(&format!("Digests sent: {}.", result.sent), &result.json)?;
            let is_complete = result.failed == 0 && !result.incomplete;
            ensure!(is_complete, "some digests could not be sent: see posthouse log");
            Ok(())
        }
    }
}

/// Formats a preview without the control characters with which a sender could drive the terminal.
pub(super) fn describe(preview: &HeldMessagePreview) -> String {
    let HeldMessageView { sender, recipient, subject, .. } = &preview.message;
    let fields = [
        format!("From: {sender}"),
        format!("To: {recipient}"),
        format!("Subject: {subject}"),
        format!("Attachments: {}", preview.attachments.join(", ")),
        String::new(),
    ];
    let lines = fields.iter().map(String::as_str).chain(preview.text.lines());
    lines.map(sanitized).collect::<Vec<_>>().join("\n")
}
