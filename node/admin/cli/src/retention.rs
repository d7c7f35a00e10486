//! `posthouse keeping`: retention policies, which define how long deleted items are recoverable and
//! when old mail is deleted.

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::{
    CliSession, format_utc,
    output::{Column, sanitize_char},
};

const FOLDERS: &[Column] =
    &[("USER", "user"), ("FOLDER", "folder"), ("DAYS", "days"), ("MESSAGES", "messages")];
/// The keys and labels of the rules that do not refer to a folder by name.
const RULES: [(&str, &str); 5] = [
    ("bin", "Deleted items can be got back for"),
    ("junk", "Junk is cleaned out after"),
    ("trash", "Trash is cleaned out after"),
    ("sent", "Sent is cleaned out after"),
    ("all", "All other folders are cleaned out after"),
];

/// The scope of the policy. Without either option, it applies to all domains.
#[derive(Debug, Args)]
pub struct RetentionScope {
    /// Apply to the users of this domain.
    #[arg(long, conflicts_with = "user")]
    domain: Option<String>,
    /// Apply to this user.
    #[arg(long)]
    user: Option<String>,
}

/// A number of days, or `None` to inherit the value from the enclosing scope.
#[derive(Clone, Copy, Debug)]
pub struct RetentionDays(Option<u32>);

fn days(text: &str) -> Result<RetentionDays, String> {
    match text {
        "inherit" => Ok(RetentionDays(None)),
        "off" => Ok(RetentionDays(Some(0))),
        _ => text
            .parse()
            .map(|days| RetentionDays(Some(days)))
            .map_err(|_| "days, off or inherit".to_owned()),
    }
}

fn folder(text: &str) -> Result<(String, RetentionDays), String> {
    let (name, value) = text.rsplit_once('=').ok_or("write it as NAME=DAYS")?;
    // The name is normalised as on the server, because an existing rule would otherwise not be
    // found.
    let mut levels: Vec<_> = name.trim().trim_matches('/').split('/').collect();
    if let Some(first) = levels.first_mut().filter(|first| first.eq_ignore_ascii_case("inbox")) {
        *first = "INBOX";
    }
    Ok((levels.join("/"), days(value)?))
}

#[derive(Debug, Subcommand)]
pub enum RetentionCommand {
    /// Show the effective retention policy.
    Show(RetentionScope),
    /// Change the retention policy. Each value is a number of days, `off`, or `inherit` to use the
    /// value of the enclosing scope.
    #[command(after_help = "Examples:\n  posthouse keeping set --domain example.com --bin 60\n  \
        posthouse keeping set --domain example.com --trash 30 --junk 14 --dry-run\n  \
        posthouse keeping set --user anna --trash off --folder Lists/News=90")]
    Set {
        #[command(flatten)]
        whose: RetentionScope,
        /// Days for which deleted items are recoverable, up to 365.
        #[arg(long, value_name = "DAYS", value_parser = days, conflicts_with = "user")]
        bin: Option<RetentionDays>,
        /// Days after which messages are deleted from Junk and its subfolders.
        #[arg(long, value_name = "DAYS", value_parser = days)]
        junk: Option<RetentionDays>,
        /// Days after which messages are deleted from Trash and its subfolders.
        #[arg(long, value_name = "DAYS", value_parser = days)]
        trash: Option<RetentionDays>,
        /// Days after which messages are deleted from Sent and its subfolders.
        #[arg(long, value_name = "DAYS", value_parser = days)]
        sent: Option<RetentionDays>,
        /// Days after which messages are deleted from mail folders that have no rule of their own;
        /// at least 30.
        #[arg(long, value_name = "DAYS", value_parser = days)]
        all: Option<RetentionDays>,
        /// Days after which messages are deleted from the folder with this full name.
        #[arg(long = "folder", value_name = "NAME=DAYS", value_parser = folder)]
        folders: Vec<(String, RetentionDays)>,
        /// Show what would be deleted now, without saving the policy.
        #[arg(long)]
        dry_run: bool,
    },
    /// Apply the retention policies now and wait for completion. The job continues if this command
    /// is interrupted.
    Run,
}

async fn path(session: &CliSession, whose: &RetentionScope) -> Result<String> {
    Ok(match (&whose.domain, &whose.user) {
        (Some(name), _) => format!("domains/{}/keeping", session.id("domains", name).await?),
        (_, Some(name)) => format!("users/{}/keeping", session.id("users", name).await?),
        _ => "keeping".to_owned(),
    })
}

fn describe_policy(view: &Value) -> String {
    let line = |what: &str, own: &Value, inherited: &Value| {
        let days = match own.as_u64().or(inherited.as_u64()) {
            None | Some(0) => "(off)".to_owned(),
            Some(days) => format!("{days} days"),
        };
        format!("{what} {days}{}", if own.is_null() { "" } else { ", set here" })
    };
    let (set, inherited) = (&view["set"], &view["inherited"]);
    // A folder without its own rule inherits the rule for all folders.
    let all = if set["all"].is_null() { &inherited["all"] } else { &set["all"] };
    let inherited_value = |key: &str| if inherited[key].is_null() { all } else { &inherited[key] };
    let mut lines = RULES.map(|(key, what)| line(what, &set[key], inherited_value(key))).to_vec();
    let (set, inherited) = (&set["folders"], &inherited["folders"]);
    let names =
        [set, inherited].into_iter().filter_map(Value::as_object).flat_map(|all| all.keys());
    for name in names.collect::<std::collections::BTreeSet<_>>() {
        let what =
            format!("{} is cleaned out after", name.chars().map(sanitize_char).collect::<String>());
        lines.push(line(&what, &set[name], &inherited[name]));
    }
    lines.join("\n")
}

fn show_preview(session: &CliSession, view: &Value) -> Result<()> {
    let preview = &view["preview"];
    let (messages, mailboxes) = (&preview["messages"], &preview["mailboxes"]);
    say!(
        "{}\n\nWith that, {messages} messages in {mailboxes} mailboxes would go now.",
        describe_policy(view)
    );
    if preview["messages"] != 0 {
        session.print_list(&preview["folders"], FOLDERS)?;
    }
    if preview["held"] != 0 {
        say!("{} more stay because of a hold.", preview["held"]);
    }
    if preview["not_seen"] != 0 {
        say!("{} mailboxes were not looked at.", preview["not_seen"]);
    }
    say!("Nothing was changed (--dry-run).");
    Ok(())
}

async fn run(session: &CliSession) -> Result<()> {
    let mut run = session.post("clean-out", &json!({})).await?;
    if !session.json {
        say!("Cleaning out …");
    }
    while run["asked"] == true {
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        run = session.get("clean-out").await?;
    }
    let at = format_utc(run["at"].as_u64().unwrap_or(0));
    let mut text = format!(
        "{at}: {} messages and {} empty folders were deleted.",
        run["messages"], run["folders"]
    );
    if run["failed"] != 0 {
        text += &format!(" {} mailboxes were left out; the log says why.", run["failed"]);
    }
    session.print_success(&text, &run)
}

pub(super) async fn run_command(session: &CliSession, command: RetentionCommand) -> Result<()> {
    match command {
        RetentionCommand::Show(whose) => {
            let view = session.get(&path(session, &whose).await?).await?;
            session.print_success(&describe_policy(&view), &view)
        }
        RetentionCommand::Set { whose, bin, junk, trash, sent, all, folders, dry_run } => {
            let path = path(session, &whose).await?;
            let mut rules = session.get(&path).await?["set"].take();
            if dry_run && !session.json && bin.is_some() {
                say!("What is in bins for longer than that would be erased; it is not counted.");
            }
            for ((key, _), given) in RULES.into_iter().zip([bin, junk, trash, sent, all]) {
                if let Some(RetentionDays(days)) = given {
                    rules[key] = json!(days);
                }
            }
            let named =
                rules["folders"].as_object_mut().context("the node's answer has no folders")?;
            for (name, RetentionDays(days)) in folders {
                match days {
                    Some(days) => named.insert(name, json!(days)),
                    None => named.remove(&name),
                };
            }
            let view = session.put(&format!("{path}?dry_run={dry_run}"), &rules).await?;
            match dry_run && !session.json {
                true => show_preview(session, &view),
                false => session.print_success(&describe_policy(&view), &view),
            }
        }
        RetentionCommand::Run => run(session).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_names_are_normalised() {
        assert_eq!(folder("/Inbox/Lists/=30").map(|(name, _)| name), Ok("INBOX/Lists".to_owned()));
    }

    #[test]
    fn default_rule_is_shown_for_folders_that_inherit_it() {
        let view = json!({ "set": { "all": 90 }, "inherited": { "bin": 30, "junk": 0 } });
        let text = describe_policy(&view);
        assert_eq!(
            (text.matches("90 days").count(), text.matches("(off)").count()),
            (3, 1),
            "{text}"
        );
    }
}
