//! The files that are attached to an event.
//!
//! A stored object contains each file inline (RFC 5545 §3.8.1.1), so the rights, the quota and the
//! backups of the object cover it. In an invitation, a file is a MIME part to which the property
//! refers by a `cid:` URI (RFC 6047 §5.1).

mod mail;
#[cfg(test)]
mod tests;

use std::{
    borrow::Cow,
    collections::{HashMap, HashSet},
};

use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

pub(crate) use self::mail::split_into_parts;
pub use self::mail::{calendar_with_files, embed_parts};
use crate::{
    calendar::{Calendar, InvalidObjectError, MAX_SIZE},
    content_line::{Component, Property, set_parameter},
    date_time::TimeReader,
    itip::object::components_mut,
    recurrence::RecurrenceSet,
    time_zone::TimeZones,
};

/// The number of hexadecimal digits of a digest.
pub(crate) const DIGEST_LEN: usize = 32;
/// Marks an override that lacks the files of its series only because of the size limit.
pub(crate) const FILES_OMITTED: &str = "X-POSTHOUSE-FILES-OMITTED";
/// The parameter with the Content-ID by which a formatted description refers to a file.
pub(crate) const CONTENT_ID: &str = "X-POSTHOUSE-CONTENT-ID";
/// The parameter that marks a file which is displayed within the description.
pub(crate) const IS_DISPLAYED: &str = "X-POSTHOUSE-DISPLAYED";
/// The parameters for the file name: that of RFC 8607, Outlook's and Apple's.
const NAME_PARAMETERS: [&str; 3] = ["FILENAME", "X-FILENAME", "X-APPLE-FILENAME"];

pub(crate) fn is_inline(line: Property<'_>) -> bool {
    line.is("ATTACH") && line.has_parameter("ENCODING", "BASE64")
}

/// Returns the text that identifies a file within its object.
pub fn digest(base64: &str) -> String {
    blake3::hash(base64.as_bytes()).to_hex()[..DIGEST_LEN].to_owned()
}

pub(crate) fn file_name(line: Property<'_>) -> Option<Cow<'_, str>> {
    NAME_PARAMETERS.iter().find_map(|name| line.parameter(name))
}

fn decode(base64: &str) -> Option<Vec<u8>> {
    // Some clients indent continuation lines further, or omit the padding.
    let is_data = |byte: &u8| *byte != b'=' && !byte.is_ascii_whitespace();
    STANDARD_NO_PAD.decode(base64.bytes().filter(is_data).collect::<Vec<u8>>()).ok()
}

/// An attached file. The name and the media type may be empty.
pub struct AttachedFile {
    pub name: String,
    pub media_type: String,
    pub content: Vec<u8>,
    pub content_id: Option<String>,
    /// Whether the file is displayed within the description.
    pub is_displayed: bool,
}

/// Returns the file whose [`digest`] begins with `prefix`, from any component of an object.
pub fn find(calendar: &Calendar<'_>, prefix: &str) -> Option<AttachedFile> {
    let mut lines = calendar.items().flat_map(|item| item.properties());
    let line = lines.find(|line| is_inline(*line) && digest(&line.value()).starts_with(prefix))?;
    Some(AttachedFile {
        name: file_name(line).unwrap_or_default().into_owned(),
        media_type: line.parameter("FMTTYPE").unwrap_or_default().into_owned(),
        content: decode(&line.value())?,
        content_id: line.parameter(CONTENT_ID).map(Cow::into_owned),
        is_displayed: line.has_parameter(IS_DISPLAYED, "TRUE"),
    })
}

/// Builds the property for a file. The name and the media type may be empty.
pub(crate) fn inline_line(name: &str, media_type: &str, base64: &str) -> IcalLine<'static> {
    let mut line = IcalLine::text("ATTACH", base64.to_owned());
    set_parameter(&mut line, "FMTTYPE", media_type);
    set_parameter(&mut line, "ENCODING", "BASE64");
    set_parameter(&mut line, "VALUE", "BINARY");
    for parameter in NAME_PARAMETERS {
        set_parameter(&mut line, parameter, name);
    }
    line
}

/// Returns the event `new` with the attachments of `stored` that it lacks, or `None` if it has them
/// all. A new override receives those of the series.
pub fn restore(
    new: &Calendar<'_>,
    stored: &Calendar<'_>,
    zones: &TimeZones,
) -> Result<Option<Vec<u8>>, InvalidObjectError> {
    let events = recurrence_ids(stored, zones).into_iter().zip(stored.components());
    let known: HashMap<Option<i64>, Vec<IcalLine<'static>>> = events
        .filter(|(_, item)| item.is("VEVENT"))
        .map(|(id, item)| (id, attach_lines(item)))
        .collect();
    let mut changed = new.editable();
    let mut added_bytes = 0_usize;
    for (part, id) in components_mut(&mut changed.tree).zip(recurrence_ids(new, zones)) {
        let lines = known.get(&id).or_else(|| known.get(&None));
        let Some(lines) = lines.filter(|_| Component(part).is("VEVENT")) else { continue };
        let present: HashSet<String> =
            Component(part).properties_named("ATTACH").map(|line| digest(&line.value())).collect();
        let is_missing = |line: &&IcalLine<'_>| !present.contains(&digest(&Property(line).value()));
        let missing: Vec<_> = lines.iter().filter(is_missing).cloned().collect();
        added_bytes += missing.iter().map(|line| line.to_string().len()).sum::<usize>();
        if added_bytes > MAX_SIZE {
            return Err(InvalidObjectError::TooLarge);
        }
        let end = part.items.iter().position(|item| matches!(item, IcalItem::Component(_)));
        let end = end.unwrap_or(part.items.len());
        part.items.splice(end..end, missing.into_iter().map(IcalItem::Prop));
    }
    Ok((added_bytes > 0).then(|| changed.to_bytes()))
}

/// Removes the files from a new override that only records a reply, if `calendar` has no room for
/// another copy. The series still has them.
pub(crate) fn omit_if_too_large(part: &mut IcalCst<'_>, calendar: &Calendar<'_>) {
    let has_files = Component(part).properties().any(is_inline);
    if has_files
        && calendar.tree.to_bytes().len() + part.to_bytes().len() + mail::RESERVED_BYTES > MAX_SIZE
    {
        omit(part);
    }
}

fn omit(part: &mut IcalCst<'_>) {
    part.items.retain(|item| !matches!(item, IcalItem::Prop(line) if is_inline(Property(line))));
    part.items.insert(0, IcalItem::Prop(IcalLine::text(FILES_OMITTED, "TRUE")));
}

/// Returns `new` without the files of the overrides that `stored` lacks, for a mailbox that has no
/// room for the copies.
pub fn omit_from_new_overrides(
    new: &Calendar<'_>,
    stored: &Calendar<'_>,
    zones: &TimeZones,
) -> Vec<u8> {
    let (known, mut changed) = (recurrence_ids(stored, zones), new.editable());
    for (part, id) in components_mut(&mut changed.tree).zip(recurrence_ids(new, zones)) {
        if !known.contains(&id) && Component(part).properties().any(is_inline) {
            omit(part);
        }
    }
    changed.to_bytes()
}

/// Returns the recurrence ID of each of [`Calendar::components`].
fn recurrence_ids(calendar: &Calendar<'_>, zones: &TimeZones) -> Vec<Option<i64>> {
    let series = RecurrenceSet::new(calendar, zones);
    let reader = TimeReader::new(calendar, zones);
    calendar.components().map(|item| series.recurrence_id_of(item, &reader)).collect()
}

fn attach_lines(item: Component<'_>) -> Vec<IcalLine<'static>> {
    let items = item.to_editable().into_static().items;
    let lines = items.into_iter().filter_map(|item| match item {
        IcalItem::Prop(line) if Property(&line).is("ATTACH") => Some(line),
        _ => None,
    });
    lines.collect()
}
