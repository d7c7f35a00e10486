//! `posthouse internet-calendar`: the Internet calendars to which a whole domain is subscribed.

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use posthouse_api_types::{InternetCalendarInput, InternetCalendarView, PublicFoldersView};
use serde_json::json;

use super::{
    CliSession,
    output::{TableColumn, sanitized},
    sharing::domain,
    time::format_utc,
};

const COLUMNS: &[TableColumn<InternetCalendarView>] = &[
    ("NAME", |calendar| json!(calendar.name)),
    ("HOST", |calendar| json!(calendar.host)),
    ("EVENTS", |calendar| json!(calendar.events)),
    ("REFRESHED", |calendar| json!(calendar.refreshed.map(format_utc))),
    ("ERROR", |calendar| json!(calendar.error)),
    ("ID", |calendar| json!(calendar.id)),
];

#[derive(Debug, Args)]
pub struct InternetCalendarArguments {
    /// The domain. Defaults to the primary domain.
    #[arg(long, global = true)]
    domain: Option<String>,
    #[command(subcommand)]
    command: InternetCalendarCommand,
}

#[derive(Debug, Subcommand)]
enum InternetCalendarCommand {
    /// List the domain's Internet calendars, with their last refresh and error.
    List,
    /// Subscribe all users of the domain to an Internet calendar. It becomes a public folder.
    #[command(after_help = "\
Example:
  posthouse internet-calendar add Holidays https://example.org/holidays.ics")]
    Add {
        /// Name of the calendar.
        name: String,
        /// The `https`, `http` or `webcal` URL of an iCalendar file.
        url: String,
        /// Colour of the calendar, as `#rrggbb`.
        #[arg(long)]
        colour: Option<String>,
    },
    /// Download a calendar now.
    Refresh {
        /// Name or id of the calendar.
        name: String,
    },
    /// Unsubscribe the domain from a calendar, and remove its events.
    Remove {
        /// Name or id of the calendar.
        name: String,
    },
}

/// Returns the API path of the calendar with this name or id.
async fn find(session: &CliSession, path: &str, name: &str) -> Result<String> {
    Ok(format!("{path}/{}", session.listed_id(path, "/name", "Internet calendar", name).await?))
}

fn summary(calendar: &InternetCalendarView) -> String {
    let InternetCalendarView { name, events, skipped, error, .. } = calendar;
    match (error, skipped) {
        (Some(error), _) => format!("{name} is not up to date. {}", sanitized(error)),
        (None, 0) => format!("{name} is up to date. Events: {events}."),
        (None, _) => {
            format!("{name} is up to date. Events: {events}. Entries left out: {skipped}.")
        }
    }
}

pub(super) async fn run(session: &CliSession, arguments: InternetCalendarArguments) -> Result<()> {
    let domain = domain(session, arguments.domain.as_deref()).await?;
    let public_folders = format!("domains/{domain}/public-folders");
    let mut found = session.get_as::<PublicFoldersView>(&public_folders).await?;
    if found.mailbox.is_none() && matches!(arguments.command, InternetCalendarCommand::Add { .. }) {
        found = session.post_as(&public_folders, &json!({})).await?;
    }
    if found.mailbox.is_none() && matches!(arguments.command, InternetCalendarCommand::List) {
        return session.print_rows(&json!([]), &[], None, COLUMNS);
    }
    let mailbox = found.mailbox.context("this domain has no Internet calendars")?;
    let path = format!("users/{mailbox}/internet-calendars");
    match arguments.command {
        InternetCalendarCommand::List => {
            let all = session.get_as::<Vec<InternetCalendarView>>(&path).await?;
            session.print_rows(&all.json, &all.body, None, COLUMNS)
        }
        InternetCalendarCommand::Add { name, url, colour } => {
            let input = InternetCalendarInput { url, name, colour };
            let added = session.post_as::<InternetCalendarView>(&path, &input).await?;
            session.print_success(&summary(&added), &added.json)
        }
        InternetCalendarCommand::Refresh { name } => {
            let path = format!("{}/refresh", find(session, &path, &name).await?);
            let refreshed = session.post_as::<InternetCalendarView>(&path, &json!({})).await?;
            if refreshed.error.is_some() {
                bail!("{}", summary(&refreshed));
            }
            session.print_success(&summary(&refreshed), &refreshed.json)
        }
        InternetCalendarCommand::Remove { name } => {
            let removed = session.delete(&find(session, &path, &name).await?).await?;
            session.print_success(&format!("{name} was removed."), &removed)
        }
    }
}
