//! `posthouse retention`: retention policies, which define how long deleted items are recoverable
//! and when old mail is deleted.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use posthouse_retention::expiry::{ExpiryPreviewFolder, ExpiryRun, RetentionRules, RetentionView};
use serde_json::json;

use super::{
    CliSession,
    client::ApiResponse,
    format_utc,
    output::{TableColumn, sanitized},
    prompt::{at_least, confirm_erasure},
    units,
};

const FOLDERS: &[TableColumn<ExpiryPreviewFolder>] = &[
    ("USER", |row| json!(row.user)),
    ("FOLDER", |row| json!(row.folder)),
    ("DAYS", |row| json!(row.days)),
    ("MESSAGES", |row| json!(row.messages)),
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
        _ => units::parse_days(text)
            .map(|days| RetentionDays(Some(days)))
            .map_err(|error| format!("{error}, `off` or `inherit`")),
    }
}

fn folder(text: &str) -> Result<(String, RetentionDays), String> {
    let (name, value) = text.rsplit_once('=').ok_or("expected NAME=DAYS")?;
    // Normalise the folder name as the server does, so that it matches the name in an existing
    // rule.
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
    #[command(
        after_help = "Examples:\n  posthouse retention set --domain example.com --bin 60\n  \
        posthouse retention set --domain example.com --trash 30 --junk 14 --dry-run\n  \
        posthouse retention set --user anna --trash off --folder Lists/News=90"
    )]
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
        /// Do not ask if the policy deletes messages now or shortens the recovery period.
        #[arg(long, short, conflicts_with = "dry_run")]
        yes: bool,
    },
    /// Apply the retention policies now and wait for completion. The job continues if this command
    /// is interrupted.
    Run,
}

async fn path(session: &CliSession, whose: &RetentionScope) -> Result<String> {
    Ok(match (&whose.domain, &whose.user) {
        (Some(name), _) => format!("domains/{}/retention", session.id("domains", name).await?),
        (_, Some(name)) => format!("users/{}/retention", session.id("users", name).await?),
        _ => "retention".to_owned(),
    })
}

fn describe_policy(RetentionView { set, inherited, .. }: &RetentionView) -> String {
    // A folder without its own rule inherits the rule for all folders.
    let all = set.all.or(inherited.all);
    let line = |subject: &str, [limited, off]: [&str; 2], own: Option<u32>, other: Option<u32>| {
        let origin = if own.is_some() { ", set here" } else { "" };
        match own.or(other).or(all) {
            None | Some(0) => format!("{subject} are {off}{origin}"),
            Some(days) => {
                let period = units::format_count(days, "day", "days");
                format!("{subject} are {limited} {period}{origin}")
            }
        }
    };
    let folder = |name: &str, own: Option<u32>, other: Option<u32>| {
        line(&format!("Messages in {name}"), ["deleted after", "kept"], own, other)
    };
    let mut lines = vec![
        line("Deleted items", ["recoverable for", "not recoverable"], set.bin, inherited.bin),
        folder("Junk", set.junk, inherited.junk),
        folder("Trash", set.trash, inherited.trash),
        folder("Sent", set.sent, inherited.sent),
        folder("all other folders", set.all, inherited.all),
    ];
    for name in set.folders.keys().chain(inherited.folders.keys()).collect::<BTreeSet<_>>() {
        let days = |rules: &RetentionRules| rules.folders.get(name).copied();
        lines.push(folder(&sanitized(name), days(set), days(inherited)));
    }
    lines.join("\n")
}

fn show_preview(session: &CliSession, view: &ApiResponse<RetentionView>) -> Result<()> {
    let preview = view.preview.as_ref().context("the node's response has no preview")?;
    let (messages, mailboxes) = (preview.messages, preview.mailboxes);
    say!(
        "{}\n\nWith this policy, {messages} messages in {mailboxes} mailboxes would be deleted \
         now.",
        describe_policy(view)
    );
    if messages != 0 {
        session.print_rows(&view.json, &preview.folders, None, FOLDERS)?;
    }
    if preview.recoverable_items != 0 {
        say!("{} recoverable items would be permanently deleted.", preview.recoverable_items);
    }
    if preview.held != 0 {
        say!("{} more messages are retained because of a legal hold.", preview.held);
    }
    if preview.not_seen != 0 {
        say!("{} mailboxes were not checked.", preview.not_seen);
    }
    say!("Nothing was changed (--dry-run).");
    Ok(())
}

/// Asks before a policy is saved that deletes messages now, or that shortens the recovery period
/// which `old_bin` gave.
async fn confirm_losses(
    session: &CliSession,
    path: &str,
    rules: &RetentionRules,
    old_bin: Option<u32>,
) -> Result<()> {
    let view = session.put_as::<RetentionView>(&format!("{path}?dry_run=true"), rules).await?;
    let preview = view.preview.as_ref().context("the node's response has no preview")?;
    let (bin, at_least) = (rules.bin.or(view.inherited.bin), at_least(preview.not_seen != 0));
    let mut losses = Vec::new();
    if bin < old_bin.or(view.inherited.bin) {
        losses.push(format!(
            "{at_least}{} recoverable items would be permanently deleted within hours.",
            preview.recoverable_items
        ));
    }
    if preview.messages != 0 || preview.not_seen != 0 {
        losses.push(format!(
            "{at_least}{} messages would be deleted from their folders within hours, and could be \
             recovered for {} days.",
            preview.messages,
            bin.unwrap_or(0)
        ));
    }
    if losses.is_empty() { Ok(()) } else { confirm_erasure(&losses.join(" "), session.json) }
}

async fn run(session: &CliSession) -> Result<()> {
    let mut run = session.post_as::<ExpiryRun>("retention/runs", &json!({})).await?;
    if !session.json {
        say!("Applying the retention policies …");
    }
    while run.asked {
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        run = session.get_as("retention/runs").await?;
    }
    let at = format_utc(run.at);
    let mut text =
        format!("{at}: {} messages and {} empty folders were deleted.", run.messages, run.folders);
    if run.failed != 0 {
        text += &format!(" {} mailboxes were skipped; see the log for the reason.", run.failed);
    }
    session.print_success(&text, &run.json)
}

pub(super) async fn run_command(session: &CliSession, command: RetentionCommand) -> Result<()> {
    match command {
        RetentionCommand::Show(whose) => {
            let view = session.get_as::<RetentionView>(&path(session, &whose).await?).await?;
            session.print_success(&describe_policy(&view), &view.json)
        }
        RetentionCommand::Set { whose, bin, junk, trash, sent, all, folders, dry_run, yes } => {
            let path = path(session, &whose).await?;
            let current = session.get_as::<RetentionView>(&path).await?.body.set;
            let given_or = |given: Option<RetentionDays>, days| given.map_or(days, |given| given.0);
            let mut rules = RetentionRules {
                bin: given_or(bin, current.bin),
                junk: given_or(junk, current.junk),
                trash: given_or(trash, current.trash),
                sent: given_or(sent, current.sent),
                all: given_or(all, current.all),
                folders: current.folders,
            };
            for (name, RetentionDays(days)) in folders {
                match days {
                    Some(days) => rules.folders.insert(name, days),
                    None => rules.folders.remove(&name),
                };
            }
            if !dry_run && !yes {
                confirm_losses(session, &path, &rules, current.bin).await?;
            }
            let path = format!("{path}?dry_run={dry_run}");
            let view = session.put_as::<RetentionView>(&path, &rules).await?;
            match dry_run && !session.json {
                true => show_preview(session, &view),
                false => session.print_success(&describe_policy(&view), &view.json),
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
        let text = describe_policy(&serde_json::from_value(view).unwrap());
        assert_eq!(
            (text.matches("90 days").count(), text.matches("Junk are kept").count()),
            (3, 1),
            "{text}"
        );
    }
}
