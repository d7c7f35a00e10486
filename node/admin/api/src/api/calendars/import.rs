//! Imports iCalendar, vCard and CSV files. No invitations are sent, and importing the same file
//! again is safe.

use std::{collections::HashMap, sync::Arc, time::Duration};

use axum::{Json, body::Bytes, extract::State};
use futures_util::{StreamExt, TryStreamExt, stream};
use posthouse_api_macros::operation;
use posthouse_api_types::{CalendarImport, CharsetGuess, SkippedImportEntry};
use posthouse_calendar::{
    CalendarError, CalendarService, CollectionView, ImportedObject, property,
};
use posthouse_groupware::{FileWarning, Revision, ics_file};
use posthouse_migration::entries::{ParsedObject, RejectedObject, content_hash, revision};
use posthouse_store::{BodyHash, ObjectFolder, ObjectSelector, Precondition, Refusal};
use serde::Deserialize;
use tokio::{sync::Semaphore, time::Instant};
use utoipa::IntoParams;
use uuid::Uuid;

use super::{entries::parse_entries, naming::display_name, open};
use crate::{
    Caller, HttpContext, Problem,
    api::sharing::mailbox_access::MailboxAccess,
    problem::{Params, PathParams},
};

pub(crate) const MAX_IMPORT_BYTES: usize = 50 << 20;
const _: () =
    assert!(MAX_IMPORT_BYTES <= ics_file::MAX_FILE_SIZE, "a file that is taken must be read");
/// The maximum number of rejection reasons in a response.
const MAX_REASONS: usize = 20;
/// The maximum number of warnings in a response, which exceeds the number of Outlook's columns.
const MAX_WARNINGS: usize = 100;
/// The number of objects that are stored concurrently, so that they share disk syncs.
const MAX_CONCURRENT_WRITES: usize = 64;
/// Limits how many files are parsed concurrently. Parsing takes many times a file's size in memory.
static PARSE_PERMITS: Semaphore = Semaphore::const_new(1);
/// How long one request spends storing entries. The remaining entries are stored when the file is
/// imported again. Browsers time out after two minutes, which includes the upload.
const IMPORT_TIME_BUDGET: Duration = Duration::from_secs(60);

/// The options of an import.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CalendarImportParams {
    /// Returns the result that the import would have, and stores nothing.
    #[serde(default)]
    dry_run: bool,
    /// The charset by its web name, such as `windows-1252` or `macintosh`. It is guessed if
    /// omitted. A byte order mark takes precedence.
    charset: Option<String>,
}

fn record_rejection(report: &mut CalendarImport, (what, why): RejectedObject) {
    report.refused += 1;
    if report.reasons.len() < MAX_REASONS {
        report.reasons.push(SkippedImportEntry { what, why });
    }
}

/// Returns the first warnings, and a last one that counts the others.
fn list_warnings(warnings: Vec<FileWarning>) -> Vec<SkippedImportEntry> {
    let omitted = warnings.len().saturating_sub(MAX_WARNINGS);
    let count = (omitted > 0).then(|| FileWarning::new("…", &format!("{omitted} more warnings")));
    let listed = warnings.into_iter().take(MAX_WARNINGS).chain(count);
    listed
        .map(|warning| SkippedImportEntry { what: warning.subject, why: warning.reason })
        .collect()
}

/// A stored object with the same UID as an imported entry.
struct ExistingObject {
    name: String,
    only: Precondition,
    revised: Revision,
    content: BodyHash,
}

enum EntryOutcome {
    New,
    Changed,
    Refused(RejectedObject),
    Deferred,
}

/// The folder into which entries are imported.
#[derive(Clone)]
struct ImportTarget {
    calendar: Arc<CalendarService>,
    view: Arc<CollectionView>,
    deadline: Instant,
}

impl ImportTarget {
    async fn store(
        self,
        (entry, existing): (ParsedObject, Option<ExistingObject>),
    ) -> Result<EntryOutcome, Problem> {
        if Instant::now() > self.deadline {
            return Ok(EntryOutcome::Deferred);
        }
        let ParsedObject { label, text, metadata: facts, .. } = entry;
        let is_new = existing.is_none();
        let (name, precondition) = match existing {
            Some(existing) => (existing.name, existing.only),
            None => (self.view.new_object_name(), Precondition::NotExists),
        };
        let object = ImportedObject { name, text: text.into(), facts, precondition };
        match self.calendar.import_object(&self.view, object).await {
            Ok(()) if is_new => Ok(EntryOutcome::New),
            Ok(()) => Ok(EntryOutcome::Changed),
            Err(CalendarError::Refused(refusal)) => {
                Ok(EntryOutcome::Refused((label, describe_refusal(&refusal))))
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn describe_refusal(refusal: &Refusal) -> String {
    match refusal {
        Refusal::OverQuota(_) => "the mailbox is full".to_owned(),
        Refusal::PreconditionFailed | Refusal::UidConflict(_) => {
            "a client saved the same entry at the same time: import the file again".to_owned()
        }
        other => other.to_string(),
    }
}

/// Returns the entries that must be stored, each with the existing object that has its UID. The
/// other entries are counted as unchanged in `report`.
async fn plan(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: &ObjectFolder,
    (entries, report): (Vec<ParsedObject>, &mut CalendarImport),
) -> Result<Vec<(ParsedObject, Option<ExistingObject>)>, Problem> {
    let mut known: HashMap<String, (String, BodyHash)> = HashMap::new();
    home.objects(context, folder, (ObjectSelector::All, false), |object| {
        known.insert(object.row.facts.ident, (object.row.name, object.body));
    })
    .await?;
    let (mut steps, mut others) = (Vec::new(), Vec::new());
    for entry in entries {
        match known.remove(&entry.metadata.ident) {
            None => steps.push((entry, None)),
            Some((_, body)) if body == entry.hash => report.same += 1,
            Some((name, _)) => others.push((entry, name)),
        }
    }
    while !others.is_empty() {
        let rest = others.split_off(others.len().min(ObjectSelector::MAX_KEYS));
        let batch = std::mem::replace(&mut others, rest);
        let names = batch.iter().map(|(_, name)| name.clone()).collect();
        let mut stored: HashMap<String, ExistingObject> = HashMap::new();
        home.objects(context, folder, (ObjectSelector::Names(names), true), |object| {
            let (only, revised) = (Precondition::Body(object.body), revision(&object));
            let content = content_hash(object.content.as_deref().unwrap_or_default());
            let name = object.row.name;
            stored.insert(name.clone(), ExistingObject { name, only, revised, content });
        })
        .await?;
        for (entry, name) in batch {
            match stored.remove(&name) {
                Some(existing)
                    if entry.revised.is_none_or(|revised| revised <= existing.revised)
                        || content_hash(&entry.text) == existing.content =>
                {
                    report.same += 1;
                }
                // An object that was deleted in the meantime is imported as new.
                existing => steps.push((entry, existing)),
            }
        }
    }
    Ok(steps)
}

async fn import(
    context: &HttpContext,
    home: &MailboxAccess,
    folder: u64,
    file: Bytes,
    params: CalendarImportParams,
) -> Result<Json<CalendarImport>, Problem> {
    let deadline = Instant::now() + IMPORT_TIME_BUDGET;
    let view = Arc::new(open(context, home, folder).await?);
    let folder = view.folder.clone();
    if folder.is_managed() {
        let text = "this calendar is read-only, because the server maintains its events";
        return Err(Problem::invalid("calendar", text));
    }
    let target_folder = folder.clone();
    let address = context.directory.address_of(&home.owner).unwrap_or_default();
    let charset = crate::api::imports::text::declared_charset(params.charset.as_deref())?;
    posthouse_memory::charge(file.len()).await;
    let permit = PARSE_PERMITS.acquire().await;
    let read = tokio::task::spawn_blocking(move || {
        parse_entries(&target_folder, &file, charset, &address)
    })
    .await;
    drop(permit);
    let (parsed, guess) = read.map_err(|error| Problem::internal(&error.to_string()))??;
    let warnings = list_warnings(parsed.warnings);
    let guess = guess.map(|guess| CharsetGuess { charset: guess.charset, names: guess.names });
    let mut report = CalendarImport { warnings, guess, ..CalendarImport::default() };
    let mut entries = Vec::new();
    for object in parsed.objects {
        match object {
            Ok(entry) => entries.push(entry),
            Err(reason) => record_rejection(&mut report, reason),
        }
    }
    let steps = plan(context, home, &folder, (entries, &mut report)).await?;
    if params.dry_run {
        report.new = steps.iter().filter(|(_, existing)| existing.is_none()).count();
        report.changed = steps.len() - report.new;
        home.audit(context, format!("previewed an import into {}", display_name(&folder))).await?;
        return Ok(Json(report));
    }
    let properties = property::from_import(&folder, &parsed.properties);
    context.calendar.update_folder(&view, properties).await?;
    let target = ImportTarget { calendar: context.calendar.clone(), view, deadline };
    let mut outcomes = stream::iter(steps)
        .map(|step| target.clone().store(step))
        .buffer_unordered(MAX_CONCURRENT_WRITES);
    while let Some(one) = outcomes.try_next().await? {
        match one {
            EntryOutcome::New => report.new += 1,
            EntryOutcome::Changed => report.changed += 1,
            EntryOutcome::Refused(reason) => record_rejection(&mut report, reason),
            EntryOutcome::Deferred => report.left += 1,
        }
    }
    let (count, name) = (report.new + report.changed, display_name(&folder));
    home.audit(context, format!("imported {count} entries into {name}")).await?;
    Ok(Json(report))
}

/// Imports a file of up to 50 MB and 20,000 entries into one of the caller's calendars (`.ics`) or
/// address books (`.vcf` or `.csv`). An entry with the same UID is replaced only by a newer
/// version. No invitations are sent.
#[operation(POST "/session/calendars/{calendar}/import", Authenticated, without_quorum,
    max_body = MAX_IMPORT_BYTES, tag = "session",
    request_body(content_type = "application/octet-stream", content = Vec<u8>))]
async fn import_own_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(calendar): PathParams<u64>,
    Params(params): Params<CalendarImportParams>,
    file: Bytes,
) -> Result<Json<CalendarImport>, Problem> {
    import(&context, &MailboxAccess::for_owner(&caller)?, calendar, file, params).await
}

/// Imports a file of up to 50 MB and 20,000 entries into a user's calendar (`.ics`) or address book
/// (`.vcf` or `.csv`). An entry with the same UID is replaced only by a newer version. No
/// invitations are sent.
#[operation(POST "/users/{id}/calendars/{calendar}/import", ChangeAccounts,
    max_body = MAX_IMPORT_BYTES, tag = "users",
    request_body(content_type = "application/octet-stream", content = Vec<u8>))]
async fn import_user_calendar(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, calendar)): PathParams<(Uuid, u64)>,
    Params(params): Params<CalendarImportParams>,
    file: Bytes,
) -> Result<Json<CalendarImport>, Problem> {
    import(&context, &MailboxAccess::for_update(&context, &caller, id)?, calendar, file, params)
        .await
}
