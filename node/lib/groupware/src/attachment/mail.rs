//! Moves the files of an event between its iCalendar object and the MIME parts of an invitation.

use std::collections::{BTreeMap, HashMap, btree_map::Entry};

use base64::{Engine, engine::general_purpose::STANDARD};
use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};
use percent_encoding::percent_decode_str;
use posthouse_mime::{
    BodyPart, MessageStructure,
    compose::{MimeWriter, TransferEncoding, single_line},
};

use super::{CONTENT_ID, IS_DISPLAYED, decode, digest, file_name, inline_line, is_inline};
use crate::{
    calendar::{Calendar, MAX_SIZE},
    calendar_part::calendar_text,
    content_line::{Property, replace_value, set_parameter},
    itip::object::components_mut,
};

/// The maximum number of files that become parts, because mail servers limit the number of parts.
const MAX_PARTS: usize = 100;
/// The maximum length in bytes of a file name or a media type that is copied to or from a header.
const MAX_LABEL_BYTES: usize = 255;
/// The part of [`MAX_SIZE`] that files leave free for replies and reminders.
pub(super) const RESERVED_BYTES: usize = 256 << 10;
/// An upper bound for the parameters that a property takes from a part.
const MAX_PARAMETER_BYTES: usize = 15 * MAX_LABEL_BYTES;

fn lines_mut<'t, 'c>(
    tree: &'t mut IcalCst<'c>,
) -> impl Iterator<Item = &'t mut IcalLine<'c>> + use<'t, 'c> {
    components_mut(tree).flat_map(|part| part.items.iter_mut()).filter_map(|item| match item {
        IcalItem::Prop(line) => Some(line),
        _ => None,
    })
}

/// Returns the object with a reference in place of each file, and one MIME part for each distinct
/// file. Returns `None` if the object has no files.
pub(crate) fn split_into_parts(calendar: &Calendar<'_>) -> Option<(Vec<u8>, Vec<Vec<u8>>)> {
    let mut changed = calendar.editable();
    let mut parts = BTreeMap::new();
    for line in lines_mut(&mut changed.tree).filter(|line| is_inline(Property(line))) {
        let id = format!("{}@posthouse.invalid", digest(&Property(line).value()));
        let has_room = parts.len() < MAX_PARTS;
        if let Entry::Vacant(slot) = parts.entry(id.clone()) {
            let Some(part) = to_part(Property(line), &id).filter(|_| has_room) else { continue };
            slot.insert(part);
        }
        set_parameter(line, "ENCODING", "");
        set_parameter(line, "VALUE", "");
        replace_value(line, format!("CID:{id}"));
    }
    (!parts.is_empty()).then(|| (changed.to_bytes(), parts.into_values().collect()))
}

fn to_part(line: Property<'_>, id: &str) -> Option<Vec<u8>> {
    let content = decode(&line.value())?;
    let name = label(file_name(line).as_deref().unwrap_or("attachment"));
    let media_type = label(&line.parameter("FMTTYPE").unwrap_or_default()).to_ascii_lowercase();
    let writer = MimeWriter::new()
        .field("Content-Type", part_type(&media_type))
        .parameter_field("Content-Disposition", "attachment", &[("filename", name.as_str())])
        .field("Content-ID", &format!("<{id}>"));
    Some(writer.body(TransferEncoding::Base64, &content))
}

/// Composite types must not be encoded (RFC 2045 §6.4), and a second calendar could be taken for
/// the invitation.
fn part_type(media_type: &str) -> &str {
    let is_token = |text: &str| {
        !text.is_empty() && text.chars().all(|ch| ch.is_ascii_alphanumeric() || "_.+-".contains(ch))
    };
    let is_usable = match media_type.split_once('/') {
        Some(("multipart" | "message", _) | (_, "calendar" | "ics")) | None => false,
        Some((kind, subtype)) => is_token(kind) && is_token(subtype),
    };
    if is_usable { media_type } else { "application/octet-stream" }
}

/// Reduces text to one short line. The end is kept, because it has the extension of a file name.
fn label(text: &str) -> String {
    let text = single_line(text);
    let mut starts = text.len().saturating_sub(MAX_LABEL_BYTES)..text.len();
    starts.find_map(|start| text.get(start..)).unwrap_or_default().to_owned()
}

/// A MIME part that has a Content-ID.
struct File {
    name: String,
    media_type: String,
    base64: String,
}

fn collect_files(part: &BodyPart, message: &[u8], files: &mut HashMap<String, File>) {
    if let Some(id) = part.id.as_deref().filter(|_| part.children.is_empty()) {
        files.entry(normalise_id(id)).or_insert_with(|| File {
            name: label(&part.file_name().unwrap_or_default()),
            media_type: label(&format!("{}/{}", part.kind, part.subtype)),
            base64: STANDARD.encode(part.content(message)),
        });
    }
    for child in &part.children {
        collect_files(child, message, files);
    }
}

fn normalise_id(id: &str) -> String {
    let id = id.trim().trim_matches(['<', '>']);
    percent_decode_str(id).decode_utf8_lossy().to_ascii_lowercase()
}

/// Returns the Content-ID to which a property refers (RFC 2392).
fn content_id(line: Property<'_>) -> Option<String> {
    let value = line.is("ATTACH").then(|| line.value())?;
    let (scheme, id) = value.trim().split_at_checked(4)?;
    scheme.eq_ignore_ascii_case("cid:").then(|| normalise_id(id))
}

/// Returns the iCalendar object `text` with the parts of `message` to which it refers, or `None` if
/// there are none. A file that does not fit into the object remains a reference.
pub fn embed_parts(text: &[u8], message: &[u8]) -> Option<Vec<u8>> {
    let calendar = Calendar::parse(text).ok()?;
    calendar.items().flat_map(|item| item.properties()).find_map(content_id)?;
    let mut files = HashMap::new();
    collect_files(&MessageStructure::parse(message).root, message, &mut files);
    let mut remaining = MAX_SIZE.saturating_sub(text.len() + RESERVED_BYTES);
    let mut changed = calendar.editable();
    let mut is_changed = false;
    let displayed = displayed_ids(&calendar);
    for line in lines_mut(&mut changed.tree) {
        let Some(file) = content_id(Property(line)).and_then(|id| files.get(&id)) else { continue };
        // Folding adds three bytes to every 74.
        let size = file.base64.len() * 77 / 74 + MAX_PARAMETER_BYTES;
        let Some(left) = remaining.checked_sub(size) else { continue };
        remaining = left;
        *line = embedded(Property(line), file, &displayed);
        is_changed = true;
    }
    is_changed.then(|| changed.to_bytes())
}

/// Returns the Content-IDs to which the formatted descriptions refer, by their normalised form.
fn displayed_ids(calendar: &Calendar<'_>) -> HashMap<String, String> {
    let mut ids = HashMap::new();
    for html in calendar.items().filter_map(|item| item.text("X-ALT-DESC")) {
        let links = html.split(['"', '\'']).filter_map(|value| value.strip_prefix("cid:"));
        ids.extend(links.map(|id| (normalise_id(id), label(id))));
    }
    ids
}

fn embedded(
    reference: Property<'_>,
    file: &File,
    displayed: &HashMap<String, String>,
) -> IcalLine<'static> {
    let name = label(file_name(reference).as_deref().unwrap_or(&file.name));
    let media_type = label(reference.parameter("FMTTYPE").as_deref().unwrap_or(&file.media_type));
    let mut line = inline_line(&name, &media_type, &file.base64);
    // Posthouse states the id in a parameter, and other servers use that of the part.
    let of_part = content_id(reference).and_then(|id| displayed.get(&id).cloned());
    let is_displayed = of_part.is_some() || reference.has_parameter(IS_DISPLAYED, "TRUE");
    let id = reference.parameter(CONTENT_ID).map(|id| label(&id)).or(of_part);
    set_parameter(&mut line, CONTENT_ID, &id.unwrap_or_default());
    set_parameter(&mut line, IS_DISPLAYED, if is_displayed { "TRUE" } else { "" });
    line
}

/// Returns the calendar part of a message in the form in which it is stored.
pub fn calendar_with_files(message: &[u8]) -> Option<String> {
    let text = calendar_text(message)?;
    let complete = embed_parts(text.as_bytes(), message);
    Some(complete.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or(text))
}
