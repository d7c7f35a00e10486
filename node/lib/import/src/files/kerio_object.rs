//! Reads an event, task or contact of the Kerio Connect store, which is kept as a message.

use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::{StreamExt, TryStreamExt, stream};
use posthouse_groupware::{Calendar, attachment};
use posthouse_mime::{BodyPart, Header, MessageStructure};
use posthouse_remote_storage::{RemoteStorage, StorageErrorKind, join};

use super::{
    MAX_MESSAGE_SIZE, READ_CONCURRENCY, kerio, kerio_note::leaves, read, run_blocking,
    to_source_error,
};
use crate::{ImportProblem, SourceError};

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

/// Looks at lines instead of parsing the card, so that a malformed one cannot pass as public.
fn is_private_contact(message: &[u8]) -> bool {
    let text = kerio::extract_object(message).unwrap_or_default().to_ascii_uppercase();
    let classes = text.lines().filter(|line| line.starts_with("CLASS"));
    classes.map(str::trim_end).any(|it| it.ends_with(":PRIVATE") || it.ends_with(":CONFIDENTIAL"))
}

/// Returns whether an address book has a contact that Kerio hides from other users.
pub(super) async fn has_private_contact(
    storage: &dyn RemoteStorage,
    folder: &str,
) -> Result<bool, SourceError> {
    let messages = join(folder, kerio::MESSAGES_DIR);
    let files = read::files_in(storage, &messages).await?;
    let is_private = async |path: String| match storage.read(&path, MAX_MESSAGE_SIZE as u64).await {
        Ok(message) => run_blocking(move || is_private_contact(&message)).await,
        Err(error) if error.kind == StorageErrorKind::NotFound => Ok(false),
        Err(error) => Err(to_source_error(error)),
    };
    let each: Vec<_> = files.iter().map(|file| is_private(join(&messages, &file.name))).collect();
    stream::iter(each).buffered(READ_CONCURRENCY).try_any(std::future::ready).await
}
