//! Keeps what a hold needs although nobody deleted it: replaced versions of objects, and messages
//! that no folder receives.

use super::{
    super::{ApplyContext, OperationError, OperationResult, delivery_dedup::DeliveryTarget},
    AuditContext,
};
use crate::{
    DeliveryId, Flags, FolderUse, MailboxId, ObjectRow, Refusal, Response,
    command::NewBody,
    folder_names::INBOX,
    rows::{FolderRow, ItemRow, MailboxRow, recovery_folder::RecoveryKind},
};

impl ApplyContext<'_> {
    /// Returns the audit context if the request is wrapped in [`crate::Request::Preserving`].
    fn preserving(&self) -> Option<&AuditContext> {
        self.audit.as_ref().filter(|audit| audit.is_preserving)
    }

    /// Keeps the version of an object that is about to be replaced. The caller must save the
    /// mailbox.
    pub(in crate::machine) fn preserve_version(
        &self,
        mailbox: &mut MailboxRow,
        folder: &FolderRow,
        object: &ObjectRow,
        item: &ItemRow,
    ) -> Result<(), OperationError> {
        let Some(audit) = self.preserving() else { return Ok(()) };
        self.add_references(item.body, 1)?;
        let origin = (&folder.folder, RecoveryKind::Preserved);
        self.retain_items(mailbox, origin, vec![item.clone()], Some(object.clone()), audit)
    }

    /// Keeps the messages that a change of objects sends.
    pub(in crate::machine) fn preserve_outgoing(
        &self,
        mailbox: MailboxId,
        bodies: &[NewBody],
    ) -> Result<(), OperationError> {
        match self.preserving().filter(|_| !bodies.is_empty()) {
            Some(audit) => {
                self.preserve_messages(self.mailbox(mailbox)?, FolderUse::Sent, bodies, audit)
            }
            None => Ok(()),
        }
    }

    /// Applies [`crate::RecoverableChange::Preserve`].
    pub(super) fn preserve_once(
        &self,
        mailbox: MailboxRow,
        origin: FolderUse,
        body: &NewBody,
    ) -> OperationResult {
        let audit = self.audit.as_ref().filter(|_| origin.is_mail());
        let audit = audit.ok_or_else(|| Refusal::Limit("a message without an origin".into()))?;
        // The id of the message's own delivery may belong to a copy in this mailbox.
        let id = body.hash.0.iter().take(16).fold(0, |id, byte| (id << 8) | u128::from(*byte));
        let (target, delivery) = (DeliveryTarget::Mailbox(mailbox.id), DeliveryId(id));
        if !self.is_delivered(target, delivery)? {
            self.check_hold_limits(&mailbox)?;
            self.preserve_messages(mailbox, origin, std::slice::from_ref(body), audit)?;
            self.record_delivery(target, delivery)?;
        }
        Ok(Response::Done)
    }

    fn preserve_messages(
        &self,
        mut mailbox: MailboxRow,
        origin: FolderUse,
        bodies: &[NewBody],
        audit: &AuditContext,
    ) -> Result<(), OperationError> {
        let from = match FolderRow::by_use(self.db, &mailbox, origin)? {
            Some(folder) => folder,
            None => self.folder_named(&mailbox, INBOX)?,
        };
        let mut items = Vec::with_capacity(bodies.len());
        for body in bodies {
            items.push(ItemRow {
                uid: 0,
                modseq: 0,
                flags: Flags::SEEN,
                size: body.size,
                received: self.at,
                sent: body.sent,
                body: self.insert_body(body, 1)?,
                keywords: None,
            });
        }
        mailbox.modseq += 1;
        let origin = (&from.folder, RecoveryKind::Preserved);
        self.retain_items(&mut mailbox, origin, items, None, audit)?;
        Ok(mailbox.save(self.db)?)
    }
}
