//! Converts a note of the Kerio Connect store, which is kept as a message, to iCalendar.

use std::sync::LazyLock;

use posthouse_exchange::{
    appointment::Sensitivity,
    note::{NoteBody, NotePatch},
};
use posthouse_groupware::TimeZones;
use posthouse_mime::{BodyPart, Header, MessageStructure, privacy::has_private_header};

use super::content_hash;
use crate::arrival_time;

static ZONES: LazyLock<TimeZones> = LazyLock::new(TimeZones::default);

pub(super) fn leaves(part: &BodyPart) -> Vec<&BodyPart> {
    match part.children.is_empty() {
        true => vec![part],
        false => part.children.iter().flat_map(leaves).collect(),
    }
}

/// Returns the note. `path` is that of its file, whose name is unique within the folder.
pub(super) fn convert(message: &[u8], path: &str) -> Result<Vec<u8>, String> {
    let structure = MessageStructure::parse(message);
    let parts = leaves(&structure.root);
    let is_text = |part: &&BodyPart| part.kind.eq_ignore_ascii_case("text");
    if !parts.iter().all(|part| is_text(part) && part.file_name().is_none()) {
        return Err("the note has an attachment, which a note cannot have on this server".into());
    }
    let html = parts.iter().find(|part| part.subtype.eq_ignore_ascii_case("html"));
    let plain = || parts.iter().map(|part| part.text(message)).collect::<String>();
    let patch = NotePatch {
        subject: Header::parse(message).subject(),
        body: Some(match html {
            Some(part) => NoteBody::Html(part.text(message)),
            None => NoteBody::Text(plain().trim_end().to_owned()),
        }),
        sensitivity: has_private_header(message).then_some(Sensitivity::Private),
        ..NotePatch::default()
    };
    let written = arrival_time(message).unwrap_or_default();
    // The levels above the folder are left out, so that the store can be moved.
    let name: Vec<_> = path.rsplit('/').take(3).collect();
    let uid = content_hash(format!("{} {written}", name.join("/")).as_bytes());
    patch.create(&uid, &ZONES, written).map_err(|error| error.to_string())
}
