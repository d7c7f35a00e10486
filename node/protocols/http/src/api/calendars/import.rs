//! Imports iCalendar and vCard files. No invitations are sent, and importing the same file again is
//! safe.

use std::{collections::HashMap, sync::Arc, time::Duration};

use axum::{Json, body::Bytes, extract::State};
use futures_util::{StreamExt, TryStreamExt, stream};
use posthouse_directory::fresh_id;
use posthouse_groupware::{Revision, files};
use posthouse_migration::entries::{Entry, Unfit, revision};
use posthouse_store::{
    BodyHash, FolderId, FolderUse, MailboxId, ObjectFolder, Only, Refusal, Request, Response,
    Stores, Which,
};
use serde::Serialize;
use tokio::{sync::Semaphore, time::Instant};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{entries::entries, home::Home, name_of};
use crate::{Caller, Context, Problem, problem::At};

pub(crate) const MAX_IMPORT: usize = 50 << 20;
const _: () = assert!(MAX_IMPORT <= files::MAX_FILE, "a file that is taken must be read");
/// The maximum number of rejection reasons in a response.
const MAX_REASONS: usize = 20;
/// The number of objects that are stored concurrently, so that they share disk syncs.
const AT_ONCE: usize = 64;
/// Limits how many files are parsed concurrently. Parsing takes many times a file's size in memory.
static READING: Semaphore = Semaphore::const_new(1);
/// Entries that are not stored within this time are left for the next import. Browsers wait two
/// minutes, and the upload takes part of that.
const PATIENCE: Duration = Duration::from_secs(60);

/// An entry that was not imported.
#[derive(Serialize, ToSchema)]
pub(crate) struct NotImported {
    /// The subject or the contact's name; may be empty.
    what: String,
    /// The reason why the entry was rejected.
    why: String,
}

/// The result of an import.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct CalendarImport {
    /// The number of events, tasks, notes or contacts that were added.
    new: usize,
    /// The number of existing entries that were replaced by a newer version.
    changed: usize,
    /// The number of existing entries that were left unchanged.
    same: usize,
    /// The number of entries that were rejected.
    refused: usize,
    /// The reasons for the first 20 rejections.
    reasons: Vec<NotImported>,
    /// The number of entries that remained when time ran out. Import the file again to continue.
    left: usize,
}

impl CalendarImport {
    fn refuse(&mut self, (what, why): Unfit) {
        self.refused += 1;
        if self.reasons.len() < MAX_REASONS {
            self.reasons.push(NotImported { what, why });
        }
    }
}

/// A stored object with the same UID as an imported entry.
struct There {
    name: String,
    only: Only,
    revised: Revision,
}

enum Became {
    New,
    Changed,
    Refused(Unfit),
    Left,
}

/// The folder into which entries are imported.
#[derive(Clone)]
struct Target {
    stores: Stores,
    mailbox: MailboxId,
    folder: FolderId,
    /// The file extension of object names.
    ending: &'static str,
    until: Instant,
}

impl Target {
    async fn store(self, (entry, there): (Entry, Option<There>)) -> Result<Became, Problem> {
        if Instant::now() > self.until {
            return Ok(Became::Left);
        }
        let label = entry.label.clone();
        let is_new = there.is_none();
        let (name, only) = match there {
            Some(there) => (there.name, there.only),
            None => (format!("{}.{}", fresh_id(), self.ending), Only::New),
        };
        let change = entry.put(self.folder, name, only);
        let request = Request::ChangeObjects { mailbox: self.mailbox, change };
        Ok(match self.stores.request(request).await? {
            Response::Refused(refusal) => Became::Refused((label, reason(&refusal))),
            _ if is_new => Became::New,
            _ => Became::Changed,
        })
    }
}

fn reason(refusal: &Refusal) -> String {
    match refusal {
        Refusal::OverQuota(_) => "the mailbox is full".to_owned(),
        Refusal::Changed | Refusal::SameIdent(_) => {
            "a program has stored it at the same moment: import the file again".to_owned()
        }
        other => other.to_string(),
    }
}

/// Returns the entries that must be stored, and counts the others as unchanged.
async fn plan(
    context: &Context,
    home: &Home,
    folder: &ObjectFolder,
    (entries, found): (Vec<Entry>, &mut CalendarImport),
) -> Result<Vec<(Entry, Option<There>)>, Problem> {
    let mut known: HashMap<String, (String, BodyHash)> = HashMap::new();
    home.objects(context, folder, (Which::All, false), |object| {
        known.insert(object.row.facts.ident, (object.row.name, object.body));
    })
    .await?;
    let (mut steps, mut others) = (Vec::new(), Vec::new());
    for entry in entries {
        match known.remove(&entry.facts.ident) {
            None => steps.push((entry, None)),
            Some((_, body)) if body == entry.hash => found.same += 1,
            Some((name, _)) => others.push((entry, name)),
        }
    }
    while !others.is_empty() {
        let rest = others.split_off(others.len().min(Which::MAX));
        let portion = std::mem::replace(&mut others, rest);
        let names = portion.iter().map(|(_, name)| name.clone()).collect();
        let mut stored: HashMap<String, There> = HashMap::new();
        home.objects(context, folder, (Which::Names(names), true), |object| {
            let (only, revised) = (Only::Body(object.body), revision(&object));
            let name = object.row.name;
            stored.insert(name.clone(), There { name, only, revised });
        })
        .await?;
        for (entry, name) in portion {
            match stored.remove(&name) {
                Some(there) if entry.revised.is_none_or(|revised| revised <= there.revised) => {
                    found.same += 1;
                }
                // An object that was deleted in the meantime is imported as new.
                there => steps.push((entry, there)),
            }
        }
    }
    Ok(steps)
}

async fn import(
    context: &Context,
    home: &Home,
    folder: u64,
    file: Bytes,
) -> Result<Json<CalendarImport>, Problem> {
    let until = Instant::now() + PATIENCE;
    let folder = home.folder(context, folder).await?;
    let of = folder.clone();
    let address = context.directory.address_of(&home.owner).unwrap_or_default();
    let tld = address.rsplit('.').next().unwrap_or_default().to_owned();
    let turn = READING.acquire().await;
    let read = tokio::task::spawn_blocking(move || entries(&of, &file, &tld)).await;
    drop(turn);
    let (entries, unfit) = read.map_err(|error| Problem::internal(&error.to_string()))??;
    let mut found = CalendarImport::default();
    unfit.into_iter().for_each(|why| found.refuse(why));
    let steps = plan(context, home, &folder, (entries, &mut found)).await?;
    let target = Target {
        stores: context.stores.clone(),
        mailbox: home.mailbox(),
        folder: folder.id,
        ending: if folder.purpose == FolderUse::Contacts { "vcf" } else { "ics" },
        until,
    };
    let mut became =
        stream::iter(steps).map(|step| target.clone().store(step)).buffer_unordered(AT_ONCE);
    while let Some(one) = became.try_next().await? {
        match one {
            Became::New => found.new += 1,
            Became::Changed => found.changed += 1,
            Became::Refused(why) => found.refuse(why),
            Became::Left => found.left += 1,
        }
    }
    let (count, name) = (found.new + found.changed, name_of(&folder));
    home.note(context, format!("imported {count} entries into {name}")).await?;
    Ok(Json(found))
}

/// Imports a file of up to 50 MB and 20,000 entries into one of the caller's calendars (`.ics`) or
/// address books (`.vcf`). An entry with the same UID is replaced only by a newer version. No
/// invitations are sent.
#[utoipa::path(post, path = "/session/calendars/{calendar}/import", tag = "session",
    params(("calendar" = u64, Path)),
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 200, body = CalendarImport)))]
pub(crate) async fn import_own_calendar(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(calendar): At<u64>,
    file: Bytes,
) -> Result<Json<CalendarImport>, Problem> {
    import(&context, &Home::own(&context, &caller)?, calendar, file).await
}

/// Imports a file of up to 50 MB and 20,000 entries into a user's calendar (`.ics`) or address book
/// (`.vcf`). An entry with the same UID is replaced only by a newer version. No invitations are
/// sent.
#[utoipa::path(post, path = "/users/{id}/calendars/{calendar}/import", tag = "users",
    params(("id" = Uuid, Path), ("calendar" = u64, Path)),
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 200, body = CalendarImport)))]
pub(crate) async fn import_user_calendar(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((id, calendar)): At<(Uuid, u64)>,
    file: Bytes,
) -> Result<Json<CalendarImport>, Problem> {
    import(&context, &Home::to_change(&context, &caller, id)?, calendar, file).await
}
