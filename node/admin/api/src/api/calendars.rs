//! Users' calendars, task lists, notebooks and address books: management, sharing, import and
//! export.

mod entries;
mod export;
mod import;
pub(super) mod naming;
mod publication;
mod url;

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{CalendarInput, CalendarList, CalendarView, OthersCalendarView};
use posthouse_directory::{ShareAccess, new_id};
use posthouse_store::{
    FolderUse, MailboxId, ObjectChange, ObjectFolder, Property, Refusal, Request, Response,
};
use serde::Deserialize;
use utoipa::ToSchema;
use uuid::Uuid;

use self::{
    naming::{describe, display_name, kind_label, kind_of, purpose_of},
    url::dav_url,
};
use super::{
    accounts,
    sharing::{
        mailbox_access::MailboxAccess,
        shares::{colleague_view, shares},
    },
};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

/// A new name for a collection.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CalendarName {
    /// The display name.
    name: String,
}

fn name_property(name: &str) -> Result<(String, Vec<Property>), Problem> {
    let name = validate::line("name", name)?;
    if name.is_empty() {
        return Err(Problem::invalid("name", "a name is required"));
    }
    let (property, value) = (Property::NAME.to_owned(), Some(name.clone()));
    Ok((name, vec![Property { viewer: None, name: property, value }]))
}

fn view(context: &HttpContext, home: &MailboxAccess, folder: &ObjectFolder) -> CalendarView {
    let owner = home.owner.id;
    CalendarView {
        id: folder.id.0.to_string(),
        kind: kind_of(folder.purpose),
        name: display_name(folder),
        objects: folder.exists,
        address: dav_url(&context.public_url(), folder.purpose, owner, &folder.slug),
        shares: shares(context, owner, folder.id.0),
        publication: publication::listing_view(context, home, folder.id.0),
    }
}

async fn list(context: &HttpContext, home: &MailboxAccess) -> Result<Json<CalendarList>, Problem> {
    let folders = home.folders(context).await?;
    let items = folders.iter().map(|folder| view(context, home, folder)).collect();
    let (viewer, mut others, mut silent) = (home.owner.id, Vec::new(), Vec::new());
    for opened in context.directory.shared_with(viewer) {
        let owner = opened.owner;
        let (mailbox, viewed_by) = (MailboxId(owner.0), Some(home.mailbox()));
        let request = Request::ObjectFolders { mailbox, viewer: viewed_by };
        let folders = match context.stores.request(request).await {
            Ok(Response::ObjectFolders(folders)) => folders,
            // A room may not have a mailbox yet, in which case it has no calendar to list.
            Ok(Response::Refused(Refusal::NoSuchMailbox(_))) => continue,
            _ => {
                silent.push(colleague_view(context, owner));
                continue;
            }
        };
        for folder in folders {
            let shows = |access: &ShareAccess| {
                *access > ShareAccess::Busy || folder.purpose == FolderUse::Calendar
            };
            let Some(access) = opened.access(folder.id.0).filter(shows) else { continue };
            let slug = url::shared_slug(folder.id);
            others.push(OthersCalendarView {
                id: folder.id.0.to_string(),
                kind: kind_of(folder.purpose),
                name: display_name(&folder),
                objects: folder.exists,
                address: dav_url(&context.public_url(), folder.purpose, viewer, &slug),
                owner: colleague_view(context, owner),
                access: access.into(),
                subscribed: opened.is_subscribed(folder.id.0),
            });
        }
    }
    Ok(Json(CalendarList { items, others, silent }))
}

async fn create(
    context: &HttpContext,
    home: &MailboxAccess,
    input: CalendarInput,
) -> Result<(StatusCode, Json<CalendarView>), Problem> {
    let (name, properties) = name_property(&input.name)?;
    // The slug (the last segment of the folder's URL) is not derived from the name, because clients
    // keep using the URL after the folder is renamed.
    let (purpose, slug) = (purpose_of(input.kind), new_id().to_string());
    let created =
        home.change(context, ObjectChange::CreateFolder { purpose, slug, properties }).await?;
    let Response::ObjectFolders(folders) = created else {
        return Err(Problem::internal("the store did not return the created folder"));
    };
    let created = folders
        .first()
        .ok_or_else(|| Problem::internal("the store did not return the created folder"))?;
    let rights = context.directory.initial_shares(&home.owner, None, created.id.0);
    home.apply(context, rights, format!("created the {} {name}", kind_label(input.kind))).await?;
    Ok((StatusCode::CREATED, Json(view(context, home, created))))
}

async fn rename(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
    input: CalendarName,
) -> Result<Json<CalendarView>, Problem> {
    let before = home.folder(context, folder).await?;
    let (name, properties) = name_property(&input.name)?;
    home.change(context, ObjectChange::SetProperties { folder: before.id, properties }).await?;
    let label = kind_label(kind_of(before.purpose));
    home.audit(context, format!("renamed the {label} {} to {name}", display_name(&before))).await?;
    Ok(Json(view(context, home, &home.folder(context, folder).await?)))
}

async fn remove(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
) -> Result<StatusCode, Problem> {
    let before = home.folder(context, folder).await?;
    home.change(context, ObjectChange::DiscardFolder { folder: before.id }).await?;
    let changes = context.directory.unshare(home.owner.id, folder);
    home.apply(context, changes, format!("deleted {}", describe(&before))).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lists the caller's own and shared calendars, task lists, notebooks and address books.
#[operation(GET "/session/calendars", Authenticated, tag = "session")]
async fn own_calendars(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<CalendarList>, Problem> {
    list(&context, &MailboxAccess::for_owner(&context, &caller)?).await
}

/// Creates a calendar, task list, notebook or address book for the caller.
#[operation(POST "/session/calendars", Authenticated, tag = "session",
    responses((status = 201, body = CalendarView)))]
async fn make_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<CalendarInput>,
) -> Result<(StatusCode, Json<CalendarView>), Problem> {
    create(&context, &MailboxAccess::for_owner(&context, &caller)?, input).await
}

/// Renames one of the caller's calendars or address books.
#[operation(PUT "/session/calendars/{calendar}", Authenticated, tag = "session")]
async fn rename_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
    Input(input): Input<CalendarName>,
) -> Result<Json<CalendarView>, Problem> {
    rename(&context, &MailboxAccess::for_owner(&context, &caller)?, calendar, input).await
}

/// Removes one of the caller's calendars or address books with all its contents.
#[operation(DELETE "/session/calendars/{calendar}", Authenticated, tag = "session",
    responses((status = 204, description = "Removed")))]
async fn remove_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
) -> Result<StatusCode, Problem> {
    remove(&context, &MailboxAccess::for_owner(&context, &caller)?, calendar).await
}

/// Lists a user's own and shared calendars, task lists, notebooks and address books, without their
/// contents.
#[operation(GET "/users/{id}/calendars", SeeAccounts, tag = "users")]
async fn user_calendars(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<CalendarList>, Problem> {
    let owner = accounts::find(&context, &caller, "user", id)?;
    list(&context, &MailboxAccess::for_administrator(&context, &caller, owner)?).await
}

/// Creates a calendar, task list, notebook or address book for a user.
#[operation(POST "/users/{id}/calendars", ChangeAccounts, tag = "users",
    responses((status = 201, body = CalendarView)))]
async fn make_user_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<CalendarInput>,
) -> Result<(StatusCode, Json<CalendarView>), Problem> {
    create(&context, &MailboxAccess::for_update(&context, &caller, id)?, input).await
}

/// Renames a user's calendar or address book.
#[operation(PUT "/users/{id}/calendars/{calendar}", ChangeAccounts, tag = "users")]
async fn rename_user_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
    Input(input): Input<CalendarName>,
) -> Result<Json<CalendarView>, Problem> {
    rename(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar, input).await
}

/// Removes a user's calendar or address book with all its contents.
#[operation(DELETE "/users/{id}/calendars/{calendar}", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Removed")))]
async fn remove_user_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
) -> Result<StatusCode, Problem> {
    remove(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar).await
}
