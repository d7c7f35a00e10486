//! CreateAttachment and DeleteAttachment, for drafts, calendar items and the photo of a contact.

use bytes::Bytes;
use posthouse_exchange::message::{DraftPatch, Message, NewAttachment};
use posthouse_items::mail;
use posthouse_store::ObjectKind;

use super::{
    NO_SUCH_ATTACHMENT,
    photo::{KEY as PHOTO_KEY, is_photo},
};
use crate::{
    calendar,
    edit::Edit,
    error::{Error, Result},
    extended::{self, Subject},
    ids::{AttachmentRef, Opaque},
    items::is_event,
    lookup::{self, Item, MessageItem},
    messages::{
        compose::{blocking, parse_attachment},
        draft,
    },
    objects,
    response::{Responses, batch},
    session::Session,
    xml::{Element, ElementExt, Xml, m, t},
};

const UNSUPPORTED: Error = Error::of(
    "ErrorInvalidOperation",
    "Only the attachments of drafts and events, and the photo of a contact, can be changed.",
);

/// Adds all attachments in one new version of the item, or none.
pub(crate) async fn create_attachment(session: &Session, request: &Element) -> Result<Xml> {
    let elements = batch(request.list("Attachments"))?;
    let added = add(session, request.required("ParentItemId")?, &elements).await;
    let mut responses = Responses::new("CreateAttachment");
    for (index, element) in elements.iter().enumerate() {
        responses.push(added.as_ref().map_err(Error::clone).and_then(|(item, keys)| {
            let key = *keys.get(index).ok_or(NO_SUCH_ATTACHMENT)?;
            let id = AttachmentRef { item: item.reference(), key }.encode();
            let id = with_root(t("AttachmentId").attribute("Id", id), item);
            Ok(vec![m("Attachments").with(t(element.local_name().to_owned()).with(id))])
        }));
    }
    Ok(responses.finish())
}

/// Returns the changed item and the key of each new attachment.
async fn add(session: &Session, id: &Element, elements: &[&Element]) -> Result<(Item, Vec<u64>)> {
    // The EWS Managed API names an attached message as the parent of that message's attachments.
    if AttachmentRef::of(id).is_ok() {
        return Err(UNSUPPORTED);
    }
    let item = lookup::item(session, id).await?;
    check_changeable(&item)?;
    let owned: Vec<_> = elements.iter().copied().cloned().collect();
    let parse = move || owned.iter().map(parse_attachment).collect::<Result<Vec<_>>>();
    let mut added = blocking(session, parse).await?;
    match (item, elements) {
        (Item::Message(message), _) => {
            let stored = mail::read(session, &message.folder, &message.item).await?;
            let (content, keys) = blocking(session, move || attach(&stored, added)).await?;
            Ok((replace(session, message, content).await?, keys))
        }
        (Item::Object(event), _) if is_event(&event) => {
            calendar::attachments::add(session, &event, added).await
        }
        (Item::Object(contact), [one]) if is_photo(one) => {
            let photo = added.pop().map(|photo| photo.content);
            Ok((Item::Object(objects::set_photo(session, &contact, photo).await?), vec![PHOTO_KEY]))
        }
        _ => Err(UNSUPPORTED),
    }
}

fn attach(stored: &[u8], added: Vec<NewAttachment>) -> Result<(Bytes, Vec<u64>)> {
    let old = Message::parse(stored);
    let patch = DraftPatch { added_attachments: added, ..DraftPatch::default() };
    let content = Bytes::from(patch.apply(&old));
    let found =
        find_keys(&Message::parse(&content), &patch.added_attachments, &old.attachment_keys())?;
    Ok((content, found))
}

/// Inline parts precede the others in a message, so the new ones are found by their content.
fn find_keys(new: &Message<'_>, added: &[NewAttachment], old_keys: &[u64]) -> Result<Vec<u64>> {
    let mut candidates: Vec<_> = (new.attachment_keys().into_iter().zip(new.attachments()))
        .filter(|(key, _)| !old_keys.contains(key))
        .map(|(key, one)| (key, one.name(), blake3::hash(&new.content_of(&one))))
        .collect();
    let find = |wanted: &NewAttachment| {
        let hash = blake3::hash(&wanted.content);
        let same = candidates.iter().enumerate().filter(|(_, (.., one))| *one == hash);
        let (index, _) = same.min_by_key(|(_, (_, name, _))| *name != wanted.name)?;
        Some(candidates.remove(index).0)
    };
    let too_many = Error::of("ErrorInvalidOperation", "The message has too many parts.");
    added.iter().map(find).collect::<Option<_>>().ok_or(too_many)
}

/// Returns `Attachments` with the ids of those that came with a new item, in the order of the
/// request. Without them, the EWS Managed API adds each attachment a second time.
pub(crate) async fn created_ids(session: &Session, item: &Item, list: &Element) -> Result<Xml> {
    let keys = match item {
        Item::Message(message) => {
            let stored = mail::read(session, &message.folder, &message.item).await?;
            let list = list.clone();
            let find = move || {
                let added = list.children().map(parse_attachment).collect::<Result<Vec<_>>>()?;
                find_keys(&Message::parse(&stored), &added, &[])
            };
            blocking(session, find).await?
        }
        Item::Object(event) if is_event(event) => {
            let list = list.clone();
            let find = move || {
                let added = list.children().map(parse_attachment).collect::<Result<Vec<_>>>()?;
                Ok(calendar::attachments::keys(&added))
            };
            blocking(session, find).await?
        }
        Item::Object(_) => list.children().map(|_| PHOTO_KEY).collect(),
    };
    let entry = |(element, key): (&Element, u64)| {
        let id = AttachmentRef { item: item.reference(), key }.encode();
        t(element.local_name().to_owned()).with(t("AttachmentId").attribute("Id", id))
    };
    Ok(t("Attachments").with_all(list.children().zip(keys).map(entry)))
}

/// Removes consecutive attachments of the same item in one new version.
pub(crate) async fn delete_attachment(session: &Session, request: &Element) -> Result<Xml> {
    let ids = batch(request.list("AttachmentIds").map(|id| AttachmentRef::of(id).ok()))?;
    let is_same_item = |a: &Option<AttachmentRef>, b: &Option<AttachmentRef>| {
        a.as_ref().map(|id| &id.item) == b.as_ref().map(|id| &id.item)
    };
    let (mut responses, mut is_busy) = (Responses::new("DeleteAttachment"), false);
    for group in ids.chunk_by(is_same_item) {
        let removed = if is_busy { Err(Error::BUSY) } else { remove(session, group).await };
        is_busy = removed.as_ref().is_err_and(Error::is_temporary);
        for id in group {
            responses.push(removed.as_ref().map_err(Error::clone).and_then(|(item, existed)| {
                id.as_ref().filter(|id| existed.contains(&id.key)).ok_or(NO_SUCH_ATTACHMENT)?;
                Ok(vec![with_root(m("RootItemId"), item)])
            }));
        }
    }
    Ok(responses.finish())
}

/// Returns the changed item and the keys of the attachments that it had.
async fn remove(session: &Session, ids: &[Option<AttachmentRef>]) -> Result<(Item, Vec<u64>)> {
    let first = ids.iter().flatten().next().ok_or(Error::MALFORMED_ID)?;
    let item = lookup::item_by_ref(session, &first.item).await?;
    check_changeable(&item)?;
    let unwanted: Vec<_> = ids.iter().flatten().map(|id| id.key).collect();
    match item {
        Item::Message(message) => {
            let stored = mail::read(session, &message.folder, &message.item).await?;
            let (content, keys) = blocking(session, move || detach(&stored, &unwanted)).await?;
            Ok((replace(session, message, content).await?, keys))
        }
        Item::Object(event) if is_event(&event) => {
            calendar::attachments::remove(session, &event, unwanted).await
        }
        Item::Object(contact) if unwanted.contains(&PHOTO_KEY) => {
            Ok((Item::Object(objects::set_photo(session, &contact, None).await?), vec![PHOTO_KEY]))
        }
        Item::Object(_) => Err(NO_SUCH_ATTACHMENT),
    }
}

fn detach(stored: &[u8], unwanted: &[u64]) -> Result<(Bytes, Vec<u64>)> {
    let old = Message::parse(stored);
    let old_keys = old.attachment_keys();
    let all = old_keys.iter().zip(old.attachments());
    let removed_attachments: Vec<_> =
        all.filter(|(key, _)| unwanted.contains(key)).map(|(_, one)| one.number).collect();
    if removed_attachments.is_empty() {
        return Err(NO_SUCH_ATTACHMENT);
    }
    Ok((DraftPatch { removed_attachments, ..DraftPatch::default() }.apply(&old).into(), old_keys))
}

fn check_changeable(item: &Item) -> Result<()> {
    let is_supported = match item {
        Item::Message(one) => {
            one.folder.check_writable()?;
            mail::is_draft(&one.folder, &one.item)
        }
        Item::Object(one) => {
            one.folder.check_writable()?;
            is_event(one) || one.object.row.facts.kind == ObjectKind::Contact
        }
    };
    is_supported.then_some(()).ok_or(UNSUPPORTED)
}

async fn replace(session: &Session, old: MessageItem, content: Bytes) -> Result<Item> {
    let content = draft::complete(session, content).await?;
    let new = Item::Message(draft::replace(session, &old, content).await?);
    let (old, edit) = (Item::Message(old), Edit::default());
    extended::store(session, Some(Subject::Item(&old)), Subject::Item(&new), &edit).await?;
    Ok(new)
}

fn with_root(element: Xml, item: &Item) -> Xml {
    let (id, change_key) = (item.reference().encode(), item.change_key().encode());
    element.attribute("RootItemId", id).attribute("RootItemChangeKey", change_key)
}
