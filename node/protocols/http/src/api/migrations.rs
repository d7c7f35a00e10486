//! Moves from other servers and from files: where from, and what they do.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_migration::{Error, Migrations, Origin, Plan, Settings};
use posthouse_remote_storage::Location;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{Caller, Context, Input, Problem, problem::At};

/// All moves.
#[derive(Serialize, ToSchema)]
pub(crate) struct MigrationList {
    /// The oldest first.
    items: Vec<Plan>,
}

/// A move to be made or changed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MigrationInput {
    /// What is chosen.
    settings: Settings,
    /// For each origin the password of its administrator, or the secret of its place. `null` keeps the one of the same address.
    #[serde(default)]
    #[schema(value_type = Vec<Option<String>>)]
    passwords: Vec<Option<Zeroizing<String>>>,
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        match error {
            Error::NotFound(what) => Self::not_found(what),
            Error::Invalid(field, text) => Self::invalid(field, text),
            Error::Conflict(text) => Self::new(StatusCode::CONFLICT, "conflict", text),
            Error::Change(error) => error.into(),
            Error::Unavailable(text) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Try again in a moment.")
            }
        }
    }
}

pub(super) fn migrations(context: &Context) -> Migrations {
    Migrations::new(context.directory.clone(), context.auth.clone(), context.stores.clone())
}

/// All moves from other servers.
#[utoipa::path(get, path = "/migrations", tag = "migrations", responses((status = 200, body = MigrationList)))]
pub(crate) async fn list_migrations(State(context): State<Arc<Context>>) -> Json<MigrationList> {
    Json(MigrationList { items: migrations(&context).plans() })
}

async fn save(
    context: &Context,
    caller: Caller,
    id: Option<Uuid>,
    input: MigrationInput,
) -> Result<Plan, Problem> {
    let MigrationInput { mut settings, passwords } = input;
    let migrations = migrations(context);
    let before = id.map(|id| migrations.plan(id)).transpose()?.map(|plan| plan.settings.origins);
    let is_new = |origin: &&mut Origin| !before.iter().flatten().any(|old| old == &**origin);
    let nodes = context.directory.nodes();
    let own = nodes.iter().find(|node| node.host == context.host).map(|node| node.id);
    for origin in settings.origins.iter_mut().filter(is_new) {
        // a folder is on one node, and only that one can look at it
        if let Origin::Files { place: place @ Location::Folder { .. } } = origin
            && settings.node.is_none_or(|node| Some(node) == own)
        {
            let settled = place.clone().settled().await;
            *place = settled.map_err(|error| Problem::invalid("origins", error.to_string()))?;
            settings.node = own;
        }
    }
    Ok(migrations.save(caller.actor, id, settings, &passwords).await?)
}

/// Makes a move. Nothing is fetched until a run is asked for.
#[utoipa::path(post, path = "/migrations", tag = "migrations", request_body = MigrationInput,
    responses((status = 201, body = Plan)))]
pub(crate) async fn add_migration(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<MigrationInput>,
) -> Result<(StatusCode, Json<Plan>), Problem> {
    Ok((StatusCode::CREATED, Json(save(&context, caller, None, input).await?)))
}

/// One move.
#[utoipa::path(get, path = "/migrations/{id}", tag = "migrations", params(("id" = Uuid, Path)),
    responses((status = 200, body = Plan)))]
pub(crate) async fn get_migration(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
) -> Result<Json<Plan>, Problem> {
    Ok(Json(migrations(&context).plan(id)?))
}

/// Changes a move.
#[utoipa::path(put, path = "/migrations/{id}", tag = "migrations", params(("id" = Uuid, Path)),
    request_body = MigrationInput, responses((status = 200, body = Plan)))]
pub(crate) async fn change_migration(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<MigrationInput>,
) -> Result<Json<Plan>, Problem> {
    Ok(Json(save(&context, caller, Some(id), input).await?))
}

/// From now on, who is not switched is brought up to date again and again.
#[utoipa::path(post, path = "/migrations/{id}/start", tag = "migrations", params(("id" = Uuid, Path)), responses((status = 204)))]
pub(crate) async fn start_migration(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    migrations(&context).start(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends all runs. The next one goes on from there.
#[utoipa::path(post, path = "/migrations/{id}/stop", tag = "migrations", params(("id" = Uuid, Path)), responses((status = 204)))]
pub(crate) async fn stop_migration(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    migrations(&context).stop(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends a move: its passwords go, its reports stay, and mail of all its people is delivered here.
#[utoipa::path(post, path = "/migrations/{id}/finish", tag = "migrations", params(("id" = Uuid, Path)), responses((status = 204)))]
pub(crate) async fn finish_migration(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    migrations(&context).finish(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a move with its passwords and reports. What has come stays.
#[utoipa::path(delete, path = "/migrations/{id}", tag = "migrations", params(("id" = Uuid, Path)), responses((status = 204)))]
pub(crate) async fn remove_migration(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    migrations(&context).remove(caller.actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}
