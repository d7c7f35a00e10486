//! Subscriptions to Internet calendars. Those of a domain belong to its public folders.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{InternetCalendarInput, InternetCalendarView};
use posthouse_calendar::property;
use posthouse_directory::key;
use posthouse_internet_calendars::{
    FeedError, InternetCalendar, NewSubscription, SubscriptionError,
};
use posthouse_store::{FolderId, Property};
use uuid::Uuid;

use super::{actor, name_property, naming::display_name};
use crate::{
    Caller, HttpContext, Input, Problem,
    api::{accounts, sharing::mailbox_access::MailboxAccess},
    problem::PathParams,
};

impl From<SubscriptionError> for Problem {
    fn from(error: SubscriptionError) -> Self {
        let text = error.to_string();
        match error {
            SubscriptionError::Calendar(error) => error.into(),
            SubscriptionError::Feed(FeedError::InternalAddress) => Self::invalid("url", text)
                .remedy(format!("The setting is {}.", key::INTERNET_CALENDAR_NETWORKS)),
            SubscriptionError::Feed(_) | SubscriptionError::Duplicate => Self::invalid("url", text),
            SubscriptionError::Disabled
            | SubscriptionError::LimitReached(_)
            | SubscriptionError::InProgress => Self::new(StatusCode::CONFLICT, "refused", text),
        }
    }
}

fn view(calendar: InternetCalendar) -> InternetCalendarView {
    InternetCalendarView {
        id: calendar.folder.id.0.to_string(),
        name: display_name(&calendar.folder),
        host: calendar.host,
        events: calendar.folder.exists,
        skipped: calendar.skipped,
        refreshed: calendar.refreshed.map(|time| time.0),
        error: calendar.error.map(|error| error.to_string()),
    }
}

fn colour_property(colour: &str) -> Result<Property, Problem> {
    let digits = colour.strip_prefix('#').filter(|digits| digits.len() == 6);
    if !digits.is_some_and(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit())) {
        return Err(Problem::invalid("colour", "the colour must have the form #rrggbb"));
    }
    let value = Some(property::to_xml(property::COLOR, colour));
    Ok(Property { viewer: None, name: property::key(property::COLOR), value })
}

async fn list(
    context: &HttpContext,
    home: &MailboxAccess,
) -> Result<Json<Vec<InternetCalendarView>>, Problem> {
    Ok(Json(context.internet_calendars.list(home.owner.id).await?.into_iter().map(view).collect()))
}

async fn subscribe(
    context: &HttpContext,
    home: &MailboxAccess,
    input: InternetCalendarInput,
) -> Result<(StatusCode, Json<InternetCalendarView>), Problem> {
    posthouse_net::egress::check()?;
    let (name, mut properties) = name_property(&input.name)?;
    properties.extend(input.colour.as_deref().map(colour_property).transpose()?);
    let new = NewSubscription { url: input.url, properties };
    let created = context.internet_calendars.subscribe(actor(home), new).await?;
    home.audit(context, format!("subscribed to the Internet calendar {name}")).await?;
    Ok((StatusCode::CREATED, Json(view(created))))
}

async fn refresh(
    context: &HttpContext,
    home: &MailboxAccess,
    id: u64,
) -> Result<Json<InternetCalendarView>, Problem> {
    posthouse_net::egress::check()?;
    Ok(Json(view(context.internet_calendars.refresh(&home.owner, FolderId(id)).await?)))
}

async fn unsubscribe(
    context: &HttpContext,
    home: &MailboxAccess,
    id: u64,
) -> Result<StatusCode, Problem> {
    let removed = context.internet_calendars.unsubscribe(&actor(home), FolderId(id)).await?;
    let name = display_name(&removed);
    home.audit(context, format!("unsubscribed from the Internet calendar {name}")).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lists the caller's Internet calendars.
#[operation(GET "/session/internet-calendars", Authenticated, tag = "session")]
async fn list_own_internet_calendars(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<Vec<InternetCalendarView>>, Problem> {
    list(&context, &MailboxAccess::for_owner(&caller)?).await
}

/// Subscribes the caller to an Internet calendar, provided that it can be downloaded.
#[operation(POST "/session/internet-calendars", Authenticated, without_quorum, tag = "session",
    responses((status = 201, body = InternetCalendarView)))]
async fn add_own_internet_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<InternetCalendarInput>,
) -> Result<(StatusCode, Json<InternetCalendarView>), Problem> {
    subscribe(&context, &MailboxAccess::for_owner(&caller)?, input).await
}

/// Refreshes one of the caller's Internet calendars now. A failed download is reported in `error`.
#[operation(POST "/session/internet-calendars/{calendar}/refresh", Authenticated, without_quorum,
    tag = "session")]
async fn refresh_own_internet_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
) -> Result<Json<InternetCalendarView>, Problem> {
    refresh(&context, &MailboxAccess::for_owner(&caller)?, calendar).await
}

/// Unsubscribes the caller from an Internet calendar, and removes its events.
#[operation(DELETE "/session/internet-calendars/{calendar}", Authenticated, without_quorum,
    tag = "session", responses((status = 204, description = "Unsubscribed")))]
async fn remove_own_internet_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
) -> Result<StatusCode, Problem> {
    unsubscribe(&context, &MailboxAccess::for_owner(&caller)?, calendar).await
}

/// Lists the Internet calendars of a user, a shared mailbox or a domain's public folders.
#[operation(GET "/users/{id}/internet-calendars", SeeAccounts, tag = "users")]
async fn list_user_internet_calendars(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<Vec<InternetCalendarView>>, Problem> {
    let owner = accounts::find(&context, &caller, "user", id)?;
    list(&context, &MailboxAccess::for_administrator(&caller, owner)).await
}

/// Subscribes a mailbox to an Internet calendar, provided that it can be downloaded. To subscribe a
/// whole domain, pass the mailbox that `POST /domains/{id}/public-folders` returns.
#[operation(POST "/users/{id}/internet-calendars", ChangeAccounts, tag = "users",
    responses((status = 201, body = InternetCalendarView)))]
async fn add_user_internet_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<InternetCalendarInput>,
) -> Result<(StatusCode, Json<InternetCalendarView>), Problem> {
    subscribe(&context, &MailboxAccess::for_update(&context, &caller, id)?, input).await
}

/// Refreshes an Internet calendar of a mailbox now. A failed download is reported in `error`.
#[operation(POST "/users/{id}/internet-calendars/{calendar}/refresh", ChangeAccounts, tag = "users")]
async fn refresh_user_internet_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
) -> Result<Json<InternetCalendarView>, Problem> {
    refresh(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar).await
}

/// Unsubscribes a mailbox from an Internet calendar, and removes its events.
#[operation(DELETE "/users/{id}/internet-calendars/{calendar}", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Unsubscribed")))]
async fn remove_user_internet_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
) -> Result<StatusCode, Problem> {
    unsubscribe(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar).await
}
