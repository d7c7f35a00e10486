//! Replaces the iTIP object in an email that a client has composed.

use posthouse_mime::{
    BodyPart, Field, Header, MessageStructure,
    compose::{MimeWriter, TransferEncoding},
};

use crate::{attachment::split_into_parts, calendar::Calendar};

/// Returns the email with `object` in its calendar parts. Its files become MIME parts. Returns
/// `None` if that would invalidate a signature, or if the email carries several different objects.
pub fn replace_object(email: &[u8], object: &[u8]) -> Option<Vec<u8>> {
    let calendar = Calendar::parse(object).ok()?;
    let methods = ["REQUEST", "CANCEL", "REPLY", "COUNTER", "DECLINECOUNTER"];
    let method = methods.into_iter().find(|name| calendar.root().has_value("METHOD", name))?;
    let root = MessageStructure::parse(email).root;
    let mut parts = Vec::new();
    collect_calendar_parts(&root, &mut parts);
    let first = parts.first()?.content(email);
    let is_single = parts.iter().all(|part| part.content(email).trim_ascii() == first.trim_ascii());
    if !is_single || Header::parse(email).all("DKIM-Signature").next().is_some() {
        return None;
    }
    let (split, files) = split_into_parts(&calendar).unzip();
    let object = split.as_deref().unwrap_or(object);
    let mut changed = email.to_vec();
    for part in parts.into_iter().rev() {
        let header = Header::from_bytes(email.get(part.header as usize..part.body as usize)?);
        let is_replaced =
            |field: &Field<'_>| field.is("Content-Type") || field.is("Content-Transfer-Encoding");
        let media_type = format!("{}/{}; method={method}; charset=UTF-8", part.kind, part.subtype);
        let writer = MimeWriter::new().field("Content-Type", &media_type);
        let mut entity = raw_fields(header.fields().filter(|field| !is_replaced(field)));
        entity.extend(writer.body(TransferEncoding::Base64, object));
        changed.splice(part.header as usize..part.end as usize, entity);
    }
    Some(match files {
        Some(files) => with_parts(&changed, files),
        None => changed,
    })
}

/// Collects the calendar parts in order, except for signed ones.
fn collect_calendar_parts<'p>(part: &'p BodyPart, found: &mut Vec<&'p BodyPart>) {
    match (part.kind.as_str(), part.subtype.as_str()) {
        ("text", "calendar") | ("application", "ics") => found.push(part),
        ("multipart", "signed") => {}
        _ => part.children.iter().for_each(|child| collect_calendar_parts(child, found)),
    }
}

fn raw_fields<'a>(fields: impl Iterator<Item = Field<'a>>) -> Vec<u8> {
    fields.flat_map(|field| field.raw).copied().collect()
}

/// Returns a multipart email with the content of `email`, followed by `parts`.
fn with_parts(email: &[u8], mut parts: Vec<Vec<u8>>) -> Vec<u8> {
    let header = Header::parse(email);
    let is_content = |field: &Field<'_>| field.name.to_ascii_lowercase().starts_with("content-");
    let body = email.get(header.bytes().len()..).unwrap_or_default();
    let content = raw_fields(header.fields().filter(is_content));
    parts.insert(0, [content.as_slice(), b"\r\n", body].concat());
    // The email cannot contain its own hash, and the other parts are Base64-encoded.
    let boundary = format!("=_{}", blake3::hash(email).to_hex());
    let outer = raw_fields(header.fields().filter(|field| !is_content(field)));
    [outer, MimeWriter::new().multipart("multipart/mixed", &boundary, parts)].concat()
}
