//! Reads the attachments of events as blobs, and embeds blobs in the events that refer to them.

use std::sync::Arc;

use axum::body::Bytes;
use posthouse_calendar::{CalendarError, CalendarService, CollectionView};
use posthouse_groupware::{Calendar, attachment::embed_parts, js};
use posthouse_store::{Object as StoredObject, ObjectId};
use serde_json::Value;

use super::{
    kind::{RecordId, RecordKind},
    lookup::{find_object, views_of_kind},
    record_set::read_blob,
};
use crate::{
    codec::{MethodError, Object, SetError},
    mail::{MailAccount, blobs},
    server::{JmapAccount, JmapContext, MethodCall, Viewer},
};

/// The maximum number of blobs that one record can add. Each may require parsing a large object.
const MAX_BLOBS: usize = 100;

/// Returns the content of an attachment if the viewer may read its event. `source` is the id of a
/// stored record, or of a blob in iCalendar format.
pub(crate) async fn read(
    context: &Arc<JmapContext>,
    viewer: &Viewer,
    account: &JmapAccount,
    (source, digest): (&str, &str),
) -> Result<Option<Bytes>, MethodError> {
    let (service, digest) = (&context.calendar_service, digest.to_owned());
    let extract = move |text: &[u8]| {
        let calendar = Calendar::parse(text).ok()?;
        js::attachment_content(&calendar, &digest).map(Bytes::from)
    };
    if let Some(id) = RecordId::parse(source) {
        let views = context.folder_views(viewer, account).await?;
        let Some((view, object)) = find_entry(service, &views, id.object).await? else {
            return Ok(None);
        };
        let work = move |_: &CalendarService| {
            Ok::<_, MethodError>(extract(&view.visible_content(&object)[..]))
        };
        return service.compute(false, work).await;
    }
    let mail = MailAccount::open(context, viewer, account).await?;
    let Some(text) = read_calendar(&mail, source).await? else { return Ok(None) };
    service
        .compute(false, move |_: &CalendarService| Ok::<_, MethodError>(extract(&text[..])))
        .await
}

/// Returns a blob in iCalendar format. If it is a part of a message, it includes the other parts
/// to which it refers, and its participants have their present addresses.
pub(super) async fn read_calendar(
    mail: &MailAccount,
    id: &str,
) -> Result<Option<Bytes>, MethodError> {
    let Some(mut text) = blobs::read(mail, id).await? else { return Ok(None) };
    let Some((parent, _)) = id.rsplit_once('-') else { return Ok(Some(text)) };
    if let Some(email) = blobs::email_of(mail, id).await? {
        text = mail.context.calendar_service.readdress_message(text, email.received).await?;
    }
    let message = blobs::read(mail, parent).await?.unwrap_or_default();
    let embed = move |_: &CalendarService| {
        Ok::<_, MethodError>(Some(embed_parts(&text, &message).map_or(text, Bytes::from)))
    };
    mail.context.calendar_service.compute(false, embed).await
}

async fn find_entry(
    service: &CalendarService,
    all: &[CollectionView],
    id: ObjectId,
) -> Result<Option<(CollectionView, StoredObject)>, CalendarError> {
    for kind in [RecordKind::Event, RecordKind::Task, RecordKind::Note] {
        let views = views_of_kind(all, kind);
        if let Some((view, object)) = find_object(service, &views, kind, id).await? {
            return Ok(Some((view.clone(), object)));
        }
    }
    Ok(None)
}

/// Collects the links in `value` that refer to a blob, except the attachments of the record `own`.
fn collect_links<'v>(
    value: &'v mut Value,
    own: Option<&str>,
    found: &mut Vec<(String, &'v mut Value)>,
) {
    if let Some(id) = value["blobId"].as_str().map(str::to_owned) {
        if js::split_attachment_id(&id).is_none_or(|(source, _)| Some(source) != own) {
            found.push((id, value));
        }
    } else if let Value::Object(members) = value {
        for member in members.values_mut() {
            collect_links(member, own, found);
        }
    }
}

/// Embeds the content of the blobs to which a new record, or a patch to the object `own`, refers.
pub(super) async fn embed_blobs(
    call: &MethodCall,
    own: Option<ObjectId>,
    submitted: &mut Object,
) -> Result<(), SetError> {
    let (own, mut links) = (own.map(|id| RecordId::from_object(id).to_string()), Vec::new());
    for (path, value) in submitted.iter_mut() {
        if matches!(path.split('/').next(), Some("links" | "recurrenceOverrides")) {
            collect_links(value, own.as_deref(), &mut links);
        }
    }
    if links.len() > MAX_BLOBS {
        let reason = format!("At most {MAX_BLOBS} attachments can be added at once.");
        return Err(SetError::new("tooLarge", reason));
    }
    let mut remaining = js::MAX_ATTACHMENT_BYTES;
    for (id, link) in links {
        let content = match js::split_attachment_id(&id) {
            Some(parts) => read(&call.context, &call.viewer, &call.account, parts).await?,
            None => read_blob(call, call.resolve_id(&id)).await?,
        };
        let content = content
            .ok_or_else(|| SetError::invalid_property("links", "The attachment does not exist."))?;
        remaining = remaining.checked_sub(content.len()).ok_or_else(|| {
            let limit = js::MAX_ATTACHMENT_BYTES >> 20;
            SetError::new("tooLarge", format!("The attachments are larger than {limit} MB."))
        })?;
        let mut embedded = link.take();
        let encode = move |_: &CalendarService| {
            js::embed_attachment(&mut embedded, &content);
            Ok::<_, SetError>(embedded)
        };
        *link = call.context.calendar_service.compute(false, encode).await?;
    }
    Ok(())
}
