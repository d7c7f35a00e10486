//! Read methods for emails and threads: `/get`, `/changes` and `Email/parse`.

use posthouse_mime::Header;
use posthouse_store::{Changed, Email, EmailId, EmailQuery, Filter, Start, ThreadId};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Mail, blobs, ids, keywords,
    message::{
        Letter,
        properties::{Room, Teller, Wishes, of_envelope},
    },
    work::apart,
};
use crate::{
    codec::{Changes, Get, MethodError, Object, arguments, limits, utc_date},
    serve::{Answer, Call},
};

/// Parses the arguments of `/get` and resolves creation ids.
pub(super) fn read_get(call: &Call, all: &Object) -> Result<Get, MethodError> {
    let mut get = Get::read(all)?;
    for id in get.ids.iter_mut().flatten() {
        *id = call.id(id).to_owned();
    }
    Ok(get)
}

/// Lists all emails, or one per thread, for a `/get` call without `ids`.
async fn everything(mail: &Mail, collapse: bool) -> Result<Vec<(EmailId, ThreadId)>, MethodError> {
    let (filter, start, limit) =
        (Filter::And(Vec::new()), Start::Position(0), limits::GET as u32 + 1);
    let query = EmailQuery { filter, sort: Vec::new(), collapse, start, limit, total: false };
    let all =
        Some(mail.emails.query(query).await?.value.ids).filter(|all| all.len() <= limits::GET);
    all.ok_or_else(|| MethodError::new("requestTooLarge", "there are too many: name them"))
}

pub(super) async fn get(call: &mut Call, all: Object) -> Answer {
    let (get, wishes) = (read_get(call, &all)?, std::sync::Arc::new(Wishes::read(&all, true)?));
    let mail = Mail::of(call).await?;
    let wanted = match &get.ids {
        Some(all) => all.iter().filter_map(|id| ids::read_email(id)).collect(),
        None => everything(&mail, false).await?.into_iter().map(|(id, _)| id).collect(),
    };
    let found = mail.emails.get(wanted, wishes.needs_structure()).await?;
    let (mut records, mut room) = (Vec::new(), Room::default());
    for email in found.value {
        let mut record: Object = wishes
            .names()
            .chain(["id"])
            .filter_map(|name| Some((name.to_owned(), stored(&email, name)?)))
            .collect();
        // Address lists, which can have thousands of recipients, are the only large stored
        // properties.
        let people = record.values().filter_map(Value::as_array).map(Vec::len).sum::<usize>();
        room.take(people * 128)?;
        if wishes.needs_bytes() {
            let Some(bytes) = mail.bytes(&email).await? else { continue };
            let (wishes, place) = (wishes.clone(), mail.place(blobs::of_email(email.id)));
            let tell = move || {
                let letter = Letter::read(bytes);
                let done = Teller::new(&letter, &place, &wishes, &room).complete(&mut record);
                done.map(|()| (record, room))
            };
            (record, room) = apart(&mail.context, &mail.viewer, tell).await??;
        }
        records.push(record.into());
    }
    Ok(Get { properties: None, ..get }.answer(&mail.state(found.state), records))
}

/// Returns a property that is available without reading the message.
fn stored(email: &Email, name: &str) -> Option<Value> {
    Some(match name {
        "id" => json!(ids::email(email.id)),
        "blobId" => json!(blobs::of_email(email.id)),
        "threadId" => json!(ids::thread(email.thread)),
        "mailboxIds" => json!({ ids::folder(email.folder): true }),
        "keywords" => keywords::of(&email.flags),
        "size" => json!(email.size),
        "receivedAt" => json!(utc_date(email.received.seconds() as i64)),
        "preview" => json!(email.preview),
        "hasAttachment" => json!(email.has_attachment),
        _ => return of_envelope(&email.structure.as_ref()?.envelope, name),
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Parse {
    blob_ids: Vec<String>,
}

/// Returns whether the bytes begin with a header field.
pub(super) fn is_message(bytes: &[u8]) -> bool {
    Header::of(bytes.get(..1 << 16).unwrap_or(bytes)).fields().next().is_some()
}

pub(super) async fn parse(call: &mut Call, all: Object) -> Answer {
    let (Parse { blob_ids }, wishes) =
        (arguments(&all)?, std::sync::Arc::new(Wishes::read(&all, false)?));
    if blob_ids.len() > limits::GET {
        return Err(MethodError::new("requestTooLarge", "too many blobs"));
    }
    let mail = Mail::of(call).await?;
    let (mut parsed, mut odd, mut missing, mut room) =
        (Value::Null, Vec::new(), Vec::new(), Room::default());
    for id in blob_ids {
        match blobs::read(&mail, &id).await? {
            None => missing.push(id),
            Some(bytes) if !is_message(&bytes) => odd.push(id),
            Some(bytes) => {
                let (wishes, place) = (wishes.clone(), mail.place(id.clone()));
                let tell = move || {
                    let (letter, mut record) = (Letter::read(bytes), Object::new());
                    let done = Teller::new(&letter, &place, &wishes, &room).complete(&mut record);
                    done.map(|()| (Value::Object(record), room))
                };
                (parsed[id], room) = apart(&mail.context, &mail.viewer, tell).await??;
            }
        }
    }
    let listed = |ids: Vec<String>| Some(ids).filter(|ids| !ids.is_empty());
    Ok(json!({ "parsed": parsed, "notParsable": listed(odd), "notFound": listed(missing) }))
}

pub(super) async fn threads(call: &mut Call, all: Object) -> Answer {
    let get = read_get(call, &all)?;
    get.check(&["id", "emailIds"])?;
    let mail = Mail::of(call).await?;
    let wanted = match &get.ids {
        Some(all) => all.iter().filter_map(|id| ids::read_thread(id)).collect(),
        None => everything(&mail, true).await?.into_iter().map(|(_, id)| id).collect(),
    };
    let found = mail.emails.threads(wanted).await?;
    let records = found.value.into_iter().map(|thread| {
        let emails: Vec<_> = thread.emails.into_iter().map(ids::email).collect();
        json!({ "id": ids::thread(thread.id), "emailIds": emails })
    });
    Ok(get.answer(&mail.state(found.state), records))
}

pub(super) fn lists<Id: Copy>(changed: &Changed<Id>, id: fn(Id) -> String) -> [Vec<String>; 3] {
    [&changed.created, &changed.updated, &changed.destroyed]
        .map(|all| all.iter().copied().map(id).collect())
}

pub(super) async fn changes(call: &mut Call, all: Object) -> Answer {
    let (changes, mail) = (Changes::read(&all)?, Mail::of(call).await?);
    let since = mail.read_state(&changes.since_state).ok_or_else(Changes::forgotten)?;
    let changed = mail.emails.changes(since, changes.most() as u32).await?.value;
    Ok(changes.answer(&mail.state(changed.upto), changed.more, lists(&changed, ids::email)))
}

pub(super) async fn thread_changes(call: &mut Call, all: Object) -> Answer {
    let (changes, mail) = (Changes::read(&all)?, Mail::of(call).await?);
    let since = mail.read_state(&changes.since_state).ok_or_else(Changes::forgotten)?;
    let changed = mail.emails.thread_changes(since, changes.most() as u32).await?.value;
    Ok(changes.answer(&mail.state(changed.upto), changed.more, lists(&changed, ids::thread)))
}
