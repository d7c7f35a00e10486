//! Backup plans and their restore points.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode, response::Response};
use posthouse_api_macros::operation;
use posthouse_api_types::ErasurePreview;
use posthouse_backup::{
    BackupError, BackupJob, BackupRetention, PlanInput, PlanView,
    api::{BackupPlans, RestorePoints},
};
use posthouse_remote_storage::StorageErrorKind;
use uuid::Uuid;

use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

type JsonResult<T> = Result<Json<T>, Problem>;

impl From<BackupError> for Problem {
    fn from(error: BackupError) -> Self {
        let message = error.to_string();
        let conflict = |code| Self::new(StatusCode::CONFLICT, code, message.clone());
        match error {
            BackupError::Unreadable(error) => error.into(),
            BackupError::NotFound(what) => Self::not_found(what),
            BackupError::Invalid(field, text) => Self::invalid(field, text),
            BackupError::WrongPassphrase => Self::invalid(
                "passphrase",
                "the backup destination already contains backups with a different passphrase",
            )
            .remedy("Enter their passphrase to continue using them, or choose an empty folder."),
            BackupError::DifferentRepository | BackupError::NoRepository => {
                Self::invalid("location", message)
            }
            BackupError::Target(error) if error.kind == StorageErrorKind::OnStandby => {
                posthouse_net::egress::OnStandby.into()
            }
            BackupError::Target(error) => {
                let (status, code) = match error.kind {
                    StorageErrorKind::Unavailable => {
                        (StatusCode::SERVICE_UNAVAILABLE, "place_away")
                    }
                    _ => (StatusCode::UNPROCESSABLE_ENTITY, "place"),
                };
                let remedy = format!("{}.", error.kind.remedy());
                Self::new(status, code, error.message).remedy(remedy).field("location")
            }
            BackupError::OwnedByOtherCluster => conflict("not_ours")
                .remedy("If that cluster is permanently out of service, take over the backup job."),
            BackupError::Unavailable(_) | BackupError::Fenced => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", message)
                    .remedy("Try again in a moment.")
            }
            BackupError::Storage(text) => Self::internal(&text),
            _ => conflict("damaged"),
        }
    }
}

/// Lists the backup plans with their latest results.
#[operation(GET "/backup-plans", Read, tag = "backups")]
async fn list_backup_plans(State(context): State<Arc<HttpContext>>) -> Json<BackupPlans> {
    Json(BackupPlans { items: context.plans().list() })
}

/// Creates a backup plan and tests its backup target. If the target already contains backups, the
/// passphrase must match theirs, and they can then be restored.
#[operation(POST "/backup-plans", Full, tag = "backups",
    responses((status = 201, body = PlanView)))]
async fn create_backup_plan(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<PlanInput>,
) -> Result<(StatusCode, Json<PlanView>), Problem> {
    Ok((StatusCode::CREATED, Json(context.plans().save(caller.actor, None, input).await?)))
}

/// Returns a backup plan and its current activity.
#[operation(GET "/backup-plans/{id}", Read, tag = "backups",
    responses((status = 200, body = PlanView)))]
async fn get_backup_plan(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> JsonResult<PlanView> {
    Ok(Json(context.plans().view(id)?))
}

/// Updates a backup plan. Pausing the plan or changing its backup target stops its running job.
#[operation(PUT "/backup-plans/{id}", Full, tag = "backups",
    responses((status = 200, body = PlanView)))]
async fn change_backup_plan(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<PlanInput>,
) -> JsonResult<PlanView> {
    Ok(Json(context.plans().save(caller.actor, Some(id), input).await?))
}

/// Counts the restore points that the next backup would delete if the plan had this retention.
#[operation(POST "/backup-plans/{id}/retention/preview", Full, tag = "backups",
    responses((status = 200, body = ErasurePreview)))]
async fn preview_backup_retention(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
    Input(retention): Input<BackupRetention>,
) -> JsonResult<ErasurePreview> {
    let plans = context.plans();
    plans.view(id)?;
    // An unreachable destination must not prevent the plan from being changed.
    let count = plans.count_expiring(id, retention).await.ok();
    let (restore_points, incomplete) = (count.unwrap_or(0), count.is_none());
    Ok(Json(ErasurePreview { restore_points, incomplete, ..ErasurePreview::default() }))
}

/// Removes a backup plan. Its backups stay on the backup target and can be opened with the
/// passphrase.
#[operation(DELETE "/backup-plans/{id}", Full, tag = "backups", responses((status = 204)))]
async fn remove_backup_plan(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    context.plans().remove(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Requests an immediate backup. The backup has finished when it is no longer listed in the plan's
/// `asked` field, which holds the pending requests.
#[operation(POST "/backup-plans/{id}/runs", Full, tag = "backups",
    responses((status = 200, body = PlanView)))]
async fn run_backup_plan(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> JsonResult<PlanView> {
    Ok(Json(context.plans().request_job(caller.actor, id, BackupJob::Backup).await?))
}

/// Requests a restore test, which restores and verifies the newest restore point. The test has
/// finished when the plan's `asked` field stops listing it.
#[operation(POST "/backup-plans/{id}/restore-tests", Full, tag = "backups",
    responses((status = 200, body = PlanView)))]
async fn run_restore_test(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> JsonResult<PlanView> {
    Ok(Json(context.plans().request_job(caller.actor, id, BackupJob::RestoreTest).await?))
}

/// Returns the report of the last restore test as an HTML page for an auditor.
#[operation(GET "/backup-plans/{id}/drill-report", Full, tag = "backups",
    responses((status = 200, content_type = "text/html", body = String)))]
async fn download_drill_report(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Response, Problem> {
    let page = context.plans().drill_report(id)?.to_html().into_bytes();
    Ok(super::logs::attachment(&context, ("drill", "html"), "text/html; charset=utf-8", page))
}

/// Takes over a backup target, so that this cluster writes to it in place of the cluster that used
/// it before.
#[operation(POST "/backup-plans/{id}/take-over", Full, tag = "backups",
    responses((status = 200, body = PlanView)))]
async fn take_backup_plan_over(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> JsonResult<PlanView> {
    Ok(Json(context.plans().take_over(caller.actor, id).await?))
}

/// Lists the restore points on a plan's backup target.
#[operation(GET "/backup-plans/{id}/points", Read, tag = "backups",
    responses((status = 200, body = RestorePoints)))]
async fn list_restore_points(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> JsonResult<RestorePoints> {
    Ok(Json(RestorePoints { items: context.plans().repository(id)?.points().await? }))
}
