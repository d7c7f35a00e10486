//! `posthouse backup restores`: tracks restore jobs and prints their previews and reports.

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Subcommand;
use posthouse_net::percent;
use serde_json::{Value, json};

use crate::{
    CliSession, format_utc,
    output::{Column, sanitize_char},
};

const FOLDER_COLUMNS: &[Column] = &[
    ("MAILBOX", "address"),
    ("FOLDER", "name"),
    ("ADD", "counts.added"),
    ("CHANGE", "counts.changed"),
    ("TO THE BIN", "counts.removed"),
];
const CHANGES: &[Column] =
    &[("", "deed"), ("CAME", "item.received"), ("FROM", "item.from"), ("SUBJECT", "item.subject")];
const RESTORES: &[Column] =
    &[("ID", "id"), ("ASKED", "asked"), ("STATE", "state"), ("WHAT", "what")];

/// Commands for restore jobs.
#[derive(Debug, Subcommand)]
pub enum RestoreJobCommand {
    /// List the restore jobs of the last 30 days.
    List,
    /// Show the preview or the report of a restore job.
    Show {
        /// Id of the restore job.
        id: uuid::Uuid,
    },
    /// List each item that a restore job would add, change or remove.
    Changes {
        /// Id of the restore job.
        id: uuid::Uuid,
    },
    /// Start a previewed restore job, or follow one that is running.
    Start {
        /// Id of the restore job.
        id: uuid::Uuid,
    },
    /// Cancel a restore job. Items that were already restored remain.
    Cancel {
        /// Id of the restore job.
        id: uuid::Uuid,
    },
}

pub(super) fn sanitized_text(value: &Value) -> String {
    value.as_str().unwrap_or_default().chars().map(sanitize_char).collect()
}

pub(super) fn array_items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

pub(super) async fn command(session: &CliSession, command: RestoreJobCommand) -> Result<()> {
    match command {
        RestoreJobCommand::List => session.print_list(
            &format_timestamps(session, session.get("restores").await?, "/asked"),
            RESTORES,
        ),
        RestoreJobCommand::Show { id } => {
            print_report(session, &session.get(&format!("restores/{id}")).await?)
        }
        RestoreJobCommand::Changes { id } => print_changes(session, &id.to_string()).await,
        RestoreJobCommand::Start { id } => start(session, &id.to_string()).await,
        RestoreJobCommand::Cancel { id } => print_report(
            session,
            &session.post(&format!("restores/{id}/cancel"), &json!({})).await?,
        ),
    }
}

/// Formats the timestamp at the JSON pointer `time` in each item, unless JSON output is requested.
pub(super) fn format_timestamps(session: &CliSession, mut found: Value, time: &str) -> Value {
    let items = found["items"].as_array_mut().filter(|_| !session.json);
    for at in items.into_iter().flatten().filter_map(|one| one.pointer_mut(time)) {
        *at = json!(format_utc(at.as_u64().unwrap_or_default()));
    }
    found
}

pub(super) async fn start(session: &CliSession, id: &str) -> Result<()> {
    session.post(&format!("restores/{id}/start"), &json!({})).await?;
    if !session.json {
        say!("It goes on without this command; `posthouse backup restores cancel {id}` stops it.");
    }
    print_result(session, &wait_until_idle(session, id).await?)
}

pub(super) fn print_result(session: &CliSession, restore: &Value) -> Result<()> {
    print_report(session, restore)?;
    if restore["state"] != "done" {
        bail!("the restore is {}: not everything is back", sanitized_text(&restore["state"]));
    }
    Ok(())
}

/// Polls a restore job and prints its progress until it is neither previewing nor running.
pub(super) async fn wait_until_idle(session: &CliSession, id: &str) -> Result<Value> {
    let (mut poll_interval, mut last_line) = (Duration::from_millis(20), String::new());
    loop {
        let restore = session.get(&format!("restores/{id}")).await?;
        let report = match restore["state"].as_str() {
            Some("previewing") => &restore["preview"],
            Some("running") => &restore["report"],
            _ => return Ok(restore),
        };
        let line = match report["waiting"].is_string() {
            true => format!("… it waits: {}", sanitized_text(&report["waiting"])),
            false => {
                let (done, all, added) =
                    (&report["done"], &report["mailboxes"], &report["counts"]["added"]);
                format!("… {done} of {all} mailboxes, {added} items")
            }
        };
        if !session.json && report.is_object() && line != last_line {
            eprintln!("{line}");
        }
        last_line = line;
        tokio::time::sleep(poll_interval).await;
        poll_interval = Duration::from_secs(1).min(poll_interval * 5 / 4);
    }
}

pub(super) fn print_report(session: &CliSession, restore: &Value) -> Result<()> {
    if session.json {
        return session.print_object(restore);
    }
    let at = format_utc(restore["at"].as_u64().unwrap_or_default());
    say!("{} as of {at}: {}", sanitized_text(&restore["what"]), sanitized_text(&restore["state"]));
    let is_preview = restore["report"].is_null();
    let report = &restore[if is_preview { "preview" } else { "report" }];
    if !array_items(&report["lines"]).is_empty() {
        session.print_list(&report["lines"], FOLDER_COLUMNS)?;
    }
    if report["more_lines"].as_u64() > Some(0) {
        say!("(and more folders)");
    }
    let count = |name: &str| report["counts"][name].as_u64().unwrap_or_default();
    let [added, changed, removed, same] = ["added", "changed", "removed", "same"].map(count);
    let (lead, size) =
        (if is_preview { "It would be" } else { "So far" }, count("bytes") / 1_000_000);
    let lead = if is_preview || restore["state"] == "running" { lead } else { "In all" };
    say!(
        "{lead}: {added} added ({size} MB), {changed} changed, {removed} to the bin, {same} left as they are."
    );
    let problems =
        array_items(&report["problems"]).iter().chain([&report["waiting"], &report["error"]]);
    for problem in problems.filter(|problem| problem.is_string()) {
        say!("! {}", sanitized_text(problem));
    }
    if report["more_problems"].as_u64() > Some(0) {
        say!("! and {} more: the log of warnings has them", report["more_problems"]);
    }
    Ok(())
}

async fn print_changes(session: &CliSession, id: &str) -> Result<()> {
    let mut all = Vec::new();
    let restore = session.get(&format!("restores/{id}")).await?;
    if restore["preview"]["more_lines"].as_u64() > Some(0) {
        eprintln!("More folders change than are listed: ask for the preview of a smaller part.");
    }
    for line in array_items(&restore["preview"]["lines"]) {
        let path = percent::encode(line["path"].as_str().unwrap_or_default());
        let path = format!(
            "restores/{id}/changes?limit=1000&mailbox={}&path={path}",
            sanitized_text(&line["mailbox"])
        );
        let mut items = Vec::new();
        loop {
            let page = session.get(&format!("{path}&offset={}", items.len())).await?;
            items.extend_from_slice(array_items(&page["items"]));
            if array_items(&page["items"]).is_empty()
                || page["total"].as_u64() <= Some(items.len() as u64)
            {
                break;
            }
        }
        let folder = json!({ "address": line["address"], "name": line["name"], "items": items });
        if session.json {
            all.push(folder);
        } else {
            say!("{}, {}:", sanitized_text(&line["address"]), sanitized_text(&line["name"]));
            session.print_list(&format_timestamps(session, folder, "/item/received"), CHANGES)?;
        }
    }
    if session.json { session.print_object(&json!(all)) } else { Ok(()) }
}
