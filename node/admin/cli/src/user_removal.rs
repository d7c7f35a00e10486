//! `posthouse user remove`.

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::{CliSession, cluster_status::format_size};

#[derive(Debug, Args)]
pub struct RemoveUser {
    /// Login name or address.
    name: String,
    /// Also delete the mailbox permanently.
    #[arg(long, conflicts_with = "mail_to")]
    with_mailbox: bool,
    /// Transfer the mailbox to this user (login name or address), as a folder with subfolders.
    #[arg(long, value_name = "USER")]
    mail_to: Option<String>,
    /// Show what would be done without doing it.
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn remove(session: &CliSession, arguments: RemoveUser) -> Result<()> {
    let RemoveUser { name, with_mailbox, mail_to, dry_run } = arguments;
    let id = session.id("users", &name).await?;
    let mut path = format!("users/{id}?remove_mailbox={with_mailbox}&dry_run={dry_run}");
    if let Some(transfer_target) = &mail_to {
        path += &format!("&mail_to={}", session.id("users", transfer_target).await?);
    }
    let response = session.delete(&path).await?;
    session.print_success(&describe_removal(&name, &response, with_mailbox, dry_run), &response)
}

fn describe_removal(name: &str, response: &Value, with_mailbox: bool, dry_run: bool) -> String {
    let number = |key: &str| response[key].as_u64().unwrap_or(0);
    let mailbox = format!("{} messages, {}", number("messages"), format_size(number("bytes")));
    let successor = &response["successor"];
    let text = |key: &str| successor[key].as_str().unwrap_or_default();
    let done = match (successor.is_object(), response["stays"] == true) {
        (true, _) => format!(
            "{name} can no longer sign on. {} gets the mailbox ({mailbox}) as the folder \"{}\"; then the account is removed.\n\
             How far it is: posthouse user show {name}",
            text("name"),
            text("folder")
        ),
        (_, true) => format!(
            "{name} can no longer sign on. The account stays, as its directory still has it: delete it there."
        ),
        _ if dry_run && with_mailbox => {
            format!("{name} is removed, and the mailbox with it ({mailbox}).")
        }
        _ if dry_run => {
            format!("{name} is removed. The mailbox ({mailbox}) is kept: posthouse kept list")
        }
        _ => return format!("{name} was removed."),
    };
    match dry_run {
        true => format!("This would be done:\n{done}\nNothing was changed (--dry-run)."),
        false => done,
    }
}
