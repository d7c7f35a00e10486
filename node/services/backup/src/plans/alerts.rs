//! Derives the alerts of a backup plan from the results of its jobs.

use super::{BackupPlan, BackupPlans, PlanState};
use crate::{BackupAlert, BackupJob, BackupProgress, BackupReport, schedule::local_time};

/// A backup is reported as missing if it has not started this long after its scheduled time.
const OVERDUE_AFTER_MS: u64 = 2 * 3_600_000;

impl BackupAlert {
    /// Returns the word that classifies the problem: `foreign`, `failed`, `incomplete`, `missing`,
    /// `damaged`, `lacking`, `untidy` or `rehearsal`. It follows the plan id in the key.
    pub fn cause(&self) -> &str {
        self.key.split(' ').nth(2).unwrap_or_default()
    }
}

impl BackupPlans {
    /// Returns the alerts of all plans.
    pub fn alerts(&self) -> Vec<BackupAlert> {
        self.list().into_iter().flat_map(|plan| plan.alerts).collect()
    }

    pub(super) fn plan_alerts(
        &self,
        plan: &BackupPlan,
        state: &PlanState,
        progress: Option<&BackupProgress>,
    ) -> Vec<BackupAlert> {
        let mut all = Vec::from_iter(self.failed_or_missing_alert(plan, state, progress));
        if let Some(last) = &state.last {
            all.extend(repository_alerts(&plan.name, state, last));
            all.extend(restore_test_alert(&plan.name, state));
        }
        for alert in &mut all {
            alert.key = format!("backup {} {}", plan.id, alert.key);
        }
        all
    }

    /// Returns an alert if the last backup failed or is incomplete, or if the next one is overdue.
    fn failed_or_missing_alert(
        &self,
        plan: &BackupPlan,
        state: &PlanState,
        progress: Option<&BackupProgress>,
    ) -> Option<BackupAlert> {
        let name = &plan.name;
        let format_time =
            |at| local_time(at, &self.zone).map(|at| at.strftime("%Y-%m-%d %H:%M").to_string());
        let (good, since) = match &state.last_good {
            Some(good) => (
                good.id,
                format!(
                    "the last successful backup was on {}",
                    format_time(good.at).unwrap_or_default()
                ),
            ),
            None => (0, "there is no successful backup yet".to_owned()),
        };
        let is_late = self
            .next_scheduled(plan, state)
            .is_some_and(|at| at.0 + OVERDUE_AFTER_MS < self.env.clock.now().0);
        Some(match state.failure().filter(|_| !(plan.paused && state.foreign)) {
            Some(_) if state.foreign => alert(
                format!("foreign {good}"),
                true,
                "Backups are not running",
                format!(
                    "the backup job {name:?} cannot run: another cluster writes to {}",
                    plan.location
                ),
                "If that cluster is permanently out of service, take over the backup job under \
                 System › Backup. If this cluster is only a test system, pause the job.",
            ),
            Some(BackupReport { error: Some(reason), .. }) => alert(
                format!("failed {good}"),
                true,
                "Backup failed",
                format!("the backup job {name:?} failed, and {since}: {reason}"),
                "Unless the job is paused, it is retried every 15 minutes and resumes where it \
                 stopped.",
            ),
            Some(BackupReport { missed, .. }) => alert(
                format!("incomplete {good}"),
                true,
                "Backup is incomplete",
                format!(
                    "the last backup of the job {name:?} is incomplete, and {since}: {}",
                    summarise(missed)
                ),
                "Check the stores under System › Cluster. All other mail was backed up.",
            ),
            None if is_late && progress.is_none_or(|one| one.job != BackupJob::Backup) => alert(
                format!("missing {good}"),
                true,
                "Backup is overdue",
                format!("the backup job {name:?} did not run at its scheduled time, and {since}"),
                "The job runs as soon as the cluster has a quorum and no other backup job is \
                 running.",
            ),
            None => return None,
        })
    }
}

/// Returns the alerts for the problems that the last backup found in its repository.
fn repository_alerts(name: &str, state: &PlanState, last: &BackupReport) -> Vec<BackupAlert> {
    let mut all = Vec::new();
    if !last.damaged.is_empty() && last.point.is_some() {
        all.push(alert(
            format!("damaged {}", blake3::hash(last.damaged.concat().as_bytes())),
            false,
            "Backup files were missing or damaged",
            format!(
                "files of the backup job {name:?} were missing or damaged: {}",
                summarise(&last.damaged)
            ),
            "Data that is still on the server was backed up again; older restore points may lack \
             items that have since been deleted. Check the disks of the backup destination, and \
             who has write access to it.",
        ));
    }
    if let Some(newest) = last.lacking.last() {
        all.push(alert(
            format!("lacking {newest}"),
            false,
            "Older restore points are incomplete",
            format!(
                "{} older restore points of the backup job {name:?} have missing files",
                last.lacking.len()
            ),
            "Their remaining data can be restored. If you have a copy of the backup destination, \
             copy the missing files back.",
        ));
    }
    if let Some(reason) = &last.untidy {
        all.push(alert(
            format!("untidy {}", state.thinned.0),
            false,
            "Old backups were not deleted",
            format!(
                "the backup job {name:?} succeeded, but old backups were not deleted: {reason}"
            ),
            "The next run tries again. The job's account needs permission to delete files at the \
             backup destination.",
        ));
    }
    all
}

fn restore_test_alert(name: &str, state: &PlanState) -> Option<BackupAlert> {
    let failed = state.restore_test.as_ref().filter(|one| !one.passed)?;
    let missing = Vec::from_iter(failed.differences.iter().map(|it| format!("not restored: {it}")));
    let what = [failed.error.as_slice(), &failed.damaged, &missing].concat();
    let is_repaired =
        !failed.damaged.is_empty() && !state.needs_repair() && state.failure().is_none();
    Some(alert(
        format!("rehearsal {}", blake3::hash(what.concat().as_bytes())),
        !is_repaired,
        "Restore test failed",
        format!("the restore test of the backup job {name:?} failed: {}", summarise(&what)),
        match is_repaired {
            true => {
                "A later backup has replaced the damaged data. Run another restore test to confirm."
            }
            false if failed.damaged.is_empty() && !state.has_damage => {
                "Remove the cause, and run another restore test."
            }
            false => {
                "The next backup replaces the damaged data. Run another restore test after it."
            }
        },
    ))
}

/// Creates an alert whose `key` is unique only within its plan.
fn alert(key: String, grave: bool, title: &str, message: String, remedy: &str) -> BackupAlert {
    BackupAlert { key, grave, title: title.to_owned(), message, remedy: remedy.to_owned() }
}

fn summarise(lines: &[String]) -> String {
    let more = if lines.len() > 3 { "; and more" } else { "" };
    format!("{}{more}", lines[..lines.len().min(3)].join("; "))
}
