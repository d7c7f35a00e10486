//! Read methods for EmailSubmission: the messages that a user has submitted and their status
//! (RFC 8621 §7).

use std::collections::BTreeMap;

use posthouse_store::{MailboxId, Submission, Submissions, UndoStatus};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{envelope::Envelope, listing};
use crate::{
    codec::{Changes, Get, MethodError, Object, Query, read_date, utc_date},
    serve::{Answer, Call, Context, Viewer},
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
pub(super) struct Note {
    pub(super) account: String,
    pub(super) identity: String,
    pub(super) email: String,
    pub(super) thread: String,
    pub(super) subject: String,
    pub(super) envelope: Envelope,
}

impl Note {
    /// Returns the metadata of a submission if the submission is visible in the call's account.
    pub(super) fn of(call: &Call, submission: &Submission) -> Option<Self> {
        let note: Self = serde_json::from_str(&submission.note).ok()?;
        (!submission.forgotten && note.account == call.account.id()).then_some(note)
    }
}

pub(super) fn id_of(submission: &Submission) -> String {
    format!("u{:032x}", submission.id.0)
}

pub(super) fn record(submission: &Submission, note: &Note) -> Value {
    let status = match submission.status {
        UndoStatus::Pending => "pending",
        UndoStatus::Final => "final",
        UndoStatus::Cancelled => "canceled",
    };
    json!({
        "id": id_of(submission), "identityId": note.identity, "emailId": note.email,
        "threadId": note.thread, "envelope": note.envelope, "subject": note.subject,
        "sendAt": utc_date(submission.send_at.seconds() as i64), "undoStatus": status,
        "deliveryStatus": null, "dsnBlobIds": [], "mdnBlobIds": [],
    })
}

pub(super) async fn all(call: &Call) -> Result<Submissions, MethodError> {
    Ok(call.context.stores.submissions(MailboxId(call.viewer.id().0), None, true).await?)
}

fn records(call: &Call, found: &Submissions) -> Vec<Value> {
    found.all.iter().filter_map(|(_, one)| Some(record(one, &Note::of(call, one)?))).collect()
}

/// For each store that has submissions: the number of its latest change, and its submission count
/// at that point.
type Marks = BTreeMap<u64, (u64, usize)>;

fn marks(found: &Submissions) -> Marks {
    let mut marks = Marks::new();
    for (store, one) in &found.all {
        let (last, count) = marks.entry(store.0).or_default();
        (*last, *count) = (one.changed.max(*last), *count + 1);
    }
    marks
}

pub(super) fn state_of(found: &Submissions) -> String {
    let parts =
        marks(found).into_iter().map(|(store, (last, count))| format!("{store}.{last}.{count}-"));
    parts.chain(["u".to_owned()]).collect()
}

fn read_state(state: &str) -> Option<Marks> {
    let part = |part: &str| {
        let (store, rest) = part.split_once('.')?;
        let (last, count) = rest.split_once('.')?;
        Some((store.parse().ok()?, (last.parse().ok()?, count.parse().ok()?)))
    };
    state.strip_suffix('u')?.split_terminator('-').map(part).collect()
}

pub(super) async fn state(context: &Context, viewer: &Viewer) -> Result<String, MethodError> {
    Ok(state_of(&context.stores.submissions(MailboxId(viewer.id().0), None, false).await?))
}

pub(super) async fn get(call: &mut Call, arguments: Object) -> Answer {
    let mut get = Get::read(&arguments)?;
    get.check(&PROPERTIES)?;
    let usual = PROPERTIES.iter().filter(|name| **name != "subject");
    get.properties.get_or_insert_with(|| usual.map(ToString::to_string).collect());
    get.ids.iter_mut().flatten().for_each(|id| *id = call.id(id).to_owned());
    let found = all(call).await?;
    Ok(get.answer(&state_of(&found), records(call, &found)))
}

pub(super) async fn changes(call: &mut Call, arguments: Object) -> Answer {
    let changes = Changes::read(&arguments)?;
    let since = read_state(&changes.since_state).ok_or_else(Changes::forgotten)?;
    let found = all(call).await?;
    // Old submissions expire without a tombstone, which only the count reveals.
    let is_whole = |(store, (last, count)): (&u64, &(u64, usize))| {
        found.all.iter().filter(|(at, one)| at.0 == *store && one.made <= *last).count() == *count
    };
    let mut ids: [Vec<String>; 3] = Default::default();
    for (store, one) in &found.all {
        let last = since.get(&store.0).map_or(0, |(last, _)| *last);
        let note = serde_json::from_str::<Note>(&one.note);
        let list = match (one.made > last, one.forgotten) {
            _ if one.changed <= last
                || !note.is_ok_and(|note| note.account == call.account.id()) =>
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
    if !since.iter().all(is_whole) || ids.iter().map(Vec::len).sum::<usize>() > changes.most() {
        return Err(Changes::forgotten());
    }
    Ok(changes.answer(&state_of(&found), false, ids))
}

fn condition(name: &str, value: &Value, record: &Value) -> Option<bool> {
    let at = record["sendAt"].as_str().and_then(read_date).unwrap_or(0);
    match name {
        "identityIds" | "emailIds" | "threadIds" => {
            listing::among(&record[name.strip_suffix('s')?], value)
        }
        "undoStatus" => Some(record[name] == value.as_str()?),
        "before" => Some(at < read_date(value.as_str()?)?),
        "after" => Some(at >= read_date(value.as_str()?)?),
        _ => None,
    }
}

pub(super) async fn query(call: &mut Call, arguments: Object) -> Answer {
    let mut query = Query::read(&arguments)?;
    // RFC 8621 §7.3 calls this sort property `sentAt`.
    for key in query.sort.iter_mut().filter(|key| key.property == "sentAt") {
        "sendAt".clone_into(&mut key.property);
    }
    let (found, orders) = (all(call).await?, ["emailId", "threadId", "sendAt"]);
    listing::answer(&query, (condition, &orders), &state_of(&found), records(call, &found))
}
