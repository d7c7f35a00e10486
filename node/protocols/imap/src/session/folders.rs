//! The CREATE, DELETE, RENAME, SUBSCRIBE and UNSUBSCRIBE commands.

use posthouse_directory::{AccountId, ShareAccess};
use posthouse_filter::rules::follow_folder_rename;
use posthouse_mailbox::{MailboxView, activity_log::ActivityLogAction, ancestors};
use posthouse_store::{FolderUse, Refusal, Request, Response};

use super::{CommandError, INBOX, ImapSession, OkResponse, SessionBackend, namespaces::OpenFolder};
use crate::codec::ResponseCode;

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn create(
        &mut self,
        raw_name: &str,
        purpose: FolderUse,
    ) -> Result<OkResponse, CommandError> {
        let location = self.locate_for_create(raw_name).await?;
        let parent = self.acl_parent(&location).await?;
        // Only the mailbox owner may assign a special use, such as \Sent. A special use that
        // another user requests is ignored.
        let purpose = if location.is_own() { purpose } else { FolderUse::None };
        let (mailbox, name) = (location.mailbox, location.name.clone());
        self.call_store(Request::CreateFolder { mailbox, name, purpose }).await?;
        let created = std::iter::once(location.name.as_str()).chain(ancestors(&location.name));
        self.inherit_acl(&location, created.collect(), parent.as_ref()).await
    }

    pub(super) async fn delete(&mut self, raw_name: &str) -> Result<OkResponse, CommandError> {
        let OpenFolder { location, folder, .. } =
            self.open(raw_name).await?.require(ShareAccess::Own)?;
        let (mailbox, name) = (location.mailbox, location.name.clone());
        match self.backend.call(Request::RemoveFolder { mailbox, name }).await? {
            Response::Refused(Refusal::FolderInUse) if folder.purpose != FolderUse::Inbox => {
                return Err(CommandError::no(
                    ResponseCode::HasChildren,
                    "the mailbox has children",
                ));
            }
            Response::Refused(refusal) => return Err(refusal.into()),
            _ => {}
        }
        // A failure to remove the folder's shares is ignored. Folder ids are never reused, so a
        // leftover share grants nothing.
        let shares = self.backend.directory().map(|all| all.unshare(location.owner(), folder.id.0));
        let _ = self.apply_directory_changes(shares.unwrap_or_default()).await;
        self.record_audit_entry(mailbox, ActivityLogAction::FolderDeleted(&location.name).entry())
            .await;
        Ok(OkResponse::ok())
    }

    pub(super) async fn rename(
        &mut self,
        from: &str,
        to: &str,
    ) -> Result<OkResponse, CommandError> {
        let source = self.open(from).await?.require(ShareAccess::Own)?;
        self.require_own_on_descendants(&source).await?;
        let (from, to) = (source.location, self.locate_for_create(to).await?);
        if from.mailbox != to.mailbox {
            let text =
                "cannot move a folder to another owner: create a new folder and move the messages";
            return Err(CommandError::no(ResponseCode::Cannot, text));
        }
        if !from.is_own() && from.name.eq_ignore_ascii_case(INBOX) {
            return Err(CommandError::no(
                ResponseCode::NoPerm,
                "only the owner can rename an INBOX",
            ));
        }
        let entry = ActivityLogAction::FolderRenamed { from: &from.name, to: &to.name }.entry();
        let mailbox = from.mailbox;
        let parent = self.acl_parent(&to).await?;
        let request =
            Request::RenameFolder { mailbox, from: from.name.clone(), to: to.name.clone() };
        self.call_store(request).await?;
        // The folder has been renamed, so a failure to update the mail rules is ignored.
        let directory = self.backend.directory();
        let rules =
            directory.map(|all| follow_folder_rename(all, from.owner(), &from.name, &to.name));
        let _ = self.apply_directory_changes(rules.unwrap_or_default()).await;
        self.record_audit_entry(mailbox, entry).await;
        // The renamed folder keeps its own rights. Any ancestors that the rename created still need
        // their initial rights.
        self.inherit_acl(&to, ancestors(&to.name).collect(), parent.as_ref()).await
    }

    /// Changes the subscription to a shared folder. Shared folders are subscribed by default, and
    /// each user has separate subscriptions.
    async fn subscribe_shared(
        &self,
        raw_name: &str,
        subscribed: bool,
    ) -> Result<OkResponse, CommandError> {
        let opened = match self.open(raw_name).await {
            Err(CommandError::No(Some(ResponseCode::NonExistent), _)) if !subscribed => {
                return Ok(OkResponse::ok());
            }
            opened => opened?,
        };
        let viewer = AccountId(self.own_mailbox()?.0);
        let change = MailboxView::shared(self.directory()?, viewer, opened.location.owner())
            .and_then(|view| view.subscription_change(opened.folder.id, subscribed));
        self.apply_directory_changes(Vec::from_iter(change)).await?;
        Ok(OkResponse::ok())
    }

    pub(super) async fn subscribe(
        &mut self,
        raw_name: &str,
        subscribed: bool,
    ) -> Result<OkResponse, CommandError> {
        let location = self.locate(raw_name, false).await?;
        if !location.is_own() {
            return self.subscribe_shared(raw_name, subscribed).await;
        }
        let (mailbox, name) = (location.mailbox, location.name);
        match self.backend.call(Request::Subscribe { mailbox, name, subscribed }).await? {
            Response::Refused(Refusal::NoSuchFolder) if !subscribed => Ok(OkResponse::ok()),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Ok(OkResponse::ok()),
        }
    }
}
