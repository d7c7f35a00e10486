//! The APPEND command (RFC 9051 §6.3.12), with APPENDUID (RFC 4315).

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{Appended, Message, NewItem};

use super::{CommandError, ImapSession, OkResponse, SessionBackend, flags};

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn append(
        &mut self,
        raw_name: &str,
        names: &[String],
        date: Option<Timestamp>,
        message: Bytes,
    ) -> Result<OkResponse, CommandError> {
        let location = self.locate(raw_name, false).await?;
        let flags = flags::parse(names)?;
        let received = date.unwrap_or_else(|| self.backend.now());
        let messages = vec![NewItem { message: Message(message), flags, received }];
        let writer = self.backend.writer(location.view()?);
        let result = writer.add_messages(&location.name, messages, None).await;
        let Appended { folder, uid_validity, uids } =
            result.map_err(CommandError::for_destination)?;
        if self.selected() == Some((location.mailbox, folder)) {
            self.mark_dirty();
        }
        let uid_validity = location.uid_validity(uid_validity);
        let uid = uids.first().copied().unwrap_or_default();
        Ok(OkResponse::code(format!("APPENDUID {uid_validity} {uid}")))
    }
}
