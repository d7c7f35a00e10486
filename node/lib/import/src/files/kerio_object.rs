//! Reads an event, task or contact of the Kerio Connect store, which is kept as a message.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_groupware::{Calendar, attachment};
use posthouse_mime::{BodyPart, Header, MessageStructure};

use super::{kerio, kerio_note::leaves};
use crate::ImportProblem;

/// Returns the object with the attachments to which it refers. The others are added to `notes`.
pub(super) fn convert(message: &[u8], notes: &mut Vec<ImportProblem>) -> Option<Vec<u8>> {
    let text = kerio::extract_object(message)?;
    let object = attachment::embed_parts(text.as_bytes(), message);
    let object = object.unwrap_or_else(|| text.clone().into_bytes());
    let calendar = Calendar::parse(object.as_slice()).ok();
    let is_embedded = |part: &BodyPart| {
        let digest = attachment::digest(&STANDARD.encode(part.content(message)));
        calendar.as_ref().is_some_and(|calendar| attachment::find(calendar, &digest).is_some())
    };
    let is_file = |part: &BodyPart| match part.kind.eq_ignore_ascii_case("text") {
        true => part.file_name().is_some() && part.text(message) != text,
        false => true,
    };
    let structure = MessageStructure::parse(message);
    for part in leaves(&structure.root).into_iter().filter(|it| is_file(it) && !is_embedded(it)) {
        let name = part.file_name().unwrap_or_default();
        notes.push(ImportProblem::new(
            Header::parse(message).subject().unwrap_or_default(),
            format!(
                "the attachment \"{name}\" was left out, because it is too large or the item does \
                 not refer to it"
            ),
        ));
    }
    drop(calendar);
    Some(object)
}
