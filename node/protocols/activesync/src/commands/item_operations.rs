//! ItemOperations (MS-ASCMD §2.2.1.10): fetches items and attachments, empties folders and moves
//! conversations.

mod fetch;
mod move_conversation;
mod multipart;

use posthouse_items::folders;

use self::multipart::Parts;
use super::Reply;
use crate::{
    collection::{Collection, MailFolder},
    error::{Error, Result, status::SUCCESS},
    session::Session,
    wbxml::{
        Element,
        tags::{air_sync, item_operations as tags},
    },
};

const MAX_OPERATIONS: usize = 100;
/// Once a response has this size, further fetches are refused, so that it fits into memory.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

// The status codes of ItemOperations (MS-ASCMD §2.2.3.177.8).
const PROTOCOL_ERROR: u16 = 2;
const NOT_FOUND: u16 = 6;
const INVALID_RANGE: u16 = 8;
const UNKNOWN_STORE: u16 = 9;
const TOO_LARGE: u16 = 11;
const CONVERSION_FAILED: u16 = 14;
const INVALID_ATTACHMENT: u16 = 15;
const ACCESS_DENIED: u16 = 16;
const ACTION_NOT_SUPPORTED: u16 = 156;

pub(crate) async fn handle(session: &Session, request: &Element) -> Result<Reply> {
    if !(1..=MAX_OPERATIONS).contains(&request.children().len()) {
        return Err(Error::Status(PROTOCOL_ERROR));
    }
    let mut parts = Parts::new(session.line.accepts_multipart);
    let (mut responses, mut size) = (Vec::new(), 0);
    for operation in request.children() {
        let echo = |tag| operation.child(tag).cloned();
        let (result, echo): (_, Vec<_>) = match operation.tag {
            tags::Fetch if size + parts.size() > MAX_RESPONSE_BYTES => {
                (Err(Error::Status(TOO_LARGE)), fetch::identifiers(operation))
            }
            tags::Fetch => {
                (fetch::fetch(session, operation, &mut parts).await, fetch::identifiers(operation))
            }
            tags::EmptyFolderContents => {
                let result = empty_folder(session, operation).await;
                (result.map(|()| Vec::new()), Vec::from_iter(echo(air_sync::CollectionId)))
            }
            tags::Move => {
                let result = move_conversation::execute(session, operation).await;
                (result.map(|()| Vec::new()), Vec::from_iter(echo(tags::ConversationId)))
            }
            _ => return Err(Error::Status(PROTOCOL_ERROR)),
        };
        let (status, content) = match result {
            Ok(content) => (SUCCESS, content),
            Err(error) => (status_of(error)?, Vec::new()),
        };
        let response =
            operation.tag.of([tags::Status.text(status)]).with_all(echo).with_all(content);
        size += response.size();
        responses.push(response);
    }
    // The schema groups the responses by their kind.
    responses.sort_by_key(|one| (one.tag != tags::Move, one.tag == tags::Fetch));
    parts.into_reply(
        tags::ItemOperations.of([tags::Status.text(SUCCESS), tags::Response.of(responses)]),
    )
}

/// Returns the status of a failed operation, or the error if it concerns the whole request.
fn status_of(error: Error) -> Result<u16> {
    Ok(match error {
        Error::Status(status) => status,
        Error::Malformed => PROTOCOL_ERROR,
        Error::NoSuchFolder | Error::NoSuchItem => NOT_FOUND,
        Error::Denied => ACCESS_DENIED,
        Error::Conversion(reason) => {
            tracing::warn!(target: "warning", reason, "an ActiveSync item operation failed");
            CONVERSION_FAILED
        }
        _ => return Err(error),
    })
}

async fn mail_folder(session: &Session, id: Option<&str>) -> Result<MailFolder> {
    match session.collection(id.ok_or(Error::Malformed)?).await? {
        Collection::Mail(folder) => Ok(folder),
        _ => Err(Error::Status(ACTION_NOT_SUPPORTED)),
    }
}

/// Deletes the messages of a mail folder, and its subfolders if the client asks for that.
async fn empty_folder(session: &Session, operation: &Element) -> Result<()> {
    let folder = mail_folder(session, operation.text_of(air_sync::CollectionId)).await?;
    let with_subfolders = operation.at(&[tags::Options, tags::DeleteSubFolders]).is_some();
    Ok(folders::empty_mail(session, &folder, with_subfolders, false).await?)
}
