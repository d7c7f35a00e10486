//! `posthouse calendar`: users' calendars, task lists, notebooks and address books.

use std::{
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use serde_json::{Value, json};

use super::{
    CliSession,
    output::Column,
    sharing::{shared_with, text},
};

const OWN_COLUMNS: &[Column] = &[
    ("ID", "id"),
    ("KIND", "kind"),
    ("NAME", "name"),
    ("ENTRIES", "objects"),
    ("SHARED WITH", "shared_with"),
];
const SHARED_COLUMNS: &[Column] = &[
    ("OF", "of"),
    ("KIND", "kind"),
    ("NAME", "name"),
    ("ENTRIES", "objects"),
    ("ACCESS", "access"),
];

/// Selects a calendar or an address book.
#[derive(Debug, Args)]
pub struct CalendarSelector {
    /// Name or address of the owner.
    user: String,
    /// Name or id, as shown by `posthouse calendar list`.
    calendar: String,
}

#[derive(Debug, Subcommand)]
pub enum CalendarCommand {
    /// List a user's calendars, task lists, notebooks and address books, who they are shared with,
    /// and those shared with the user.
    List {
        /// Name or address of the user.
        user: String,
    },
    /// Publish a calendar and print its URL, which can be read without signing in. This is recorded
    /// in the audit log.
    #[command(after_help = "Example:\n  posthouse calendar publish public-folders Holidays")]
    Publish {
        #[command(flatten)]
        which: CalendarSelector,
        /// Publish only free/busy times.
        #[arg(long)]
        busy_only: bool,
    },
    /// Permanently revoke the URL of a published calendar.
    Withdraw {
        #[command(flatten)]
        which: CalendarSelector,
    },
    /// Import an `.ics` file with events, tasks or notes, or a `.vcf` file with contacts. Existing
    /// items are replaced only by newer versions. No invitations are sent.
    #[command(after_help = "\
Examples:
  posthouse calendar import anna Calendar old-calendar.ics
  posthouse calendar import anna Contacts contacts.vcf")]
    Import {
        #[command(flatten)]
        which: CalendarSelector,
        /// The file to import.
        file: PathBuf,
    },
    /// Print a calendar as `.ics` or an address book as `.vcf`. The export is recorded in the audit
    /// log.
    #[command(after_help = "Example:\n  posthouse calendar export anna Calendar > calendar.ics")]
    Export {
        #[command(flatten)]
        which: CalendarSelector,
    },
}

/// Returns the API path of the selected calendar.
async fn calendar_path(session: &CliSession, which: &CalendarSelector) -> Result<String> {
    let home = format!("users/{}/calendars", session.id("users", &which.user).await?);
    let all = session.get(&home).await?;
    let all = all["items"].as_array().cloned().unwrap_or_default();
    let wanted = which.calendar.to_lowercase();
    let is_match =
        |one: &Value| text(&one["id"]) == wanted || text(&one["name"]).to_lowercase() == wanted;
    let mut found: Vec<Value> = all.into_iter().filter(is_match).collect();
    match (found.pop(), found.len()) {
        (Some(one), 0) => Ok(format!("{home}/{}", text(&one["id"]))),
        (None, _) => bail!(
            "{} has no calendar or address book {}: see posthouse calendar list {}",
            which.user,
            which.calendar,
            which.user
        ),
        _ => bail!("there are several: give the id that posthouse calendar list shows"),
    }
}

async fn list(session: &CliSession, user: &str) -> Result<()> {
    let path = format!("users/{}/calendars", session.id("users", user).await?);
    let mut found = session.get(&path).await?;
    if session.json {
        return session.print_object(&found);
    }
    for one in found["items"].as_array_mut().into_iter().flatten() {
        one["shared_with"] = json!(shared_with(&one["shares"]));
    }
    session.print_list(&found["items"], OWN_COLUMNS)?;
    for one in found["others"].as_array_mut().into_iter().flatten() {
        one["of"] = one["owner"]["mail"].clone();
    }
    if found["others"].as_array().is_some_and(|others| !others.is_empty()) {
        say!("\nOf others:");
        session.print_list(&found["others"], SHARED_COLUMNS)?;
    }
    for owner in found["silent"].as_array().into_iter().flatten() {
        say!("What {} shares cannot be shown at the moment.", text(&owner["mail"]));
    }
    say!("\nAddresses for programs: posthouse calendar list {user} --json");
    Ok(())
}

async fn import(session: &CliSession, which: &CalendarSelector, file: &Path) -> Result<()> {
    let content =
        std::fs::read(file).with_context(|| format!("{} cannot be read", file.display()))?;
    let path = calendar_path(session, which).await?;
    let path = format!("{path}/import");
    let kind = "application/octet-stream";
    let response = session.client.send(Method::POST, &path, kind, content).await?;
    let found: Value =
        serde_json::from_slice(&response).context("the node's answer is not JSON")?;
    session.print_success(&describe_import(&found), &found)
}

/// Summarises the result of an import.
fn describe_import(found: &Value) -> String {
    let number = |key: &str| found[key].as_u64().unwrap_or(0);
    let mut lines = vec![format!(
        "{} new, {} changed, {} stayed as they were, {} not taken.",
        number("new"),
        number("changed"),
        number("same"),
        number("refused")
    )];
    let reasons = found["reasons"].as_array().cloned().unwrap_or_default();
    lines.extend(reasons.iter().map(|reason| {
        let what = text(&reason["what"]);
        let what = if what.is_empty() { "(without a name)".to_owned() } else { what };
        format!("  {what}: {}", text(&reason["why"]))
    }));
    if number("refused") > reasons.len() as u64 {
        lines.push("  …".to_owned());
    }
    if number("left") > 0 {
        let left = number("left");
        lines.push(format!("There was no time for {left} of them: import the file again."));
    }
    lines.join("\n")
}

pub(super) async fn calendar(session: &CliSession, command: CalendarCommand) -> Result<()> {
    match command {
        CalendarCommand::List { user } => list(session, &user).await,
        CalendarCommand::Publish { which, busy_only } => {
            let path = format!("{}/publication", calendar_path(session, &which).await?);
            let published = session.put(&path, &json!({ "busy_only": busy_only })).await?;
            session.print_success(&text(&published["address"]), &published)
        }
        CalendarCommand::Withdraw { which } => {
            let gone = session
                .delete(&format!("{}/publication", calendar_path(session, &which).await?))
                .await?;
            session.print_success(
                &format!("{} of {} is no longer published.", which.calendar, which.user),
                &gone,
            )
        }
        CalendarCommand::Import { which, file } => import(session, &which, &file).await,
        CalendarCommand::Export { which } => {
            let path = calendar_path(session, &which).await?;
            let mut out = std::io::stdout().lock();
            session
                .client
                .download(&format!("{path}/export"), |chunk| out.write_all(chunk))
                .await?;
            Ok(out.flush()?)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn import_summary_lists_rejected_and_remaining_items() {
        let found = json!({
            "new": 2, "changed": 1, "same": 0, "refused": 2, "left": 5,
            "reasons": [{ "what": "", "why": "it is too large" }],
        });
        let lines = describe_import(&found);
        let lines: Vec<&str> = lines.lines().collect();
        assert_eq!(lines[0], "2 new, 1 changed, 0 stayed as they were, 2 not taken.");
        assert_eq!(lines[1..3], ["  (without a name): it is too large", "  …"]);
        assert!(lines[3].contains("import the file again"), "{lines:?}");
    }
}
