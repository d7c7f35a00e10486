//! Users' calendars, task lists, notebooks and address books: management, sharing, import and
//! export.

mod entries;
mod export;
mod import;
mod internet;
pub(super) mod naming;
mod publication;
mod url;

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{CalendarInput, CalendarList, CalendarView, SharedCalendarView};
use posthouse_calendar::{
    CalendarError, CollectionView, FolderActor, NewFolder, NotifyScope, granted_access, property,
};
use posthouse_directory::ShareAccess;
use posthouse_store::{FolderUse, MailboxId, ObjectFolder, Property, Refusal};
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
    let properties = vec![property::display_name(&name)];
    Ok((name, properties))
}

impl From<CalendarError> for Problem {
    fn from(error: CalendarError) -> Self {
        match error {
            CalendarError::Refused(refusal) => refusal.into(),
            CalendarError::Failed(error) => error.into(),
            CalendarError::Directory(error) => error.into(),
            CalendarError::Transient(text) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Check whether the change was applied, and try again if it was not.")
            }
            other => Self::new(StatusCode::CONFLICT, "refused", other.to_string()),
        }
    }
}

fn actor(home: &MailboxAccess) -> FolderActor {
    let administrator = home.administrator.as_ref().map(|caller| caller.actor.clone());
    FolderActor { account: home.owner.clone(), administrator }
}

/// Returns the owner's view of a folder, which an administrator also uses.
async fn open(
    context: &HttpContext,
    home: &MailboxAccess,
    id: u64,
) -> Result<CollectionView, Problem> {
    let all = home.folders(context).await?;
    let found = all.iter().find(|folder| folder.id.0 == id);
    let folder = found.ok_or_else(|| Problem::not_found("calendar or address book"))?;
    Ok(CollectionView::for_owner(home.owner.id, folder, &all))
}

fn view(context: &HttpContext, home: &MailboxAccess, folder: &ObjectFolder) -> CalendarView {
    let owner = home.owner.id;
    CalendarView {
        id: folder.id.0.to_string(),
        kind: kind_of(folder.purpose),
        name: display_name(folder),
        objects: folder.exists,
        address: dav_url(&context.public_url(), folder.purpose, owner, &folder.slug),
        shares: shares(context, home, folder.id.0),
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
        let folders = match context.calendar.folders(mailbox, viewed_by).await {
            Ok(folders) => folders,
            // A room may not have a mailbox yet, in which case it has no calendar to list.
            Err(CalendarError::Refused(Refusal::NoSuchMailbox(_))) => continue,
            _ => {
                silent.push(colleague_view(context, owner));
                continue;
            }
        };
        for folder in folders {
            let shows = |access: &ShareAccess| {
                *access > ShareAccess::Busy || folder.purpose == FolderUse::Calendar
            };
            let Some(access) = granted_access(&opened, &folder).filter(shows) else { continue };
            let slug = url::shared_slug(folder.id);
            others.push(SharedCalendarView {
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
    let new = NewFolder::new(purpose_of(input.kind), properties);
    let created = context.calendar.add_folder(&actor(home), home.owner.id, new).await?;
    home.audit(context, format!("created the {} {name}", kind_label(input.kind))).await?;
    Ok((StatusCode::CREATED, Json(view(context, home, &created))))
}

async fn rename(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
    input: CalendarName,
) -> Result<Json<CalendarView>, Problem> {
    let collection = open(context, home, folder).await?;
    let (name, properties) = name_property(&input.name)?;
    context.calendar.update_folder(&collection, properties).await?;
    let before = collection.folder;
    let label = kind_label(kind_of(before.purpose));
    home.audit(context, format!("renamed the {label} {} to {name}", display_name(&before))).await?;
    Ok(Json(view(context, home, &home.folder(context, folder).await?)))
}

async fn remove(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
) -> Result<StatusCode, Problem> {
    let collection = open(context, home, folder).await?;
    let unsent =
        context.calendar.delete_folder(&actor(home), &collection, NotifyScope::All).await?;
    let what = describe(&collection.folder);
    let note = match unsent {
        0 => format!("deleted {what}"),
        _ => format!("deleted {what}; no message could be sent for {unsent} of its meetings"),
    };
    home.audit(context, note).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lists the caller's own and shared calendars, task lists, notebooks and address books.
#[operation(GET "/session/calendars", Authenticated, tag = "session")]
async fn own_calendars(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<CalendarList>, Problem> {
    list(&context, &MailboxAccess::for_owner(&caller)?).await
}

/// Creates a calendar, task list, notebook or address book for the caller.
#[operation(POST "/session/calendars", Authenticated, without_quorum, tag = "session",
    responses((status = 201, body = CalendarView)))]
async fn make_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<CalendarInput>,
) -> Result<(StatusCode, Json<CalendarView>), Problem> {
    create(&context, &MailboxAccess::for_owner(&caller)?, input).await
}

/// Renames one of the caller's calendars or address books.
#[operation(PUT "/session/calendars/{calendar}", Authenticated, without_quorum, tag = "session")]
async fn rename_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
    Input(input): Input<CalendarName>,
) -> Result<Json<CalendarView>, Problem> {
    rename(&context, &MailboxAccess::for_owner(&caller)?, calendar, input).await
}

/// Removes one of the caller's calendars or address books with all its contents.
/// Its meetings are cancelled or declined.
#[operation(DELETE "/session/calendars/{calendar}", Authenticated, without_quorum, tag = "session",
    responses((status = 204, description = "Removed")))]
async fn remove_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
) -> Result<StatusCode, Problem> {
    remove(&context, &MailboxAccess::for_owner(&caller)?, calendar).await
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
    list(&context, &MailboxAccess::for_administrator(&caller, owner)).await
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
/// Its meetings are cancelled or declined.
#[operation(DELETE "/users/{id}/calendars/{calendar}", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Removed")))]
async fn remove_user_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
) -> Result<StatusCode, Problem> {
    remove(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar).await
}
