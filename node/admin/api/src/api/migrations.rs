//! Migrations from other servers and from files: their sources and their life cycle.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_migration::{
    MigrationError, MigrationPlan, MigrationSource, Migrations,
    api::{MigrationInput, MigrationList},
};
use posthouse_remote_storage::StorageLocation;
use uuid::Uuid;

use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

impl From<MigrationError> for Problem {
    fn from(error: MigrationError) -> Self {
        match error {
            MigrationError::Unreadable(error) => error.into(),
            MigrationError::NotFound(what) => Self::not_found(what),
            MigrationError::Invalid(field, text) => Self::invalid(field, text),
            MigrationError::Conflict(text) => Self::new(StatusCode::CONFLICT, "conflict", text),
            MigrationError::Change(error) => error.into(),
            MigrationError::Unavailable(text) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Try again in a moment.")
            }
        }
    }
}

pub(super) fn migrations(context: &HttpContext) -> Migrations {
    Migrations::new(context.directory.clone(), context.auth.clone(), context.stores.clone())
}

/// Lists the migrations.
#[operation(GET "/migrations", Full, tag = "migrations")]
async fn list_migrations(State(context): State<Arc<HttpContext>>) -> Json<MigrationList> {
    Json(MigrationList { items: migrations(&context).plans() })
}

async fn save(
    context: &HttpContext,
    caller: Caller,
    id: Option<Uuid>,
    input: MigrationInput,
) -> Result<MigrationPlan, Problem> {
    let MigrationInput { mut settings, passwords } = input;
    let migrations = migrations(context);
    let before = id.map(|id| migrations.plan(id)).transpose()?.map(|plan| plan.settings.origins);
    let is_new =
        |origin: &&mut MigrationSource| !before.iter().flatten().any(|old| old == &**origin);
    let nodes = context.directory.nodes();
    // A restored or replacement node has the host name of a removed one.
    let own = nodes.iter().find(|node| node.is_member() && node.host == context.host);
    let own = own.map(|node| node.id);
    for origin in settings.origins.iter_mut().filter(is_new) {
        // A local directory exists on only one node, so only that node can resolve its path, and
        // the migration is assigned to that node.
        if let MigrationSource::Files { place: location @ StorageLocation::Folder { .. } } = origin
            && settings.node.is_none_or(|node| Some(node) == own)
        {
            let resolved = location.clone().resolve().await;
            *location = resolved.map_err(|error| Problem::invalid("origins", error.to_string()))?;
            settings.node = own;
        }
    }
    Ok(migrations.save(caller.actor, id, settings, &passwords).await?)
}

/// Creates a migration. Nothing is fetched until a run is requested.
#[operation(POST "/migrations", Full, tag = "migrations",
    responses((status = 201, body = MigrationPlan)))]
async fn add_migration(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<MigrationInput>,
) -> Result<(StatusCode, Json<MigrationPlan>), Problem> {
    Ok((StatusCode::CREATED, Json(save(&context, caller, None, input).await?)))
}

/// Returns a migration.
#[operation(GET "/migrations/{id}", Full, tag = "migrations")]
async fn get_migration(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MigrationPlan>, Problem> {
    Ok(Json(migrations(&context).plan(id)?))
}

/// Updates a migration.
#[operation(PUT "/migrations/{id}", Full, tag = "migrations")]
async fn change_migration(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MigrationInput>,
) -> Result<Json<MigrationPlan>, Problem> {
    Ok(Json(save(&context, caller, Some(id), input).await?))
}

/// Starts recurring synchronisation of all users who have not been switched over.
#[operation(POST "/migrations/{id}/start", Full, tag = "migrations", responses((status = 204)))]
async fn start_migration(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    migrations(&context).start(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Stops all runs. The next run resumes where they stopped.
#[operation(POST "/migrations/{id}/stop", Full, tag = "migrations", responses((status = 204)))]
async fn stop_migration(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    migrations(&context).stop(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Finishes a migration. Its passwords are deleted, its reports are kept, and mail for all its
/// users is delivered locally.
#[operation(POST "/migrations/{id}/finish", Full, tag = "migrations", responses((status = 204)))]
async fn finish_migration(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    migrations(&context).finish(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a migration with its passwords and reports. Migrated data is kept.
#[operation(DELETE "/migrations/{id}", Full, tag = "migrations", responses((status = 204)))]
async fn remove_migration(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    migrations(&context).remove(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}
