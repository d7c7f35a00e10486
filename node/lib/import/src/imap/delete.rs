//! Deletes messages on the server. A migration never does this; mail collection does.

use super::{
    ImapSession, ImapSource,
    codec::{ImapCommand, ImapResponse, ImapValue, StatusKind, StatusResponse},
    folders,
    messages::{self, ExamineResult},
};
use crate::{SourceError, SourceFolder, SourceItem};

impl ImapSource {
    /// Deletes and expunges at most a few hundred items of a folder.
    pub async fn delete(
        &mut self,
        folder: &SourceFolder,
        items: &[SourceItem],
    ) -> Result<(), SourceError> {
        if items.is_empty() {
            return Ok(());
        }
        let mut session = self.session().await?;
        let result = session.delete(folder, items).await;
        self.restore_session(session, result)
    }
}

impl ImapSession {
    async fn delete(
        &mut self,
        folder: &SourceFolder,
        items: &[SourceItem],
    ) -> Result<(), SourceError> {
        self.drain_prefetch().await?;
        self.selected = None;
        let mut selected = ExamineResult::default();
        let command = ImapCommand::new("SELECT").string(&folders::key_to_bytes(&folder.key));
        let handle = |response: ImapResponse| {
            selected.handle(&response);
            Ok(())
        };
        require_ok(self.connection.execute(command, handle).await?)?;
        // Under another UIDVALIDITY, the same UIDs would name other messages.
        let Some(uids) = messages::uids(items, selected.validity) else {
            let reason = "the server renumbered the messages in the folder (UIDVALIDITY changed)";
            return Err(SourceError::FolderUnreadable(reason.into()));
        };
        let set = uids.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
        let mark = ImapCommand::new(&format!("UID STORE {set} +FLAGS.SILENT (\\Deleted)"));
        require_ok(self.connection.execute(mark, |_| Ok(())).await?)?;
        let expunge = if self.connection.has_capability("UIDPLUS") {
            format!("UID EXPUNGE {set}")
        } else if self.has_other_deleted(&uids).await? {
            return Ok(());
        } else {
            "EXPUNGE".to_owned()
        };
        require_ok(self.connection.execute(ImapCommand::new(&expunge), |_| Ok(())).await?)
    }

    /// Returns whether EXPUNGE could also erase messages that were not collected. It could if the
    /// server answers in another form, such as ESEARCH.
    async fn has_other_deleted(&mut self, own: &[u32]) -> Result<bool, SourceError> {
        let (mut is_answered, mut has_other) = (false, false);
        let handle = |response: ImapResponse| {
            if let ImapResponse::Data(values) = response
                && values.first().is_some_and(|word| word.is("SEARCH"))
            {
                is_answered = true;
                has_other |=
                    values.iter().filter_map(ImapValue::number).any(|it| !own.contains(&it));
            }
            Ok(())
        };
        require_ok(self.connection.execute(ImapCommand::new("UID SEARCH DELETED"), handle).await?)?;
        Ok(has_other || !is_answered)
    }
}

fn require_ok(status: StatusResponse) -> Result<(), SourceError> {
    match status.kind {
        StatusKind::Ok => Ok(()),
        _ => Err(SourceError::FolderUnreadable(format!(
            "the server failed to delete messages: {}",
            status.text
        ))),
    }
}
