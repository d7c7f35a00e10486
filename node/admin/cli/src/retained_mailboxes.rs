//! `posthouse retained-mailbox`: the retained mailboxes of removed users.

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use posthouse_api_types::{
    AccountInput, MailboxTransferView, RetainedMailboxPage, RetainedMailboxView,
    TransferTargetInput, UserInput, UserView,
};
use posthouse_directory::name;
use posthouse_net::percent;
use posthouse_retention::retained::{
    RetainedFolder, RetainedMessage, RetainedMessagePage, RetainedMessageSummary,
};
use serde_json::json;

use super::{
    CliSession, format_utc,
    output::{TableColumn, sanitized},
    passwords::{PasswordSource, read_password, report_password},
    prompt::confirm_erasure,
    units::format_size,
};

const MAILBOXES: &[TableColumn<RetainedMailboxView>] = &[
    ("MAILBOX", |mailbox| json!(mailbox.mail)),
    ("REMOVED", |mailbox| json!(mailbox.removed.map(format_utc))),
    ("MESSAGES", |mailbox| json!(mailbox.messages)),
    ("SIZE", |mailbox| json!(mailbox.bytes.map(format_size))),
    ("LEGAL HOLD", |mailbox| json!(mailbox.held)),
    ("TRANSFER TO", |mailbox| json!(mailbox.successor.as_ref().map(|transfer| &transfer.name))),
    ("PROBLEM", |mailbox| json!(mailbox.successor.as_ref().map(|transfer| &transfer.problem))),
    ("ID", |mailbox| json!(mailbox.id)),
];
const FOLDERS: &[TableColumn<RetainedFolder>] = &[
    ("FOLDER", |folder| json!(folder.name)),
    ("MESSAGES", |folder| json!(folder.messages)),
    ("SIZE", |folder| json!(format_size(folder.bytes))),
];
const MESSAGES: &[TableColumn<RetainedMessageSummary>] = &[
    ("NUMBER", |message| json!(message.uid)),
    ("RECEIVED", |message| json!(format_utc(message.received))),
    ("FROM", |message| json!(message.from)),
    ("SUBJECT", |message| json!(message.subject)),
];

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
        after_help = "Examples:\n  posthouse retained-mailbox open anna\n  posthouse retained-mailbox open anna INBOX --search invoice\n  posthouse retained-mailbox open anna INBOX 17"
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
    #[command(name = "transfer")]
    Give {
        /// The former user's name or address, or the mailbox id.
        name: String,
        /// Login name or address of the user who receives the mailbox.
        user: String,
    },
    /// Recreate the user and reconnect the retained mailbox.
    #[command(name = "restore")]
    Revive {
        /// The former user's name or address, or the mailbox id.
        name: String,
        /// A different login name, or `name@domain`. Required if the old name is taken or unknown.
        #[arg(long = "as", value_name = "NAME")]
        new_name: Option<String>,
        /// A different domain. Defaults to the old domain or, failing that, the primary domain.
        #[arg(long)]
        domain: Option<String>,
        /// Whether to restore the former addresses, groups and contact details. By default they
        /// are restored if the name and the domain stay the same.
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        same_person: Option<bool>,
        /// Take the name from the account that has it.
        #[arg(long)]
        take_over: bool,
        #[command(flatten)]
        password: PasswordSource,
    },
    /// Permanently delete a retained mailbox.
    #[command(name = "delete")]
    Erase {
        /// The former user's name or address, or the mailbox id.
        name: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

async fn find(session: &CliSession, name: &str) -> Result<RetainedMailboxView> {
    let path = format!("retained-mailboxes?search={}", percent::encode(name));
    let page = session.get_as::<RetainedMailboxPage>(&path).await?.body;
    let mut all = page.items.into_iter().filter(|one| {
        let id = one.id.to_string();
        [&id, &one.mail, &one.name].iter().any(|text| name::is_same(&sanitized(text), name))
    });
    match (all.next(), all.next()) {
        (Some(only), None) => Ok(only),
        (None, _) => {
            bail!("no retained mailbox matches {name}: see posthouse retained-mailbox list")
        }
        _ => bail!(
            "several retained mailboxes match {name}: specify the id that posthouse \
             retained-mailbox list shows"
        ),
    }
}

async fn open(
    session: &CliSession,
    name: &str,
    (folder, number): (Option<String>, Option<u32>),
    query: &str,
) -> Result<()> {
    let path = format!("retained-mailboxes/{}/folders", find(session, name).await?.id);
    let folders = session.get_as::<Vec<RetainedFolder>>(&path).await?;
    let Some(folder) = folder else {
        return session.print_rows(&folders.json, &folders.body, None, FOLDERS);
    };
    let found = folders.iter().find(|one| one.name == folder);
    let id = found
        .with_context(|| {
            format!("folder {folder} was not found: see posthouse retained-mailbox open {name}")
        })?
        .id;
    let Some(number) = number else {
        let page = session.get_as::<RetainedMessagePage>(&format!("{path}/{id}?{query}")).await?;
        return session.print_rows(&page.json, &page.items, Some(page.total as usize), MESSAGES);
    };
    let message = session.get_as::<RetainedMessage>(&format!("{path}/{id}/{number}")).await?;
    session.print_success(&format_message(&message), &message.json)
}

fn format_message(message: &RetainedMessage) -> String {
    let RetainedMessageSummary { from, to, subject, .. } = &message.summary;
    let mut lines = [("From", from), ("To", to), ("Subject", subject)]
        .map(|(header, value)| format!("{header}: {}", sanitized(value)))
        .to_vec();
    let safe = |line: &str| sanitized(&line.replace('\t', " "));
    lines.extend(message.attachments.iter().map(|name| format!("Attachment: {}", safe(name))));
    lines.push(String::new());
    lines.extend(message.text.lines().map(safe));
    lines.join("\n")
}

pub(super) async fn run(session: &CliSession, command: RetainedMailboxCommand) -> Result<()> {
    let query =
        |search: &str, offset: usize| format!("search={}&offset={offset}", percent::encode(search));
    match command {
        RetainedMailboxCommand::List { search, offset } => {
            let path = format!("retained-mailboxes?{}", query(&search, offset));
            let page = session.get_as::<RetainedMailboxPage>(&path).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), MAILBOXES)
        }
        RetainedMailboxCommand::Open { name, folder, number, search, offset } => {
            open(session, &name, (folder, number), &query(&search, offset)).await
        }
        RetainedMailboxCommand::Give { name, user } => {
            let path = format!("retained-mailboxes/{}/transfer", find(session, &name).await?.id);
            let target = TransferTargetInput { mail_to: session.uuid("users", &user).await? };
            let given = session.post_as::<MailboxTransferView>(&path, &target).await?;
            let (to, folder) = (sanitized(&given.name), sanitized(&given.folder));
            let done = format!(
                "The mailbox is being transferred to {to} as the folder \"{folder}\". \
                 To show the progress: posthouse retained-mailbox list"
            );
            session.print_success(&done, &given.json)
        }
        RetainedMailboxCommand::Revive {
            name,
            new_name,
            domain,
            same_person,
            take_over,
            password,
        } => {
            let mailbox = find(session, &name).await?;
            let name = new_name.unwrap_or_else(|| sanitized(&mailbox.name));
            if name.is_empty() {
                bail!("the former user's name is unknown: specify a name with --as");
            }
            let named = session.new_account(&name, domain.as_deref()).await?;
            let domain = named.domain.or(mailbox.domain);
            let (password, is_generated) = read_password(&password)?;
            let account =
                AccountInput { domain, display_name: mailbox.display_name, take_over, ..named };
            let user = UserInput {
                account,
                password: Some(password.expose().to_owned()),
                ..UserInput::default()
            };
            let query = same_person.map(|same| format!("?same_person={same}")).unwrap_or_default();
            let path = format!("retained-mailboxes/{}/user{query}", mailbox.id);
            let created = session.post_as::<UserView>(&path, &user).await?;
            for omitted in &created.not_restored {
                eprintln!("Not restored: {}", sanitized(omitted));
            }
            let mail = sanitized(&created.account.mail);
            let done = format!("The mailbox was restored as {mail}.");
            report_password(session, &done, is_generated.then_some(&password))
        }
        RetainedMailboxCommand::Erase { name, yes } => {
            let mailbox = find(session, &name).await?;
            let what = format!(
                "The mailbox of {} with {} messages",
                sanitized(&mailbox.mail),
                json!(mailbox.messages)
            );
            if !yes {
                confirm_erasure(&format!("{what} would be permanently deleted."), session.json)?;
            }
            session.delete(&format!("retained-mailboxes/{}", mailbox.id)).await?;
            session.print_success(&format!("{what} was deleted."), &json!(mailbox))
        }
    }
}
