//! Subscriptions, which select the shared calendars and room calendars that a user's clients show.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::ColleagueView;
use posthouse_calendar::CalendarError;
use posthouse_directory::{AccountId, Share, ShareAccess, key};
use posthouse_store::Refusal;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{mailbox_access::MailboxAccess, shares::colleague_views};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// A room or a piece of equipment that the caller may book.
#[derive(Serialize, ToSchema)]
pub(crate) struct BookableResourceView {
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

/// Lists the rooms and equipment that the caller may book, and whose calendars the caller may
/// therefore see.
#[operation(GET "/session/rooms", Authenticated, tag = "session")]
async fn own_rooms(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<Vec<BookableResourceView>>, Problem> {
    let user = MailboxAccess::for_owner(&caller)?.owner;
    let opened = context.directory.shared_with(user.id);
    let rooms = context.directory.rooms().into_iter();
    let rooms = rooms.filter(|room| context.calendar.is_bookable(&user, *room));
    let view = |room: ColleagueView| {
        let opened = opened.iter().find(|one| one.owner.0 == room.id);
        let access = opened.and_then(|opened| opened.access(Share::ALL));
        BookableResourceView {
            room,
            subscribed: access.is_some(),
            managed: access == Some(ShareAccess::Own),
        }
    };
    Ok(Json(colleague_views(&context, rooms).into_iter().map(view).collect()))
}

/// The colleagues' calendars that the default calendar permission opens.
#[derive(Serialize, ToSchema)]
pub(crate) struct ColleagueCalendars {
    /// Whether users may read their colleagues' default calendars.
    available: bool,
    /// The colleagues to whose calendars the caller subscribes.
    items: Vec<ColleagueView>,
}

/// The colleague whose calendar is to be shown.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ColleagueCalendarInput {
    /// The colleague's address, name or ID.
    who: String,
}

/// Lists the colleagues whose default calendars the caller's clients show.
#[operation(GET "/session/colleague-calendars", Authenticated, tag = "session")]
async fn own_colleague_calendars(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<ColleagueCalendars>, Problem> {
    let user = MailboxAccess::for_owner(&caller)?.owner;
    let opened = context.directory.shared_with(user.id).into_iter();
    let owners = opened.filter(|one| one.reads_default_calendar()).map(|one| one.owner);
    Ok(Json(ColleagueCalendars {
        available: context.directory.text(key::CALENDAR_DEFAULT_PERMISSION) == "read",
        items: colleague_views(&context, owners),
    }))
}

/// Subscribes to a colleague's default calendar, if the default calendar permission opens it.
#[operation(POST "/session/colleague-calendars", Authenticated, tag = "session",
    responses((status = 204, description = "Subscribed")))]
async fn add_colleague_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(ColleagueCalendarInput { who }): Input<ColleagueCalendarInput>,
) -> Result<StatusCode, Problem> {
    let user = MailboxAccess::for_owner(&caller)?.owner;
    let owner = context.directory.resolve_sharee(&who, context.directory.sharee_scope(user.domain));
    let owner = owner.map_err(|error| Problem::invalid("who", error.to_string()))?;
    let actor = caller.actor.clone();
    match context.calendar.set_subscribed_by_id(&user, actor, (owner, Share::ALL), true).await {
        Ok(()) => Ok(StatusCode::NO_CONTENT),
        Err(CalendarError::Refused(Refusal::NoSuchFolder)) => {
            Err(Problem::invalid("who", format!("{who} has no calendar that all users may read")))
        }
        Err(error) => Err(error.into()),
    }
}

/// Subscribes to or unsubscribes from a shared folder or a room's calendar.
///
/// For a room or a colleague's default calendar, give 0 as the folder.
#[operation(PUT "/session/subscriptions/{owner}/{folder}", Authenticated, tag = "session",
    responses((status = 204, description = "Set")))]
async fn subscribe(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((owner, folder)): PathParams<(Uuid, u64)>,
    Input(SubscriptionInput { subscribed }): Input<SubscriptionInput>,
) -> Result<StatusCode, Problem> {
    let user = MailboxAccess::for_owner(&caller)?.owner;
    let folder = (AccountId(owner), folder);
    let actor = caller.actor.clone();
    match context.calendar.set_subscribed_by_id(&user, actor, folder, subscribed).await {
        Ok(()) => Ok(StatusCode::NO_CONTENT),
        Err(CalendarError::Refused(Refusal::NoSuchFolder)) => {
            Err(Problem::not_found("folder or room"))
        }
        Err(error) => Err(error.into()),
    }
}
