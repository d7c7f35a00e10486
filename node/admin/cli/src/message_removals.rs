//! `posthouse message-removal`: removes delivered messages from all mailboxes.

use std::time::Duration;

use anyhow::{Result, bail};
use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use posthouse_api_types::{
    MessageCopyView, MessageRemovalInput, MessageRemovalPreview, MessageRemovalState,
    MessageRemovalView, MessageSelectionInput,
};
use serde_json::json;
use uuid::Uuid;

use super::{
    CliSession,
    lookup::pick,
    output::{TableColumn, sanitized},
    prompt,
    time::format_utc,
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

const COPIES: &[TableColumn<MessageCopyView>] = &[
    ("MAILBOX", |copy| json!(copy.mailbox)),
    ("FOLDER", |copy| json!(copy.folder.as_deref().unwrap_or("(quarantine)"))),
    ("READ", |copy| json!(copy.read)),
    ("ANSWERED", |copy| json!(copy.answered)),
    ("LEGAL HOLD", |copy| json!(copy.on_hold)),
    ("RECOVERABLE", |copy| json!(copy.recoverable)),
];

const REMOVALS: &[TableColumn<MessageRemovalView>] = &[
    ("TIME", |removal| json!(format_utc(removal.requested))),
    ("SUBJECT", |removal| json!(removal.messages.first().map(|message| &message.subject))),
    ("STATE", |removal| json!(removal.state)),
    ("REMOVED", |removal| json!(removal.removed)),
    ("RESTORED", |removal| json!(removal.restored)),
    ("WAITING FOR", |removal| json!(removal.waiting_for)),
    ("ID", |removal| json!(removal.id)),
];

/// The messages to remove.
#[derive(Debug, Args)]
pub struct RemovalArguments {
    /// The IDs that `posthouse message` shows.
    #[arg(required = true, value_name = "ID")]
    messages: Vec<String>,
    /// Also add this address, domain or network to the global block list.
    #[arg(long, value_name = "SENDER")]
    block: Vec<String>,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
}

#[derive(Debug, Subcommand)]
pub enum MessageRemovalCommand {
    /// Show which mailboxes have the messages, and who has read them.
    Preview {
        /// The IDs that `posthouse message` shows.
        #[arg(required = true, value_name = "ID")]
        messages: Vec<String>,
    },
    /// Move the messages from all mailboxes to their recoverable items.
    #[command(
        after_help = "Example:\n  posthouse message-removal start 5f0c2a9be17d4c30 --block billing@phish.example"
    )]
    Start(RemovalArguments),
    /// List the removals and their progress.
    List,
    /// Put the removed copies back, and unblock the senders that the removal blocked.
    Undo {
        /// The ID or the subject that `list` shows.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
    },
}

pub(super) async fn message_removal(
    session: &CliSession,
    command: MessageRemovalCommand,
) -> Result<()> {
    match command {
        MessageRemovalCommand::Preview { messages } => preview(session, messages).await,
        MessageRemovalCommand::Start(RemovalArguments { messages, block, yes }) => {
            if !yes {
                confirm(session, &messages).await?;
            }
            let input = MessageRemovalInput { messages, block };
            let started = session.post_as::<MessageRemovalView>("message-removals", &input).await?;
            report(session, started.id).await
        }
        MessageRemovalCommand::List => {
            let all = session.get_as::<Vec<MessageRemovalView>>("message-removals").await?;
            session.print_rows(&all.json, &all.body, None, REMOVALS)
        }
        MessageRemovalCommand::Undo { id } => undo(session, &id).await,
    }
}

async fn undo(session: &CliSession, wanted: &str) -> Result<()> {
    use MessageRemovalState::{Removed, Removing};
    let all = session.get_as::<Vec<MessageRemovalView>>("message-removals").await?.body;
    let MessageRemovalView { id, state, .. } = pick(all, "message removal", wanted, |one| {
        (one.id, one.messages.first().map(|first| first.subject.clone()).unwrap_or_default())
    })?;
    session.post(&format!("message-removals/{id}/undo"), &json!({})).await?;
    session.override_changed(matches!(state, Removing | Removed));
    report(session, id).await
}

async fn preview(session: &CliSession, messages: Vec<String>) -> Result<()> {
    let input = MessageSelectionInput { messages };
    let found =
        session.post_as::<MessageRemovalPreview>("message-removals/preview", &input).await?;
    session.print_rows(&found.json, &found.copies, None, COPIES)?;
    if found.copies.iter().any(|copy| !copy.recoverable) {
        eprintln!("Warning: a copy that is not recoverable is deleted permanently.");
    }
    if found.unsearched_mailboxes > 0 {
        let count = found.unsearched_mailboxes;
        eprintln!(
            "Warning: {count} mailboxes could not be searched. A removal processes them later."
        );
    }
    Ok(())
}

async fn confirm(session: &CliSession, messages: &[String]) -> Result<()> {
    if !session.json {
        preview(session, messages.to_vec()).await?;
    }
    if !prompt::confirm("Remove these copies from all mailboxes?", session.json)? {
        bail!("nothing was changed");
    }
    Ok(())
}

/// Waits until a removal has finished or cannot proceed, and prints its result.
async fn report(session: &CliSession, id: Uuid) -> Result<()> {
    let mut remaining = 0;
    loop {
        let removal =
            session.get_as::<MessageRemovalView>(&format!("message-removals/{id}")).await?;
        if removal.is_idle() {
            return session.print_state(&summary(&removal.body), &removal.json);
        }
        if !session.json && removal.remaining_mailboxes != remaining {
            remaining = removal.remaining_mailboxes;
            eprintln!("{remaining} mailboxes remain.");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn summary(removal: &MessageRemovalView) -> String {
    let MessageRemovalView { id, removed, restored, .. } = removal;
    let mut text = match removal.state {
        MessageRemovalState::Removing | MessageRemovalState::Removed => {
            format!(
                "Copies removed: {removed}. To restore those that are kept as recoverable items: \
                 posthouse message-removal undo {id}"
            )
        }
        MessageRemovalState::Restored if restored < removed => format!(
            "Copies restored: {restored} of {removed}. The others are not in recoverable items."
        ),
        MessageRemovalState::Restoring | MessageRemovalState::Restored => {
            format!("Copies restored: {restored} of {removed}.")
        }
    };
    if !removal.waiting_for.is_empty() {
        let reasons = sanitized(&removal.waiting_for.join(" "));
        text += &format!("\nThe rest follows automatically. {reasons}");
    }
    text
}
