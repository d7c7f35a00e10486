//! The EXPUNGE and UID EXPUNGE commands (RFC 9051 §6.4.3, §6.4.9), and the expunge that CLOSE
//! implies.

use super::{CommandError, ImapSession, OkResponse, SessionBackend};
use crate::codec::SequenceSet;

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn expunge(
        &mut self,
        set: Option<&SequenceSet>,
    ) -> Result<OkResponse, CommandError> {
        self.require_writable()?;
        let uids = match set {
            Some(set) => Some(self.resolve_uids(true, set).await?.iter().collect()),
            None => None,
        };
        let (folder, view) = self.selected_with_view()?;
        self.mark_dirty();
        self.backend.writer(&view).expunge_deleted(&folder, uids).await?;
        Ok(OkResponse::ok())
    }
}
