//! Delegates, who act on behalf of a user. The delegates of a shared mailbox are its members.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_directory::{AccountId, Deputy};
use serde::Deserialize;
use utoipa::ToSchema;
use uuid::Uuid;

use super::{ColleagueView, home::Home};
use crate::{Caller, Context, Input, Problem, problem::At};

/// A delegate to add.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DeputyInput {
    /// Address, name or id of a user or a group.
    who: String,
}

pub(super) fn deputies(context: &Context, owner: AccountId) -> Vec<ColleagueView> {
    ColleagueView::all(context, context.directory.deputies(owner))
}

/// Resolves an address, name or id to a user or group.
pub(super) fn find_deputy(context: &Context, home: &Home, who: &str) -> Result<AccountId, Problem> {
    let who = home.sharee(context, who)?;
    match context.directory.account(who) {
        Some(_) => Ok(who),
        None => Err(Problem::invalid("who", "not everybody can act in one name")
            .remedy("Name users and groups.")),
    }
}

async fn name(
    context: &Context,
    home: &Home,
    input: DeputyInput,
) -> Result<Json<Vec<ColleagueView>>, Problem> {
    let (owner, who) = (home.owner.id, find_deputy(context, home, &input.who)?);
    if context.directory.deputies(owner).len() >= Deputy::MAX {
        let text = format!("there are {} already, which is the most", Deputy::MAX);
        return Err(Problem::invalid("who", text).remedy("Name a group of them."));
    }
    let note = format!("{} acts in its name", ColleagueView::of(context, who).name);
    home.decide(context, vec![Deputy { owner, who }.set(true)], note).await?;
    Ok(Json(deputies(context, owner)))
}

async fn dismiss(context: &Context, home: &Home, who: Uuid) -> Result<StatusCode, Problem> {
    let (owner, who) = (home.owner.id, AccountId(who));
    if !context.directory.deputies(owner).contains(&who) {
        return Err(Problem::not_found("deputy or member"));
    }
    let note = format!("{} no longer acts in its name", ColleagueView::of(context, who).name);
    home.decide(context, vec![Deputy { owner, who }.set(false)], note).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Adds a delegate for the caller. The user, or the members of the group, can send mail on the
/// caller's behalf, and can send and answer invitations in the caller's calendars to which they
/// have write access.
#[utoipa::path(post, path = "/session/deputies", tag = "session", request_body = DeputyInput,
    responses((status = 200, body = [ColleagueView])))]
pub(crate) async fn name_own_deputy(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<DeputyInput>,
) -> Result<Json<Vec<ColleagueView>>, Problem> {
    name(&context, &Home::own(&context, &caller)?, input).await
}

/// Removes one of the caller's delegates.
#[utoipa::path(delete, path = "/session/deputies/{who}", tag = "session", params(("who" = Uuid, Path)),
    responses((status = 204, description = "No deputy any more")))]
pub(crate) async fn dismiss_own_deputy(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(who): At<Uuid>,
) -> Result<StatusCode, Problem> {
    dismiss(&context, &Home::own(&context, &caller)?, who).await
}

/// Adds a delegate to a user, or a member to a shared mailbox.
#[utoipa::path(post, path = "/users/{id}/deputies", tag = "users", params(("id" = Uuid, Path)),
    request_body = DeputyInput, responses((status = 200, body = [ColleagueView])))]
pub(crate) async fn name_user_deputy(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<DeputyInput>,
) -> Result<Json<Vec<ColleagueView>>, Problem> {
    name(&context, &Home::to_change(&context, &caller, id)?, input).await
}

/// Removes a delegate from a user, or a member from a shared mailbox.
#[utoipa::path(delete, path = "/users/{id}/deputies/{who}", tag = "users",
    params(("id" = Uuid, Path), ("who" = Uuid, Path)),
    responses((status = 204, description = "No deputy any more")))]
pub(crate) async fn dismiss_user_deputy(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((id, who)): At<(Uuid, Uuid)>,
) -> Result<StatusCode, Problem> {
    dismiss(&context, &Home::to_change(&context, &caller, id)?, who).await
}
