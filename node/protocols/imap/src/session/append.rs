//! The APPEND command (RFC 9051 §6.3.12), with APPENDUID (RFC 4315).

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_directory::ShareAccess;
use posthouse_store::{Message, NewItem, Request, Response};

use super::{CommandError, ImapSession, OkResponse, SessionBackend, flags};

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn append(
        &mut self,
        raw_name: &str,
        names: &[String],
        date: Option<Timestamp>,
        message: Bytes,
    ) -> Result<OkResponse, CommandError> {
        let location = self
            .locate_with_access(raw_name, ShareAccess::Write)
            .await
            .map_err(CommandError::into_trycreate)?;
        let (mailbox, folder) = (location.mailbox, location.name);
        let flags = flags::parse(names)?;
        let received = date.unwrap_or_else(|| self.backend.now());
        let messages = vec![NewItem { message: Message(message), flags, received }];
        let request = Request::Append { mailbox, folder, messages };
        match self.call_store(request).await.map_err(CommandError::into_trycreate)? {
            Response::Appended { folder, uid_validity, uids } => {
                if self.selected() == Some((mailbox, folder)) {
                    self.mark_dirty();
                }
                let uid = uids.first().copied().unwrap_or_default();
                Ok(OkResponse::code(format!("APPENDUID {uid_validity} {uid}")))
            }
            _ => Err(CommandError::unexpected_response()),
        }
    }
}
