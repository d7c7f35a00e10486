//! GetAttachment, and the keys by which attachments are identified.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use posthouse_exchange::message::{Attachment, Message};
use posthouse_items::mail::compute;

use super::{NO_SUCH_ATTACHMENT, photo};
use crate::{
    calendar,
    error::{Error, Result},
    fields,
    ids::{AttachmentRef, ItemRef, Opaque},
    items::is_event,
    lookup::{self, Item, MessageItem, ObjectItem},
    messages::{self, Source},
    objects,
    response::{Responses, batch},
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, m, t},
};

/// Attachments are found within at most this many levels of attached messages.
const MAX_NESTING: usize = 8;

/// Returns the key of an attachment within the attached message whose key is `parent`. The parent 0
/// is the stored message, and leaves the key unchanged.
pub(crate) fn nested_key(parent: u64, key: u64) -> u64 {
    parent.rotate_left(32) ^ key
}

/// Returns a `FileAttachment` or an `ItemAttachment` without its content.
pub(crate) fn describe(id: &AttachmentRef, attachment: &Attachment<'_>) -> Xml {
    t(if attachment.is_message() { "ItemAttachment" } else { "FileAttachment" })
        .with(t("AttachmentId").attribute("Id", id.encode()))
        .with(t("Name").text(attachment.name()))
        .with(t("ContentType").text(attachment.media_type()))
        .with_all(attachment.content_id().map(|id| t("ContentId").text(id)))
        .with_all(attachment.content_location().map(|url| t("ContentLocation").text(url)))
        .with(t("Size").text(attachment.estimated_size()))
        .with(t("IsInline").text(attachment.is_inline))
        .with_all((!attachment.is_message()).then(|| t("IsContactPhoto").text(false)))
}

pub(crate) async fn get_attachment(session: &Session, request: &Element) -> Result<Xml> {
    let shape = Shape::parse(request.child_named("AttachmentShape"));
    let ids = batch(request.list("AttachmentIds").map(AttachmentRef::of))?;
    let mut responses = Responses::new("GetAttachment");
    let item_of = |id: &Result<AttachmentRef>| id.as_ref().ok().map(|id| id.item.clone());
    // Consecutive attachments of one message share the work of reading it.
    let runs: Vec<_> = ids.chunk_by(|one, next| item_of(one) == item_of(next)).collect();
    for run in runs {
        let mut opened = None;
        for id in run {
            let get = async {
                let id = id.as_ref().map_err(Error::clone)?;
                let opened = match &mut opened {
                    Some(opened) => opened,
                    closed => closed.insert(open(session, &id.item, run).await?),
                };
                Ok(vec![m("Attachments").with(opened.render(session, id, &shape).await?)])
            };
            responses.add(get).await;
        }
    }
    Ok(responses.finish())
}

/// The description and the decoded content of attachments, by key.
pub(crate) type Parts = HashMap<u64, (Xml, Bytes)>;

/// An item with those of its attachments that a client has requested.
struct Opened {
    item: Item,
    parts: Parts,
}

async fn open(session: &Session, id: &ItemRef, run: &[Result<AttachmentRef>]) -> Result<Opened> {
    let item = lookup::item_by_ref(session, id).await?;
    let parts = match &item {
        Item::Object(event) if is_event(event) => {
            let keys = run.iter().flatten().map(|id| id.key).collect();
            calendar::attachments::load(session, event, keys).await?
        }
        Item::Object(contact) => contact_photo(session, id, contact).await?,
        Item::Message(message) => {
            let missing = run.iter().flatten().map(|id| id.key).collect();
            let mut search = Search { item: id.clone(), missing, found: Parts::new() };
            let find = move |bytes: &[u8]| {
                search.visit(bytes, 0, 0);
                search.found
            };
            compute(session, &messages::read(session, message).await?, find).await?
        }
    };
    Ok(Opened { item, parts })
}

impl Opened {
    async fn render(&self, session: &Session, id: &AttachmentRef, shape: &Shape) -> Result<Xml> {
        let (element, bytes) = self.parts.get(&id.key).ok_or(NO_SUCH_ATTACHMENT)?;
        let content = match &self.item {
            Item::Message(outer) if element.name == "ItemAttachment" => {
                attached_message(session, outer, id.key, bytes, shape).await?
            }
            _ => compute(session, bytes, |bytes| t("Content").base64(bytes)).await?,
        };
        Ok(element.clone().with(content))
    }
}

async fn attached_message(
    session: &Session,
    outer: &MessageItem,
    key: u64,
    bytes: &Bytes,
    shape: &Shape,
) -> Result<Xml> {
    let source = Source::new(session, outer, shape).attached(key);
    let wants_mime = shape.wants("MimeContent");
    let render = move |bytes: &[u8]| {
        let mime = wants_mime.then(|| messages::mime_content(bytes));
        let size = t("Size").text(bytes.len());
        t("Message").with_all(source.properties(bytes)).with_all(mime).with(size)
    };
    Ok(fields::arrange(compute(session, bytes, render).await?, shape))
}

/// Collects attachments by key, also from attached messages.
struct Search {
    item: ItemRef,
    missing: HashSet<u64>,
    found: Parts,
}

impl Search {
    fn visit(&mut self, bytes: &[u8], parent: u64, depth: usize) {
        let message = Message::parse(bytes);
        let keys = message.attachment_keys().into_iter().map(|key| nested_key(parent, key));
        for (attachment, key) in message.attachments().iter().zip(keys) {
            if self.missing.remove(&key) {
                let element = describe(&AttachmentRef { item: self.item.clone(), key }, attachment);
                let content = message.content_of(attachment).into_owned();
                self.found.insert(key, (element, content.into()));
            }
            if attachment.is_message() && depth < MAX_NESTING && !self.missing.is_empty() {
                self.visit(&message.content_of(attachment), key, depth + 1);
            }
        }
    }
}

/// Returns the photo of a contact. Tasks and notes have no attachments.
async fn contact_photo(session: &Session, id: &ItemRef, contact: &ObjectItem) -> Result<Parts> {
    let part = |bytes: Vec<u8>| (photo::KEY, (photo::describe(id.clone(), &bytes), bytes.into()));
    Ok(objects::photo(session, contact).await?.map(part).into_iter().collect())
}
