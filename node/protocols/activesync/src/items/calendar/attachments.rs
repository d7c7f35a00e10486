//! The attachments of events, which clients know from version 16 (MS-ASAIRS §2.2.2.8).

use posthouse_calendar::{CalendarService, are_cheap};
use posthouse_exchange::{
    appointment::{AppointmentError, AttachmentPatch, Event, EventAttachment},
    message::NewAttachment,
};
use posthouse_groupware::Calendar;
use posthouse_items::objects::OwnerContext;

use crate::{
    collection::{Class, Collection, ObjectIds, collection_of},
    error::{Error, Result},
    items::mail::{METHOD_FILE, METHOD_MESSAGE},
    session::Session,
    wbxml::{
        Element,
        tags::{base, calendar},
    },
};

/// Separates the id of the event from the key of the file in a `FileReference`.
const SEPARATOR: &str = ":file:";

fn file_reference(server_id: &str, key: u64) -> Element {
    base::FileReference.text(format!("{server_id}{SEPARATOR}{key:x}"))
}

/// Splits a `FileReference` into the id of the event and the key of the file.
pub(crate) fn parse_file_reference(reference: &str) -> Option<(&str, u64)> {
    let (server_id, key) = reference.split_once(SEPARATOR)?;
    Some((server_id, u64::from_str_radix(key, 16).ok()?))
}

pub(super) fn render(server_id: &str, files: &[EventAttachment]) -> Element {
    base::Attachments.of(files.iter().map(|file| {
        base::Attachment.of([
            base::DisplayName.text(&file.name),
            file_reference(server_id, file.key),
            base::Method.text(METHOD_FILE),
            base::EstimatedDataSize.text(file.size),
        ])
    }))
}

fn changes(data: &Element) -> &[Element] {
    data.child(base::Attachments).map(Element::children).unwrap_or_default()
}

/// Returns the content of an `Add`. iOS sends some without any, which must not fail the event.
fn added_content(change: &Element) -> Option<&[u8]> {
    change.child(base::Content).filter(|_| change.tag == base::Add).map(Element::as_bytes)
}

/// Reads the `Attachments` of a series or an occurrence.
pub(super) fn parse(data: &Element) -> Result<AttachmentPatch> {
    let mut patch = AttachmentPatch::default();
    for change in changes(data) {
        let text = |tag| change.text_of(tag).unwrap_or_default();
        if let Some(content) = added_content(change) {
            let is_message = change.parse(base::Method) == Some(METHOD_MESSAGE);
            let media_type = if is_message { "message/rfc822" } else { text(base::ContentType) };
            patch.added.push(NewAttachment {
                name: text(base::DisplayName).to_owned(),
                media_type: media_type.to_owned(),
                content: content.to_vec(),
                ..NewAttachment::default()
            });
        } else if change.tag == base::Delete {
            let reference = parse_file_reference(text(base::FileReference));
            patch.removed.push(reference.ok_or(Error::Malformed)?.1);
        }
    }
    Ok(patch)
}

/// Returns the elements of a response that give the `FileReference` of each file that `data` adds.
pub(crate) fn references(server_id: &str, data: &Element) -> Vec<Element> {
    let exceptions = data.child(calendar::Exceptions).map(Element::children).unwrap_or_default();
    let exceptions = calendar::Exceptions.of(exceptions.iter().filter_map(|one| {
        let id = one.child(base::InstanceId)?.clone();
        Some(calendar::Exception.of([id, own_references(server_id, one)?]))
    }));
    own_references(server_id, data).into_iter().chain(non_empty(exceptions)).collect()
}

fn own_references(server_id: &str, data: &Element) -> Option<Element> {
    non_empty(base::Attachments.of(changes(data).iter().filter_map(|change| {
        let key = EventAttachment::key_of(added_content(change)?);
        let client_id = change.child(base::ClientId)?.clone();
        Some(base::Attachment.of([client_id, file_reference(server_id, key)]))
    })))
}

fn non_empty(list: Element) -> Option<Element> {
    (!list.children().is_empty()).then_some(list)
}

/// Returns the media type and the content of a file, if the user may see it.
pub(crate) async fn load(
    session: &Session,
    server_id: &str,
    key: u64,
) -> Result<(String, Vec<u8>)> {
    let folder = match session.collection(collection_of(server_id)).await? {
        Collection::Objects(folder) if folder.class() == Class::Calendar => folder,
        _ => return Err(Error::NoSuchItem),
    };
    let object = folder.object(session, folder.object_id(server_id)?).await?;
    let context = OwnerContext::new(session, &folder);
    let is_cheap = are_cheap([&object]);
    let extract = move |_: &CalendarService| {
        let text = folder.view.visible_content(&object);
        let parsed = Calendar::parse(&text).map_err(AppointmentError::from)?;
        let found = Event::new(&parsed, context.model())?.attachment(key);
        found.map(|(file, content)| (file.media_type, content)).ok_or(Error::NoSuchItem)
    };
    session.server.calendar.compute(is_cheap, extract).await
}
