//! `posthouse backup restores`: tracks restore jobs and prints their previews and reports.

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Subcommand;
use posthouse_backup::{
    api::RestoreList,
    restore::{
        PreviewLine, RestoreChangePage, RestoreChangeView, RestoreCounts, RestoreReport,
        RestoreState, RestoreView,
    },
};
use posthouse_net::percent;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{
    CliSession, client::ApiResponse, format_utc, output::TableColumn, output::sanitized,
    units::format_size,
};

const FOLDER_COLUMNS: &[TableColumn<PreviewLine>] = &[
    ("MAILBOX", |line| json!(line.address)),
    ("FOLDER", |line| json!(line.name)),
    ("ADD", |line| json!(line.counts.added)),
    ("CHANGE", |line| json!(line.counts.changed)),
    ("DELETE", |line| json!(line.counts.removed)),
];
const CHANGES: &[TableColumn<RestoreChangeView>] = &[
    ("", |change| json!(change.action)),
    ("RECEIVED", |change| json!(format_utc(change.item.received.0))),
    ("FROM", |change| json!(change.item.from)),
    ("SUBJECT", |change| json!(change.item.subject)),
];
const RESTORES: &[TableColumn<RestoreView>] = &[
    ("REQUESTED", |restore| json!(format_utc(restore.asked.0))),
    ("STATE", |restore| json!(restore.state)),
    ("SCOPE", |restore| json!(restore.what)),
    ("ID", |restore| json!(restore.id)),
];

/// Commands for restore jobs.
#[derive(Debug, Subcommand)]
pub enum RestoreJobCommand {
    /// List the restore jobs of the last 30 days.
    List,
    /// Show the preview or the report of a restore job.
    Show {
        /// Id of the restore job.
        id: Uuid,
    },
    /// List each item that a restore job would add, change or remove.
    Changes {
        /// Id of the restore job.
        id: Uuid,
    },
    /// Start a previewed restore job, or follow one that is running.
    Start {
        /// Id of the restore job.
        id: Uuid,
    },
    /// Cancel a restore job. Items that were already restored remain.
    Cancel {
        /// Id of the restore job.
        id: Uuid,
    },
}

pub(super) async fn command(session: &CliSession, command: RestoreJobCommand) -> Result<()> {
    match command {
        RestoreJobCommand::List => {
            let restores = session.get_as::<RestoreList>("restores").await?;
            session.print_rows(&restores.json, &restores.items, None, RESTORES)
        }
        RestoreJobCommand::Show { id } => print_report(session, &fetch(session, id).await?),
        RestoreJobCommand::Changes { id } => print_changes(session, id).await,
        RestoreJobCommand::Start { id } => start(session, id).await,
        RestoreJobCommand::Cancel { id } => {
            let state = fetch(session, id).await?.state;
            let restore = session.post_as(&format!("restores/{id}/cancel"), &json!({})).await?;
            session.override_changed(state.is_active() || state == RestoreState::Ready);
            print_report(session, &restore)?;
            session.print_outcome("The restore job was cancelled.");
            Ok(())
        }
    }
}

async fn fetch(session: &CliSession, id: Uuid) -> Result<ApiResponse<RestoreView>> {
    session.get_as(&format!("restores/{id}")).await
}

/// Returns the name that a state has in the API.
fn state_name(state: RestoreState) -> String {
    json!(state).as_str().unwrap_or_default().to_owned()
}

pub(super) async fn start(session: &CliSession, id: Uuid) -> Result<()> {
    session.post(&format!("restores/{id}/start"), &json!({})).await?;
    if !session.json {
        say!(
            "The restore continues if this command is interrupted; `posthouse backup restores \
             cancel {id}` cancels it."
        );
    }
    print_result(session, &wait_until_idle(session, id).await?)
}

pub(super) fn print_result(session: &CliSession, restore: &ApiResponse<RestoreView>) -> Result<()> {
    print_report(session, restore)?;
    if restore.state != RestoreState::Done {
        bail!("the restore did not complete (state: {})", state_name(restore.state));
    }
    Ok(())
}

/// Polls a restore job and prints its progress until it is neither previewing nor running.
pub(super) async fn wait_until_idle(
    session: &CliSession,
    id: Uuid,
) -> Result<ApiResponse<RestoreView>> {
    let (mut poll_interval, mut last_line) = (Duration::from_millis(20), None);
    loop {
        let restore = fetch(session, id).await?;
        let report = match restore.state {
            RestoreState::Previewing => &restore.preview,
            RestoreState::Running => &restore.report,
            _ => return Ok(restore),
        };
        let line = report.as_ref().map(progress_line);
        if let Some(line) = line.as_ref().filter(|_| !session.json && line != last_line) {
            eprintln!("{line}");
        }
        last_line = line;
        tokio::time::sleep(poll_interval).await;
        poll_interval = Duration::from_secs(1).min(poll_interval * 5 / 4);
    }
}

fn progress_line(report: &RestoreReport) -> String {
    let RestoreReport { done, mailboxes, counts, waiting, .. } = report;
    match waiting {
        Some(reason) => format!("… waiting: {}", sanitized(reason)),
        None => format!("… {done} of {mailboxes} mailboxes, {} items", counts.added),
    }
}

pub(super) fn print_report(session: &CliSession, restore: &ApiResponse<RestoreView>) -> Result<()> {
    if session.json {
        return session.print_object(&restore.json);
    }
    let at = format_utc(restore.at.0);
    say!("{} as of {at}: {}", sanitized(&restore.what), state_name(restore.state));
    let empty = RestoreReport::default();
    let report = restore.report.as_ref().or(restore.preview.as_ref()).unwrap_or(&empty);
    if !report.lines.is_empty() {
        session.print_rows(&restore.json, &report.lines, None, FOLDER_COLUMNS)?;
    }
    if report.more_lines > 0 {
        say!("(and more folders)");
    }
    let RestoreCounts { added, changed, removed, same, bytes, .. } = report.counts;
    let size = format_size(bytes);
    let lead = match (&restore.report, restore.state) {
        (None, _) => "Preview",
        (Some(_), RestoreState::Running) => "So far",
        (Some(_), _) => "Total",
    };
    say!(
        "{lead}: {added} added ({size}), {changed} changed, {removed} moved to recoverable \
         items, {same} unchanged."
    );
    for note in &report.notes {
        say!("- {}", sanitized(note));
    }
    for problem in report.problems.iter().chain(&report.waiting).chain(&report.error) {
        say!("! {}", sanitized(problem));
    }
    if report.more_problems > 0 {
        say!("! and {} more: see the warnings in the log", report.more_problems);
    }
    Ok(())
}

async fn print_changes(session: &CliSession, id: Uuid) -> Result<()> {
    let preview = fetch(session, id).await?.body.preview.unwrap_or_default();
    if preview.more_lines > 0 {
        eprintln!(
            "Not all changed folders are listed. Preview a smaller selection to see the others."
        );
    }
    let mut all = Vec::new();
    for line in &preview.lines {
        let changes = fetch_changes(session, id, line).await?;
        if session.json {
            all.push(json!({ "address": line.address, "name": line.name, "items": changes }));
        } else {
            say!("{}, {}:", sanitized(&line.address), sanitized(&line.name));
            session.print_rows(&Value::Null, &changes, None, CHANGES)?;
        }
    }
    if session.json { session.print_object(&json!(all)) } else { Ok(()) }
}

/// Fetches all pages of the changes in one folder of a preview.
async fn fetch_changes(
    session: &CliSession,
    id: Uuid,
    line: &PreviewLine,
) -> Result<Vec<RestoreChangeView>> {
    let folder = percent::encode(&line.path);
    let path = format!("restores/{id}/changes?limit=1000&mailbox={}&path={folder}", line.mailbox);
    let mut changes = Vec::new();
    loop {
        let RestoreChangePage { items, total } =
            session.get_as(&format!("{path}&offset={}", changes.len())).await?.body;
        let is_empty = items.is_empty();
        changes.extend(items);
        if is_empty || total <= changes.len() {
            return Ok(changes);
        }
    }
}
