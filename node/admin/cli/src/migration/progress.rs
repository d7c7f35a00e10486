//! Reports the progress of the users in a migration.

use std::{
    io::IsTerminal,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use serde_json::{Value, json};

use super::{items, text};
use crate::{
    CliSession,
    output::{Column, sanitize_char},
};

const USER_COLUMNS: &[Column] = &[
    ("USER", "address"),
    ("NAME THERE", "login"),
    ("STAGE", "stage"),
    ("RUN", "progress.job"),
    ("STATE", "progress.activity"),
    ("MESSAGES", "progress.found.messages"),
    ("NEW", "progress.new.messages"),
    ("BROUGHT", "progress.brought.messages"),
    ("OBJECTS", "progress.found.objects"),
    ("PROBLEMS", "progress.problems"),
];
const FOLDERS: &[Column] = &[
    ("FOLDER THERE", "there"),
    ("HERE", "here"),
    ("MESSAGES", "found.messages"),
    ("NEW", "new.messages"),
    ("OBJECTS", "found.objects"),
];
/// The interval between status polls. If the output is not a terminal, progress is printed only
/// every `PROGRESS_LINE_INTERVAL`.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(30);

/// Replaces control characters in text that came from another server.
pub(super) fn sanitized_text(value: &Value) -> String {
    text(value).chars().map(sanitize_char).collect()
}

fn sum(people: &[Value], pointer: &str) -> u64 {
    people.iter().filter_map(|one| one["progress"].pointer(pointer)?.as_u64()).sum()
}

pub(super) fn print(session: &CliSession, all: &Value) -> Result<()> {
    session.print_list(all, USER_COLUMNS)?;
    if session.json {
        return Ok(());
    }
    for one in items(all).iter().filter(|one| one["progress"]["failure"].is_string()) {
        say!(
            "{}: {}",
            sanitized_text(&one["address"]),
            sanitized_text(&one["progress"]["failure"])
        );
    }
    if sum(items(all), "/problems") > 0 {
        say!("`posthouse migration report MOVE USER` says what did not come, and why.");
    }
    let has_missing_items =
        |one: &Value| one["stage"] == "switched" && one["progress"]["problems"] != 0;
    if items(all).iter().any(has_missing_items) {
        say!("For who is switched, only `posthouse migration run` tries that again.");
    }
    if items(all).iter().any(|one| one["progress"]["seconds"].is_u64()) {
        let minutes = sum(items(all), "/seconds").div_ceil(60);
        say!("One after the other, fetching what is new would take about {minutes} min.");
    }
    Ok(())
}

/// Returns a warning if some users have not had their final run, or an empty string otherwise.
pub(super) async fn unswitched_users_warning(session: &CliSession, path: &str) -> Result<String> {
    let all = session.get(&format!("{path}/people")).await?;
    Ok(match items(&all).iter().filter(|one| one["stage"] != "switched").count() {
        0 => String::new(),
        count => format!(
            " {count} of its people have not had their last run: a new move brings what they have got there meanwhile."
        ),
    })
}

pub(super) fn report(session: &CliSession, report: &Value) -> Result<()> {
    if session.json {
        return session.print_object(report);
    }
    session.print_list(&report["folders"], FOLDERS)?;
    for remark in report["remarks"].as_array().into_iter().flatten() {
        let kind = if remark["is_missing"] == true { "Missing" } else { "Note" };
        let [folder, what, why] = ["folder", "what", "why"].map(|key| sanitized_text(&remark[key]));
        let folder = if folder.is_empty() { folder } else { format!("{folder}: ") };
        say!("{kind}: {folder}{what}: {why}");
    }
    if let Some(more) = report["more"].as_u64().filter(|more| *more > 0) {
        say!("And {more} more.");
    }
    Ok(())
}

/// Waits until the runs of the selected users have finished or, with `until_switched`, until the
/// users are switched. The runs continue on the node if the command is interrupted.
pub(super) async fn wait_for_runs(
    session: &CliSession,
    path: &str,
    is_selected: impl Fn(&Value) -> bool,
    until_switched: bool,
) -> Result<()> {
    let (started, mut last_printed) = (Instant::now(), Instant::now());
    let is_terminal = std::io::stderr().is_terminal();
    let mut first: Option<Vec<Value>> = None;
    let people = loop {
        let all = session.get(&format!("{path}/people")).await?;
        let people: Vec<Value> =
            items(&all).iter().filter(|one| is_selected(one)).cloned().collect();
        let first = first.get_or_insert_with(|| people.clone());
        // A failure that was recorded before the wait began does not belong to the final run.
        let is_old =
            |one: &Value| started.elapsed() < PROGRESS_LINE_INTERVAL && first.contains(one);
        let is_busy = |one: &&Value| match text(&one["progress"]["activity"]) {
            "waiting" | "working" => true,
            "failed" | "stopped" if !is_old(one) => false,
            _ => until_switched && one["stage"] == "switching",
        };
        let busy = people.iter().filter(is_busy).count();
        if busy == 0 {
            break people;
        }
        let (done, new) = (sum(&people, "/done/messages"), sum(&people, "/new/messages"));
        let line = format!(
            "{} of {} people, {done} of {new} messages so far",
            people.len() - busy,
            people.len()
        );
        if is_terminal {
            eprint!("\r{line} (Ctrl-C ends only the waiting) ");
        } else if last_printed.elapsed() > PROGRESS_LINE_INTERVAL {
            eprintln!("{line}");
            last_printed = Instant::now();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    if is_terminal {
        eprintln!();
    }
    let failed = people.iter().filter(|one| one["progress"]["activity"] != "done").count();
    print(session, &json!({ "items": people }))?;
    if failed > 0 {
        bail!("the run did not come to its end for {failed} of {} people", people.len());
    }
    Ok(())
}
