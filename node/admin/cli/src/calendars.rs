//! `posthouse calendar`: users' calendars, task lists, notebooks and address books.

use std::{
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use posthouse_api_types::{
    CalendarImport, CalendarList, CalendarView, PublicationInput, PublicationView,
    SharedCalendarView,
};
use posthouse_text::{Encoding, Guess};
use serde_json::json;

use super::{
    CliSession,
    input_file::{CharsetArgument, confirm_guess, read_bytes},
    output::{NOTHING_CHANGED, TableColumn, sanitized},
    sharing::shared_with,
};

const OWN_COLUMNS: &[TableColumn<CalendarView>] = &[
    ("ID", |calendar| json!(calendar.id)),
    ("KIND", |calendar| json!(calendar.kind)),
    ("NAME", |calendar| json!(calendar.name)),
    ("ENTRIES", |calendar| json!(calendar.objects)),
    ("SHARED WITH", |calendar| json!(shared_with(&calendar.shares))),
];
const SHARED_COLUMNS: &[TableColumn<SharedCalendarView>] = &[
    ("OWNER", |calendar| json!(calendar.owner.mail)),
    ("KIND", |calendar| json!(calendar.kind)),
    ("NAME", |calendar| json!(calendar.name)),
    ("ENTRIES", |calendar| json!(calendar.objects)),
    ("ACCESS", |calendar| json!(calendar.access)),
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
    #[command(
        after_help = "Example:\n  posthouse calendar publish public-folders Holidays --details"
    )]
    Publish {
        #[command(flatten)]
        which: CalendarSelector,
        /// Publish only free/busy times, which is the default.
        #[arg(long, conflicts_with = "details")]
        busy_only: bool,
        /// Publish the titles and places of events too. Attendees are never published.
        #[arg(long)]
        details: bool,
        /// With --details, publish the descriptions too.
        #[arg(long, requires = "details")]
        descriptions: bool,
    },
    /// Permanently revoke the URL of a published calendar.
    Withdraw {
        #[command(flatten)]
        which: CalendarSelector,
    },
    /// Import an `.ics` file with events, tasks or notes, or a `.vcf` or `.csv` file with contacts.
    /// Existing items are replaced only by newer versions. No invitations are sent.
    #[command(after_help = "\
Examples:
  posthouse calendar import anna Calendar old-calendar.ics
  posthouse calendar import anna Contacts contacts.vcf")]
    Import {
        #[command(flatten)]
        which: CalendarSelector,
        /// The file to import.
        file: PathBuf,
        #[command(flatten)]
        encoding: CharsetArgument,
        /// Show the result without importing anything.
        #[arg(long)]
        dry_run: bool,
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
    let mut found = session.get_as::<CalendarList>(&home).await?.body.items;
    let wanted = which.calendar.to_lowercase();
    found.retain(|one| one.id == wanted || one.name.to_lowercase() == wanted);
    match (found.pop(), found.len()) {
        (Some(one), 0) => Ok(format!("{home}/{}", one.id)),
        (None, _) => bail!(
            "{} has no calendar or address book {}: see posthouse calendar list {}",
            which.user,
            which.calendar,
            which.user
        ),
        _ => bail!(
            "several calendars or address books have this name: specify the id that posthouse \
             calendar list shows"
        ),
    }
}

async fn list(session: &CliSession, user: &str) -> Result<()> {
    let path = format!("users/{}/calendars", session.id("users", user).await?);
    let found = session.get_as::<CalendarList>(&path).await?;
    session.print_rows(&found.json, &found.items, None, OWN_COLUMNS)?;
    if session.json {
        return Ok(());
    }
    if !found.others.is_empty() {
        say!("\nShared by other users:");
        session.print_rows(&found.json, &found.others, None, SHARED_COLUMNS)?;
    }
    for owner in &found.silent {
        say!(
            "The calendars and address books shared by {} are temporarily unavailable.",
            owner.mail
        );
    }
    say!("\nTo show the URLs for clients: posthouse calendar list {user} --json");
    Ok(())
}

async fn import(
    session: &CliSession,
    which: &CalendarSelector,
    file: &Path,
    charset: Option<&'static Encoding>,
    dry_run: bool,
) -> Result<()> {
    let content = read_bytes(file)?;
    let query = charset.map(|charset| format!("&charset={}", charset.name())).unwrap_or_default();
    let calendar = calendar_path(session, which).await?;
    let path = |dry_run: bool| format!("{calendar}/import?dry_run={dry_run}{query}");
    // Importing the file again would not correct a wrong guess, so it is checked in a preview.
    let decoded = posthouse_text::decode(&content, charset, "");
    let needs_preview = dry_run || decoded.is_guessed;
    let mut report =
        session.upload_as::<CalendarImport>(&path(needs_preview), content.clone()).await?;
    let guess = report.body.guess.take().map(|it| Guess { charset: it.charset, names: it.names });
    confirm_guess(session, guess, &decoded.text, dry_run)?;
    if needs_preview && !dry_run {
        report = session.upload_as::<CalendarImport>(&path(false), content).await?;
    }
    if !dry_run {
        session.override_changed(report.new + report.changed > 0);
    }
    let note = if dry_run { "Nothing was imported. The result would be: " } else { "" };
    session.print_state(&format!("{note}{}", describe_import(&report)), &report.json)
}

/// Summarises the result of an import.
fn describe_import(report: &CalendarImport) -> String {
    let CalendarImport { new, changed, same, refused, reasons, left, warnings, guess: _ } = report;
    let mut lines =
        vec![format!("{new} new, {changed} changed, {same} unchanged, {refused} rejected.")];
    lines.extend(reasons.iter().map(|reason| {
        let what = if reason.what.is_empty() { "(unnamed)" } else { &reason.what };
        sanitized(&format!("  {what}: {}", reason.why))
    }));
    if *refused > reasons.len() {
        lines.push("  …".to_owned());
    }
    lines.extend(warnings.iter().map(|it| sanitized(&format!("Warning: {}: {}", it.what, it.why))));
    if *left > 0 {
        lines.push(format!(
            "The import timed out with {left} items remaining: import the file again."
        ));
    }
    lines.join("\n")
}

pub(super) async fn calendar(session: &CliSession, command: CalendarCommand) -> Result<()> {
    match command {
        CalendarCommand::List { user } => list(session, &user).await,
        CalendarCommand::Publish { which, busy_only, details, descriptions } => {
            let path = format!("{}/publication", calendar_path(session, &which).await?);
            let input = PublicationInput { busy_only: busy_only || !details, descriptions };
            let published = session.put_as::<PublicationView>(&path, &input).await?;
            // Standard output holds only the URL, also if it existed.
            if !session.json && session.client.take_changed() == Some(false) {
                eprintln!("{NOTHING_CHANGED}");
            }
            session.print_success(published.address.as_deref().unwrap_or_default(), &published.json)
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
        CalendarCommand::Import { which, file, encoding, dry_run } => {
            import(session, &which, &file, encoding.charset, dry_run).await
        }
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
        let lines = describe_import(&serde_json::from_value(found).unwrap());
        let lines: Vec<&str> = lines.lines().collect();
        assert_eq!(lines[0], "2 new, 1 changed, 0 unchanged, 2 rejected.");
        assert_eq!(lines[1..3], ["  (unnamed): it is too large", "  …"]);
        assert!(lines[3].contains("import the file again"), "{lines:?}");
    }
}
