//! `posthouse kept`: the retained mailboxes of removed users.

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{
    CliSession,
    accounts::{PasswordSource, read_password, report_password},
    cluster_status::format_size,
    format_utc,
    output::{Column, sanitize_char},
};

const MAILBOXES: &[Column] = &[
    ("MAILBOX", "mail"),
    ("REMOVED", "removed"),
    ("MESSAGES", "messages"),
    ("SIZE", "bytes"),
    ("HELD", "held"),
    ("GOES TO", "successor.name"),
    ("PROBLEM", "successor.problem"),
    ("ID", "id"),
];
const FOLDERS: &[Column] = &[("FOLDER", "name"), ("MESSAGES", "messages"), ("SIZE", "bytes")];
const MESSAGES: &[Column] =
    &[("NUMBER", "uid"), ("RECEIVED", "received"), ("FROM", "from"), ("SUBJECT", "subject")];

#[derive(Debug, Subcommand)]
pub enum RetainedMailboxCommand {
    /// List retained mailboxes.
    List {
        /// Show only names and addresses that contain this text.
        #[arg(default_value = "")]
        search: String,
        /// Number of results to skip.
        #[arg(long, default_value_t = 0)]
        offset: usize,
    },
    /// Show the folders of a retained mailbox, the messages in a folder, or one message. The access
    /// is recorded in the audit log.
    #[command(
        after_help = "Examples:\n  posthouse kept open anna\n  posthouse kept open anna INBOX --search invoice\n  posthouse kept open anna INBOX 17"
    )]
    Open {
        /// The former user's name or address, or the mailbox id.
        name: String,
        /// Full name of a folder.
        folder: Option<String>,
        /// Number of a message.
        number: Option<u32>,
        /// Show only messages with this text in the subject, sender or recipients.
        #[arg(long, default_value = "")]
        search: String,
        /// Number of messages to skip.
        #[arg(long, default_value_t = 0)]
        offset: usize,
    },
    /// Transfer a retained mailbox to a user, as a folder with subfolders.
    Give {
        /// The former user's name or address, or the mailbox id.
        name: String,
        /// Login name or address of the user who receives the mailbox.
        user: String,
    },
    /// Recreate the user and reconnect the retained mailbox.
    Revive {
        /// The former user's name or address, or the mailbox id.
        name: String,
        /// A different login name. Required if the old name is taken or unknown.
        #[arg(long = "as", value_name = "NAME")]
        new_name: Option<String>,
        /// A different domain. Defaults to the old domain or, failing that, the primary domain.
        #[arg(long)]
        domain: Option<String>,
        #[command(flatten)]
        password: PasswordSource,
    },
    /// Permanently erase a retained mailbox.
    Erase {
        /// The former user's name or address, or the mailbox id.
        name: String,
        /// Confirm the erasure. Without this option, the command only shows what would be erased.
        #[arg(long)]
        yes: bool,
    },
}

fn text(value: &Value, key: &str) -> String {
    value[key].as_str().unwrap_or_default().chars().map(sanitize_char).collect()
}

async fn find(session: &CliSession, name: &str) -> Result<Value> {
    let found = session.get(&format!("kept-mailboxes?search={}", percent::encode(name))).await?;
    let is_match = |one: &&Value| {
        ["id", "mail", "name"].iter().any(|key| text(one, key).eq_ignore_ascii_case(name))
    };
    let mut all = found["items"].as_array().into_iter().flatten().filter(is_match);
    match (all.next(), all.next()) {
        (Some(only), None) => Ok(only.clone()),
        (None, _) => bail!("no mailbox of {name} is kept: see posthouse kept list"),
        _ => bail!(
            "several mailboxes of {name} are kept: give the id, as posthouse kept list shows it"
        ),
    }
}

/// Prints a list with human-readable times and sizes.
fn print(session: &CliSession, mut list: Value, columns: &[Column]) -> Result<()> {
    let rows = if list.is_array() { &mut list } else { &mut list["items"] };
    for row in rows.as_array_mut().into_iter().flatten().filter(|_| !session.json) {
        for (key, format_value) in [
            ("removed", format_utc as fn(u64) -> String),
            ("received", format_utc),
            ("bytes", format_size),
        ] {
            if let Some(number) = row[key].as_u64() {
                row[key] = json!(format_value(number));
            }
        }
    }
    session.print_list(&list, columns)
}

async fn open(
    session: &CliSession,
    name: &str,
    (folder, number): (Option<String>, Option<u32>),
    query: &str,
) -> Result<()> {
    let path = format!("kept-mailboxes/{}/folders", text(&find(session, name).await?, "id"));
    let folders = session.get(&path).await?;
    let Some(folder) = folder else { return print(session, folders, FOLDERS) };
    let found = folders.as_array().into_iter().flatten().find(|one| one["name"] == *folder);
    let id = &found
        .with_context(|| format!("there is no folder {folder}: see posthouse kept open {name}"))?["id"];
    let Some(number) = number else {
        return print(session, session.get(&format!("{path}/{id}?{query}")).await?, MESSAGES);
    };
    let message = session.get(&format!("{path}/{id}/{number}")).await?;
    let mut lines = ["From", "To", "Subject"]
        .map(|name| format!("{name}: {}", text(&message, &name.to_lowercase())))
        .to_vec();
    let safe = |line: &str| line.replace('\t', " ").chars().map(sanitize_char).collect::<String>();
    let names = message["attachments"].as_array().into_iter().flatten().filter_map(Value::as_str);
    lines.extend(names.map(|name| format!("Attachment: {}", safe(name))));
    lines.push(String::new());
    lines.extend(message["text"].as_str().unwrap_or_default().lines().map(safe));
    session.print_success(&lines.join("\n"), &message)
}

pub(super) async fn run(session: &CliSession, command: RetainedMailboxCommand) -> Result<()> {
    let query =
        |search: &str, offset: usize| format!("search={}&offset={offset}", percent::encode(search));
    match command {
        RetainedMailboxCommand::List { search, offset } => {
            let list = session.get(&format!("kept-mailboxes?{}", query(&search, offset))).await?;
            print(session, list, MAILBOXES)
        }
        RetainedMailboxCommand::Open { name, folder, number, search, offset } => {
            open(session, &name, (folder, number), &query(&search, offset)).await
        }
        RetainedMailboxCommand::Give { name, user } => {
            let id = text(&find(session, &name).await?, "id");
            let transfer_target = json!({ "mail_to": session.id("users", &user).await? });
            let given =
                session.post(&format!("kept-mailboxes/{id}/give"), &transfer_target).await?;
            let (to, folder) = (text(&given, "name"), text(&given, "folder"));
            let done = format!(
                "{to} gets it as the folder \"{folder}\". How far it is: posthouse kept list"
            );
            session.print_success(&done, &given)
        }
        RetainedMailboxCommand::Revive { name, new_name, domain, password } => {
            let mailbox = find(session, &name).await?;
            let name = new_name.unwrap_or_else(|| text(&mailbox, "name"));
            if name.is_empty() {
                bail!("the name of its user is not known: give one with --as");
            }
            let domain = match domain {
                Some(domain) => json!(session.id("domains", &domain).await?),
                None => mailbox["domain"].clone(),
            };
            let (password, is_generated) = read_password(&password)?;
            let user = json!({
                "name": name, "domain": domain, "display_name": mailbox["display_name"], "password": password.expose(),
            });
            let created = session
                .post(&format!("kept-mailboxes/{}/user", text(&mailbox, "id")), &user)
                .await?;
            let done = format!("{} has the mailbox.", text(&created, "mail"));
            report_password(session, &done, is_generated.then_some(&password))
        }
        RetainedMailboxCommand::Erase { name, yes } => {
            let mailbox = find(session, &name).await?;
            let what = format!(
                "The mailbox of {} with {} messages",
                text(&mailbox, "mail"),
                mailbox["messages"]
            );
            if !yes {
                bail!("{what} would be erased for good. Nothing was changed: add --yes.");
            }
            session.delete(&format!("kept-mailboxes/{}", text(&mailbox, "id"))).await?;
            session.print_success(&format!("{what} is erased."), &mailbox)
        }
    }
}
