//! The quarantine for its recipients, who are signed in or have a link from a digest.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{HeldMessageList, HeldMessagePreview};
use posthouse_auth::Service;
use posthouse_directory::{Account, AccountId};
use posthouse_http::Peer;
use posthouse_mta::{Quarantine, Requester};
use posthouse_store::{HeldMessage, MailboxId};
use serde::Deserialize;
use utoipa::ToSchema;

use super::views::{QuarantineFilter, list, not_found, parse_id, preview};
use crate::{
    Caller, HttpContext, Input, Problem,
    api::accounts,
    problem::{Params, PathParams},
};

/// A link from a digest.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QuarantineLinkInput {
    /// The text after `#` in the link.
    token: String,
}

/// The quarantine exposes mail, so the access rules for webmail apply to it.
fn check_network(context: &HttpContext, user: AccountId, peer: &Peer) -> Result<(), Problem> {
    match context.auth.is_allowed(user, &peer.origin_for(Service::Jmap)) {
        true => Ok(()),
        false => Err(Problem::forbidden(
            "an access rule does not allow you to read mail from this network",
        )),
    }
}

fn signed_in_user<'a>(
    context: &HttpContext,
    caller: &'a Caller,
    peer: &Peer,
) -> Result<&'a Account, Problem> {
    let user = caller.account.as_deref();
    let user = user.ok_or_else(|| Problem::forbidden("the command line has no mailbox"))?;
    if caller.uses_app_password {
        return Err(Problem::forbidden("an app password cannot be used to access the quarantine")
            .remedy("Sign in with the account password."));
    }
    check_network(context, user.id, peer).map(|()| user)
}

/// Returns the user's own mailbox and the shared mailboxes of which the user is a member.
fn mailboxes_of(context: &HttpContext, user: AccountId) -> Vec<MailboxId> {
    let directory = &context.directory;
    let shared = directory.shared_with(user).into_iter().map(|access| access.owner).filter(|id| {
        directory.account(*id).is_some_and(|owner| owner.is_shared_mailbox())
            && directory.acts_for(user, *id)
    });
    [user].into_iter().chain(shared).map(|id| MailboxId(id.0)).collect()
}

async fn find_own(
    context: &HttpContext,
    caller: &Caller,
    peer: &Peer,
    id: &str,
) -> Result<(Quarantine, HeldMessage, Requester), Problem> {
    let user = signed_in_user(context, caller, peer)?;
    let (mailbox, uid) = parse_id(id)?;
    if !mailboxes_of(context, user.id).contains(&mailbox) {
        return Err(not_found());
    }
    let quarantine = Quarantine::new(context.mta.clone());
    let held = quarantine.get(mailbox, uid).await?;
    Ok((quarantine, held, Requester::Recipient(accounts::qualified_name(context, user))))
}

async fn find_by_link(
    context: &HttpContext,
    peer: &Peer,
    link: &QuarantineLinkInput,
) -> Result<(Quarantine, HeldMessage, Requester), Problem> {
    let quarantine = Quarantine::new(context.mta.clone());
    let held = quarantine.get_by_link(&link.token).await?;
    check_network(context, AccountId(held.mailbox.0), peer)?;
    let name = format!("a digest link that was used from {}", peer.address());
    Ok((quarantine, held, Requester::Recipient(name)))
}

/// Lists the mail that is held for the caller and for the caller's shared mailboxes.
#[operation(GET "/session/quarantine", Authenticated, tag = "session")]
async fn list_own_quarantine(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Params(filter): Params<QuarantineFilter>,
) -> Result<Json<HeldMessageList>, Problem> {
    let mailboxes = mailboxes_of(&context, signed_in_user(&context, &caller, &peer)?.id);
    let quarantine = Quarantine::new(context.mta.clone());
    let is_visible =
        |held: &HeldMessage| Quarantine::is_visible_to_owner(held) && !quarantine.is_removed(held);
    Ok(Json(list(&quarantine, mailboxes, &filter, is_visible).await?))
}

/// Returns one of the caller's held messages as plain text.
#[operation(GET "/session/quarantine/{id}", Authenticated, tag = "session")]
async fn preview_own_held_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<String>,
) -> Result<Json<HeldMessagePreview>, Problem> {
    let (quarantine, held, by) = find_own(&context, &caller, &peer, &id).await?;
    preview(&quarantine, &held, &by).await
}

/// Scans one of the caller's held messages again and delivers it.
#[operation(POST "/session/quarantine/{id}/release", Authenticated, without_quorum, tag = "session",
    responses((status = 204)))]
async fn release_own_held_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<String>,
) -> Result<StatusCode, Problem> {
    let (quarantine, held, by) = find_own(&context, &caller, &peer, &id).await?;
    quarantine.release(&held, &by, false).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Permanently deletes one of the caller's held messages.
#[operation(DELETE "/session/quarantine/{id}", Authenticated, without_quorum, tag = "session",
    responses((status = 204)))]
async fn delete_own_held_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<String>,
) -> Result<StatusCode, Problem> {
    let (quarantine, held, by) = find_own(&context, &caller, &peer, &id).await?;
    quarantine.delete(&held, &by).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the message that a digest link names, and changes nothing. The method is POST so that the
/// token does not appear in the logs of proxies.
#[operation(POST "/quarantine-link/preview", Anonymous, without_quorum, tag = "session")]
async fn preview_by_link(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    Input(link): Input<QuarantineLinkInput>,
) -> Result<Json<HeldMessagePreview>, Problem> {
    let (quarantine, held, by) = find_by_link(&context, &peer, &link).await?;
    preview(&quarantine, &held, &by).await
}

/// Scans the message that a digest link names again and delivers it.
#[operation(POST "/quarantine-link/release", Anonymous, tag = "session",
    responses((status = 204)))]
async fn release_by_link(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    Input(link): Input<QuarantineLinkInput>,
) -> Result<StatusCode, Problem> {
    let (quarantine, held, by) = find_by_link(&context, &peer, &link).await?;
    quarantine.release(&held, &by, false).await?;
    Ok(StatusCode::NO_CONTENT)
}
