//! Read methods for EmailSubmission: the messages that a user has submitted and their status
//! (RFC 8621 §7).

use std::collections::BTreeMap;

use posthouse_store::{MailboxId, Submission, Submissions, UndoStatus};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{envelope::Envelope, memory_query};
use crate::{
    codec::{
        ChangesRequest, GetRequest, MethodError, Object, QueryRequest, format_utc_date, parse_date,
    },
    server::{JmapContext, MethodCall, MethodResult, Viewer},
};

const PROPERTIES: [&str; 11] = [
    "id",
    "identityId",
    "emailId",
    "threadId",
    "envelope",
    "sendAt",
    "undoStatus",
    "deliveryStatus",
    "dsnBlobIds",
    "mdnBlobIds",
    "subject",
];

/// The JMAP data that the store keeps with a submission. A submission belongs to the viewer,
/// whichever account holds the email, so members of a shared mailbox do not see each other's
/// submissions.
#[derive(Serialize, Deserialize)]
pub(super) struct SubmissionMetadata {
    pub(super) account: String,
    pub(super) identity: String,
    pub(super) email: String,
    pub(super) thread: String,
    pub(super) subject: String,
    pub(super) envelope: Envelope,
}

impl SubmissionMetadata {
    /// Returns the metadata of a submission if the submission is visible in the call's account.
    pub(super) fn from_submission(call: &MethodCall, submission: &Submission) -> Option<Self> {
        let metadata: Self = serde_json::from_str(&submission.note).ok()?;
        (!submission.hidden && metadata.account == call.account.id()).then_some(metadata)
    }
}

pub(super) fn id_of(submission: &Submission) -> String {
    format!("u{:032x}", submission.id.0)
}

pub(super) fn record(submission: &Submission, metadata: &SubmissionMetadata) -> Value {
    let status = match submission.status {
        UndoStatus::Pending => "pending",
        UndoStatus::Final => "final",
        UndoStatus::Cancelled => "canceled",
    };
    json!({
        "id": id_of(submission), "identityId": metadata.identity, "emailId": metadata.email,
        "threadId": metadata.thread, "envelope": metadata.envelope, "subject": metadata.subject,
        "sendAt": format_utc_date(submission.send_at.seconds() as i64), "undoStatus": status,
        "deliveryStatus": null, "dsnBlobIds": [], "mdnBlobIds": [],
    })
}

pub(super) async fn load_all(call: &MethodCall) -> Result<Submissions, MethodError> {
    Ok(call.context.stores.submissions(MailboxId(call.viewer.id().0), None, true).await?)
}

fn records(call: &MethodCall, found: &Submissions) -> Vec<Value> {
    found
        .all
        .iter()
        .filter_map(|(_, one)| Some(record(one, &SubmissionMetadata::from_submission(call, one)?)))
        .collect()
}

/// For each store that has submissions: the number of its latest change, and its submission count
/// at that point.
type StoreCursors = BTreeMap<u64, (u64, usize)>;

fn store_cursors(found: &Submissions) -> StoreCursors {
    let mut cursors = StoreCursors::new();
    for (store, one) in &found.all {
        let (last, count) = cursors.entry(store.0).or_default();
        (*last, *count) = (one.changed.max(*last), *count + 1);
    }
    cursors
}

pub(super) fn state_of(found: &Submissions) -> String {
    let parts = store_cursors(found)
        .into_iter()
        .map(|(store, (last, count))| format!("{store}.{last}.{count}-"));
    parts.chain(["u".to_owned()]).collect()
}

fn parse_state(state: &str) -> Option<StoreCursors> {
    let part = |part: &str| {
        let (store, rest) = part.split_once('.')?;
        let (last, count) = rest.split_once('.')?;
        Some((store.parse().ok()?, (last.parse().ok()?, count.parse().ok()?)))
    };
    state.strip_suffix('u')?.split_terminator('-').map(part).collect()
}

pub(super) async fn state(context: &JmapContext, viewer: &Viewer) -> Result<String, MethodError> {
    Ok(state_of(&context.stores.submissions(MailboxId(viewer.id().0), None, false).await?))
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let mut get = GetRequest::parse(&arguments)?;
    get.check_properties(&PROPERTIES)?;
    let defaults = PROPERTIES.iter().filter(|name| **name != "subject");
    get.properties.get_or_insert_with(|| defaults.map(ToString::to_string).collect());
    get.ids.iter_mut().flatten().for_each(|id| *id = call.resolve_id(id).to_owned());
    let found = load_all(call).await?;
    Ok(get.response(&state_of(&found), records(call, &found)))
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let changes = ChangesRequest::parse(&arguments)?;
    let since = parse_state(&changes.since_state).ok_or_else(ChangesRequest::cannot_calculate)?;
    let found = load_all(call).await?;
    // Old submissions expire without leaving a tombstone. An expiry is detected by comparing the
    // number of remaining submissions with the count in the client's state.
    let is_complete = |(store, (last, count)): (&u64, &(u64, usize))| {
        found.all.iter().filter(|(at, one)| at.0 == *store && one.created <= *last).count()
            == *count
    };
    let mut ids: [Vec<String>; 3] = Default::default();
    for (store, one) in &found.all {
        let last = since.get(&store.0).map_or(0, |(last, _)| *last);
        let metadata = serde_json::from_str::<SubmissionMetadata>(&one.note);
        let list = match (one.created > last, one.hidden) {
            _ if one.changed <= last
                || !metadata.is_ok_and(|metadata| metadata.account == call.account.id()) =>
            {
                continue;
            }
            (true, true) => continue,
            (true, false) => 0,
            (false, false) => 1,
            (false, true) => 2,
        };
        ids[list].push(id_of(one));
    }
    if !since.iter().all(is_complete) || ids.iter().map(Vec::len).sum::<usize>() > changes.max_ids()
    {
        return Err(ChangesRequest::cannot_calculate());
    }
    Ok(changes.response(&state_of(&found), false, ids))
}

fn evaluate_condition(name: &str, value: &Value, record: &Value) -> Option<bool> {
    let at = record["sendAt"].as_str().and_then(parse_date).unwrap_or(0);
    match name {
        "identityIds" | "emailIds" | "threadIds" => {
            memory_query::is_in_list(&record[name.strip_suffix('s')?], value)
        }
        "undoStatus" => Some(record[name] == value.as_str()?),
        "before" => Some(at < parse_date(value.as_str()?)?),
        "after" => Some(at >= parse_date(value.as_str()?)?),
        _ => None,
    }
}

pub(super) async fn query(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let mut query = QueryRequest::parse(&arguments)?;
    // RFC 8621 §7.3 names the sort property `sentAt`, but the record's property is `sendAt`.
    for key in query.sort.iter_mut().filter(|key| key.property == "sentAt") {
        "sendAt".clone_into(&mut key.property);
    }
    let (found, sort_properties) = (load_all(call).await?, ["emailId", "threadId", "sendAt"]);
    memory_query::run(
        &query,
        evaluate_condition,
        &sort_properties,
        &state_of(&found),
        records(call, &found),
    )
}
