//! Holds messages in the quarantine and removes them from it.

use std::collections::BTreeMap;

use super::{
    ApplyContext, OperationError, OperationResult, delivery_dedup::DeliveryTarget,
    items::check_uid_space, single_body,
};
use crate::{
    DeliveryId, FolderUse, HeldMessage, HoldRecord, MailboxId, QuarantineChange, Refusal, Response,
    Uid, UidSet,
    command::NewBody,
    rows::{FolderRow, ItemRow, MailboxRow, quarantine},
};

impl ApplyContext<'_> {
    /// Applies [`crate::Request::ChangeQuarantine`].
    pub(super) fn change_quarantine(
        &mut self,
        change: QuarantineChange,
        bodies: &[NewBody],
    ) -> OperationResult {
        match change {
            QuarantineChange::Hold { delivery, copies, message: _ } => {
                self.hold_message(delivery, copies, single_body(bodies)?)
            }
            QuarantineChange::Remove { mailbox, uids } => self.remove_held(mailbox, uids),
            QuarantineChange::MarkAnnounced { mailbox, uids } => self.mark_announced(mailbox, uids),
        }
    }

    fn hold_message(
        &self,
        delivery: DeliveryId,
        copies: Vec<(MailboxId, HoldRecord)>,
        body: &NewBody,
    ) -> OperationResult {
        let mut by_mailbox: BTreeMap<MailboxId, Vec<HoldRecord>> = BTreeMap::new();
        for (id, record) in copies {
            if !self.is_delivered(DeliveryTarget::Mailbox(id), delivery)? {
                by_mailbox.entry(id).or_default().push(record);
            }
        }
        let mut checked = Vec::with_capacity(by_mailbox.len());
        for (id, records) in by_mailbox {
            let mailbox = self.mailbox(id)?;
            self.check_quarantine_limits(&mailbox, records.len(), body.size)?;
            checked.push((mailbox, records));
        }
        for (mut mailbox, records) in checked {
            mailbox.modseq += 1;
            let mut folder = self.quarantine_folder(&mut mailbox)?;
            for record in records {
                let item = ItemRow {
                    uid: 0,
                    modseq: 0,
                    flags: 0,
                    size: body.size,
                    received: self.at,
                    sent: body.sent,
                    body: self.insert_body(body, 1)?,
                    keywords: None,
                };
                let uid = self.add_item(&mut mailbox, &mut folder, item)?;
                quarantine::save(self.db, folder.folder.id, uid, &record)?;
            }
            self.record_delivery(DeliveryTarget::Mailbox(mailbox.id), delivery)?;
            folder.save(self.db)?;
            mailbox.save(self.db)?;
        }
        Ok(Response::Done)
    }

    fn check_quarantine_limits(
        &self,
        mailbox: &MailboxRow,
        copies: usize,
        size: u32,
    ) -> Result<(), OperationError> {
        let (mut items, mut bytes) = (copies as u64, copies as u64 * u64::from(size));
        if let Some(row) = FolderRow::by_name(self.db, mailbox, quarantine::FOLDER_NAME)? {
            check_uid_space(&row, copies)?;
            items += u64::from(row.folder.exists);
            bytes += row.folder.size;
        }
        if items > HeldMessage::MAX_PER_MAILBOX || bytes > HeldMessage::MAX_BYTES_PER_MAILBOX {
            return Err(Refusal::OverQuota(vec![mailbox.id]).into());
        }
        Ok(())
    }

    /// Returns the quarantine folder, which is created on first use. The caller must save the
    /// mailbox.
    pub(super) fn quarantine_folder(
        &self,
        mailbox: &mut MailboxRow,
    ) -> Result<FolderRow, OperationError> {
        if let Some(folder) = FolderRow::by_name(self.db, mailbox, quarantine::FOLDER_NAME)? {
            return Ok(folder);
        }
        let id = self.add_folder(mailbox, quarantine::FOLDER_NAME, FolderUse::Quarantine, false)?;
        self.any_folder(mailbox, id)
    }

    /// Loads a mailbox, its quarantine folder and those of the given items that exist.
    fn select_held(
        &self,
        mailbox: MailboxId,
        uids: Vec<Uid>,
    ) -> Result<(MailboxRow, FolderRow, Vec<ItemRow>), OperationError> {
        let mailbox = self.mailbox(mailbox)?;
        let folder = FolderRow::by_name(self.db, &mailbox, quarantine::FOLDER_NAME)?;
        let folder = folder.ok_or(Refusal::NotFound)?;
        let items = self.select(&folder, &UidSet::from_uids(uids))?;
        Ok((mailbox, folder, items))
    }

    fn remove_held(&self, mailbox: MailboxId, uids: Vec<Uid>) -> OperationResult {
        let (mut mailbox, mut folder, items) = self.select_held(mailbox, uids)?;
        mailbox.modseq += 1;
        for item in &items {
            self.remove_item(&mut mailbox, &mut folder, item)?;
            quarantine::delete(self.db, folder.folder.id, item.uid)?;
        }
        let uids = UidSet::from_uids(items.iter().map(|item| item.uid));
        self.add_tombstones(&mailbox, &mut folder, &uids)?;
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        Ok(Response::Expunged { uids, modseq: mailbox.modseq })
    }

    fn mark_announced(&self, mailbox: MailboxId, uids: Vec<Uid>) -> OperationResult {
        let (mut mailbox, mut folder, items) = self.select_held(mailbox, uids)?;
        mailbox.modseq += 1;
        for mut item in items {
            self.update_flags(&mailbox, &mut folder, &mut item, (quarantine::ANNOUNCED, None))?;
        }
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        Ok(Response::Done)
    }

    /// Moves the record of an item that a mailbox transfer has moved to another quarantine.
    pub(super) fn transfer_hold_record(
        &self,
        (from, old_uid): (&FolderRow, Uid),
        (to, new_uid): (&FolderRow, Uid),
    ) -> Result<(), OperationError> {
        if let Some(record) = quarantine::load(self.db, from.folder.id, old_uid)? {
            quarantine::save(self.db, to.folder.id, new_uid, &record)?;
        }
        Ok(quarantine::delete(self.db, from.folder.id, old_uid)?)
    }
}
