//! `posthouse backup plan`, and the jobs that a plan runs on demand.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use posthouse_backup::{
    Job, PlanView, PointInfo, RehearsalReport, Retention, RunReport, Timetable,
};
use serde_json::{Value, json};

use super::passphrase;
use crate::cli::{
    Session,
    output::visible,
    place::{self, PlaceSecret},
    utc,
};

const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
/// The interval at which the status of a job is polled.
const LOOK: Duration = Duration::from_millis(300);
/// The number of consecutive failed polls that are tolerated, because the node may be restarting.
const PATIENCE: u32 = 100;

/// Backup plans: target, schedule and retention.
#[derive(Debug, Subcommand)]
#[command(after_help = place::HELP)]
pub(in crate::cli) enum PlanCommand {
    /// List all plans and their status.
    List,
    /// Create a plan. If the target already contains backups, give their passphrase.
    #[command(after_help = place::HELP)]
    Add {
        /// A name for the plan.
        name: String,
        #[command(flatten)]
        settings: Settings,
    },
    /// Change a plan. Settings that are not given remain unchanged.
    #[command(after_help = place::HELP)]
    Set {
        /// Name of the plan.
        name: String,
        #[command(flatten)]
        settings: Settings,
        /// Prompt for a new passphrase. Alternatively, use --passphrase-file.
        #[arg(long)]
        new_passphrase: bool,
    },
    /// Remove a plan. Its backups remain at the target.
    Remove {
        /// Name of the plan.
        name: String,
    },
    /// Take over a plan's backup target from the cluster that wrote to it before. Use this after
    /// restoring the cluster.
    TakeOver(Which),
}

/// Selects a backup plan.
#[derive(Debug, Args)]
pub(in crate::cli) struct Which {
    /// Name of the plan. Can be omitted if there is only one.
    plan: Option<String>,
}

/// The settings of a backup plan.
#[derive(Debug, Args)]
pub(in crate::cli) struct Settings {
    /// The backup target.
    #[arg(long, value_name = "PLACE")]
    to: Option<String>,
    #[command(flatten)]
    secret: PlaceSecret,
    /// Read the passphrase from the first line of this file.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
    /// Start time, in the node's time zone [default: 01:00].
    #[arg(long)]
    at: Option<String>,
    /// Days of the week on which to run [default: all].
    #[arg(long, value_delimiter = ',', value_parser = DAYS)]
    on: Vec<String>,
    /// Keep all restore points for this many days [default: 14].
    #[arg(long)]
    keep_days: Option<u32>,
    /// Keep the last restore point of each week for this many weeks [default: 8].
    #[arg(long)]
    keep_weeks: Option<u32>,
    /// Keep the last restore point of each month for this many months [default: 12].
    #[arg(long)]
    keep_months: Option<u32>,
    /// Days between automatic restore tests; 0 disables them [default: 30].
    #[arg(long)]
    rehearsal_days: Option<u32>,
    /// Whether the schedule is paused, so that the plan runs only on demand.
    #[arg(long, value_name = "true|false")]
    paused: Option<bool>,
}

impl Settings {
    fn input(&self, name: &str, before: Option<&PlanView>, asks: bool) -> Result<Value> {
        let location = match (&self.to, before) {
            (Some(to), _) => place::location(to)?,
            (None, Some(before)) => before.location.clone(),
            (None, None) => bail!("say with --to where the backups go\n\n{}", place::HELP),
        };
        let Timetable { weekdays, time } =
            before.map(|one| one.timetable.clone()).unwrap_or_default();
        let on: Vec<u8> = (1..)
            .zip(DAYS)
            .filter(|day| self.on.iter().any(|on| on == day.1))
            .map(|day| day.0)
            .collect();
        let weekdays = if on.is_empty() { weekdays } else { on };
        let kept = before.map(|one| one.retention).unwrap_or_default();
        let mut input = json!({
            "name": name,
            "location": location,
            "timetable": Timetable { weekdays, time: self.at.clone().unwrap_or(time) },
            "retention": Retention {
                days: self.keep_days.unwrap_or(kept.days),
                weeks: self.keep_weeks.unwrap_or(kept.weeks),
                months: self.keep_months.unwrap_or(kept.months),
            },
            "paused": self.paused.or(before.map(|one| one.paused)).unwrap_or(false),
        });
        if let Some(days) = self.rehearsal_days.or(before.map(|one| one.rehearsal_days)) {
            input["rehearsal_days"] = json!(days);
        }
        if self.to.is_some() || self.secret.secret_file.is_some() {
            input["secret"] = json!(*self.secret.of(&location)?);
        }
        if asks || self.passphrase_file.is_some() {
            input["passphrase"] = json!(*passphrase(self.passphrase_file.as_deref(), true)?);
        }
        Ok(input)
    }
}

async fn all(session: &Session) -> Result<Vec<PlanView>> {
    Ok(serde_json::from_value(session.get("backup-plans").await?["items"].take())?)
}

/// Returns the plan with this name or, if no name is given, the only plan.
pub(in crate::cli) async fn find(session: &Session, name: Option<&str>) -> Result<PlanView> {
    let mut all = all(session).await?;
    ensure!(!all.is_empty(), "there is no plan: make one with `posthouse backup plan add`");
    let names = all.iter().map(|plan| plan.name.clone()).collect::<Vec<_>>().join(", ");
    all.retain(|plan| name.is_none_or(|name| plan.name.eq_ignore_ascii_case(name)));
    all.pop().filter(|_| all.is_empty()).with_context(|| format!("name one of the plans: {names}"))
}

fn line(text: &str) {
    say!("{}", text.chars().map(visible).collect::<String>());
}

fn show(plan: &PlanView) {
    let day = |day: &u8| DAYS.get(usize::from(*day).wrapping_sub(1)).copied();
    let days = plan.timetable.weekdays.iter().filter_map(day).collect::<Vec<_>>().join(",");
    let Retention { days: kept, weeks, months } = plan.retention;
    line(&format!("{}: {}", plan.name, plan.place));
    say!(
        "  {} ({}) on {days}; keeps {kept} days, {weeks} weeks, {months} months",
        plan.timetable.time,
        plan.zone
    );
    say!("  next: {}", plan.next.map_or("paused".to_owned(), |next| utc(next.0)));
    say!("  last good: {}", plan.last_good.as_ref().map_or("none".to_owned(), shown));
    if let Some(progress) = &plan.progress {
        say!("  now: {}, {} of {} mailboxes", progress.step, progress.done, progress.mailboxes);
    }
    for trouble in &plan.troubles {
        line(&format!("  ! {}. {}", trouble.message, trouble.remedy));
    }
}

fn shown(point: &PointInfo) -> String {
    let PointInfo { at, mailboxes, messages, bytes, complete, .. } = point;
    let lack = if *complete { "" } else { ", not complete" };
    format!(
        "{}, {mailboxes} mailboxes with {messages} messages, {} MB{lack}",
        utc(at.0),
        bytes / 1_000_000
    )
}

pub(super) async fn plan(session: &Session, command: PlanCommand) -> Result<()> {
    let plan = match command {
        PlanCommand::List => {
            let all = all(session).await?;
            if session.json || all.is_empty() {
                return session.print_list(&json!({ "items": all }), &[]);
            }
            all.iter().for_each(show);
            return Ok(());
        }
        PlanCommand::Add { name, settings } => {
            session.post("backup-plans", &settings.input(&name, None, true)?).await?
        }
        PlanCommand::Set { name, settings, new_passphrase } => {
            let before = find(session, Some(&name)).await?;
            let input = settings.input(&before.name, Some(&before), new_passphrase)?;
            session.put(&format!("backup-plans/{}", before.id), &input).await?
        }
        PlanCommand::Remove { name } => {
            let plan = find(session, Some(&name)).await?;
            session.delete(&format!("backup-plans/{}", plan.id)).await?;
            let text = format!("The plan is removed. Its backups stay at {}.", plan.place);
            return session.done(&text, &json!({ "id": plan.id }));
        }
        PlanCommand::TakeOver(which) => {
            let id = find(session, which.plan.as_deref()).await?.id;
            let plan = session.post(&format!("backup-plans/{id}/take-over"), &json!({})).await?;
            return session.done("This cluster writes there now, and begins with a backup.", &plan);
        }
    };
    if session.json {
        return session.print_object(&plan);
    }
    show(&serde_json::from_value(plan)?);
    Ok(())
}

pub(super) async fn points(session: &Session, which: &Which) -> Result<()> {
    let id = find(session, which.plan.as_deref()).await?.id;
    let mut answer = session.get(&format!("backup-plans/{id}/points")).await?;
    print_points(&serde_json::from_value::<Vec<_>>(answer["items"].take())?, session.json)
}

pub(super) fn print_points(points: &[PointInfo], json: bool) -> Result<()> {
    match points {
        _ if json => say!("{}", serde_json::to_string_pretty(&json!({ "items": points }))?),
        [] => say!("(none)"),
        _ => points.iter().for_each(|point| say!("{}  {}", point.id, shown(point))),
    }
    Ok(())
}

/// Starts a job and waits for it to finish. The job continues on the node if the command is
/// interrupted.
pub(super) async fn perform(session: &Session, which: &Which, job: Job) -> Result<()> {
    let before = find(session, which.plan.as_deref()).await?;
    let path = format!("backup-plans/{}", before.id);
    let what = if job == Job::Backup { "runs" } else { "rehearsals" };
    let mut plan: PlanView =
        serde_json::from_value(session.post(&format!("{path}/{what}"), &json!({})).await?)?;
    let (mut told, mut failures) = (None, 0);
    while plan.asked.contains(&job) {
        tokio::time::sleep(LOOK).await;
        match session.get(&path).await {
            Ok(now) => (plan, failures) = (serde_json::from_value(now)?, 0),
            Err(error) if failures >= PATIENCE => return Err(error),
            Err(_) => failures += 1,
        }
        if let Some(now) = plan.progress.as_ref().filter(|_| !session.json && plan.progress != told)
        {
            say!(
                "… {}: {} of {} mailboxes, {} MB",
                now.step,
                now.done,
                now.mailboxes,
                now.bytes / 1_000_000
            );
            told = plan.progress.clone();
        }
    }
    let is_new = (&plan.last, &plan.rehearsal) != (&before.last, &before.rehearsal);
    ensure!(is_new, "it was stopped: somebody has paused the plan");
    match job {
        Job::Backup => tell_run(session, &plan.last.context("the node's answer makes no sense")?),
        Job::Rehearsal => {
            tell_rehearsal(session, &plan.rehearsal.context("the node's answer makes no sense")?)
        }
    }
}

fn tell_run(session: &Session, run: &RunReport) -> Result<()> {
    if session.json {
        session.print_object(&serde_json::to_value(run)?)?;
    } else if let Some(point) = &run.point {
        say!("Restore point {}: {}", point.id, shown(point));
        let [read, sent, stored] = [run.read, run.sent, run.stored].map(|bytes| bytes / 1_000_000);
        say!("{read} MB were read and {sent} MB sent; all points take {stored} MB.");
        run.damaged.iter().for_each(|file| line(&format!("was missing or damaged: {file}")));
        run.missed.iter().for_each(|what| line(&format!("not saved: {what}")));
        run.untidy.iter().for_each(|why| line(&format!("old points were not removed: {why}")));
    }
    if let Some(error) = &run.error {
        bail!("no restore point was made: {error}");
    }
    ensure!(
        run.missed.is_empty(),
        "the restore point lacks something: look at `posthouse cluster status`"
    );
    Ok(())
}

fn tell_rehearsal(session: &Session, report: &RehearsalReport) -> Result<()> {
    if session.json {
        session.print_object(&serde_json::to_value(report)?)?;
    } else if let Some(point) = &report.point {
        say!("Restore point {}: {}", point.id, shown(point));
        say!("{} messages came back with their flags and hashes.", report.messages);
        report.damaged.iter().for_each(|file| line(&format!("missing or damaged: {file}")));
        report.differences.iter().for_each(|what| line(&format!("not back: {what}")));
    }
    if let Some(error) = &report.error {
        bail!("the rehearsal did not come to its end: {error}");
    }
    ensure!(report.passed, "the rehearsal has failed: the next backup sends again what is damaged");
    Ok(())
}
