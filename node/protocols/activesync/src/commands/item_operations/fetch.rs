//! The Fetch operation, for an item of any class or for an attachment.

use std::ops::Range;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_exchange::message::Message;
use posthouse_items::mail::{compute, read};

use super::{INVALID_ATTACHMENT, INVALID_RANGE, UNKNOWN_STORE, multipart::Parts};
use crate::{
    collection::{MailIds, class_name, collection_of},
    error::{Error, Result},
    items::{self, calendar::attachments, mail},
    options::Options,
    session::Session,
    wbxml::{
        Content, Element,
        tags::{air_sync, base, item_operations as tags, search},
    },
};

/// Returns the elements of the request that the response repeats, in the order of the schema.
pub(super) fn identifiers(operation: &Element) -> Vec<Element> {
    let tags = [air_sync::CollectionId, air_sync::ServerId, search::LongId, base::FileReference];
    tags.into_iter().filter_map(|tag| operation.child(tag).cloned()).collect()
}

/// Returns the elements of the response that follow the identifiers.
pub(super) async fn fetch(
    session: &Session,
    operation: &Element,
    parts: &mut Parts,
) -> Result<Vec<Element>> {
    if operation.text_of(tags::Store).is_some_and(|store| !store.eq_ignore_ascii_case("Mailbox")) {
        return Err(Error::Status(UNKNOWN_STORE));
    }
    let options = operation.child(tags::Options);
    if let Some(reference) = operation.text_of(base::FileReference) {
        let range = options.and_then(|options| options.text_of(tags::Range));
        return Ok(vec![attachment(session, reference, range, parts).await?]);
    }
    // The `LongId` of a search result is its `ServerId`.
    let id = operation.text_of(air_sync::ServerId).or_else(|| operation.text_of(search::LongId));
    let id = id.ok_or(Error::Malformed)?;
    let collection = session.collection(collection_of(id)).await?;
    let preferences = options.map(Options::parse).unwrap_or_default();
    let mut properties = items::render(session, &collection, id, &preferences).await?;
    if let Some(schema) = options.and_then(|options| options.child(tags::Schema)) {
        properties.retain(|property| schema.has(property.tag));
    }
    for body in properties.iter_mut().filter(|property| property.tag == base::Body) {
        if let Content::Children(children) = &mut body.content
            && parts.is_enabled()
            && let Some(index) = children.iter().position(|child| child.tag == base::Data)
        {
            let data = children.remove(index);
            children.push(parts.add(data.as_bytes().to_vec()));
        }
    }
    Ok(vec![air_sync::Class.text(class_name(collection.class())), tags::Properties.of(properties)])
}

/// Returns the `Properties` of an attachment, or of a range of its bytes.
async fn attachment(
    session: &Session,
    reference: &str,
    range: Option<&str>,
    parts: &mut Parts,
) -> Result<Element> {
    let (media_type, mut content) = match load_attachment(session, reference).await {
        Err(Error::NoSuchFolder | Error::NoSuchItem) => {
            return Err(Error::Status(INVALID_ATTACHMENT));
        }
        other => other?,
    };
    let mut properties = Vec::new();
    if let Some(range) = range {
        let total = content.len();
        let Range { start, end } = byte_range(range, total).ok_or(Error::Status(INVALID_RANGE))?;
        content.truncate(end);
        content.drain(..start);
        properties
            .extend([tags::Range.text(format!("{start}-{}", end - 1)), tags::Total.text(total)]);
    }
    properties.push(base::ContentType.text(media_type));
    properties.push(match parts.is_enabled() {
        true => parts.add(content),
        false => tags::Data.text(STANDARD.encode(content)),
    });
    Ok(tags::Properties.of(properties))
}

/// Returns the media type and the content of an attachment.
async fn load_attachment(session: &Session, reference: &str) -> Result<(String, Vec<u8>)> {
    // Some clients escape the reference as they did when it was part of a URL.
    let reference = percent_encoding::percent_decode_str(reference).decode_utf8_lossy();
    if let Some((event, key)) = attachments::parse_file_reference(&reference) {
        return attachments::load(session, event, key).await;
    }
    let (id, part) = mail::parse_file_reference(&reference).ok_or(Error::NoSuchItem)?;
    let folder = session.mail_folder(collection_of(id)).await?;
    let mail::Located { folder, id, item } =
        mail::locate(session, &folder, folder.uid(id)?).await?;
    if part.is_outdated(id, &item) {
        return Err(Error::NoSuchItem);
    }
    let extract = move |bytes: &[u8]| {
        let message = Message::parse(bytes);
        let attachment = mail::PartRef::select(&[part], &message).pop()?;
        Some((attachment.media_type(), message.content_of(&attachment).into_owned()))
    };
    let bytes = read(session, &folder, &item).await?;
    compute(session, &bytes, extract).await?.ok_or(Error::NoSuchItem)
}

/// Parses an inclusive range, and limits it to `total` bytes. The result is never empty.
fn byte_range(text: &str, total: usize) -> Option<Range<usize>> {
    let (first, last) = text.trim().split_once('-')?;
    let range = first.parse().ok()?..last.parse::<usize>().ok()?.saturating_add(1).min(total);
    (!range.is_empty()).then_some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_limited_to_the_attachment_or_refused() {
        assert_eq!(byte_range("0-0", 10), Some(0..1));
        assert_eq!(byte_range("4-18446744073709551615", 10), Some(4..10));
        for text in ["10-20", "5-4", "-1-3", "3", "", "a-b"] {
            assert_eq!(byte_range(text, 10), None, "{text}");
        }
    }
}
