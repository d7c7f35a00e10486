//! Takes in files of events, tasks, notes and contacts. Nobody is told of meetings in them, and a file may come again.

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

/// Largest file in bytes.
pub(crate) const MAX_IMPORT: usize = 50 << 20;
const _: () = assert!(MAX_IMPORT <= files::MAX_FILE, "a file that is taken must be read");
/// Most reasons in an answer.
const MAX_REASONS: usize = 20;
/// So many are stored at a time: they share the syncs of the disk.
const AT_ONCE: usize = 64;
/// Files that are read at a time: a large one takes many times its size of memory until it is read.
static READING: Semaphore = Semaphore::const_new(1);
/// What is not stored by then is left to the next time: browsers wait two minutes, and the file takes a part of them.
const PATIENCE: Duration = Duration::from_secs(60);

/// Something in a file that was not taken.
#[derive(Serialize, ToSchema)]
pub(crate) struct NotImported {
    /// Its subject, or the name of the contact; may be empty.
    what: String,
    /// Why.
    why: String,
}

/// What became of a file.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct CalendarImport {
    /// Events, tasks, notes or contacts that were not there.
    new: usize,
    /// Those that were there, and are newer in the file.
    changed: usize,
    /// Those that were there and stayed as they are.
    same: usize,
    /// Those that were not taken.
    refused: usize,
    /// Why not, for the first 20 of them.
    reasons: Vec<NotImported>,
    /// Those that there was no time for: import the file again, and it goes on from there.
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

/// An object that is there already.
struct There {
    name: String,
    only: Only,
    revised: Revision,
}

/// What became of one entry.
enum Became {
    New,
    Changed,
    Refused(Unfit),
    Left,
}

/// Where entries go.
#[derive(Clone)]
struct Target {
    stores: Stores,
    mailbox: MailboxId,
    folder: FolderId,
    /// How names of objects end.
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

/// What of the entries has to be stored. Counts the others.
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
                // one that went meanwhile is new again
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

/// Takes a file into a calendar (`.ics`) or an address book (`.vcf`) of the caller: 50 MB and 20,000 entries at most. What is there by
/// its UID is replaced only if the file has a newer version. Nobody is invited.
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

/// Takes a file into a calendar (`.ics`) or an address book (`.vcf`) of a user: 50 MB and 20,000 entries at most. What is there by its
/// UID is replaced only if the file has a newer version. Nobody is invited.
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
