//! Exports a calendar or an address book as a single file.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderName, header},
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_calendar::property;
use posthouse_groupware::{Calendar, ics_file};
use posthouse_migration::entries::ZONES;
use posthouse_store::{FolderUse, ObjectSelector};
use uuid::Uuid;

use super::naming::display_name;
use crate::{
    Caller, HttpContext, Problem, api::sharing::mailbox_access::MailboxAccess, problem::PathParams,
};

/// The maximum total size of the exported objects. Ten years of a busy calendar take 11 MB.
const MAX_EXPORT_BYTES: u64 = 200 << 20;

async fn export(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
) -> Result<Response, Problem> {
    let folder = home.folder(context, folder).await?;
    if folder.size > MAX_EXPORT_BYTES {
        let text = format!(
            "the folder contains {} MB, which is too large to export as one file",
            folder.size >> 20
        );
        return Err(
            Problem::invalid("calendar", text).remedy("Export it with a CalDAV or CardDAV client.")
        );
    }
    let name = display_name(&folder);
    // Write the audit entry first, so that no export goes unrecorded.
    home.audit(context, format!("exported {name}")).await?;
    let mut texts = Vec::new();
    home.objects(context, &folder, (ObjectSelector::All, true), |object| {
        texts.extend(object.content)
    })
    .await?;
    if folder.purpose == FolderUse::Contacts {
        let mut file = Vec::new();
        for text in texts {
            file.extend_from_slice(&text);
            if !text.ends_with(b"\n") {
                file.extend_from_slice(b"\r\n");
            }
        }
        return Ok((headers("text/vcard; charset=utf-8", "contacts.vcf"), file).into_response());
    }
    let now = i64::try_from(context.env.clock.now().0 / 1000).unwrap_or(0);
    let task = tokio::task::spawn_blocking(move || {
        let calendars: Vec<Calendar<'_>> =
            texts.iter().filter_map(|text| Calendar::parse(text).ok()).collect();
        ics_file::join(&calendars, &property::for_export(&folder), &ZONES, now)
    });
    let file = task.await.map_err(|error| Problem::internal(&error.to_string()))?;
    Ok((headers("text/calendar; charset=utf-8", "calendar.ics"), file).into_response())
}

fn headers(kind: &'static str, name: &str) -> [(HeaderName, String); 2] {
    let disposition = format!("attachment; filename=\"{name}\"");
    [(header::CONTENT_TYPE, kind.to_owned()), (header::CONTENT_DISPOSITION, disposition)]
}

/// Exports one of the caller's calendars (`.ics`) or address books (`.vcf`) as a single file.
#[operation(GET "/session/calendars/{calendar}/export", Authenticated, tag = "session",
    responses((status = 200, content_type = "text/calendar", body = Vec<u8>)))]
async fn export_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
) -> Result<Response, Problem> {
    export(&context, &MailboxAccess::for_owner(&caller)?, calendar).await
}

/// Exports a user's calendar (`.ics`) or address book (`.vcf`) as a single file. The export is
/// recorded in the audit log.
#[operation(GET "/users/{id}/calendars/{calendar}/export", ChangeAccounts, tag = "users",
    responses((status = 200, content_type = "text/calendar", body = Vec<u8>)))]
async fn export_user_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
) -> Result<Response, Problem> {
    export(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar).await
}
