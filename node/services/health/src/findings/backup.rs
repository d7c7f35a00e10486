//! The findings about backup jobs, and about the lack of a backup.

use std::{fs, os::unix::fs::MetadataExt, path::PathBuf, time::Duration};

use posthouse_alerts::{Finding, kind};
use posthouse_backup::PlanView;
use posthouse_net::egress::OnStandby;
use posthouse_remote_storage::StorageLocation;
use tokio::sync::Semaphore;

use crate::Health;

/// Every job runs at least once a week.
const MAX_AGE: Duration = Duration::from_secs(8 * 24 * 3600);
/// A file system that takes longer to respond is not the one on which the node runs.
const STAT_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn standby(health: &Health) -> Option<Finding> {
    let finding = || Finding::new(kind::STANDBY, "", OnStandby, OnStandby::REMEDY);
    health.directory.is_on_standby().then(finding)
}

pub(super) fn alerts(health: &Health) -> Vec<Finding> {
    let mut all = Vec::new();
    for plan in health.plans.list() {
        for alert in plan.alerts {
            let (kind, subject) = match alert.cause() {
                "rehearsal" => (kind::RESTORE_TEST_FAILED, plan.name.clone()),
                "damaged" => (kind::BACKUP_REPOSITORY, format!("{} damaged", plan.name)),
                "lacking" => (kind::BACKUP_REPOSITORY, format!("{} incomplete", plan.name)),
                "untidy" => (kind::BACKUP_REPOSITORY, format!("{} retention", plan.name)),
                _ => (kind::BACKUP_FAILED, plan.name.clone()),
            };
            let finding = Finding::new(kind, &subject, alert.message, &alert.remedy);
            all.push(Finding { title: alert.title, ..finding.critical_if(alert.grave) });
        }
    }
    all
}

/// Reports that no scheduled job has a recent backup outside the data disk. A download protects only
/// the past, and nothing is known about its file.
pub(super) async fn missing(health: &Health) -> Option<Finding> {
    if health.directory.is_on_standby() {
        return None;
    }
    let mut reasons = Vec::new();
    for plan in health.plans.list() {
        let reason = shortcoming(health, &plan).await?;
        reasons.push(format!("the job {:?} {reason}", plan.name));
    }
    let message = match reasons.is_empty() {
        true => "there is no backup job".to_owned(),
        false => format!("there is no recent backup outside this server: {}", reasons.join("; ")),
    };
    let remedy =
        "Under System › Backup, schedule and run a job that writes to another machine or disk.";
    Some(Finding::new(kind::BACKUP_MISSING, "", message, remedy))
}

/// Returns why a job does not protect the installation.
async fn shortcoming(health: &Health, plan: &PlanView) -> Option<&'static str> {
    let age = plan.last_good.as_ref().map(|point| health.env.clock.now().since(point.at));
    if plan.paused {
        Some("is paused")
    } else if plan.foreign {
        Some("belongs to another cluster")
    } else if is_on_data_disk(health, &plan.location).await {
        Some("writes to the data disk")
    } else {
        age.is_none_or(|age| age > MAX_AGE).then_some("has no backup from the last week")
    }
}

async fn is_on_data_disk(health: &Health, location: &StorageLocation) -> bool {
    // A hung mount blocks every thread that accesses it, so only one may try.
    static PERMIT: Semaphore = Semaphore::const_new(1);
    let StorageLocation::Folder { path, .. } = location else { return false };
    let folders = [PathBuf::from(path), health.data_dir.clone()];
    let comparison = async {
        let permit = PERMIT.acquire().await.ok()?;
        let compare = move || {
            let _permit = permit;
            let [target, data] = folders.map(|folder| fs::metadata(folder).map(|it| it.dev()).ok());
            target.is_some() && target == data
        };
        tokio::task::spawn_blocking(compare).await.ok()
    };
    matches!(tokio::time::timeout(STAT_TIMEOUT, comparison).await, Ok(Some(true)))
}
