//! The CREATE, DELETE, RENAME, SUBSCRIBE and UNSUBSCRIBE commands.

use posthouse_mailbox::{MailboxError, NewFolder, Subscriptions};
use posthouse_store::{FolderUse, Refusal};

use super::{CommandError, ImapSession, OkResponse, SessionBackend, namespaces::OpenFolder};
use crate::codec::ResponseCode;

fn completed(sharing_error: Option<MailboxError>) -> OkResponse {
    sharing_error.map_or_else(OkResponse::ok, |reason| {
        OkResponse::text(&format!("completed, but the folder was not shared: {reason}"))
    })
}

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn create(
        &mut self,
        raw_name: &str,
        purpose: FolderUse,
    ) -> Result<OkResponse, CommandError> {
        let location = self.locate(raw_name, true).await?;
        let new = NewFolder { purpose, subscriptions: Subscriptions::Manual, shares: Vec::new() };
        let created = self.backend.writer(location.view()?).add_folder(&location.name, new).await?;
        Ok(completed(created.sharing_error))
    }

    pub(super) async fn delete(&mut self, raw_name: &str) -> Result<OkResponse, CommandError> {
        let OpenFolder { location, folder, .. } = self.open(raw_name).await?;
        let writer = self.backend.writer(location.view()?);
        match writer.delete_folder(folder.id, Subscriptions::Manual).await {
            Ok(()) => Ok(OkResponse::ok()),
            Err(MailboxError::Refused(Refusal::FolderInUse)) => {
                Err(CommandError::no(ResponseCode::HasChildren, "the mailbox has children"))
            }
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn rename(
        &mut self,
        from: &str,
        to: &str,
    ) -> Result<OkResponse, CommandError> {
        let OpenFolder { location, folder, .. } = self.open(from).await?;
        let to = self.locate(to, true).await?;
        if location.mailbox != to.mailbox {
            let text =
                "cannot move a folder to another owner: create a new folder and move the messages";
            return Err(CommandError::no(ResponseCode::Cannot, text));
        }
        let writer = self.backend.writer(location.view()?);
        let sharing_error = match folder.purpose {
            FolderUse::Inbox => writer.move_inbox_content(&to.name).await?,
            _ => writer.move_folder(folder.id, &to.name).await?,
        };
        Ok(completed(sharing_error))
    }

    pub(super) async fn subscribe(
        &mut self,
        raw_name: &str,
        subscribed: bool,
    ) -> Result<OkResponse, CommandError> {
        let location = self.locate(raw_name, false).await?;
        self.backend.writer(location.view()?).set_subscription(&location.name, subscribed).await?;
        Ok(OkResponse::ok())
    }
}
