//! `posthouse backup drill` and `posthouse backup take-over`.

use std::{fs::OpenOptions, io::Write, os::unix::fs::OpenOptionsExt, path::PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Args;
use posthouse_api_types::{Takeover, TakeoverInput, TakeoverStep, TakeoverStepState};
use posthouse_backup::BackupJob;

use super::plans::{self, PlanSelector};
use crate::{CliSession, format_utc, output::sanitized, prompt::prompt_to_continue};

#[derive(Debug, Args)]
pub struct DrillArguments {
    #[command(flatten)]
    plan: PlanSelector,
    /// The HTML file for the report. Defaults to posthouse-drill-TIME.html in the current folder.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct TakeoverArguments {
    /// Only list the steps.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    /// Take over although the address of an original node accepts connections.
    #[arg(long)]
    force: bool,
}

/// A failed drill has a report too.
pub(super) async fn drill(session: &CliSession, arguments: DrillArguments) -> Result<()> {
    let time = jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S");
    let path = arguments.report.unwrap_or_else(|| format!("posthouse-drill-{time}.html").into());
    let before = arguments.plan.find(session).await?;
    // The drill can take hours, so a file that cannot be written is reported first.
    let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
    let mut file = file.with_context(|| format!("cannot write {}", path.display()))?;
    let plan = plans::wait_for_job(session, before, BackupJob::RestoreTest).await?;
    let report = format!("backup-plans/{}/drill-report", plan.id);
    session.client.download(&report, |chunk| file.write_all(chunk)).await?;
    eprintln!("The report was written to {}.", path.display());
    plans::print_result(session, plan, BackupJob::RestoreTest)
}

fn print_steps(steps: &[TakeoverStep]) {
    for TakeoverStep { task, state, error } in steps {
        let state = match state {
            TakeoverStepState::Planned => "planned",
            TakeoverStepState::Done => "done",
            TakeoverStepState::Failed => "FAILED",
            TakeoverStepState::Manual => "by hand",
        };
        say!("  {state:8} {}", sanitized(task));
        if let Some(error) = error {
            say!("  {:8} {}", "", sanitized(error));
        }
    }
}

pub(super) async fn take_over(session: &CliSession, arguments: TakeoverArguments) -> Result<()> {
    let preview = session.get_as::<Takeover>("takeover").await?;
    let Some(backup) = preview.backup else {
        session.client.note_changed((!arguments.dry_run).then_some(false));
        return session.print_state("This cluster is not on standby.", &preview.json);
    };
    if !session.json && (arguments.dry_run || !arguments.yes) {
        say!("This cluster was restored from the backup of {}.", format_utc(backup));
        print_steps(&preview.steps);
        for link in &preview.running_nodes {
            say!("The original cluster still accepts connections at {}.", sanitized(link));
        }
    }
    if arguments.dry_run {
        return session.print_success("Nothing was changed.", &preview.json);
    }
    ensure!(arguments.yes || prompt_to_continue(session.json)?, "nothing was changed");
    let input = TakeoverInput { force: arguments.force };
    let result = session.post_as::<Takeover>("takeover", &input).await?;
    session.override_changed(true);
    session.print_success("This cluster has taken over.", &result.json)?;
    if !session.json {
        print_steps(&result.steps);
    }
    let has_failed = result.steps.iter().any(|step| step.state == TakeoverStepState::Failed);
    ensure!(!has_failed, "the standby has ended, but some steps have failed");
    Ok(())
}
