//! Searches the queue in parts, so that no request takes long however many messages are queued.

use std::{
    sync::{Arc, LazyLock},
    time::Duration,
};

use axum::{Json, extract::State, http::StatusCode};
use parking_lot::Mutex;
use posthouse_api_macros::operation;
use posthouse_api_types::{QueueMatch, QueueMatches};
use posthouse_cache::Cache;
use posthouse_mime::fold_case;
use posthouse_mta::tracking::subject_of;
use posthouse_store::{DeliveryId, SpoolEntry, SpoolId};
use serde::Deserialize;
use utoipa::IntoParams;

use super::{queue_stores, sending, view};
use crate::{HttpContext, Problem, problem::Params, validate};

/// The maximum number of entries that one request examines.
const MAX_SCANNED: u32 = 500;
/// The time after which a request returns what it has found so far.
const TIME_LIMIT: Duration = Duration::from_secs(2);
const MAX_SUBJECT_CHARS: usize = 300;
const MAX_CACHED_SUBJECTS: usize = 50_000;

/// Neither a queue entry nor a scheduled message has a subject, and the store returns only whole
/// messages, which are too expensive to load for every search.
pub(super) static SUBJECTS: LazyLock<Mutex<Cache<SubjectKey, String, MAX_CACHED_SUBJECTS>>> =
    LazyLock::new(Mutex::default);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum SubjectKey {
    /// The hash of a queued message.
    Queued([u8; 32]),
    Scheduled(DeliveryId),
}

/// The text to find and the part of the queue to examine.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct QueueSearch {
    /// Any part of the sender, a recipient, the subject or the last error, ignoring case; empty for
    /// all messages.
    #[serde(default)]
    text: String,
    /// The value of `next` in the previous response.
    #[serde(default)]
    after: u64,
}

pub(super) fn shorten(subject: &str) -> String {
    subject.chars().filter(|c| !c.is_control()).take(MAX_SUBJECT_CHARS).collect()
}

async fn load_subject(context: &HttpContext, entry: &SpoolEntry) -> Result<String, Problem> {
    let key = SubjectKey::Queued(entry.body.0);
    let cached = SUBJECTS.lock().get(&key).cloned();
    if let Some(subject) = cached {
        return Ok(subject);
    }
    let message = queue_stores(context).in_store(entry.id.store()).spool_body(entry.id).await?;
    let subject = shorten(&subject_of(&context.env, &message).await);
    SUBJECTS.lock().insert(key, subject.clone());
    Ok(subject)
}

fn is_match(entry: &SpoolEntry, subject: Option<&str>, folded: &str) -> bool {
    let contains = |text: &str| fold_case(text).contains(folded);
    contains(&entry.envelope.sender)
        || subject.is_some_and(contains)
        || entry.recipients.iter().any(|to| {
            contains(&to.recipient.address) || to.last_error.as_deref().is_some_and(contains)
        })
}

/// Examines entries of one store. `next` is set only if that store may have more.
async fn scan(context: &HttpContext, entries: Vec<SpoolEntry>, folded: &str) -> QueueMatches {
    let deadline = context.env.clock.monotonic() + TIME_LIMIT;
    let (mut found, gate) = (QueueMatches::default(), sending::gate(context));
    for entry in entries {
        let id = entry.id.0;
        found.scanned += 1;
        match load_subject(context, &entry).await {
            // The message has left the queue since the entries were listed.
            Err(problem) if problem.status == StatusCode::NOT_FOUND.as_u16() => {}
            loaded => {
                let subject = loaded.ok();
                found.incomplete |= subject.is_none();
                if is_match(&entry, subject.as_deref(), folded) {
                    found.items.push(QueueMatch { entry: view(&gate, entry), subject });
                }
            }
        }
        if found.scanned == MAX_SCANNED || context.env.clock.monotonic() >= deadline {
            found.next = Some(id);
            break;
        }
    }
    found
}

/// Searches one part of the queue and returns the matches with their subjects.
///
/// To search the whole queue, repeat the request with `after` set to `next` until `next` is null.
#[operation(GET "/queue/search", Read, tag = "queue")]
async fn search_queue(
    State(context): State<Arc<HttpContext>>,
    Params(search): Params<QueueSearch>,
) -> Result<Json<QueueMatches>, Problem> {
    let folded = fold_case(&validate::line("text", &search.text)?);
    let after = SpoolId(search.after);
    let mut stores = context.stores.all();
    stores.retain(|store| SpoolId::base(*store) >= SpoolId::base(after.store()));
    let Some(&store) = stores.first() else { return Ok(Json(QueueMatches::default())) };
    let after = after.max(SpoolId::base(store));
    let entries = queue_stores(&context).in_store(store).spool(after, MAX_SCANNED, None).await;
    let mut found = match entries {
        Ok(entries) => scan(&context, entries, &folded).await,
        // The search continues, because the other stores may be available.
        _ => QueueMatches { incomplete: true, ..QueueMatches::default() },
    };
    found.next = found.next.or(stores.get(1).map(|next| SpoolId::base(*next).0));
    Ok(Json(found))
}
