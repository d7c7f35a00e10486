//! `posthouse user remove`.

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::{Session, cluster_screen::size};

#[derive(Debug, Args)]
pub(super) struct RemoveUser {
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

pub(super) async fn remove(session: &Session, wanted: RemoveUser) -> Result<()> {
    let RemoveUser { name, with_mailbox, mail_to, dry_run } = wanted;
    let id = session.id("users", &name).await?;
    let mut path = format!("users/{id}?remove_mailbox={with_mailbox}&dry_run={dry_run}");
    if let Some(heir) = &mail_to {
        path += &format!("&mail_to={}", session.id("users", heir).await?);
    }
    let answer = session.delete(&path).await?;
    session.done(&words(&name, &answer, with_mailbox, dry_run), &answer)
}

fn words(name: &str, answer: &Value, with_mailbox: bool, dry_run: bool) -> String {
    let number = |key: &str| answer[key].as_u64().unwrap_or(0);
    let mailbox = format!("{} messages, {}", number("messages"), size(number("bytes")));
    let successor = &answer["successor"];
    let text = |key: &str| successor[key].as_str().unwrap_or_default();
    let done = match (successor.is_object(), answer["stays"] == true) {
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
