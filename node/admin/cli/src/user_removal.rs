//! `posthouse user remove`.

use anyhow::Result;
use clap::Args;
use posthouse_api_types::RemovalView;

use super::{
    CliSession,
    prompt::confirm_erasure,
    units::format_size,
    users::several::{NamedUser, find_users, for_each_user},
};

#[derive(Debug, Args)]
pub struct RemoveUser {
    /// Login names or addresses.
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Also delete the mailbox permanently.
    #[arg(long, conflicts_with = "mail_to")]
    with_mailbox: bool,
    /// Transfer the mailbox to this user (login name or address), as a folder with subfolders.
    #[arg(long, value_name = "USER")]
    mail_to: Option<String>,
    /// Keep the user's addresses as aliases of the user who receives the mailbox.
    #[arg(long, requires = "mail_to")]
    keep_addresses: bool,
    /// Show what would be done without doing it.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before deleting the mailbox.
    #[arg(long, short)]
    yes: bool,
}

pub(super) async fn remove(session: &CliSession, arguments: RemoveUser) -> Result<()> {
    let RemoveUser { names, with_mailbox, mail_to, keep_addresses, dry_run, yes } = arguments;
    let mut query = format!("remove_mailbox={with_mailbox}&dry_run={dry_run}");
    if let Some(recipient) = &mail_to {
        query += &format!("&mail_to={}", session.id("users", recipient).await?);
    }
    if keep_addresses {
        query += "&keep_addresses=true";
    }
    let users = find_users(session, &names).await?;
    for user in &users {
        session.warn_of_rule_targets(&user.id.to_string()).await;
    }
    if with_mailbox && !dry_run && !yes {
        confirm_losses(session, &users).await?;
    }
    let remove = async |user: &NamedUser| {
        let path = format!("{}?{query}", user.path());
        let response = session.delete_as::<Option<RemovalView>>(&path).await?;
        let text = describe_removal(&user.name, response.as_ref(), with_mailbox, dry_run);
        Ok((text, response.json))
    };
    for_each_user(session, &names, remove).await
}

/// Asks once for all users, so that declining leaves all of them.
async fn confirm_losses(session: &CliSession, users: &[NamedUser]) -> Result<()> {
    let mut losses = Vec::new();
    for user in users {
        let trial = format!("{}?remove_mailbox=true&dry_run=true", user.path());
        let RemovalView { messages, bytes, .. } =
            session.delete_as::<RemovalView>(&trial).await?.body;
        let (name, size) = (&user.name, format_size(bytes));
        losses.push(format!(
            "The mailbox of {name} ({messages} messages, {size}) would be permanently deleted."
        ));
    }
    confirm_erasure(&losses.join("\n"), session.json)
}

/// Describes the outcome. The node sends no `removal` if it has removed the account at once.
fn describe_removal(
    name: &str,
    removal: Option<&RemovalView>,
    with_mailbox: bool,
    dry_run: bool,
) -> String {
    let Some(removal) = removal else { return format!("{name} was removed.") };
    let mailbox = format!("{} messages, {}", removal.messages, format_size(removal.bytes));
    let mut done = match (&removal.successor, removal.stays) {
        (Some(transfer), _) => format!(
            "{name} can no longer sign in. {} receives the mailbox ({mailbox}) as the folder \"{}\"; then the account is removed.\n\
             To show the progress: posthouse user show {name}",
            transfer.name, transfer.folder
        ),
        (_, true) => format!(
            "{name} can no longer sign in. The account remains because it still exists in the \
             directory: delete it there."
        ),
        _ if dry_run && with_mailbox => {
            format!("{name} is removed, and the mailbox ({mailbox}) is deleted.")
        }
        _ if dry_run => {
            format!(
                "{name} is removed. The mailbox ({mailbox}) is retained: see \
                 posthouse retained-mailbox list"
            )
        }
        _ => return format!("{name} was removed."),
    };
    for alias in &removal.aliases {
        done += &format!("\n{alias} becomes an alias of the recipient.");
    }
    match dry_run {
        true => {
            format!("The command would have this effect:\n{done}\nNothing was changed (--dry-run).")
        }
        false => done,
    }
}
