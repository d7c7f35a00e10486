//! Delegates, who act on behalf of a user. The delegates of a shared mailbox are its members.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{ColleagueView, DelegateInput};
use posthouse_directory::AccountId;
use posthouse_mailbox::{AccessError, AccessUpdate};
use uuid::Uuid;

use super::{
    mailbox_access::MailboxAccess,
    shares::{colleague_view, grantee_views},
};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

pub(super) fn delegates(
    context: &HttpContext,
    administrator: Option<&Caller>,
    owner: AccountId,
) -> Vec<ColleagueView> {
    grantee_views(context, administrator, context.directory.delegates_of(owner))
}

/// Resolves an address, name or id to a user or group.
pub(super) fn find_delegate(
    context: &HttpContext,
    home: &MailboxAccess,
    who: &str,
) -> Result<AccountId, Problem> {
    let who = home.resolve_sharee(context, who)?;
    match context.directory.account(who) {
        Some(_) => Ok(who),
        None => Err(AccessError::NotAnAccount.into()),
    }
}

async fn add_delegate(
    context: &HttpContext,
    home: &MailboxAccess,
    input: DelegateInput,
) -> Result<Json<Vec<ColleagueView>>, Problem> {
    let (owner, delegate) = (home.owner.id, find_delegate(context, home, &input.who)?);
    let mut update = AccessUpdate::new(&context.directory, owner, delegate);
    update.add_delegate(input.private_items)?;
    let permission = match input.private_items {
        Some(true) => ", who can see private items",
        Some(false) => ", who cannot see private items",
        None => "",
    };
    let note = format!("added the delegate {}{permission}", colleague_view(context, delegate).name);
    update.apply(home.actor.clone(), home.audit_entry(context, &note)).await?;
    Ok(Json(delegates(context, home.administrator.as_ref(), owner)))
}

async fn remove_delegate(
    context: &HttpContext,
    home: &MailboxAccess,
    delegate: Uuid,
) -> Result<StatusCode, Problem> {
    let (owner, delegate) = (home.owner.id, AccountId(delegate));
    let mut update = AccessUpdate::new(&context.directory, owner, delegate);
    update.remove_delegate()?;
    let note = format!("removed the delegate {}", colleague_view(context, delegate).name);
    update.apply(home.actor.clone(), home.audit_entry(context, &note)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Adds a delegate for the caller. The user, or the members of the group, can send mail on the
/// caller's behalf, and can send and answer invitations in the caller's calendars to which they
/// have write access.
#[operation(POST "/session/delegates", Authenticated, tag = "session")]
async fn add_own_delegate(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<DelegateInput>,
) -> Result<Json<Vec<ColleagueView>>, Problem> {
    add_delegate(&context, &MailboxAccess::for_owner(&caller)?, input).await
}

/// Removes one of the caller's delegates.
#[operation(DELETE "/session/delegates/{who}", Authenticated, tag = "session",
    responses((status = 204, description = "Removed")))]
async fn remove_own_delegate(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(who): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    remove_delegate(&context, &MailboxAccess::for_owner(&caller)?, who).await
}

/// Adds a delegate to a user, or a member to a shared mailbox.
#[operation(POST "/users/{id}/delegates", ChangeAccounts, tag = "users")]
async fn add_user_delegate(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<DelegateInput>,
) -> Result<Json<Vec<ColleagueView>>, Problem> {
    add_delegate(&context, &MailboxAccess::for_update(&context, &caller, id)?, input).await
}

/// Removes a delegate from a user, or a member from a shared mailbox.
#[operation(DELETE "/users/{id}/delegates/{who}", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Removed")))]
async fn remove_user_delegate(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, who)): PathParams<(Uuid, Uuid)>,
) -> Result<StatusCode, Problem> {
    remove_delegate(&context, &MailboxAccess::for_update(&context, &caller, id)?, who).await
}
