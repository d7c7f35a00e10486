//! Publishes calendars at a revocable URL that requires no authentication.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{PublicationInput, PublicationView};
use posthouse_directory::Publication;
use posthouse_store::FolderUse;
use uuid::Uuid;

use super::naming::display_name;
use crate::{
    Caller, HttpContext, Input, Problem, api::sharing::mailbox_access::MailboxAccess,
    problem::PathParams,
};

fn publication_view(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
    publication: &Publication,
) -> PublicationView {
    let path = publication.path(home.owner.id, folder);
    let address = Some(format!("{}{path}", context.public_url()));
    let Publication { busy_only, descriptions, .. } = *publication;
    PublicationView { address, busy_only, descriptions }
}

/// Builds the view for a listing. The URL is hidden from administrators, who could otherwise
/// read the calendar without an audit entry.
pub(super) fn listing_view(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
) -> Option<PublicationView> {
    let publication = context.directory.publication(home.owner.id, folder)?;
    let view = publication_view(context, home, folder, &publication);
    Some(PublicationView { address: view.address.filter(|_| home.administrator.is_none()), ..view })
}

async fn publish(
    context: &HttpContext,
    home: &MailboxAccess,
    id: u64,
    PublicationInput { busy_only, descriptions }: PublicationInput,
) -> Result<Json<PublicationView>, Problem> {
    let folder = home.folder(context, id).await?;
    if folder.purpose != FolderUse::Calendar {
        return Err(Problem::invalid("calendar", "only calendars can be published"));
    }
    let secret = match context.directory.publication(home.owner.id, id) {
        Some(known) => known.secret,
        None => format!("{:032x}", context.env.random.u128()),
    };
    let publication = Publication { secret, busy_only, descriptions: descriptions && !busy_only };
    let change = Publication::set(home.owner.id, id, Some(&publication));
    home.apply(context, vec![change], format!("published {}", display_name(&folder))).await?;
    Ok(Json(publication_view(context, home, id, &publication)))
}

async fn withdraw(
    context: &HttpContext,
    home: &MailboxAccess,
    id: u64,
) -> Result<StatusCode, Problem> {
    let note = format!("stopped publishing {}", display_name(&home.folder(context, id).await?));
    home.apply(context, vec![Publication::set(home.owner.id, id, None)], note).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Publishes one of the caller's calendars, or changes what is published. An existing URL is kept.
#[operation(PUT "/session/calendars/{calendar}/publication", Authenticated, tag = "session")]
async fn publish_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
    Input(input): Input<PublicationInput>,
) -> Result<Json<PublicationView>, Problem> {
    publish(&context, &MailboxAccess::for_owner(&caller)?, calendar, input).await
}

/// Permanently revokes the public URL of one of the caller's calendars.
#[operation(DELETE "/session/calendars/{calendar}/publication", Authenticated, tag = "session",
    responses((status = 204, description = "Unpublished")))]
async fn withdraw_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
) -> Result<StatusCode, Problem> {
    withdraw(&context, &MailboxAccess::for_owner(&caller)?, calendar).await
}

/// Publishes a user's calendar, or changes what is published. An existing URL is kept. The audit
/// log records who obtained the URL.
#[operation(PUT "/users/{id}/calendars/{calendar}/publication", ChangeAccounts, tag = "users")]
async fn publish_user_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
    Input(input): Input<PublicationInput>,
) -> Result<Json<PublicationView>, Problem> {
    publish(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar, input).await
}

/// Permanently revokes the public URL of a user's calendar.
#[operation(DELETE "/users/{id}/calendars/{calendar}/publication", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Unpublished")))]
async fn withdraw_user_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
) -> Result<StatusCode, Problem> {
    withdraw(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar).await
}
