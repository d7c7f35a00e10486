//! `posthouse queue`: the outbound mail queue.

mod selection;

use anyhow::Result;
use clap::{ArgGroup, Args, Subcommand};
use posthouse_api_types::{
    ForwardingForm, QueueEntry, ScheduledCancellation, ScheduledMessage, ScheduledMessageList,
    SendingPatch, SendingView, SplitDomainForwardingMode,
};
use serde_json::{Value, json};

use self::selection::QueueFilter;
use super::{
    CliSession, mail::percent_encode_all, output::TableColumn, time::format_utc, units::format_size,
};

const SENDING: &str = "queue/sending";

const QUEUE: &[TableColumn<QueueEntry>] = &[
    ("ID", |entry| json!(entry.id)),
    ("SENDER", |entry| json!(entry.sender)),
    ("RECIPIENTS", |entry| {
        json!(entry.recipients.iter().map(|to| &to.address).collect::<Vec<_>>())
    }),
    ("SIZE", |entry| json!(format_size(entry.size.into()))),
    ("NEXT ATTEMPT", |entry| json!(format_utc(entry.due))),
    ("LAST ERROR", |entry| json!(last_error(entry))),
    ("WAITING", |entry| json!(entry.recipients.iter().find_map(|to| to.waiting.as_deref()))),
];

const SCHEDULED: &[TableColumn<ScheduledMessage>] = &[
    ("ID", |message| json!(message.id)),
    ("USER", |message| json!(message.user)),
    ("RECIPIENTS", |message| json!(message.recipients)),
    ("SUBJECT", |message| json!(message.subject)),
    ("SEND TIME", |message| json!(format_utc(message.send_at))),
];

#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// List queued messages.
    List {
        #[command(flatten)]
        filter: QueueFilter,
        /// The greatest number of messages to show.
        #[arg(long, default_value_t = 1_000)]
        limit: usize,
    },
    /// Retry delivery now.
    Retry {
        /// Queue id of the message. Defaults to all messages.
        id: Option<u64>,
    },
    /// Delete messages from the queue without delivering them. No bounce is sent.
    #[command(group(ArgGroup::new("messages").required(true).multiple(true).args(["ids", "sender", "domain"])))]
    Remove {
        /// Queue ids of the messages.
        #[arg(conflicts_with_all = ["sender", "domain"])]
        ids: Vec<u64>,
        #[command(flatten)]
        filter: QueueFilter,
    },
    /// List the messages that users have scheduled for later.
    Scheduled {
        /// Any part of the user, the sender, a recipient or the subject.
        text: Option<String>,
    },
    /// Cancel scheduled messages and notify their senders.
    Cancel {
        /// The ids that `queue scheduled` shows.
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Show whether the queue is on hold, its sending window, and the paused destinations.
    Status,
    /// Stop sending mail to other servers, on all nodes. Local delivery continues.
    Hold,
    /// Resume sending mail to other servers.
    Release,
    /// Send mail to external domains only during a schedule.
    Window {
        /// Name of the schedule.
        #[arg(required_unless_present = "always")]
        schedule: Option<String>,
        /// Remove the sending window.
        #[arg(long, conflicts_with = "schedule")]
        always: bool,
    },
    /// Send all queued mail now, including mail that waits for a schedule or for ETRN.
    Flush,
    /// Show or change when mail is forwarded to the other server of a split domain.
    Forwarding(ForwardingArguments),
}

#[derive(Debug, Args)]
pub struct ForwardingArguments {
    /// Name of the split domain.
    domain: String,
    /// Forward mail when it arrives.
    #[arg(long, group = "mode")]
    immediate: bool,
    /// Forward mail during this schedule, and after ETRN.
    #[arg(long, group = "mode", value_name = "NAME")]
    schedule: Option<String>,
    /// Forward mail only after ETRN.
    #[arg(long, group = "mode")]
    etrn: bool,
    /// Reject unknown recipients in the aliases of the domain instead of forwarding their mail.
    #[arg(long, value_name = "BOOL")]
    exclude_aliases: Option<bool>,
}

pub(super) async fn queue(session: &CliSession, command: QueueCommand) -> Result<()> {
    match command {
        QueueCommand::List { filter, limit } => selection::list(session, &filter, limit).await,
        QueueCommand::Retry { id } => {
            let path = id.map_or("queue/retry".to_owned(), |id| format!("queue/{id}/retry"));
            session.post(&path, &json!({})).await?;
            session.print_success("Delivery is being retried now.", &Value::Null)
        }
        QueueCommand::Remove { ids, filter } => selection::remove(session, ids, &filter).await,
        QueueCommand::Scheduled { text } => {
            list_scheduled(session, &text.unwrap_or_default()).await
        }
        QueueCommand::Cancel { ids } => {
            session.post("queue/scheduled/cancel", &ScheduledCancellation { ids }).await?;
            session.print_success("The messages were cancelled.", &Value::Null)
        }
        QueueCommand::Status => status(session).await,
        QueueCommand::Hold => change_sending(session, Some(true), None).await,
        QueueCommand::Release => change_sending(session, Some(false), None).await,
        QueueCommand::Window { schedule, .. } => {
            change_sending(session, None, Some(schedule.unwrap_or_default())).await
        }
        QueueCommand::Flush => {
            session.post("queue/flush", &json!({})).await?;
            session.print_success("All queued mail is being sent now.", &Value::Null)
        }
        QueueCommand::Forwarding(arguments) => forwarding(session, arguments).await,
    }
}

async fn list_scheduled(session: &CliSession, text: &str) -> Result<()> {
    let path = format!("queue/scheduled?text={}", percent_encode_all(text));
    let list = session.get_as::<ScheduledMessageList>(&path).await?;
    if list.incomplete {
        eprintln!("A store did not respond, so the list may be incomplete.");
    }
    if list.total > list.items.len() {
        eprintln!(
            "Only the first {} of {} messages are listed. Narrow the search.",
            list.items.len(),
            list.total
        );
    }
    session.print_rows(&list.json, &list.items, None, SCHEDULED)
}

async fn change_sending(
    session: &CliSession,
    held: Option<bool>,
    schedule: Option<String>,
) -> Result<()> {
    print_sending(session, session.patch(SENDING, &SendingPatch { held, schedule }).await?)
}

async fn status(session: &CliSession) -> Result<()> {
    let mut status = session.get(SENDING).await?;
    let pauses = crate::deliverability::pauses(session).await;
    if session.json {
        status["pauses"] = json!(pauses);
        return session.print_object(&status);
    }
    print_sending(session, status)?;
    crate::deliverability::print_pauses(&pauses.unwrap_or_default());
    Ok(())
}

fn print_sending(session: &CliSession, json: Value) -> Result<()> {
    let SendingView { held, schedule, is_sending } = serde_json::from_value(json.clone())?;
    let text = if held {
        "The queue is on hold. No mail is sent to other servers.".to_owned()
    } else if schedule.is_empty() && !is_sending {
        "The cluster is on standby. No mail is sent to other servers.".to_owned()
    } else if schedule.is_empty() {
        "Outbound mail is sent immediately.".to_owned()
    } else {
        let state = if is_sending { "open" } else { "closed" };
        format!("Outbound mail is sent during the schedule {schedule}. The window is {state}.")
    };
    session.print_state(&text, &json)
}

async fn forwarding(session: &CliSession, arguments: ForwardingArguments) -> Result<()> {
    let ForwardingArguments { domain, immediate, schedule, etrn, exclude_aliases } = arguments;
    let path = format!("domains/{}/split-domain/forwarding", session.id("domains", &domain).await?);
    let stored = session.get_as::<ForwardingForm>(&path).await?;
    let mode = match (immediate, etrn, &schedule) {
        (true, ..) => SplitDomainForwardingMode::Immediate,
        (_, true, _) => SplitDomainForwardingMode::Etrn,
        (.., Some(_)) => SplitDomainForwardingMode::Schedule,
        _ if exclude_aliases.is_none() => return session.print_object(&stored.json),
        _ => stored.mode,
    };
    let schedule = schedule.unwrap_or_else(|| stored.schedule.clone());
    let exclude_aliases = exclude_aliases.unwrap_or(stored.exclude_aliases);
    let form = ForwardingForm { mode, schedule, exclude_aliases };
    session.print_object(&session.put(&path, &form).await?)
}

/// Returns the error of the last recipient that has one.
fn last_error(entry: &QueueEntry) -> Option<&str> {
    entry.recipients.iter().rev().find_map(|recipient| recipient.last_error.as_deref())
}
