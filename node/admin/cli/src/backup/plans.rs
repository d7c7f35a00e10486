//! `posthouse backup plan`, and the jobs that a plan runs on demand.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use posthouse_api_types::ErasurePreview;
use posthouse_backup::{
    BackupJob, BackupReport, BackupRetention, BackupSchedule, PlanInput, PlanView,
    RestorePointInfo, RestoreTestReport,
    api::{BackupPlans, RestorePoints},
    drill_report,
};
use serde_json::json;
use uuid::Uuid;

use super::passphrase;
use crate::{
    CliSession,
    backup_target::{self, TargetSecret},
    format_utc,
    layout::fitted,
    lookup::pick,
    output::{sanitized, table},
    prompt::{at_least, confirm_erasure},
    time::format_with_age,
    units::{self, format_size},
};

const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
/// The interval at which the status of a job is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The number of consecutive failed polls that are tolerated, because the node may be restarting.
const MAX_POLL_FAILURES: u32 = 100;

/// Backup jobs: destination, schedule and retention.
#[derive(Debug, Subcommand)]
#[command(after_help = backup_target::TARGET_HELP)]
pub enum PlanCommand {
    /// List all backup jobs and their status.
    List,
    /// Create a backup job. If the destination already contains backups, enter their passphrase.
    #[command(after_help = backup_target::TARGET_HELP)]
    Add {
        /// A name for the backup job.
        name: String,
        #[command(flatten)]
        settings: PlanSettings,
    },
    /// Change a backup job. Settings that are not given remain unchanged.
    #[command(after_help = backup_target::TARGET_HELP)]
    Set {
        /// Name of the backup job.
        name: String,
        #[command(flatten)]
        settings: PlanSettings,
        /// Prompt for a new passphrase. Alternatively, use --passphrase-file.
        #[arg(long)]
        new_passphrase: bool,
        /// Do not ask if a shorter retention deletes restore points.
        #[arg(long, short)]
        yes: bool,
    },
    /// Remove a backup job. Its backups remain at the destination.
    Remove {
        /// Name of the backup job.
        name: String,
    },
    /// Take over one backup destination from the cluster that wrote to it before.
    TakeOver(PlanSelector),
}

/// Selects a backup plan.
#[derive(Debug, Args)]
pub struct PlanSelector {
    /// Name of the backup job. Can be omitted if there is only one.
    plan: Option<String>,
}

impl PlanSelector {
    pub(super) async fn find(&self, session: &CliSession) -> Result<PlanView> {
        find(session, self.plan.as_deref()).await
    }
}

/// The settings of a backup plan.
#[derive(Debug, Args)]
pub struct PlanSettings {
    /// The backup destination.
    #[arg(long, value_name = "DESTINATION")]
    to: Option<String>,
    #[command(flatten)]
    secret: TargetSecret,
    /// Read the passphrase from the first line of this file.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
    /// Start time, in the node's time zone [default: 01:00].
    #[arg(long)]
    at: Option<String>,
    /// Days of the week on which to run [default: all].
    #[arg(long, value_delimiter = ',', value_parser = WEEKDAYS)]
    on: Vec<String>,
    /// Keep all restore points for this many days [default: 14].
    #[arg(long, value_parser = units::parse_days)]
    keep_days: Option<u32>,
    /// Keep the last restore point of each week for this many weeks [default: 8].
    #[arg(long)]
    keep_weeks: Option<u32>,
    /// Keep the last restore point of each month for this many months [default: 12].
    #[arg(long)]
    keep_months: Option<u32>,
    /// Days between automatic restore tests; 0 disables them [default: 30].
    #[arg(long, value_parser = units::parse_days)]
    rehearsal_days: Option<u32>,
    /// Whether the schedule is paused, so that the backup job runs only on demand.
    #[arg(long, value_name = "true|false")]
    paused: Option<bool>,
}

impl PlanSettings {
    fn to_input(
        &self,
        name: &str,
        before: Option<&PlanView>,
        prompt_for_passphrase: bool,
    ) -> Result<PlanInput> {
        let location = match (&self.to, before) {
            (Some(to), _) => backup_target::parse_target(to)?,
            (None, Some(before)) => before.location.clone(),
            (None, None) => {
                bail!("specify the backup destination with --to\n\n{}", backup_target::TARGET_HELP)
            }
        };
        let BackupSchedule { weekdays, time } =
            before.map(|one| one.timetable.clone()).unwrap_or_default();
        let on: Vec<u8> = (1..)
            .zip(WEEKDAYS)
            .filter(|day| self.on.iter().any(|on| on == day.1))
            .map(|day| day.0)
            .collect();
        let weekdays = if on.is_empty() { weekdays } else { on };
        let kept = before.map(|one| one.retention).unwrap_or_default();
        let has_secret = self.to.is_some() || self.secret.secret_file.is_some();
        let secret = has_secret.then(|| self.secret.read_for(&location)).transpose()?;
        let file = self.passphrase_file.as_deref();
        let has_passphrase = prompt_for_passphrase || file.is_some();
        let restore_test_days = self.rehearsal_days.or(before.map(|one| one.restore_test_days));
        Ok(PlanInput {
            name: name.to_owned(),
            location,
            secret,
            passphrase: has_passphrase.then(|| passphrase(file, true)).transpose()?,
            timetable: BackupSchedule { weekdays, time: self.at.clone().unwrap_or(time) },
            retention: BackupRetention {
                days: self.keep_days.unwrap_or(kept.days),
                weeks: self.keep_weeks.unwrap_or(kept.weeks),
                months: self.keep_months.unwrap_or(kept.months),
            },
            restore_test_days: restore_test_days.unwrap_or(PlanInput::default_restore_test_days()),
            paused: self.paused.or(before.map(|one| one.paused)).unwrap_or(false),
        })
    }
}

/// Returns the plan with this name or id or, if none is given, the only plan.
pub(crate) async fn find(session: &CliSession, name: Option<&str>) -> Result<PlanView> {
    let mut all = session.get_as::<BackupPlans>("backup-plans").await?.body.items;
    ensure!(!all.is_empty(), "no backup job exists: create one with `posthouse backup plan add`");
    if let Some(wanted) = name {
        return pick(all, "backup job", wanted, |plan| (plan.id, plan.name.clone()));
    }
    let names = all.iter().map(|plan| plan.name.clone()).collect::<Vec<_>>().join(", ");
    all.pop()
        .filter(|_| all.is_empty())
        .with_context(|| format!("specify one of these backup jobs: {names}"))
}

fn print_sanitized(text: &str) {
    say!("{}", sanitized(text));
}

fn print_plan(plan: &PlanView) {
    let day = |day: &u8| WEEKDAYS.get(usize::from(*day).wrapping_sub(1)).copied();
    let days = plan.timetable.weekdays.iter().filter_map(day).collect::<Vec<_>>().join(",");
    let BackupRetention { days: kept, weeks, months } = plan.retention;
    print_sanitized(&format!("{}: {}", plan.name, plan.place));
    say!(
        "  {} ({}) on {days}; keeps {kept} days, {weeks} weeks, {months} months",
        plan.timetable.time,
        plan.zone
    );
    say!("  next run: {}", plan.next.map_or("paused".to_owned(), |next| format_with_age(next.0)));
    match &plan.last_good {
        Some(point) => {
            say!("  last successful backup: {}", format_with_age(point.at.0));
            say!("    {}", describe_contents(point));
        }
        None => say!("  last successful backup: none"),
    }
    if let Some(progress) = &plan.progress {
        say!("  running: {}, {} of {} mailboxes", progress.step, progress.done, progress.mailboxes);
    }
    if let Some(seconds) = plan.remaining_seconds {
        say!("  time left: about {} min", seconds.div_ceil(60).max(1));
    }
    for problem in &plan.alerts {
        let text = format!("{}. {}", problem.message, problem.remedy);
        say!("{}", fitted("  ! ", &text).join("\n"));
    }
}

fn describe_point(point: &RestorePointInfo) -> String {
    format!("{}, {}", format_utc(point.at.0), describe_contents(point))
}

fn describe_contents(point: &RestorePointInfo) -> String {
    let RestorePointInfo { mailboxes, messages, bytes, complete, .. } = point;
    let lack = if *complete { "" } else { ", incomplete" };
    format!("{mailboxes} mailboxes with {messages} messages, {}{lack}", format_size(*bytes))
}

/// Asks if the new retention of a plan may delete restore points.
async fn confirm_retention(
    session: &CliSession,
    plan: &PlanView,
    new: BackupRetention,
) -> Result<()> {
    let old = plan.retention;
    if new.days >= old.days && new.weeks >= old.weeks && new.months >= old.months {
        return Ok(());
    }
    let path = format!("backup-plans/{}/retention/preview", plan.id);
    let ErasurePreview { restore_points, incomplete, .. } =
        session.post_as::<ErasurePreview>(&path, &new).await?.body;
    if restore_points == 0 && !incomplete {
        return Ok(());
    }
    let at_least = at_least(incomplete);
    let loss = format!(
        "{at_least}{restore_points} restore points would be permanently deleted by the next backup."
    );
    confirm_erasure(&loss, session.json)
}

pub(super) async fn plan(session: &CliSession, command: PlanCommand) -> Result<()> {
    let plan = match command {
        PlanCommand::List => {
            let all = session.get_as::<BackupPlans>("backup-plans").await?;
            if session.json || all.items.is_empty() {
                return session.print_rows(&all.json, &all.items, None, &[]);
            }
            all.items.iter().for_each(print_plan);
            return Ok(());
        }
        PlanCommand::Add { name, settings } => {
            session
                .post_as::<PlanView>("backup-plans", &settings.to_input(&name, None, true)?)
                .await?
        }
        PlanCommand::Set { name, settings, new_passphrase, yes } => {
            let path = format!("backup-plans/{}", find(session, Some(&name)).await?.id);
            // The list has no version.
            let before = session.get_as::<PlanView>(&path).await?.body;
            let input = settings.to_input(&before.name, Some(&before), new_passphrase)?;
            if !yes {
                confirm_retention(session, &before, input.retention).await?;
            }
            session.put_as(&path, &input).await?
        }
        PlanCommand::Remove { name } => {
            let plan = find(session, Some(&name)).await?;
            session.delete(&format!("backup-plans/{}", plan.id)).await?;
            let text = format!("The backup job was removed. Its backups remain at {}.", plan.place);
            return session.print_success(&text, &json!({ "id": plan.id }));
        }
        PlanCommand::TakeOver(which) => {
            let id = which.find(session).await?.id;
            let plan = session.post(&format!("backup-plans/{id}/take-over"), &json!({})).await?;
            return session.print_success(
                "This cluster has taken over the destination and is starting a backup.",
                &plan,
            );
        }
    };
    if session.json {
        return session.print_object(&plan.json);
    }
    print_plan(&plan);
    session.print_outcome("The backup job was saved.");
    Ok(())
}

pub(super) async fn points(session: &CliSession, which: &PlanSelector) -> Result<()> {
    let id = which.find(session).await?.id;
    print_points(&list_points(session, id).await?, session.json)
}

/// Returns the restore points of a plan, newest first.
pub(super) async fn list_points(session: &CliSession, plan: Uuid) -> Result<Vec<RestorePointInfo>> {
    Ok(session.get_as::<RestorePoints>(&format!("backup-plans/{plan}/points")).await?.body.items)
}

pub(super) fn print_points(points: &[RestorePointInfo], json: bool) -> Result<()> {
    match points {
        _ if json => say!("{}", serde_json::to_string_pretty(&json!({ "items": points }))?),
        [] => say!("(none)"),
        _ => {
            let heading = ["POINT", "STARTED", "CONTENTS"].map(str::to_owned).to_vec();
            let rows = points.iter().map(|point| {
                vec![point.id.to_string(), format_with_age(point.at.0), describe_contents(point)]
            });
            for line in table(&Vec::from_iter(std::iter::once(heading).chain(rows))) {
                say!("{line}");
            }
        }
    }
    Ok(())
}

pub(super) async fn run_job(
    session: &CliSession,
    which: &PlanSelector,
    job: BackupJob,
) -> Result<()> {
    print_result(session, wait_for_job(session, which.find(session).await?, job).await?, job)
}

/// Starts a job and waits for it to finish. The job continues on the node if the command is
/// interrupted.
pub(super) async fn wait_for_job(
    session: &CliSession,
    before: PlanView,
    job: BackupJob,
) -> Result<PlanView> {
    let path = format!("backup-plans/{}", before.id);
    let what = if job == BackupJob::Backup { "runs" } else { "restore-tests" };
    let mut plan: PlanView = session.post_as(&format!("{path}/{what}"), &json!({})).await?.body;
    let (mut last_progress, mut failures) = (None, 0);
    while plan.asked.contains(&job) {
        tokio::time::sleep(POLL_INTERVAL).await;
        match session.get(&path).await {
            Ok(now) => (plan, failures) = (serde_json::from_value(now)?, 0),
            Err(error) if failures >= MAX_POLL_FAILURES => return Err(error),
            Err(_) => failures += 1,
        }
        if let Some(now) =
            plan.progress.as_ref().filter(|_| !session.json && plan.progress != last_progress)
        {
            say!(
                "… {}: {} of {} mailboxes, {}",
                now.step,
                now.done,
                now.mailboxes,
                format_size(now.bytes)
            );
            last_progress = plan.progress.clone();
        }
    }
    let is_new = (&plan.last, &plan.restore_test) != (&before.last, &before.restore_test);
    ensure!(is_new, "the run was cancelled because the backup job was paused");
    // The request changes nothing if the same run was already pending.
    session.override_changed(true);
    Ok(plan)
}

pub(super) fn print_result(session: &CliSession, plan: PlanView, job: BackupJob) -> Result<()> {
    match job {
        BackupJob::Backup => {
            print_backup_report(session, &plan.last.context("the node's response has no report")?)
        }
        BackupJob::RestoreTest => print_restore_test_report(
            session,
            &plan.restore_test.context("the node's response has no report")?,
        ),
    }
}

fn print_backup_report(session: &CliSession, run: &BackupReport) -> Result<()> {
    if session.json {
        session.print_object(&serde_json::to_value(run)?)?;
    } else if let Some(point) = &run.point {
        say!("Restore point {}: {}", point.id, describe_point(point));
        let [read, sent, stored] = [run.read, run.sent, run.stored].map(format_size);
        say!("{read} were read and {sent} sent; all restore points use {stored}.");
        run.damaged
            .iter()
            .for_each(|file| print_sanitized(&format!("was missing or damaged: {file}")));
        run.missed.iter().for_each(|what| print_sanitized(&format!("not backed up: {what}")));
        run.untidy.iter().for_each(|why| {
            print_sanitized(&format!("old restore points were not removed: {why}"))
        });
    }
    if let Some(error) = &run.error {
        bail!("no restore point was created: {error}");
    }
    ensure!(
        run.missed.is_empty(),
        "the restore point is incomplete: see `posthouse cluster status`"
    );
    Ok(())
}

fn print_restore_test_report(session: &CliSession, report: &RestoreTestReport) -> Result<()> {
    if session.json {
        session.print_object(&serde_json::to_value(report)?)?;
    } else if let Some(point) = &report.point {
        say!("Restore point {}: {}", point.id, describe_point(point));
        say!("{} messages were restored with matching flags and hashes.", report.messages);
        say!("Recovery time: {}", drill_report::duration(report.recovery_ms));
        report
            .damaged
            .iter()
            .for_each(|file| print_sanitized(&format!("missing or damaged: {file}")));
        report
            .differences
            .iter()
            .for_each(|what| print_sanitized(&format!("not restored: {what}")));
    }
    if let Some(error) = &report.error {
        bail!("the restore test did not complete: {error}");
    }
    ensure!(
        report.damaged.is_empty(),
        "the restore test failed: this cluster's next backup replaces the damaged data that the \
         server still has"
    );
    ensure!(report.passed, "the restore test failed");
    Ok(())
}
