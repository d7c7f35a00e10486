//! The commands other than Sync, Ping and GetItemEstimate, and the dispatch of all commands.

pub(crate) mod address_list;
pub(crate) mod folder_edit;
pub(crate) mod folder_sync;
pub(crate) mod item_operations;
pub(crate) mod meeting_response;
mod move_items;
pub(crate) mod provision;
pub(crate) mod resolve_recipients;
pub(crate) mod search;
pub(crate) mod send_mail;
pub(crate) mod settings;
pub(crate) mod validate_cert;

use crate::{
    error::{Error, Result, status},
    request_line::{Command, Version},
    session::Session,
    sync,
    wbxml::Element,
};

/// The body of a successful response.
pub(crate) enum Reply {
    Empty,
    Document(Element),
    /// An encoded multipart response (MS-ASCMD §2.2.1.10.1).
    Multipart(Vec<u8>),
}

/// Executes the session's command. Only Sync and Ping may come without a body.
pub(crate) async fn dispatch(session: &Session, request: Option<&Element>) -> Result<Reply> {
    use Command::*;
    let command = session.line.command;
    if command == Find && session.version() < Version::V16_1 {
        return Err(Error::Status(status::COMMAND_NOT_SUPPORTED));
    }
    if session.is_quarantined && !matches!(command, Provision | Settings | FolderSync | Sync | Ping)
    {
        return Err(Error::Denied);
    }
    // A Ping waits for up to an hour, so it must not hold the memory that other commands need.
    match (command, request) {
        (Ping, _) => sync::ping::handle(session, request).await.map(Reply::Document),
        (Sync, None) => Err(sync::INCOMPLETE_REQUEST),
        (_, None) => Err(Error::Malformed),
        (_, Some(request)) => Box::pin(execute(session, request)).await,
    }
}

async fn execute(session: &Session, request: &Element) -> Result<Reply> {
    use Command::*;
    let response = match session.line.command {
        Sync => sync::handle(session, request).await,
        Ping => sync::ping::handle(session, Some(request)).await,
        GetItemEstimate => sync::estimate::handle(session, request).await,
        FolderSync => folder_sync::handle(session, request).await,
        FolderCreate | FolderUpdate | FolderDelete => folder_edit::handle(session, request).await,
        MoveItems => move_items::handle(session, request).await,
        MeetingResponse => meeting_response::handle(session, request).await,
        Search => search::search(session, request).await,
        Find => search::find(session, request).await,
        Settings => settings::handle(session, request).await,
        Provision => provision::handle(session, request).await,
        ResolveRecipients => resolve_recipients::handle(session, request).await,
        ValidateCert => validate_cert::handle(session, request).await,
        ItemOperations => return item_operations::handle(session, request).await,
        SendMail | SmartReply | SmartForward => {
            return send_mail::handle(session, request).await.map(|()| Reply::Empty);
        }
    };
    response.map(Reply::Document)
}
