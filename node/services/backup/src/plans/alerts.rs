//! Derives the alerts of a backup plan from the results of its jobs.

use super::{BackupPlan, BackupPlans, PlanState};
use crate::{BackupAlert, BackupJob, BackupProgress, BackupReport, schedule::local_time};

/// A backup is reported as missing if it has not started this long after its scheduled time.
const OVERDUE_AFTER_MS: u64 = 2 * 3_600_000;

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
                format!("the last good one is of {}", format_time(good.at).unwrap_or_default()),
            ),
            None => (0, "there is no good one yet".to_owned()),
        };
        let is_late = self
            .next_scheduled(plan, state)
            .is_some_and(|at| at.0 + OVERDUE_AFTER_MS < self.env.clock.now().0);
        Some(match state.failure().filter(|_| !(plan.paused && state.foreign)) {
            Some(_) if state.foreign => alert(
                format!("foreign {good}"),
                true,
                "No backups are made",
                format!(
                    "the backup {name:?} is not made: another cluster writes to {}",
                    plan.location
                ),
                "If that cluster is gone for good, take the plan over on the page Backup. If this one is only a trial, pause the plan.",
            ),
            Some(BackupReport { error: Some(reason), .. }) => alert(
                format!("failed {good}"),
                true,
                "A backup has failed",
                format!("the backup {name:?} has failed, and {since}: {reason}"),
                "Unless the plan is paused, it is tried again every 15 minutes and goes on where it stopped.",
            ),
            Some(BackupReport { missed, .. }) => alert(
                format!("incomplete {good}"),
                true,
                "A backup lacks something",
                format!("the backup {name:?} lacks something, and {since}: {}", summarise(missed)),
                "Look at the stores on the page Cluster. All other mail was saved.",
            ),
            None if is_late && progress.is_none_or(|one| one.job != BackupJob::Backup) => alert(
                format!("missing {good}"),
                true,
                "A backup is missing",
                format!("the backup {name:?} was not made at its time, and {since}"),
                "It is made up as soon as the cluster has a majority and no other plan runs.",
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
            "Files of a backup were missing or damaged",
            format!(
                "files of the backup {name:?} were missing or damaged: {}",
                summarise(&last.damaged)
            ),
            "What the server still has was sent again; older restore points may lack what was deleted since. Check the disks there, and who can write to them.",
        ));
    }
    if let Some(newest) = last.lacking.last() {
        all.push(alert(
            format!("lacking {newest}"),
            false,
            "Older restore points lack files",
            format!(
                "{} older restore points of the backup {name:?} lack files",
                last.lacking.len()
            ),
            "The rest of them can be restored. If you have a copy of the place, put the files back.",
        ));
    }
    if let Some(reason) = &last.untidy {
        all.push(alert(
            format!("untidy {}", state.thinned.0),
            false,
            "Old backups are not removed",
            format!("the backup {name:?} was made, but old ones were not removed: {reason}"),
            "The next run tries again. The plan's user needs the right to delete there.",
        ));
    }
    all
}

fn restore_test_alert(name: &str, state: &PlanState) -> Option<BackupAlert> {
    let failed = state.restore_test.as_ref().filter(|one| !one.passed)?;
    let what = [failed.error.as_slice(), &failed.damaged, &failed.differences].concat();
    let is_repaired =
        !failed.damaged.is_empty() && !state.needs_repair() && state.failure().is_none();
    Some(alert(
        format!("rehearsal {}", blake3::hash(what.concat().as_bytes())),
        !is_repaired,
        "The rehearsal of a backup has failed",
        format!("the rehearsal of the backup {name:?} has failed: {}", summarise(&what)),
        match is_repaired {
            true => {
                "A backup since has sent again what was damaged. Rehearse once more to be sure."
            }
            false => "The next backup sends again what is damaged. Rehearse once more after it.",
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
