//! Reports the progress of the users in a migration.

use std::{
    io::IsTerminal,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use posthouse_migration::{
    MigrationActivity, MigrationProgress, MigrationStage,
    api::{MigrationUserList, MigrationUserView},
};
use serde_json::json;

use crate::{
    CliSession,
    output::{TableColumn, sanitized},
    units::format_size,
};

const USER_COLUMNS: &[TableColumn<MigrationUserView>] = &[
    ("USER", |user| json!(user.address)),
    ("SOURCE NAME", |user| json!(user.person.login)),
    ("STAGE", |user| json!(user.person.stage)),
    ("RUN", |user| json!(user.person.progress.job)),
    ("STATE", |user| json!(user.person.progress.activity)),
    ("MESSAGES", |user| json!(user.person.progress.found.messages)),
    ("NEW", |user| json!(user.person.progress.new.messages)),
    ("IMPORTED", |user| json!(user.person.progress.imported.messages)),
    ("OBJECTS", |user| json!(user.person.progress.found.objects)),
    ("PROBLEMS", |user| json!(user.person.progress.problems)),
];
/// The interval between status polls. If the output is not a terminal, progress is printed only
/// every `PROGRESS_LINE_INTERVAL`.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(30);

fn sum(users: &[MigrationUserView], select: fn(&MigrationProgress) -> u64) -> u64 {
    users.iter().map(|user| select(&user.person.progress)).sum()
}

/// Fetches the users of the migration at `path`.
pub(super) async fn fetch(session: &CliSession, path: &str) -> Result<MigrationUserList> {
    Ok(session.get_as(&format!("{path}/people")).await?.body)
}

pub(super) fn print(session: &CliSession, list: &MigrationUserList) -> Result<()> {
    let users = &list.items;
    session.print_rows(&json!(list), users, None, USER_COLUMNS)?;
    if session.json {
        return Ok(());
    }
    for user in users {
        if let Some(failure) = &user.person.progress.failure {
            say!("{}: {}", sanitized(&user.address), sanitized(failure));
        }
    }
    if sum(users, |progress| progress.problems) > 0 {
        say!("`posthouse migration report MIGRATION` shows what was not migrated, and why.");
    }
    if users.iter().any(|user| is_switched(user) && user.person.progress.problems != 0) {
        say!("After a user's cutover, only `posthouse migration run` retries these items.");
    }
    if users.iter().any(|user| user.person.progress.seconds.is_some()) {
        let minutes = sum(users, |progress| progress.seconds.unwrap_or(0)).div_ceil(60);
        let size = format_size(sum(users, |progress| progress.new.bytes));
        say!(
            "Copying the new items, with {size} of mail, would take about {minutes} min \
             for one user at a time."
        );
    }
    Ok(())
}

fn is_switched(user: &MigrationUserView) -> bool {
    user.person.stage == MigrationStage::Switched
}

/// Returns a warning if some users have not had their final run, or an empty string otherwise.
pub(super) async fn unswitched_users_warning(session: &CliSession, path: &str) -> Result<String> {
    let users = fetch(session, path).await?.items;
    Ok(match users.iter().filter(|user| !is_switched(user)).count() {
        0 => String::new(),
        count => format!(
            " {count} of its users have not had their final run: create a new migration to copy \
             the items that they have since received on the source server."
        ),
    })
}

/// Waits until the runs of the selected users have finished or, with `until_switched`, until the
/// users are switched. The runs continue on the node if the command is interrupted.
pub(super) async fn wait_for_runs(
    session: &CliSession,
    path: &str,
    is_selected: impl Fn(&MigrationUserView) -> bool,
    until_switched: bool,
) -> Result<()> {
    let (started, mut last_printed) = (Instant::now(), Instant::now());
    let is_terminal = std::io::stderr().is_terminal();
    let mut first = None;
    let people = loop {
        let mut people = fetch(session, path).await?.items;
        people.retain(&is_selected);
        let first = first.get_or_insert_with(|| people.clone());
        // Ignore a failure that was already recorded when the wait began, because it belongs to an
        // earlier run and not to the final one.
        let is_old = |user: &MigrationUserView| {
            started.elapsed() < PROGRESS_LINE_INTERVAL && first.contains(user)
        };
        let is_busy = |user: &&MigrationUserView| match user.person.progress.activity {
            MigrationActivity::Waiting | MigrationActivity::Working => true,
            MigrationActivity::Failed | MigrationActivity::Stopped if !is_old(user) => false,
            _ => until_switched && user.person.stage == MigrationStage::Switching,
        };
        let busy = people.iter().filter(is_busy).count();
        if busy == 0 {
            break people;
        }
        let done = sum(&people, |progress| progress.done.messages);
        let new = sum(&people, |progress| progress.new.messages);
        let line = format!(
            "{} of {} users, {done} of {new} messages so far",
            people.len() - busy,
            people.len()
        );
        if is_terminal {
            eprint!("\r{line} (Ctrl-C does not stop the run) ");
        } else if last_printed.elapsed() > PROGRESS_LINE_INTERVAL {
            eprintln!("{line}");
            last_printed = Instant::now();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    if is_terminal {
        eprintln!();
    }
    let is_done =
        |user: &MigrationUserView| user.person.progress.activity == MigrationActivity::Done;
    let (failed, total) = (people.iter().filter(|user| !is_done(user)).count(), people.len());
    print(session, &MigrationUserList { items: people })?;
    if failed > 0 {
        bail!("the run did not complete for {failed} of {total} users");
    }
    Ok(())
}
