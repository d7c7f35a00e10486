//! Backup downloads. A client requests a backup with a passphrase and then downloads it as a file.

use std::{io, sync::Arc};

use axum::{
    Json,
    body::Body,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_backup::api::{BackupInput, LastBackup, ReadyBackup};
use posthouse_mime::utc;
use serde::Serialize;
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{BackupRequest, Caller, HttpContext, Input, Problem, problem::PathParams};

/// The status of backup downloads.
#[derive(Serialize, ToSchema)]
pub(crate) struct BackupStatus {
    /// The last backup that was downloaded completely.
    last: Option<LastBackup>,
}

/// Returns the time and contents of the last backup.
#[operation(GET "/backups", Read, tag = "backups")]
async fn backup_status(State(context): State<Arc<HttpContext>>) -> Json<BackupStatus> {
    Json(BackupStatus { last: context.backups.control.last() })
}

/// Requests a backup of the whole domain.
#[operation(POST "/backups", Full, tag = "backups", responses((status = 201, body = ReadyBackup)))]
async fn prepare_backup(
    State(context): State<Arc<HttpContext>>,
    Input(input): Input<BackupInput>,
) -> Result<(StatusCode, Json<ReadyBackup>), Problem> {
    let passphrase = Zeroizing::new(input.passphrase);
    if let Some(problem) = context.backups.control.passphrase_problem(&passphrase) {
        return Err(Problem::invalid("passphrase", problem));
    }
    let point = match (input.plan, input.point) {
        (None, None) => None,
        (Some(plan), Some(point)) => {
            let repository = context.plans().repository(plan)?;
            let info = repository.point(point).await?.info.clone();
            Some((repository, info))
        }
        _ => {
            return Err(Problem::invalid(
                "point",
                "a backup job and a restore point must be specified together",
            ));
        }
    };
    let id = context.backups.prepare(BackupRequest { passphrase, point });
    Ok((StatusCode::CREATED, Json(ReadyBackup { id })))
}

/// Downloads a requested backup, which is generated as it is streamed. An interrupted download has
/// no end marker and is reported as incomplete when it is inspected.
#[operation(GET "/backups/{id}", Full, tag = "backups",
    responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream")))]
async fn take_backup(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Response, Problem> {
    let request = context.backups.take(id).ok_or_else(|| Problem::not_found("backup"))?;
    let at = request.point.as_ref().map_or(context.env.clock.now(), |(_, point)| point.at);
    let started = context.backups.control.start(caller.actor, request);
    let bytes = started.map_err(|text| Problem::new(StatusCode::CONFLICT, "no_backup", text))?;
    let chunks = futures_util::stream::unfold(bytes, |mut bytes| async move {
        let chunk = bytes.recv().await?;
        Some((chunk.map_err(io::Error::other), bytes))
    });
    let name = file_name(&context, at.0 / 1000);
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
        // Compression is disabled, because encrypted data does not compress.
        (header::CONTENT_ENCODING, "identity".to_owned()),
    ];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

/// Returns a file name such as `example.test-2026-12-23.posthouse`.
fn file_name(context: &HttpContext, seconds: u64) -> String {
    let day = utc::format(seconds, "%F");
    format!("{}-{}.posthouse", context.directory.cluster_name(), day.unwrap_or_default())
}
