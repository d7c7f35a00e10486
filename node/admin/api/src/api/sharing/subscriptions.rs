//! Subscriptions, which select the shared calendars and room calendars that a user's clients show.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::ColleagueView;
use posthouse_directory::{Account, AccountId, Share, ShareAccess};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{mailbox_access::MailboxAccess, shares::colleague_views};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// A room or a piece of equipment that the caller may book.
#[derive(Serialize, ToSchema)]
pub(crate) struct BookableView {
    /// The resource.
    room: ColleagueView,
    /// Whether the caller's clients show the resource's calendar.
    subscribed: bool,
    /// Whether the caller manages the resource. If so, its calendar is always shown.
    managed: bool,
}

/// The subscription state to set.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SubscriptionInput {
    /// Whether the caller's clients show the folder.
    subscribed: bool,
}

/// Returns whether the user can see the room in the address book and may book it.
fn is_bookable(context: &HttpContext, user: &Account, room: AccountId) -> bool {
    let only = context.directory.sharee_scope(user.domain).only_domain;
    let is_visible = context.directory.entry(room).is_some_and(|entry| {
        let room = entry.view();
        room.is_in_address_book() && only.is_none_or(|only| only == room.domain)
    });
    is_visible && context.directory.may_book(user.id, room)
}

/// Lists the rooms and equipment that the caller may book, and whose calendars the caller may
/// therefore see.
#[operation(GET "/session/rooms", Authenticated, tag = "session")]
async fn own_rooms(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<Vec<BookableView>>, Problem> {
    let user = MailboxAccess::for_owner(&context, &caller)?.owner;
    let opened = context.directory.shared_with(user.id);
    let rooms = context.directory.rooms().into_iter();
    let rooms = rooms.filter(|room| is_bookable(&context, &user, *room));
    let view = |room: ColleagueView| {
        let opened = opened.iter().find(|one| one.owner.0 == room.id);
        let access = opened.and_then(|opened| opened.access(Share::ALL));
        BookableView {
            room,
            subscribed: access.is_some(),
            managed: access == Some(ShareAccess::Own),
        }
    };
    Ok(Json(colleague_views(&context, rooms).into_iter().map(view).collect()))
}

/// Subscribes to or unsubscribes from a shared folder or a room's calendar.
///
/// For a room, give 0 as the folder.
#[operation(PUT "/session/subscriptions/{owner}/{folder}", Authenticated, tag = "session",
    responses((status = 204, description = "Set")))]
async fn subscribe(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((owner, folder)): PathParams<(Uuid, u64)>,
    Input(SubscriptionInput { subscribed }): Input<SubscriptionInput>,
) -> Result<StatusCode, Problem> {
    let (user, owner) = (MailboxAccess::for_owner(&context, &caller)?.owner, AccountId(owner));
    let missing = || Problem::not_found("folder or room");
    // Shared folders are subscribed by default, and rooms are not. Store only deviations from these
    // defaults, and only for folders that exist.
    let setting = match (folder, subscribed) {
        (Share::ALL, true) if is_bookable(&context, &user, owner) => Some(true),
        (Share::ALL, true) => return Err(missing()),
        (Share::ALL, false) | (_, true) => None,
        (_, false) => {
            let opened = context.directory.mailbox_access(user.id, owner);
            opened.and_then(|opened| opened.access(folder)).ok_or_else(missing)?;
            let owner_account = context.directory.account(owner).ok_or_else(missing)?;
            MailboxAccess::for_administrator(&context, &caller, owner_account)?
                .describe_folder(&context, folder)
                .await?;
            Some(false)
        }
    };
    let change = Share::subscribe(user.id, owner, folder, setting);
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(StatusCode::NO_CONTENT)
}
