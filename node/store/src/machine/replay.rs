//! The requests that only old Raft logs contain. Their results must never change, because replicas
//! that applied them long ago and replicas that replay them now must agree.

use super::{ApplyContext, OperationResult, spool};
use crate::{
    MailboxId, Refusal, Request,
    command::NewBody,
    folder_names::NameLimits,
    rows::{FolderRow, cached},
};

impl ApplyContext<'_> {
    pub(super) fn replay(&mut self, request: Request, bodies: &[NewBody]) -> OperationResult {
        match request {
            Request::CreateMailbox { mailbox, quota } => self.create_mailbox(mailbox, quota, 1),
            Request::RemoveMailbox { mailbox } => self.remove_mailbox(mailbox),
            Request::CreateFolder { mailbox, name, purpose } => {
                self.create_folder(mailbox, &name, purpose, NameLimits::LEGACY)
            }
            Request::RenameFolder { mailbox, from, to } => {
                self.rename_folder(mailbox, &from, &to, NameLimits::LEGACY)
            }
            Request::RemoveFolder { mailbox, name } => {
                self.remove_folder(mailbox, &name, Self::erase_folder)
            }
            Request::DiscardFolder { mailbox, name } => {
                self.remove_folder(mailbox, &name, Self::soft_delete_folder)
            }
            Request::Copy { mailbox, folder, uids, to } => {
                self.copy(mailbox, folder, &uids, &to, Self::check_items_quota)
            }
            Request::Deliver { envelope, local, relay, message: _ } => {
                self.deliver(None, envelope, spool::to_inboxes(&local), relay, bodies)
            }
            _ => Err(Refusal::Limit("a current request in the replay".into()).into()),
        }
    }

    fn remove_mailbox(&mut self, id: MailboxId) -> OperationResult {
        let mailbox = self.mailbox(id)?;
        for folder in FolderRow::all(self.db, &mailbox)? {
            self.erase_folder(&mailbox, &folder)?;
        }
        self.erase_mailbox_metadata(mailbox.row)?;
        cached(self.db, "DELETE FROM mailboxes WHERE id = ?")?.execute([mailbox.row])?;
        self.on_mailbox_removed(&mailbox)
    }
}
