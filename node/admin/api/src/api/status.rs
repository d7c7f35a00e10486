//! The status overview of a node.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_alerts::{Finding, Severity};
use posthouse_api_macros::operation;
use posthouse_api_types::{Counts, RaftGroup, Status, StatusProblem};
use posthouse_directory::AccountFilter;
use posthouse_health::{
    checklist,
    findings::{findings_of_cluster, outages, queue_summary},
};

use crate::HttpContext;

/// Returns the status of the node.
#[operation(GET "/status", Read, tag = "status")]
pub(super) async fn status(State(context): State<Arc<HttpContext>>) -> Json<Status> {
    // The queue is read first, because the findings use the result.
    let queued = queue_summary(&context.health).await;
    let findings = findings_of_cluster(&context.health).await;
    let checklist = checklist::items(&context.health, &findings);
    let certificate = context.tls.certificate_info();
    Json(Status {
        version: context.version.clone(),
        host: context.host.clone(),
        now: context.env.clock.now().0,
        started: context.started.0,
        ready: outages(&context.health).is_empty(),
        disk_free: context.health.free_space().await,
        counts: counts(&context, queued.count),
        groups: (context.health.groups)().into_iter().map(RaftGroup::from).collect(),
        problems: findings.into_iter().map(status_problem).collect(),
        checklist,
        oldest_queued: queued.oldest,
        queue_incomplete: queued.is_incomplete,
        last_backup: last_backup(&context),
        certificate_expires: certificate
            .and_then(|info| u64::try_from(info.validity.1).ok())
            .map(|seconds| seconds * 1000),
    })
}

fn last_backup(context: &HttpContext) -> Option<u64> {
    let by_jobs = context.plans().list().into_iter().filter_map(|plan| plan.last_good);
    let download = context.backups.control.last().map(|backup| backup.at.0);
    by_jobs.map(|point| point.at.0).chain(download).max()
}

fn counts(context: &HttpContext, queue: usize) -> Counts {
    let count = |kind| {
        context
            .directory
            .list(&AccountFilter { kind: Some(kind), limit: 1, ..AccountFilter::default() })
            .1
    };
    Counts {
        domains: context.directory.domains().len(),
        users: count("user"),
        groups: count("group"),
        aliases: count("alias"),
        contacts: count("contact"),
        sources: context.directory.sources().len(),
        queue,
    }
}

pub(super) fn status_problem(finding: Finding) -> StatusProblem {
    StatusProblem {
        kind: finding.kind.name.to_owned(),
        subject: finding.subject,
        node: finding.node,
        grave: finding.severity == Severity::Critical,
        message: finding.message,
        remedy: finding.remedy,
        page: finding.kind.page.to_owned(),
    }
}
